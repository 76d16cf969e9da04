//! Serves requests from JSON to response on a bucket in memory, for tests, fuzzing and the checks of an import. The
//! bucket has no backups.

use torc_txn::{Ending, Languages, Memory};

use crate::dispatch::language::DynamoDb;
use crate::dispatch::operations::{Operation, RequestPlan};
use crate::dispatch::response::Response;
use crate::protocol::caller::Caller;
use crate::protocol::error::Result;

#[derive(Debug)]
pub struct InMemory(pub Memory);

impl Default for InMemory {
    fn default() -> Self {
        Self(Memory::new(Languages::default().with(DynamoDb)))
    }
}

impl InMemory {
    /// Answers the operation that an `X-Amz-Target` names.
    pub fn request(&mut self, target: &str, body: &[u8], caller: &Caller<'_>) -> Response {
        self.serve(target, body, caller).unwrap_or_else(Response::from)
    }

    fn serve(&mut self, target: &str, body: &[u8], caller: &Caller<'_>) -> Result<Response> {
        let operation = Operation::of_target(target)?;
        let call = match operation.plan(body, caller)? {
            RequestPlan::Answer(response) => return Ok(response),
            RequestPlan::Call(call) => call,
            RequestPlan::Backups(call) => return Ok(call.request.without_backups().into()),
        };
        let response = match self.0.call(&call.job).ending {
            Ending::Answered(replies) => operation.respond(&replies),
            other => panic!("a request ends with a reply, not with {other:?}"),
        };
        let rest = operation.rest(&response, caller.is_lenient);
        Ok(rest.map_or(response, |call| call.request.without_backups().into()))
    }
}
