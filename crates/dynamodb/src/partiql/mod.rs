//! PartiQL: ExecuteStatement, BatchExecuteStatement and ExecuteTransaction.
//!
//! ```text
//! the client's thread:  text ──▶ tokens ──▶ parser, grammar ──▶ condition, update, literals ──▶ Statement
//! the leader:           branches ──┬──▶ select_plan ──▶ select    a page, read as Query and Scan do
//!                                  └──▶ item                      one item, read or written as GetItem and PutItem do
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
mod position;
mod select;
mod select_plan;
mod single;
mod statement;
mod tokens;
mod transaction;
mod update;

use crate::command::{Compile, commands};

pub(crate) const OPERATIONS: &[(&str, Compile<Request>)] = &[
    ("ExecuteStatement", |json, _| single::compile(json).map(Request::Single)),
    ("BatchExecuteStatement", |json, _| {
        batch::compile(json).map(Request::Batch)
    }),
    ("ExecuteTransaction", |json, caller| {
        transaction::compile(json, caller).map(Request::Transaction)
    }),
];

commands! {
    Request {
        Single(single::Single),
        Batch(batch::StatementBatch),
        Transaction(transaction::Transaction),
    }
}

impl Request {
    /// The API's name of the operation.
    pub(crate) fn operation(&self) -> &'static str {
        match self {
            Self::Single(_) => "ExecuteStatement",
            Self::Batch(_) => "BatchExecuteStatement",
            Self::Transaction(_) => "ExecuteTransaction",
        }
    }
}
