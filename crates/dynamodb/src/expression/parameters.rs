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

/// What kind of request it is, and so which members it has.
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
    /// In the order in which errors list them.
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
