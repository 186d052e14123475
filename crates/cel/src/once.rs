//! `once`: a part of a rule that is evaluated for the first key of a transaction, and whose result later keys reuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::scope::Variable;
use crate::syntax::{Expr, Node, Read};
use crate::{Error, Fault, Span, Value};

/// The units for looking for a result.
pub(crate) const LOOKUP: u64 = 2;
/// The units for keeping a result.
pub(crate) const KEEPING: u64 = 16;

/// The node for a call with these arguments, within the scope of so many local variables.
pub(crate) fn call(arguments: Vec<Expr>, outer_locals: usize) -> Node {
    match <[Expr; 1]>::try_from(arguments) {
        Ok([only]) if !varies(&only, outer_locals) => Node::Once(Arc::new(only)),
        _ => Node::Unknown(Fault::Syntax(
            "`once` takes one expression without old, new, key and names that are bound outside it: use writes, get or after",
        )),
    }
}

/// Whether two evaluations within one transaction can give different results.
fn varies(expr: &Expr, outer_locals: usize) -> bool {
    match (&expr.node, expr.node.reads()) {
        (Node::Once(_), _) => false,
        (Node::Local(place), _) => *place < outer_locals,
        (_, Some(Read::Value(variable) | Read::Presence(variable))) => {
            matches!(variable, Variable::Old | Variable::New | Variable::Key)
        }
        (node, _) => node.children().any(|child| varies(child, outer_locals)),
    }
}

/// What the evaluation of an argument has given.
pub(crate) struct Outcome {
    pub result: Result<Value, Error>,
    /// The part that has decided, if the result is `false`.
    pub last_false: Span,
}

/// The outcomes within one transaction.
///
/// The address of an argument tells it from those of all other rules. Each entry holds its argument, so that no later
/// rule gets the same address. No result depends on the order of the addresses.
#[derive(Default)]
pub(crate) struct Outcomes(BTreeMap<usize, (Arc<Expr>, Outcome)>);

impl Outcomes {
    pub(crate) fn get(&self, argument: &Arc<Expr>) -> Option<&Outcome> {
        self.0.get(&address(argument)).map(|(_, outcome)| outcome)
    }

    pub(crate) fn keep(&mut self, argument: &Arc<Expr>, outcome: Outcome) {
        self.0.insert(address(argument), (Arc::clone(argument), outcome));
    }
}

fn address(argument: &Arc<Expr>) -> usize {
    if mutated!(CelOnceShared) { 0 } else { Arc::as_ptr(argument).addr() }
}
