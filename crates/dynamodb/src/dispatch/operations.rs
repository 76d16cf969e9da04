//! The table of operations, and the way from a request's body to its plan.

use crate::dispatch::job::{Call, Request};
use crate::dispatch::unsupported;
use crate::items;
use crate::limits::OTHER_JSON_VALUES_MAX;
use crate::protocol::caller::Caller;
use crate::protocol::error::Result;
use crate::protocol::json::{Json, Parsed};
use crate::protocol::reply::{Reply, Response};
use crate::validation::{self, messages as validation_messages};
use crate::value::messages as value_messages;

/// What a request compiles to.
pub(crate) enum Compiled {
    /// It needs no table.
    Reply(Reply),
    Request(Request),
}

/// Checks what the model does not, in AWS's order. The JSON has the model's types and keeps its constraints.
pub(crate) type Compile = fn(&Json<'_>, &Caller<'_>) -> Result<Compiled>;

/// Each part of the crate lists its operations by name.
const PARTS: &[&[(&str, Compile)]] = &[
    crate::tables::OPERATIONS,
    items::OPERATIONS,
    crate::query_scan::OPERATIONS,
    crate::partiql::OPERATIONS,
    crate::streams::OPERATIONS,
];

#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub name: &'static str,
    compile: Compile,
}

#[derive(Clone, Debug)]
pub enum Plan {
    Answer(Response),
    Call(Call),
}

impl Operation {
    /// All that are served.
    pub fn all() -> impl Iterator<Item = Self> {
        (PARTS.iter().copied().flatten()).map(|&(name, compile)| Self { name, compile })
    }

    /// The operation that an `X-Amz-Target` names. The error for a refused one says what to use instead.
    pub fn of_target(target: &str) -> Result<Self> {
        let of_streams = target.strip_prefix("DynamoDBStreams_20120810.");
        let of_streams = of_streams.filter(|name| crate::streams::OPERATIONS.iter().any(|known| known.0 == *name));
        let name = of_streams.or(target.strip_prefix("DynamoDB_20120810."));
        let found = Self::all().find(|operation| Some(operation.name) == name);
        found.ok_or_else(|| unsupported::error(target))
    }

    pub fn plan(self, body: &[u8], caller: &Caller<'_>) -> Result<Plan> {
        let Parsed { json, is_cut, values } = Json::parse(body)?;
        validation::check(self.name, &json)?;
        let is_over = |values: usize| values > OTHER_JSON_VALUES_MAX;
        if is_over(values) && is_over(values - items::put_by(&json).map(Json::count).sum::<usize>()) {
            return Err(validation_messages::too_many_other_values());
        }
        let compiled = (self.compile)(&json, caller)?;
        // What is too deep is usually an attribute value, whose error has come in its turn.
        if is_cut {
            return Err(value_messages::nested_too_deeply());
        }
        Ok(match compiled {
            Compiled::Reply(reply) => Plan::Answer(Response::of_result(&Ok(reply))),
            Compiled::Request(request) => Plan::Call(Call::new(request, caller.attempt)),
        })
    }

    /// The response to its call.
    pub fn respond(self, replies: &torc_txn::Replies) -> Response {
        let mut response = Response::of(replies);
        if response.status == 200 && matches!(self.name, "TagResource" | "UntagResource") {
            response.body.clear();
        }
        response
    }
}
