//! Evaluates the tree of an expression, from left to right. Each node costs one unit beside the work of its operator.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::functions::Function;
use crate::once::{self, Outcome};
use crate::operators::Operator;
use crate::scope::Form;
use crate::syntax::{Expr, Macro, Node};
use crate::{Budget, Error, Fault, Scope, Span, Value, changes, library};

pub(crate) struct Evaluation<'a, 'trx> {
    scope: &'a mut Scope<'trx>,
    write: usize,
    budget: &'a mut Budget,
    /// The error of a bound value counts only where an expression uses its name.
    locals: Vec<Result<Value, Error>>,
    /// The part that has made the last false result false.
    pub last_false: Span,
}

impl<'a, 'trx> Evaluation<'a, 'trx> {
    pub(crate) fn new(scope: &'a mut Scope<'trx>, write: usize, budget: &'a mut Budget) -> Self {
        Self { scope, write, budget, locals: Vec::new(), last_false: Span::default() }
    }

    pub(crate) fn truth(&mut self, expr: &Expr) -> Result<bool, Error> {
        match self.eval(expr)? {
            Value::Bool(truth) => Ok(truth),
            other => Err(Fault::NotBool(other.kind()).at(expr.span)),
        }
    }

    pub(crate) fn eval(&mut self, expr: &Expr) -> Result<Value, Error> {
        let here = |fault: Fault| fault.at(expr.span);
        self.budget.charge(1).map_err(here)?;
        let edition = self.scope.edition();
        expr.node.require(edition).map_err(here)?;
        let value = match &expr.node {
            Node::Literal(value) => Ok(value.clone()),
            Node::Variable(variable) => self.scope.read(*variable, self.write, self.budget),
            Node::Local(place) => Ok(self.locals[*place].clone()?),
            Node::Unknown(fault) => Err(fault.clone()),
            Node::Presence { variable, is_present } => {
                Ok(Value::Bool(self.scope.has(*variable, self.write) == *is_present))
            }
            Node::List(items) => self.all(items).map(|items| self.list(items))?,
            Node::Map(items) => self.all(items).map(|items| self.map(&items))?,
            Node::Field(map, name) => {
                self.eval(map).map(|map| self.field(&map, name, Operator::Index))?
            }
            Node::Has(map, name) => {
                self.eval(map).map(|map| self.field(&map, name, Operator::In))?
            }
            Node::Call(Function::IsMember, name) => {
                self.eval(name).map(|name| self.scope.is_member(&name, self.budget))?
            }
            Node::Call(function, operand) => function.apply(&self.eval(operand)?, self.budget),
            Node::Binary(operator, both) => {
                match (operator, self.eval(&both[0])?, self.eval(&both[1])?) {
                    (Operator::Get | Operator::After, map, key) => {
                        self.scope.look_up(*operator, [&map, &key], Form::Json, self.budget)
                    }
                    (_, left, right) => operator.apply(&left, &right, edition, self.budget),
                }
            }
            Node::Stored(form, stored) => match &stored.node {
                Node::Binary(operator, both) => {
                    let [map, key] = [self.eval(&both[0])?, self.eval(&both[1])?];
                    self.scope.look_up(*operator, [&map, &key], *form, self.budget)
                }
                Node::Variable(variable) => {
                    self.scope.stored((*variable, *form), self.write, self.budget)
                }
                _ => unreachable!("the parser gives these functions nothing else"),
            },
            Node::Changes(parts) => {
                changes::first(&self.each(parts)?, self.budget).map(|it| Value::Bool(it.is_none()))
            }
            Node::Conditional(parts) => {
                let branch = if self.truth(&parts[0])? { 1 } else { 2 };
                return self.eval(&parts[branch]);
            }
            Node::Bind(parts) => return self.with_bound(&parts[0], |this| this.eval(&parts[1])),
            Node::Once(argument) => return self.once(argument),
            Node::Library(call) => self.library(call)?,
            Node::Logic { decisive, operands } => {
                Ok(self.decide(*decisive, operands, Self::truth)?)
            }
            Node::Macro(kind, range, bodies) => Ok(self.walk(*kind, range, bodies)?),
        };
        // The operand that has decided `&&` or `all` explains more than the whole.
        let is_explained =
            matches!(expr.node, Node::Logic { decisive: false, .. } | Node::Macro(Macro::All, ..));
        if matches!(value, Ok(Value::Bool(false))) && !is_explained {
            self.last_false = expr.span;
        }
        value.map_err(here)
    }

    fn all(&mut self, exprs: &[Expr]) -> Result<Vec<Value>, Error> {
        exprs.iter().map(|expr| self.eval(expr)).collect()
    }

    /// The outer error is the error of an argument.
    fn library(&mut self, call: &library::Call) -> Result<Result<Value, Fault>, Error> {
        let arguments = call.arguments.iter().map(|argument| self.eval(argument));
        let arguments: SmallVec<Value, 4> = arguments.collect::<Result<_, _>>()?;
        Ok(call.function.apply(&arguments, self.budget))
    }

    pub(crate) fn each(&mut self, [one, two, three]: &[Expr; 3]) -> Result<[Value; 3], Error> {
        Ok([self.eval(one)?, self.eval(two)?, self.eval(three)?])
    }

    /// A new list costs its whole size, also where it shares elements. So no value is much larger than the budget.
    fn list(&mut self, items: Vec<Value>) -> Result<Value, Fault> {
        let list = Value::list(items)?;
        self.budget.charge(list.size()).map(|()| list)
    }

    fn map(&mut self, items: &[Value]) -> Result<Value, Fault> {
        self.budget.charge(1 + items.iter().map(Value::size).sum::<u64>())?;
        let (pairs, _) = items.as_chunks();
        Value::map(pairs.iter().map(|[key, value]| (key.clone(), value.clone())).collect())
    }

    fn field(&mut self, map: &Value, name: &Value, operator: Operator) -> Result<Value, Fault> {
        let edition = self.scope.edition();
        match (map, operator) {
            (Value::Map(_), Operator::In) => operator.apply(name, map, edition, self.budget),
            (Value::Map(_), _) => operator.apply(map, name, edition, self.budget),
            _ => Err(Fault::Types(".", map.kind(), None)),
        }
    }

    /// `||` and `exists` if `decisive` is true, else `&&` and `all`. A decisive operand absorbs the errors of others.
    fn decide<T>(
        &mut self,
        decisive: bool,
        operands: impl IntoIterator<Item = T>,
        truth: impl Fn(&mut Self, T) -> Result<bool, Error>,
    ) -> Result<Value, Error> {
        let mut first_error = None;
        for operand in operands {
            match truth(self, operand) {
                Ok(truth) if truth == decisive => return Ok(Value::Bool(decisive)),
                Ok(_) => {}
                Err(error) if error.fault == Fault::Budget => return Err(error),
                Err(_) if !decisive && mutated!(CelErrorForgotten) => {}
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        first_error.map_or(Ok(Value::Bool(!decisive)), Err)
    }

    pub(crate) fn with<T>(&mut self, local: &Value, act: impl FnOnce(&mut Self) -> T) -> T {
        self.locals.push(Ok(local.clone()));
        let result = act(self);
        self.locals.pop();
        result
    }

    /// Calls `act` with the result of `value` as a further local variable. If `value` exhausts the budget, so does the
    /// next step of `act`.
    pub(crate) fn with_bound<T>(&mut self, value: &Expr, act: impl FnOnce(&mut Self) -> T) -> T {
        let bound = self.eval(value);
        self.locals.push(bound);
        let result = act(self);
        self.locals.pop();
        result
    }

    fn once(&mut self, argument: &Arc<Expr>) -> Result<Value, Error> {
        let here = |fault: Fault| fault.at(argument.span);
        self.budget.charge(once::LOOKUP).map_err(here)?;
        if let Some(outcome) = self.scope.outcomes().get(argument) {
            self.last_false = outcome.last_false;
            return outcome.result.clone();
        }
        self.budget.charge(once::KEEPING).map_err(here)?;
        let result = self.eval(argument);
        // A caller can use the scope again with another budget.
        if !matches!(result, Err(Error { fault: Fault::Budget, .. })) {
            let outcome = Outcome { result: result.clone(), last_false: self.last_false };
            self.scope.outcomes().keep(argument, outcome);
        }
        result
    }

    /// A macro, over the elements of a list or the keys of a map.
    fn walk(&mut self, kind: Macro, range: &Expr, bodies: &[Expr]) -> Result<Value, Error> {
        let over = self.eval(range)?;
        if !matches!(over, Value::List(_) | Value::Map(_)) {
            return Err(Fault::Types(kind.name(), over.kind(), None).at(range.span));
        }
        let elements = over.elements();
        let holds = |this: &mut Self, element| this.with(element, |this| this.truth(&bodies[0]));
        if kind == Macro::All && mutated!(CelFirstElementOnly) {
            return self.decide(false, elements.take(1), holds);
        }
        if matches!(kind, Macro::All | Macro::Exists) {
            return self.decide(kind == Macro::Exists, elements, holds);
        }
        let (mapping, mut kept) = (bodies.last().filter(|_| kind == Macro::Map), Vec::new());
        for element in elements {
            if (mapping.is_some() && bodies.len() == 1) || holds(self, element)? {
                kept.push(match mapping {
                    Some(mapping) => self.with(element, |this| this.eval(mapping))?,
                    None => element.clone(),
                });
            }
        }
        match kind {
            Macro::ExistsOne => Ok(Value::Bool(kept.len() == 1)),
            _ => self.list(kept).map_err(|fault| fault.at(range.span)),
        }
    }
}
