//! Statements, as they travel to the leader. Which parts of a WHERE clause name keys is for the schema to say.

use serde::{Deserialize, Serialize};

use crate::caller::{Access, Need};
use crate::expression::{Condition, Path, Update};
use crate::job::Mode;
use crate::value::{Item, Value, item_size};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Statement {
    pub table: String,
    pub index: Option<String>,
    pub verb: Verb,
    /// WHERE.
    pub condition: Option<Condition>,
    pub returning: Option<Returning>,
    /// `ReturnValuesOnConditionCheckFailure`.
    pub shows_old: bool,
    pub is_consistent: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Verb {
    Select(Select),
    Insert(Item),
    Update(Update),
    Delete,
    /// A check in a transaction.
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
    /// ALL, or else MODIFIED.
    pub is_all: bool,
    /// NEW, or else OLD.
    pub is_new: bool,
}

impl Statement {
    pub(super) fn select(&self) -> Option<&Select> {
        match &self.verb {
            Verb::Select(select) => Some(select),
            _ => None,
        }
    }

    pub(super) fn need(&self) -> Need {
        let is_read = matches!(self.verb, Verb::Select(_) | Verb::Exists);
        let (access, table) = (if is_read { Access::Read } else { Access::Write }, self.table.clone());
        Need { access, table }
    }

    /// The size of its literals and parameters, which count for the limit of a transaction.
    pub(super) fn value_bytes(&self) -> usize {
        let compared = self.condition.iter().flat_map(|condition| &condition.constants);
        let written = match &self.verb {
            Verb::Insert(item) => item_size(item),
            Verb::Update(update) => update.constants().map(|(_, value)| value.size()).sum(),
            Verb::Select(_) | Verb::Delete | Verb::Exists => 0,
        };
        written + compared.map(Value::size).sum::<usize>()
    }

    /// About the microseconds that finding its key may take.
    pub(super) fn work(&self) -> usize {
        self.condition
            .as_ref()
            .map_or(0, |condition| condition.terms.len() * condition.constants.len().min(64))
    }
}

/// Of a job with these statements. EXISTS counts as a write.
pub(super) fn mode_of<'a>(statements: impl IntoIterator<Item = &'a Statement>) -> Mode {
    let mut mode = Mode::EventualRead;
    for statement in statements {
        match statement.select() {
            None => return Mode::Write,
            Some(_) if statement.is_consistent => mode = Mode::ConsistentRead,
            Some(_) => {}
        }
    }
    mode
}
