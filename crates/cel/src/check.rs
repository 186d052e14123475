//! Finds the mistakes in a rule that no write can make right.
//!
//! Where the type of a part is certain, a sample of that type stands for it, and the evaluator's own operators judge it.

use crate::functions::Function;
use crate::operators::Operator;
use crate::scope::Variable;
use crate::syntax::{Expr, Macro, Node};
use crate::{Budget, Error, Fault, Scope, Transaction, Type, Value};

pub(crate) fn rule(root: &Expr) -> Result<(), Error> {
    condition(root, sample(root)?.as_ref())
}

fn condition(expr: &Expr, sample: Option<&Value>) -> Result<(), Error> {
    match sample.map(Value::kind) {
        None | Some(Type::Bool) => Ok(()),
        Some(other) => Err(Fault::NotBool(other).at(expr.span)),
    }
}

/// A value of the type that the expression has; `None` if that depends on the write.
fn sample(expr: &Expr) -> Result<Option<Value>, Error> {
    let parts: Vec<Option<Value>> = expr.node.children().map(sample).collect::<Result<_, _>>()?;
    let budget = &mut Budget::new(u64::MAX);
    let is_constant = expr.node.children().all(|child| matches!(child.node, Node::Literal(_)));
    let truth = Ok(Value::Bool(true));
    let result = match (&expr.node, &parts[..]) {
        (Node::Unknown(fault), _) => return Err(fault.clone().at(expr.span)),
        (Node::Literal(value), _) => Ok(value.clone()),
        (Node::Variable(Variable::Key), _) => Ok("1".into()),
        (Node::Variable(variable @ (Variable::Sender | Variable::Time | Variable::Writes)), _) => {
            Scope::new(Transaction::NONE).read(*variable, 0, budget)
        }
        (Node::Field(map, name), [Some(sender)])
            if matches!(map.node, Node::Variable(Variable::Sender)) =>
        {
            return Operator::Index
                .apply(sender, name, budget)
                .map(Some)
                .map_err(|fault| fault.at(expr.span));
        }
        (Node::Field(..) | Node::Has(..), [Some(other)]) if other.kind() != Type::Map => {
            Err(Fault::Types(".", other.kind(), None))
        }
        (Node::Logic { operands, .. }, _) => {
            operands
                .iter()
                .zip(&parts)
                .try_for_each(|(operand, part)| condition(operand, part.as_ref()))?;
            truth
        }
        (Node::Conditional(all), [first, then, otherwise]) => {
            condition(&all[0], first.as_ref())?;
            let kind = |branch: &Option<Value>| branch.as_ref().map(Value::kind);
            return Ok(then.clone().filter(|_| kind(then) == kind(otherwise)));
        }
        (Node::Macro(Macro::Map | Macro::Filter, ..) | Node::List(_), _) => Value::list(Vec::new()),
        (Node::Macro(_, _, bodies), [_, body]) => {
            condition(&bodies[0], body.as_ref()).map(|()| truth)?
        }
        (Node::Presence { .. } | Node::Has(..), _) => truth,
        // These two compare any values, but different types are never equal. `sender == "Bob"` is such a mistake.
        (
            Node::Binary(operator @ (Operator::Equal | Operator::Unequal), _),
            [Some(left), Some(right)],
        ) if left.kind() != right.kind() && left.order(right).is_err() => {
            Err(Fault::Types(operator.name(), left.kind(), Some(right.kind())))
        }
        (Node::Binary(Operator::Get | Operator::Index, _) | Node::Call(Function::Dyn, _), _) => {
            return Ok(None);
        }
        (Node::Binary(operator, _), [Some(left), Some(right)]) => {
            operator.apply(left, right, budget)
        }
        (Node::Call(function, _), [Some(operand)]) => function.apply(operand, budget),
        _ => return Ok(None),
    };
    match result {
        Ok(value) => Ok(Some(value)),
        Err(fault) if is_constant || matches!(fault, Fault::Types(..)) => Err(fault.at(expr.span)),
        // The sample has caused it.
        Err(_) => Ok(None),
    }
}
