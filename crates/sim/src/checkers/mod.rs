//! The checkers, one property per file. A checker sees what clients see. Where it must look into stores it reasons for
//! itself: it shares no decision with the core that it checks.

pub(crate) mod acknowledged;
pub(crate) mod bounds;
pub(crate) mod causality;
pub(crate) mod clearing;
pub(crate) mod convergence;
pub(crate) mod damage;
pub(crate) mod dots;
pub(crate) mod durability;
pub(crate) mod durable_reads;
pub(crate) mod expiry;
pub(crate) mod forgetting;
pub(crate) mod hints;
pub(crate) mod listing;
pub(crate) mod liveness;
pub(crate) mod memory;
pub(crate) mod merging;
pub(crate) mod moving;
pub(crate) mod outcomes;
pub(crate) mod quorums;
pub(crate) mod reading_first;
pub(crate) mod replacement;
pub(crate) mod request_ids;
pub(crate) mod resurrection;
pub(crate) mod scrubbing;
pub(crate) mod shares;
pub(crate) mod tombstone_gc;

use std::any::Any;
use std::fmt;

/// A broken property.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    pub property: &'static str,
    /// What the checker has seen, as text.
    pub what: String,
}

impl Violation {
    /// An `Err` with this violation.
    pub fn new<T>(property: &'static str, what: String) -> Result<T, Self> {
        Err(Self { property, what })
    }

    /// The violation for a failed assertion.
    #[must_use]
    pub(crate) fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Self {
            property: "panic",
            what: text.unwrap_or_else(|| "a panic without words".into()),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.what)
    }
}
