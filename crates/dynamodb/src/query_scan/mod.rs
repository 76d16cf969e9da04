//! Query and Scan. Each reads one page of a *span* of names in a *source*, which is a table or one of its indexes.

pub(crate) mod key_condition;
mod messages;
mod query;
pub(crate) mod reader;
mod request;
mod scan;
pub(crate) mod source;
pub(crate) mod span;
mod start_key;

pub(crate) use request::limit_of;

use crate::dispatch::job::tasks;
use crate::dispatch::operations::Compile;

pub(crate) const OPERATIONS: &[(&str, Compile)] = &[("Query", query::compile), ("Scan", scan::compile)];

tasks! {
    Request {
        Query(query::Query),
        Scan(scan::Scan),
    }
}
