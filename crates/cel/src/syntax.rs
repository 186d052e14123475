//! The tree of an expression.

use crate::functions::Function;
use crate::operators::Operator;
use crate::scope::Variable;
use crate::{Fault, Span, Value};

#[derive(Debug)]
pub(crate) struct Expr {
    pub node: Node,
    pub span: Span,
    /// Levels of the tree from here down.
    pub height: usize,
}

#[derive(Debug)]
pub(crate) enum Node {
    /// Also a list of literals.
    Literal(Value),
    Variable(Variable),
    /// The variable of an enclosing macro, counted from the outermost.
    Local(usize),
    /// An unknown name.
    Unknown(Fault),
    /// `old == null` and its like, which do not read the value.
    Presence {
        variable: Variable,
        is_present: bool,
    },
    List(Vec<Expr>),
    /// Keys and values by turns.
    Map(Vec<Expr>),
    /// The name of the field is a [`Value::String`].
    Field(Box<Expr>, Value),
    Has(Box<Expr>, Value),
    /// A chain of `||` if `decisive` is true, else of `&&`.
    Logic {
        decisive: bool,
        operands: Vec<Expr>,
    },
    Conditional(Box<[Expr; 3]>),
    Binary(Operator, Box<[Expr; 2]>),
    /// Unary operators, too.
    Call(Function, Box<Expr>),
    /// The range, and one or two expressions with a further local variable.
    Macro(Macro, Box<Expr>, Vec<Expr>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Macro {
    All,
    Exists,
    ExistsOne,
    Filter,
    Map,
}

impl Macro {
    pub(crate) const ALL: [Self; 5] =
        [Self::All, Self::Exists, Self::ExistsOne, Self::Filter, Self::Map];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Exists => "exists",
            Self::ExistsOne => "exists_one",
            Self::Filter => "filter",
            Self::Map => "map",
        }
    }
}

impl Node {
    pub(crate) fn children(&self) -> impl Iterator<Item = &Expr> {
        let (first, rest): (Option<&Expr>, &[Expr]) = match self {
            Self::Literal(_)
            | Self::Variable(_)
            | Self::Local(_)
            | Self::Unknown(_)
            | Self::Presence { .. } => (None, &[]),
            Self::List(all) | Self::Map(all) | Self::Logic { operands: all, .. } => (None, all),
            Self::Field(only, _) | Self::Has(only, _) | Self::Call(_, only) => (Some(only), &[]),
            Self::Conditional(all) => (None, &all[..]),
            Self::Binary(_, all) => (None, &all[..]),
            Self::Macro(_, range, rest) => (Some(range), rest),
        };
        first.into_iter().chain(rest)
    }
}
