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
mod parser;
mod path;
mod placeholders;
mod projection;
mod reserved;
#[cfg(test)]
mod tests;
mod tokens;
mod update;

pub(crate) use condition::{Condition, Operand, Term, Test};
pub(crate) use key_condition::{KeyCondition, KeyTest};
pub(crate) use path::{Path, Step, check_disjoint};
pub(crate) use projection::Projection;
pub(crate) use update::{Action, Piece, Update};

use crate::expression::messages;
use crate::expression::placeholders::{NAMES, Placeholders, VALUES};
use crate::protocol::error::Result;
use crate::protocol::json::Json;

const CONDITION: &str = "ConditionExpression";
const FILTER: &str = "FilterExpression";
const KEY_CONDITION: &str = "KeyConditionExpression";
const PROJECTION: &str = "ProjectionExpression";
const UPDATE: &str = "UpdateExpression";

/// What kind of request it is, and so which members it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Get,
    /// Put, Delete or ConditionCheck.
    Write,
    Update,
    Query,
    Scan,
}

impl Form {
    /// In the order in which errors list them.
    fn expression_members(self) -> &'static [&'static str] {
        match self {
            Self::Get => &[PROJECTION],
            Self::Write => &[CONDITION],
            Self::Update => &[UPDATE, CONDITION],
            Self::Query => &[PROJECTION, FILTER, KEY_CONDITION],
            Self::Scan => &[PROJECTION, FILTER],
        }
    }

    fn legacy_members(self) -> &'static [&'static str] {
        match self {
            Self::Get => &["AttributesToGet"],
            Self::Write => &["Expected", "ConditionalOperator"],
            Self::Update => &["AttributeUpdates", "Expected", "ConditionalOperator"],
            Self::Query => &["AttributesToGet", "QueryFilter", "ConditionalOperator", "KeyConditions"],
            Self::Scan => &["AttributesToGet", "ScanFilter", "ConditionalOperator"],
        }
    }
}

/// Those of a request, of one action of a transaction, or of one table of a batch; in either style.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Expressions {
    /// Of a write, or the filter of a Query or Scan.
    pub condition: Option<Condition>,
    pub update: Option<Update>,
    pub projection: Option<Projection>,
    /// A Query always has one.
    pub key_condition: Option<KeyCondition>,
}

impl Expressions {
    /// The checks that AWS makes before it looks at the item or the key. `read` makes them too.
    pub(crate) fn check_styles(request: &Json<'_>, form: Form) -> Result<()> {
        let present = |members: &'static [&str]| members.iter().copied().filter(|member| request.has(member));
        let expressions: Vec<_> = present(form.expression_members()).collect();
        // KeyConditions goes with any expression but its successor.
        let clashes = |member: &&str| *member != "KeyConditions" || request.has(KEY_CONDITION);
        let legacy: Vec<_> = present(form.legacy_members()).filter(clashes).collect();
        if !expressions.is_empty() && !legacy.is_empty() {
            return Err(messages::mixed_styles(&legacy, &expressions));
        }
        if request.has(NAMES) && expressions.is_empty() {
            return Err(messages::placeholders_without_expression(NAMES, None));
        }
        if form != Form::Get && request.has(VALUES) && expressions.iter().all(|member| *member == PROJECTION) {
            let absent = (form == Form::Scan).then_some(FILTER);
            return Err(messages::placeholders_without_expression(VALUES, absent));
        }
        Ok(())
    }

    pub(crate) fn read(request: &Json<'_>, form: Form) -> Result<Self> {
        Self::check_styles(request, form)?;
        let mut all = legacy::read(request, form)?;
        if form == Form::Query && !request.has("KeyConditions") && !request.has(KEY_CONDITION) {
            return Err(messages::no_key_condition());
        }
        let mut placeholders = Placeholders::read(request, form)?;
        for member in [UPDATE, CONDITION, FILTER, KEY_CONDITION, PROJECTION] {
            let Some(text) = request
                .text(member)
                .filter(|_| form.expression_members().contains(&member))
            else {
                continue;
            };
            let compiler = compile::Compiler::new(member, &mut placeholders);
            let outcome = match member {
                UPDATE => compiler.update(text).map(|update| all.update = Some(update)),
                PROJECTION => compiler.projection(text).map(|paths| all.projection = Some(paths)),
                KEY_CONDITION => compiler.key_condition(text).map(|keys| all.key_condition = Some(keys)),
                _ => compiler
                    .condition(text)
                    .map(|condition| all.condition = Some(condition)),
            };
            outcome.map_err(|error| messages::invalid(member, &error))?;
        }
        placeholders.check_all_are_used()?;
        if form == Form::Query && all.key_condition.is_none() {
            all.key_condition = Some(legacy::key_condition(request)?);
        }
        Ok(all)
    }
}
