//! PartiQL: ExecuteStatement, BatchExecuteStatement and ExecuteTransaction.
//!
//! ```text
//! the client's thread:  text ──▶ tokens ──▶ parser, grammar ──▶ condition, update, literals ──▶ Statement
//! the leader:           branches ──┬──▶ plan ──▶ select    a page, read as Query and Scan do
//!                                  └──▶ item               one item, read or written as the operations on items do
//! ```

mod batch;
mod branches;
mod condition;
mod grammar;
mod item;
mod literals;
mod messages;
mod next_token;
mod parser;
mod select;
mod select_plan;
mod single;
mod statement;
mod tokens;
mod transaction;
mod update;

pub(crate) use tokens::Position;

use crate::dispatch::job::{self, tasks};
use crate::dispatch::operations::{Compile, Compiled};
use crate::protocol::error::Result;

pub(crate) const OPERATIONS: &[(&str, Compile)] = &[
    ("ExecuteStatement", single::compile),
    ("BatchExecuteStatement", batch::compile),
    ("ExecuteTransaction", transaction::compile),
];

tasks! {
    Request {
        Single(single::Single),
        Batch(batch::Batch),
        Transaction(transaction::Transaction),
    }
}

impl Request {
    fn compiled(self) -> Result<Compiled> {
        Ok(Compiled::Request(job::Request::PartiQl(self)))
    }
}
