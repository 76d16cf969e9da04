//! Slow requests: each gets a line in the log, and the most recent are kept for `GET /v1/slow`.

use std::net::SocketAddr;

use torc_core::base::id::{BucketId, ClientRequestId, RequestId};
use torc_core::base::limits::PARTITION_KEY_BYTES_MAX;
use torc_core::base::short_key::ShortKey;
use torc_core::model::outcome::Outcome;
use torc_frontends::http::api::SlowRequest;
use torc_frontends::http::{percent_encode_into, rfc3339};
use torc_frontends::requests::Verdict;
use torc_frontends::resp::Scope;
use torc_redis::{Redis, RedisJob};
use torc_txn::{Job, Language};

use crate::shell::engine::waiters::Waiting;
use crate::shell::shared::SharedState;

/// The most names that `command` has for a pipeline or a transaction.
const NAMES_MAX: usize = 8;
/// The names are those of its first commands, so that a long one does not hold up the node once more.
const SEARCHED_MAX: usize = 10_000;

/// Logs and keeps a request that took longer than `slow_ms`.
pub fn record(shared: &SharedState, request: RequestId, waiting: &Waiting, took_ms: u64, outcome: &Outcome) {
    let subject = &waiting.subject;
    let client = waiting.waiter.client();
    let verdict = Verdict::of(outcome, subject.job().map_or(Redis::ID, Job::language));
    let command = subject.job().and_then(command_of);
    let key = subject.key();
    let operation = waiting.operation.name();
    let outcome = verdict.name();
    let bucket = subject.bucket.and_then(|bucket| name_of(shared, bucket));
    tracing::warn!(
        request = request.0,
        request_id = subject.client_id.as_ref().map(ClientRequestId::as_str),
        %client,
        operation,
        command = command.as_deref(),
        commands = subject.commands,
        bucket = bucket.as_deref(),
        key = key.as_deref().map(|key| ShortKey(key).to_string()),
        took_ms,
        outcome,
        "slow request"
    );
    shared.slow.add(SlowRequest {
        at: rfc3339(shared.clock.now().wall),
        took_ms,
        operation: operation.into(),
        command,
        outcome: Some(outcome.into()),
        bucket,
        key: key.map(|key| {
            let mut encoded = String::new();
            // A key that was refused for its length can be as long as a value.
            percent_encode_into(&key[..key.len().min(PARTITION_KEY_BYTES_MAX)], &mut encoded);
            encoded
        }),
        client: client.to_string(),
    });
}

/// Logs and keeps a Redis command that ran as several requests and was slow in total, though none of those may have
/// been.
pub fn record_in_parts(shared: &SharedState, scope: &Scope, client: SocketAddr, took_ms: u64) {
    let operation = scope.command;
    let bucket = name_of(shared, scope.bucket);
    tracing::warn!(%client, operation, bucket = bucket.as_deref(), took_ms, "slow request, in parts");
    shared.slow.add(SlowRequest {
        at: rfc3339(shared.clock.now().wall),
        took_ms,
        operation: operation.into(),
        command: Some(operation.into()),
        outcome: None,
        bucket,
        key: None,
        client: client.to_string(),
    });
}

/// The distinct names of a job's commands. They come from the command table, so no word of the client is among them.
fn command_of(job: &Job) -> Option<String> {
    if job.language() == torc_etcd::Etcd::ID {
        return torc_etcd::name_of(job).map(String::from);
    } else if job.language() != Redis::ID {
        return torc_dynamodb::operation_of(job).map(String::from);
    }
    let mut names = Vec::new();
    for spec in job.names().take(SEARCHED_MAX).filter_map(torc_redis::find) {
        if !names.contains(&spec.name) {
            names.push(spec.name);
        }
        if names.len() == NAMES_MAX {
            break;
        }
    }
    (!names.is_empty()).then(|| names.join(" "))
}

fn name_of(shared: &SharedState, bucket: BucketId) -> Option<String> {
    Some(shared.ring().catalog().bucket(bucket)?.name.to_string())
}
