//! The checkers, one property per file. A checker sees what clients see. Where it must look into stores it reasons for itself: it shares no decision with the core that it checks.

pub mod acknowledged;
pub mod bounds;
pub mod causality;
pub mod clearing;
pub mod convergence;
pub mod damage;
pub mod dots;
pub mod durability;
pub mod durable_reads;
pub mod expiry;
pub(crate) mod final_reads;
pub mod forgetting;
pub mod hints;
pub mod listing;
pub mod liveness;
pub mod memory;
pub mod moving;
pub mod outcomes;
pub mod quorums;
pub mod reading_first;
pub mod request_ids;
pub mod resurrection;
pub mod scrubbing;
pub mod tombstone_gc;

use std::any::Any;
use std::fmt;

/// A broken property.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    pub property: &'static str,
    /// What was seen.
    pub what: String,
}

impl Violation {
    /// An `Err` with this violation.
    pub fn new<T>(property: &'static str, what: String) -> Result<T, Self> {
        Err(Self { property, what })
    }

    /// An assertion failed.
    #[must_use]
    pub fn of_panic(panic: &(dyn Any + Send)) -> Self {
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
