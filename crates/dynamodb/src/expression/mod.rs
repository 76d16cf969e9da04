//! Expressions, and the legacy parameters that came before them.
//!
//! ```text
//! text ──▶ tokens ──▶ parser ──▶ compile ──┬──▶ Condition, KeyCondition, Update, Projection
//!                  Expected, … ──▶ legacy ──┘
//! ```
//!
//! The results are flat lists, so that neither decoding nor evaluating a job recurses deeper than its items nest.

mod compile;
mod condition;
mod key_condition;
mod legacy;
pub(crate) mod messages;
mod operands;
mod parameters;
mod parser;
mod path;
mod placeholders;
mod projection;
mod request;
mod reserved;
#[cfg(test)]
mod tests;
mod tokens;
mod update;

pub(crate) use condition::{Condition, Operand, Term, Test};
pub(crate) use key_condition::{KeyCondition, KeyTest};
pub(crate) use parameters::{Expressions, RequestKind};
pub(crate) use path::{Path, Step, check_disjoint};
pub(crate) use projection::Projection;
pub(crate) use update::{FormulaTerm, Update, UpdateAction};
