//! Judges a stored entry by a rule, without knowing who will write what.

use crate::eval::Evaluation;
use crate::functions::Function;
use crate::scope::Variable;
use crate::syntax::{Expr, Node, Read};
use crate::{Budget, Error, Fault, Scope, Type, changes};

/// Why a rule is at odds with a stored entry.
#[derive(Clone, Debug)]
pub enum Obstacle {
    /// No write could give a key this value.
    Value(Error),
    /// No write can replace this value, and a part of the rule fails on it. A rule that is merely false for all writes
    /// has frozen the entry on purpose.
    Frozen(Error),
}

pub(super) fn obstacle(
    root: &Expr,
    scope: &mut Scope<'_>,
    budget: &mut Budget,
) -> Option<Obstacle> {
    let mut outcomes = |known| {
        let outcomes =
            Partial { evaluation: &mut Evaluation::new(scope, 0, budget), known }.outcomes(root);
        Some(outcomes).filter(|outcomes| !outcomes.can[1])
    };
    if let Some(Outcomes { error, false_at, .. }) = outcomes(Variable::New) {
        return error.or(false_at).map(Obstacle::Value);
    }
    outcomes(Variable::Old)?.error.map(Obstacle::Frozen)
}

/// What a condition can be.
#[derive(Default)]
struct Outcomes {
    /// Whether it can be false, and whether it can be true.
    can: [bool; 2],
    /// An error that it can have because of the known value.
    error: Option<Error>,
    /// A part that cannot be true.
    false_at: Option<Error>,
}

impl Outcomes {
    fn or(self, other: Self) -> Self {
        Self {
            can: [0, 1].map(|truth| self.can[truth] || other.can[truth]),
            error: self.error.or(other.error),
            false_at: self.false_at.or(other.false_at),
        }
    }
}

/// An evaluation that knows the key, one of `old` and `new`, and that the write deletes nothing.
struct Partial<'run, 'a, 'trx> {
    evaluation: &'run mut Evaluation<'a, 'trx>,
    known: Variable,
}

impl Partial<'_, '_, '_> {
    fn is_known(&self, expr: &Expr) -> bool {
        !expr.any(&|node| match node.reads() {
            None | Some(Read::Presence(Variable::New)) => false,
            Some(Read::Value(it) | Read::Presence(it)) => it != Variable::Key && it != self.known,
            Some(Read::Store) => true,
        })
    }

    fn outcomes(&mut self, expr: &Expr) -> Outcomes {
        let failed = |error| Outcomes { error: Some(error), ..Outcomes::default() };
        match &expr.node {
            Node::Logic { decisive, operands } => {
                let (decisive, other) = (usize::from(*decisive), usize::from(!*decisive));
                let (mut all, mut can_be_other) = (Outcomes::default(), true);
                for operand in operands {
                    let one = self.outcomes(operand);
                    if one.can[decisive] && !one.can[other] && one.error.is_none() {
                        return one;
                    }
                    can_be_other &= one.can[other];
                    all = all.or(one);
                }
                all.can[other] = can_be_other;
                all
            }
            Node::Conditional(parts) => {
                let Outcomes { can, error, .. } = self.outcomes(&parts[0]);
                let taken =
                    [(can[1], &parts[1]), (can[0], &parts[2])].into_iter().filter(|it| it.0);
                let first = Outcomes { error, ..Outcomes::default() };
                taken.fold(first, |all, (_, branch)| all.or(self.outcomes(branch)))
            }
            Node::Call(Function::Not, operand) => {
                let Outcomes { can, error, .. } = self.outcomes(operand);
                let false_at = (!can[0]).then(|| Fault::False.at(expr.span));
                Outcomes { can: [can[1], can[0]], error, false_at }
            }
            Node::Bind(parts) if self.is_known(&parts[0]) => {
                let known = self.known;
                self.evaluation.with_bound(&parts[0], |evaluation| {
                    Partial { evaluation, known }.outcomes(&parts[1])
                })
            }
            _ if self.is_known(expr) => self.evaluation.truth(expr).map_or_else(failed, |truth| {
                let false_at = (!truth).then(|| Fault::False.at(expr.span));
                Outcomes { can: [!truth, truth], error: None, false_at }
            }),
            _ => self.operands(expr).map_or_else(failed, |()| {
                let error = self.misfit(expr);
                Outcomes { can: [true, error.is_none()], error, false_at: None }
            }),
        }
    }

    /// The error of a known operand, which the expression has whatever the others are.
    fn operands(&mut self, expr: &Expr) -> Result<(), Error> {
        expr.node.operands().try_for_each(|operand| match self.is_known(operand) {
            true => self.evaluation.eval(operand).map(drop),
            false => self.operands(operand),
        })
    }

    /// `changesOnly` is never true of a value that is no map.
    fn misfit(&mut self, expr: &Expr) -> Option<Error> {
        let Node::Changes(parts) = &expr.node else { return None };
        let known = parts[..2].iter().find(|part| self.is_known(part))?;
        let kind = self.evaluation.eval(known).ok()?.kind();
        (kind != Type::Map).then(|| Fault::Types(changes::NAME, kind, None).at(expr.span))
    }
}
