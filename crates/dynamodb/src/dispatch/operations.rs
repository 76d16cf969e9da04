//! Finds the operation that a request names, then validates and compiles the request's body.

use crate::command::Compile;
use crate::dispatch::job::{Call, Request};
use crate::dispatch::response::Response;
use crate::dispatch::{arns, unsupported};
use crate::limits::OTHER_JSON_VALUES_MAX;
use crate::protocol::caller::Caller;
use crate::protocol::error::Result;
use crate::protocol::json::{Json, Parsed};
use crate::protocol::reply::Reply;
use crate::tables::backups::{self, BackupCall, BackupRequest, ContinuousBackups};
use crate::validation::{self, messages as validation_messages};
use crate::value::messages as value_messages;
use crate::{items, partiql, query_scan, streams, tables};

#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub name: &'static str,
    compiler: Compiler,
}

/// The function that compiles an operation's requests, by the folder that implements the operation.
#[derive(Clone, Copy, Debug)]
enum Compiler {
    Tables(Compile<tables::Request>),
    /// The operation needs no table, so the client's thread answers it.
    Stub(Compile<Reply>),
    Backups(Compile<BackupRequest>),
    Items(Compile<items::Request>),
    QueryScan(Compile<query_scan::Request>),
    PartiQl(Compile<partiql::Request>),
    Streams(Compile<streams::Request>),
}

/// What a request compiles to.
enum Compiled {
    Reply(Reply),
    Request(Request),
    Backups(Box<BackupRequest>),
}

/// How a valid request is served: with an immediate answer, by a job that runs at the leader of the bucket that holds
/// all tables, or from the cluster's backups.
#[derive(Clone, Debug)]
pub enum RequestPlan {
    Answer(Response),
    Call(Call),
    Backups(Box<BackupCall>),
}

impl Operation {
    /// All operations that Torc serves.
    pub fn all() -> impl Iterator<Item = Self> {
        listed(tables::OPERATIONS, Compiler::Tables)
            .chain(listed(tables::STUBS, Compiler::Stub))
            .chain(listed(backups::OPERATIONS, Compiler::Backups))
            .chain(listed(items::OPERATIONS, Compiler::Items))
            .chain(listed(query_scan::OPERATIONS, Compiler::QueryScan))
            .chain(listed(partiql::OPERATIONS, Compiler::PartiQl))
            .chain(listed(streams::OPERATIONS, Compiler::Streams))
    }

    /// The operation that an `X-Amz-Target` names. The error for an unsupported one says what to use instead.
    pub fn of_target(target: &str) -> Result<Self> {
        let of_streams = target.strip_prefix("DynamoDBStreams_20120810.");
        let of_streams = of_streams.filter(|name| streams::OPERATIONS.iter().any(|known| known.0 == *name));
        let name = of_streams.or(target.strip_prefix("DynamoDB_20120810."));
        let found = Self::all().find(|operation| Some(operation.name) == name);
        found.ok_or_else(|| unsupported::error(target))
    }

    /// True for the operations that read items and never write. They ignore [`Caller::attempt`].
    pub fn only_reads_items(self) -> bool {
        matches!(
            self.name,
            "GetItem" | "BatchGetItem" | "TransactGetItems" | "Query" | "Scan"
        )
    }

    /// True for the operations on tables themselves and on their backups.
    pub fn is_about_tables(self) -> bool {
        matches!(self.compiler, Compiler::Tables(_) | Compiler::Backups(_))
    }

    pub fn plan(self, body: &[u8], caller: &Caller<'_>) -> Result<RequestPlan> {
        let Parsed { json, is_cut, values } = Json::parse(body)?;
        validation::check(self.name, &json)?;
        let is_over = |values: usize| values > OTHER_JSON_VALUES_MAX;
        if is_over(values) && is_over(values - items::put_by(&json).map(Json::count).sum::<usize>()) {
            return Err(validation_messages::too_many_other_values());
        }
        let arns_to_check = arns::of_other_regions(&json, caller.region)?;
        let compiled = self.compiler.compile(&json, caller)?;
        // JSON that is nested too deeply is usually an attribute value, for which compiling has already failed, in
        // AWS's order of errors. This catches the other cases.
        if is_cut {
            return Err(value_messages::nested_too_deeply());
        }
        Ok(match compiled {
            Compiled::Reply(reply) => RequestPlan::Answer(Response::of_result(&Ok(reply))),
            Compiled::Request(request) => RequestPlan::Call(Call::checking(request, caller.attempt, arns_to_check)),
            Compiled::Backups(request) => RequestPlan::Backups(Box::new(BackupCall {
                request: *request,
                attempt: caller.attempt,
            })),
        })
    }

    /// Turns the reply to this operation's job into the HTTP response.
    pub fn respond(self, replies: &torc_txn::Replies) -> Response {
        let mut response = Response::of(replies);
        if response.status == 200 && matches!(self.name, "TagResource" | "UntagResource") {
            response.body.clear();
        }
        response
    }

    /// The call whose answer replaces the response to this operation's job, if the operation has such a second half.
    pub fn rest(self, response: &Response, is_lenient: bool) -> Option<Box<BackupCall>> {
        let body = (response.status == 200).then_some(&response.body)?;
        let request = BackupRequest::Continuous(ContinuousBackups::of(self.name, body, is_lenient)?);
        Some(Box::new(BackupCall { request, attempt: None }))
    }
}

impl Compiler {
    fn compile(self, json: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
        let request = match self {
            Self::Stub(answer) => return answer(json, caller).map(Compiled::Reply),
            Self::Backups(compile) => return compile(json, caller).map(Box::new).map(Compiled::Backups),
            Self::Tables(compile) => Request::Tables(Box::new(compile(json, caller)?)),
            Self::Items(compile) => Request::Items(compile(json, caller)?),
            Self::QueryScan(compile) => Request::QueryScan(Box::new(compile(json, caller)?)),
            Self::PartiQl(compile) => Request::PartiQl(Box::new(compile(json, caller)?)),
            Self::Streams(compile) => Request::Streams(compile(json, caller)?),
        };
        Ok(Compiled::Request(request))
    }
}

fn listed<Output>(
    list: &'static [(&'static str, Compile<Output>)],
    compiler: impl Fn(Compile<Output>) -> Compiler,
) -> impl Iterator<Item = Operation> {
    list.iter().map(move |&(name, compile)| Operation {
        name,
        compiler: compiler(compile),
    })
}

#[cfg(test)]
mod tests {
    use super::Operation;
    use crate::protocol::error::ErrorKind;
    use crate::validation;

    #[test]
    fn every_operation_that_is_served_has_a_model() {
        for operation in Operation::all() {
            assert!(validation::has_model(operation.name), "{}", operation.name);
        }
    }

    #[test]
    fn a_refused_operation_says_what_to_use_and_an_unknown_one_says_nothing() {
        let error = |target| Operation::of_target(target).unwrap_err();
        for (target, advice) in [
            (
                "DynamoDB_20120810.DeleteBackup",
                "Torc does not serve DeleteBackup. Backups are deleted",
            ),
            (
                "DynamoDB_20120810.ImportTable",
                "Torc does not serve ImportTable. Use `torc import`",
            ),
        ] {
            assert_eq!(error(target).kind, ErrorKind::UnknownOperation);
            assert!(error(target).message.starts_with(advice), "{target}");
        }
        for target in [
            "",
            "GetItem",
            "DynamoDB_20120810.Other",
            "DynamoDB_20111205.GetItem",
            "Other.CreateBackup",
        ] {
            assert_eq!(
                (error(target).kind, &*error(target).message),
                (ErrorKind::UnknownOperation, "")
            );
        }
    }
}
