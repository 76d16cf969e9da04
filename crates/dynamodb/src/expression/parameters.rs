//! Which expression parameters and legacy parameters each kind of request has, and what they compile to.

use crate::expression::condition::Condition;
use crate::expression::key_condition::KeyCondition;
use crate::expression::projection::Projection;
use crate::expression::update::Update;

pub(super) const CONDITION: &str = "ConditionExpression";
pub(super) const FILTER: &str = "FilterExpression";
pub(super) const KEY_CONDITION: &str = "KeyConditionExpression";
pub(super) const PROJECTION: &str = "ProjectionExpression";
pub(super) const UPDATE: &str = "UpdateExpression";

/// The kind of a request, which decides the expression parameters that it may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Get,
    /// Put, Delete or ConditionCheck.
    Write,
    Update,
    Query,
    Scan,
}

impl RequestKind {
    /// The expression parameters of this kind of request, in the order in which errors list them.
    pub(super) fn expression_members(self) -> &'static [&'static str] {
        match self {
            Self::Get => &[PROJECTION],
            Self::Write => &[CONDITION],
            Self::Update => &[UPDATE, CONDITION],
            Self::Query => &[PROJECTION, FILTER, KEY_CONDITION],
            Self::Scan => &[PROJECTION, FILTER],
        }
    }

    pub(super) fn legacy_members(self) -> &'static [&'static str] {
        match self {
            Self::Get => &["AttributesToGet"],
            Self::Write => &["Expected", "ConditionalOperator"],
            Self::Update => &["AttributeUpdates", "Expected", "ConditionalOperator"],
            Self::Query => &["AttributesToGet", "QueryFilter", "ConditionalOperator", "KeyConditions"],
            Self::Scan => &["AttributesToGet", "ScanFilter", "ConditionalOperator"],
        }
    }
}

/// The compiled expressions or legacy parameters of a request, of one action of a transaction, or of one table of a
/// batch.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Expressions {
    /// The condition of a write, or the filter of a Query or Scan.
    pub condition: Option<Condition>,
    pub update: Option<Update>,
    pub projection: Option<Projection>,
    /// A Query always has one.
    pub key_condition: Option<KeyCondition>,
}
