//! Finds the part of a rule that compares a field of the new value with the same field of the old one.

use crate::functions::Function;
use crate::operators::Operator;
use crate::scope::Variable;
use crate::spelling::Side;
use crate::syntax::{Expr, Node};
use crate::{Span, Value};

/// The first such part for the field to which these names lead.
pub(super) fn find(expr: &Expr, field: &[&str]) -> Option<Span> {
    let compares = |one: &Expr, other: &Expr| {
        (includes(one, Side::Old, field) && includes(other, Side::New, field))
            || (includes(one, Side::New, field) && includes(other, Side::Old, field))
    };
    let freezes = match &expr.node {
        Node::Binary(Operator::Equal | Operator::Unequal | Operator::In, both) => {
            compares(&both[0], &both[1])
        }
        Node::Changes(parts) => {
            let name = path(&parts[0]).and_then(|(_, names)| field.get(names.len()));
            compares(&parts[0], &parts[1]) && !name.is_some_and(|name| lists(&parts[2], name))
        }
        _ => false,
    };
    if freezes {
        return Some(expr.span);
    }
    expr.node.children().find_map(|child| find(child, field))
}

fn lists(names: &Expr, name: &str) -> bool {
    let name = Value::from(name);
    matches!(&names.node, Node::Literal(list) if list.elements().any(|it| it.equals(&name)))
}

/// Whether an expression can be the field on this side of a write, or contain it.
fn includes(expr: &Expr, side: Side, field: &[&str]) -> bool {
    match &expr.node {
        Node::List(_) | Node::Map(_) | Node::Conditional(_) | Node::Call(Function::Dyn, _) => {
            expr.node.children().any(|child| includes(child, side, field))
        }
        // A computed name, as in `new[name]`, can select any field.
        Node::Binary(Operator::Index, both) if !matches!(both[1].node, Node::Literal(_)) => {
            includes(&both[0], side, field)
        }
        _ => path(expr).is_some_and(|(its, names)| its == side && field.starts_with(&names)),
    }
}

/// The side and the names of an expression such as `old.buyer["id"]`.
fn path(expr: &Expr) -> Option<(Side, Vec<&str>)> {
    let (outer, name) = match &expr.node {
        Node::Variable(Variable::Old) => return Some((Side::Old, Vec::new())),
        Node::Variable(Variable::New) => return Some((Side::New, Vec::new())),
        Node::Field(outer, name) => (&**outer, name),
        Node::Binary(Operator::Index, both) => match &both[1].node {
            Node::Literal(name) => (&both[0], name),
            _ => return None,
        },
        _ => return None,
    };
    match (path(outer), name.as_text()?.as_str()) {
        (Some((side, mut names)), name) => {
            names.push(name);
            Some((side, names))
        }
        // The elements of `writes` have these two fields.
        (None, "old") => Some((Side::Old, Vec::new())),
        (None, "new") => Some((Side::New, Vec::new())),
        (None, _) => None,
    }
}
