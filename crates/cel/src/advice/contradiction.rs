//! Finds the rules that no write can satisfy, because their parts contradict each other.
//!
//! The search collects the *cases* in which an expression has a wanted result. A case is a list of facts about values.
//! Where the search does not understand a part, or runs out of steps, it learns nothing. So it misses some
//! contradictions, and invents none.

use std::cmp::Ordering;
use std::rc::Rc;

use super::shape::Types;
use crate::eval::Evaluation;
use crate::functions::Function;
use crate::operators::Operator;
use crate::syntax::{Expr, Macro, Node};
use crate::{Budget, Edition, Error, Fault, Scope, Span, Transaction, Type, Value};

/// Beyond so many cases the search forgets their facts.
const CASES: usize = 32;
/// The steps of one search. They take a few milliseconds, and the usual rule needs some hundreds.
const STEPS: u64 = 100_000;

#[derive(Clone)]
enum Claim {
    Has(Types),
    /// A comparison with a constant.
    Is(Operator, Value),
}

/// The name of a value, and what holds for it.
type Fact = (Rc<str>, Claim);
type Cases = Vec<Vec<Fact>>;

pub(super) fn refuse(root: &Expr, edition: Edition) -> Result<(), Error> {
    let (steps, locals) = (Budget::new(STEPS), Vec::new());
    let mut search = Search { edition, steps, locals, conflict: root.span };
    // The rule `false` freezes keys on purpose.
    let is_literal = matches!(root.node, Node::Literal(_));
    if !is_literal && search.assume(root, true, vec![Vec::new()]).is_empty() {
        return Err(Fault::NeverTrue.at(search.conflict));
    }
    Ok(())
}

/// A comparison, the one that holds if it is false, and the one that holds with the operands swapped.
const COMPARISONS: [[Operator; 3]; 6] = [
    [Operator::Equal, Operator::Unequal, Operator::Equal],
    [Operator::Unequal, Operator::Equal, Operator::Unequal],
    [Operator::Less, Operator::AtLeast, Operator::Greater],
    [Operator::AtMost, Operator::Greater, Operator::AtLeast],
    [Operator::Greater, Operator::AtMost, Operator::Less],
    [Operator::AtLeast, Operator::Less, Operator::AtMost],
];

fn related(operator: Operator) -> Option<[Operator; 3]> {
    COMPARISONS.into_iter().find(|row| row[0] == operator)
}

impl Claim {
    fn types(&self) -> Types {
        match self {
            Self::Has(types) => *types,
            Self::Is(Operator::Unequal, Value::Null) => Types::from(Type::Null).others(),
            Self::Is(Operator::Unequal, _) => Types::ALL,
            Self::Is(_, value) => Types::from(value.kind()).comparable(),
        }
    }

    /// It tries only one order of the two.
    fn excludes(&self, other: &Self) -> bool {
        let (Self::Is(own, value), Self::Is(theirs, bound)) = (self, other) else {
            return !self.types().meets(other.types());
        };
        let order = value.order(bound).ok().flatten();
        match (own, theirs) {
            (Operator::Equal, _) => {
                let holds = theirs.apply(value, bound, Edition::Exact, &mut Budget::new(u64::MAX));
                !matches!(holds, Ok(Value::Bool(true)))
            }
            (Operator::AtLeast, Operator::AtMost) => order.is_none_or(Ordering::is_gt),
            (Operator::AtLeast | Operator::Greater, Operator::AtMost | Operator::Less) => {
                order.is_none_or(Ordering::is_ge)
            }
            _ => false,
        }
    }
}

struct Search {
    edition: Edition,
    steps: Budget,
    /// Where each enclosing macro ends. That tells its variable from those of other macros.
    locals: Vec<usize>,
    /// The part that has last ended all cases.
    conflict: Span,
}

impl Search {
    /// The cases that remain if `expr` has the value `truth`.
    fn assume(&mut self, expr: &Expr, truth: bool, cases: Cases) -> Cases {
        if cases.is_empty()
            || self.steps.charge(1 + cases.iter().map(|it| it.len() as u64).sum::<u64>()).is_err()
        {
            return cases;
        }
        let left = match &expr.node {
            Node::Call(Function::Not, operand) => self.assume(operand, !truth, cases),
            // One decisive operand suffices, also if the others fail.
            Node::Logic { decisive, operands } if *decisive == truth => {
                operands.iter().flat_map(|it| self.assume(it, truth, cases.clone())).collect()
            }
            Node::Logic { operands, .. } => {
                operands.iter().fold(cases, |cases, operand| self.assume(operand, truth, cases))
            }
            Node::Conditional(parts) => {
                let branches = [(true, &parts[1]), (false, &parts[2])].map(|(taken, branch)| {
                    let cases = self.assume(&parts[0], taken, cases.clone());
                    self.assume(branch, truth, cases)
                });
                branches.concat()
            }
            Node::Macro(kind @ (Macro::All | Macro::Exists), _, bodies)
                if (*kind == Macro::Exists) == truth =>
            {
                self.assume_within(expr, &bodies[0], truth, cases)
            }
            Node::Bind(parts) => self.assume_within(expr, &parts[1], truth, cases),
            Node::Once(argument) => self.assume(argument, truth, cases),
            _ => self.assume_leaf(expr, truth, &cases),
        };
        if left.len() > CASES { vec![Vec::new()] } else { left }
    }

    /// [`Self::assume`] for a `body` to which `outer` gives a further local variable.
    fn assume_within(&mut self, outer: &Expr, body: &Expr, truth: bool, cases: Cases) -> Cases {
        self.locals.push(outer.span.end);
        let left = self.assume(body, truth, cases);
        self.locals.pop();
        left
    }

    fn assume_leaf(&mut self, expr: &Expr, truth: bool, cases: &Cases) -> Cases {
        let (mut needs, mut left) = (Vec::new(), Vec::new());
        self.note_needs(expr, &mut needs);
        for facts in self.alternatives(expr, truth) {
            for case in cases {
                let added = [&needs[..], &facts].concat();
                if self.steps.charge((added.len() * (case.len() + added.len())) as u64).is_err() {
                    return cases.clone();
                }
                let all = [&case[..], &added].concat();
                let clash = |(name, one): &Fact, (of, other): &Fact| {
                    name == of && (one.excludes(other) || other.excludes(one))
                };
                if !added.iter().any(|new| all.iter().any(|known| clash(new, known))) {
                    left.push(all);
                }
            }
        }
        if left.is_empty() {
            self.conflict = expr.span;
        }
        left
    }

    /// The facts without which an expression fails.
    fn note_needs(&self, expr: &Expr, needs: &mut Vec<Fact>) {
        match &expr.node {
            Node::Field(map, _) | Node::Has(map, _) => {
                needs.extend(self.name(map).map(|name| (name, Claim::Has(Type::Map.into()))));
            }
            Node::Call(Function::Size, _) => {
                let at_least = Claim::Is(Operator::AtLeast, Value::Int(0));
                needs.extend(self.name(expr).map(|name| (name, at_least)));
            }
            _ => {}
        }
        expr.node.operands().for_each(|operand| self.note_needs(operand, needs));
    }

    /// The lists of facts of which one holds if `expr` has the value `truth`.
    fn alternatives(&mut self, expr: &Expr, truth: bool) -> Cases {
        if let Some(value) = self.constant(expr) {
            return if value.equals(&Value::Bool(truth)) { vec![Vec::new()] } else { Vec::new() };
        }
        let facts = match &expr.node {
            Node::Presence { variable, is_present } => {
                let null = Types::from(Type::Null);
                let types = if *is_present == truth { null.others() } else { null };
                vec![(format!("{variable:?}").into(), Claim::Has(types))]
            }
            Node::Changes(parts) if truth => {
                let names = parts[..2].iter().filter_map(|part| self.name(part));
                names.map(|name| (name, Claim::Has(Type::Map.into()))).collect()
            }
            Node::Binary(Operator::In, both) => match self.constant(&both[1]) {
                Some(all @ Value::List(_)) => {
                    let operator = if truth { Operator::Equal } else { Operator::Unequal };
                    let each = all.elements().map(|it| self.compared(&both[0], operator, it));
                    if truth {
                        return each.map(Vec::from_iter).collect();
                    }
                    each.flatten().collect()
                }
                _ => Vec::new(),
            },
            Node::Binary(operator, both) => {
                let operator = related(*operator).map(|row| row[usize::from(!truth)]);
                Vec::from_iter(operator.and_then(|operator| self.comparison(operator, both)))
            }
            _ => Vec::from_iter(self.compared(expr, Operator::Equal, &Value::Bool(truth))),
        };
        vec![facts]
    }

    fn comparison(&mut self, operator: Operator, [left, right]: &[Expr; 2]) -> Option<Fact> {
        let swapped = related(operator)?[2];
        match (self.constant(left), self.constant(right)) {
            (_, Some(value)) => self.compared(left, operator, &value),
            (Some(value), _) => self.compared(right, swapped, &value),
            // Two values compare as their difference does with zero.
            _ => {
                let (left, right) = (self.name(left)?, self.name(right)?);
                let (name, operator) = match left.cmp(&right) {
                    Ordering::Greater => (format!("{right} - {left}"), swapped),
                    _ => (format!("{left} - {right}"), operator),
                };
                Some((name.into(), Claim::Is(operator, Value::Int(0))))
            }
        }
    }

    fn compared(&self, expr: &Expr, operator: Operator, value: &Value) -> Option<Fact> {
        let (expr, claim) = match (&expr.node, operator, value) {
            (Node::Call(Function::Type, of), Operator::Equal, Value::Type(kind)) => {
                (&**of, Claim::Has((*kind).into()))
            }
            (Node::Call(Function::Type, of), Operator::Unequal, Value::Type(kind)) => {
                (&**of, Claim::Has(Types::from(*kind).others()))
            }
            // NaN has no order, and large doubles round differently beside ints and beside decimals.
            (_, _, Value::Double(double)) if double.is_nan() || double.abs() > 1e15 => return None,
            _ => (expr, Claim::Is(operator, value.clone())),
        };
        Some((self.name(expr)?, claim))
    }

    /// A name that two parts share only if they have the same value, which is never NaN.
    fn name(&self, expr: &Expr) -> Option<Rc<str>> {
        let name = match &expr.node {
            Node::Variable(variable) => format!("{variable:?}"),
            // A variable itself can stand for a computed double.
            Node::Field(map, field) => match map.node {
                Node::Local(place) => format!("{}.{field}", self.locals.get(place)?),
                _ => format!("{}.{field}", self.name(map)?),
            },
            Node::Call(Function::Size, operand) => format!("size({})", self.name(operand)?),
            _ => return None,
        };
        Some(name.into())
    }

    fn constant(&mut self, expr: &Expr) -> Option<Value> {
        if expr.any(&|node| matches!(node, Node::Local(_)) || node.reads().is_some()) {
            return None;
        }
        let scope = &mut Scope::new(Transaction { edition: self.edition, ..Transaction::NONE });
        Evaluation::new(scope, 0, &mut self.steps).eval(expr).ok()
    }
}
