//! Parsed statements, as they travel to the leader. Only the leader has the schema, so it decides which parts of a
//! WHERE clause name keys.

use serde::{Deserialize, Serialize};

use crate::command::Mode;
use crate::expression::{Condition, Path, Term, Test, Update};
use crate::limits::{PARTITION_KEY_BYTES_MAX, STATEMENT_BRANCHES_MAX};
use crate::protocol::caller::{Access, Need};
use crate::storage::work::PASSED_BYTE_NS;
use crate::value::{StoredItem, Value};

/// The cost of comparing a key in one branch, apart from the key's bytes.
const COMPARISON_NS: usize = 256;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Statement {
    pub table: String,
    pub index: Option<String>,
    pub verb: Verb,
    /// The WHERE clause.
    pub condition: Option<Condition>,
    pub returning: Option<Returning>,
    /// If the condition fails, the error includes the item (`ReturnValuesOnConditionCheckFailure`).
    pub returns_old_on_failure: bool,
    pub is_consistent: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Verb {
    Select(Select),
    Insert(StoredItem),
    Update(Update),
    Delete,
    /// `EXISTS`, which is a condition check in a transaction.
    Exists,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Select {
    /// `None` for `*`.
    pub columns: Option<Vec<Path>>,
    pub order: Vec<Order>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Order {
    pub attribute: String,
    pub is_descending: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Returning {
    /// True for ALL, false for MODIFIED.
    pub is_all: bool,
    /// True for NEW, false for OLD.
    pub is_new: bool,
}

impl Statement {
    pub(super) fn adds_to(&self, table: &str) -> bool {
        let adds_data = match &self.verb {
            Verb::Insert(_) => true,
            Verb::Update(update) => !update.only_removes(),
            Verb::Select(_) | Verb::Delete | Verb::Exists => false,
        };
        adds_data && self.table == table
    }

    pub(super) fn select(&self) -> Option<&Select> {
        match &self.verb {
            Verb::Select(select) => Some(select),
            _ => None,
        }
    }

    fn writes(&self) -> bool {
        !matches!(self.verb, Verb::Select(_) | Verb::Exists)
    }

    pub(super) fn need(&self) -> Need {
        let access = if self.writes() { Access::Write } else { Access::Read };
        let table = self.table.clone();
        Need { access, table }
    }

    /// The size of its literals and parameters, which count for the limit of a transaction.
    pub(super) fn value_bytes(&self) -> usize {
        let compared = self.condition.iter().flat_map(|condition| &condition.constants);
        let written = match &self.verb {
            Verb::Insert(item) => item.size(),
            Verb::Update(update) => update.constants().map(|(_, value)| value.size()).sum(),
            Verb::Select(_) | Verb::Delete | Verb::Exists => 0,
        };
        written + compared.map(Value::size).sum::<usize>()
    }

    /// An upper estimate of the work of finding the statement's keys: each of its branches (the alternatives of its
    /// WHERE clause) may compute a range of record names for each test.
    pub(super) fn work_ns(&self) -> usize {
        let Some(Condition { terms, constants }) = &self.condition else {
            return 0;
        };
        let branches = terms.iter().fold(1_usize, |branches, term| match term {
            Term::Or => branches.saturating_mul(2),
            Term::Test(Test::In, operands) => branches.saturating_mul(operands.len()),
            _ => branches,
        });
        let keys = constants
            .iter()
            .filter(|value| value.scalar().is_some())
            .map(Value::size);
        let key_bytes = keys
            .filter(|bytes| *bytes <= PARTITION_KEY_BYTES_MAX)
            .max()
            .unwrap_or(0);
        terms.len() * branches.min(STATEMENT_BRANCHES_MAX) * (COMPARISON_NS + key_bytes * PASSED_BYTE_NS)
    }
}

/// The mode of a job with these statements.
pub(super) fn mode_of<'a>(statements: impl IntoIterator<Item = &'a Statement>) -> Mode {
    let mut mode = Mode::EventualRead;
    for statement in statements {
        if statement.writes() {
            return Mode::Write;
        } else if statement.is_consistent {
            mode = Mode::ConsistentRead;
        }
    }
    mode
}
