//! One DynamoDB operation of a known caller, from its body to its response. It comes from the DynamoDB port, or from
//! `POST /v1/dynamodb/{operation}` at the HTTP port.
//!
//! A request is compiled into one *call* to the tables' bucket, the consistent bucket that holds all tables. If that
//! bucket is *split*, it consists of several Raft groups.

use std::rc::Rc;

use bytes::Bytes;
use http::HeaderMap;
use torc_core::access::Identity;
use torc_core::base::features;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::command::Options;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_dynamodb::{Access, Attempt, Call, Caller, Need, Operation, RequestPlan, Response, Result};
use torc_frontends::dynamodb::signature::Claim;
use torc_frontends::dynamodb::{self as frontend, Try};
use torc_frontends::http::HttpReply;
use torc_frontends::requests::{self, Verdict};
use torc_frontends::resp::Ticket;
use torc_host::config::{DYNAMODB_PORT, join_host, split_address};

use super::backups;
use crate::shell::clients::Client;
use crate::shell::engine::waiters::Waiter;
use crate::shell::security::audit::{AuditedAction, Refusal};
use crate::shell::shards::Shard;

/// How long a read without `ConsistentRead` waits for the leader before it falls back to this node's records. The
/// leader is asked first, because many programs expect to read their own writes even without that flag.
const LEADER_WAIT_MS: u32 = 250;
/// How long a change of a table may take if the tables' bucket is split. It then locks all groups, taking turns with
/// other changes and with splits. The SDKs with the shortest timeout wait 30 s.
const TABLE_CHANGE_MS: u32 = 20_000;

pub(super) struct Request<'a> {
    /// The operation, as the header `X-Amz-Target` names it.
    pub target: &'a str,
    pub headers: &'a HeaderMap,
    /// The access key id and the region that the request names.
    pub claim: Claim<'a>,
    pub host: &'a str,
    pub who: &'a Identity,
    /// Whether a `Scan` goes into the audit log. True at the HTTP port, where a scan is a page of an export.
    pub audits_scans: bool,
}

/// Answers `POST /v1/dynamodb/{operation}` at the HTTP port, which has already checked the key.
pub async fn of_route(
    shard: &Shard,
    client: &Rc<Client>,
    headers: &HeaderMap,
    who: &Identity,
    operation: &str,
    body: Bytes,
) -> HttpReply {
    let advertised = shard.shared.config.advertised_to_clients();
    let host = split_address(&advertised).map(|(host, base_port)| join_host(host, base_port + DYNAMODB_PORT));
    // Idempotency tokens are scoped by access key id, which this port lacks, so each user gets a made-up one. No real
    // access key id has a slash.
    let access_key = &format!("user/{}", who.user);
    let request = Request {
        target: &format!("DynamoDB_20120810.{operation}"),
        headers,
        claim: Claim {
            access_key,
            ..Claim::of(headers)
        },
        host: &host.unwrap_or_default(),
        who,
        audits_scans: true,
    };
    super::reply(run(shard, client, &request, Ok(body)).await, || shard.random()).sandboxed()
}

/// Answers a request, given its unpacked body or the reason why there is none.
pub(super) async fn run(shard: &Shard, client: &Rc<Client>, request: &Request<'_>, body: Result<Bytes>) -> Response {
    let measures = &shard.shared.dynamodb;
    let began = shard.begin_turn().time;
    client.requests.add_one();
    let operation = match Operation::of_target(request.target) {
        Ok(operation) => operation,
        Err(error) => {
            let response = error.into();
            count_refusal(shard, request.target, &response);
            return response;
        }
    };
    let (mut response, needs) = match body.and_then(|body| plan(shard, client, request, operation, body)) {
        Ok(RequestPlan::Call(call)) => (perform(shard, client, request, operation, &call).await, call.needs),
        Ok(RequestPlan::Answer(response)) => (response, Vec::new()),
        Ok(RequestPlan::Backups(call)) => {
            let audited = audit(shard, client, request, operation, &call.request.needs());
            let response = backups::ask(shard, call, &request.who.rights).await;
            (with_audit(audited, response), Vec::new())
        }
        Err(error) => (error.into(), Vec::new()),
    };
    if operation.is_about_tables()
        && let Some(visible) = frontend::visible(&request.who.rights)
    {
        response.hide_restore_source(&visible);
    }
    measures.answered(operation.name, &needs, &response, began, shard.begin_turn().time);
    (shard.shared.requests()).add(requests::Operation::Call, Verdict::of_dynamodb(&response), 1);
    response
}

/// Counts a request that was refused before its body was looked at.
pub(super) fn count_refusal(shard: &Shard, target: &str, response: &Response) {
    shard.shared.dynamodb.refused(target, response);
    (shard.shared.requests()).add(requests::Operation::Other, Verdict::of_dynamodb(response), 1);
}

/// Compiles the request, and checks the caller's grants for its tables.
fn plan(
    shard: &Shard,
    client: &Client,
    request: &Request<'_>,
    operation: Operation,
    body: Bytes,
) -> Result<RequestPlan> {
    let settings = &shard.shared.config.dynamodb;
    let Claim { access_key, region } = request.claim;
    let needs_attempt = settings.retry_once && !operation.only_reads_items();
    let attempt = needs_attempt.then(|| Try::of(request.headers)).flatten().map(|it| {
        let number = it.distinct_number(|| shard.random());
        Attempt::new(access_key, it.invocation_id, operation.name, &body, number)
    });
    let visible = frontend::visible(&request.who.rights);
    let caller = Caller {
        access_key,
        region,
        host: request.host,
        attempt,
        is_lenient: settings.lenient,
        has_backups: !shard.shared.config.backup.to.is_empty(),
        visible: visible.as_deref(),
    };
    let plan = operation.plan(&body, &caller)?;
    let needs: &[Need] = match &plan {
        RequestPlan::Call(call) => &call.needs,
        RequestPlan::Backups(call) => &call.request.needs(),
        RequestPlan::Answer(_) => &[],
    };
    if let Err(denied) = frontend::permit(&request.who.rights, needs) {
        let audit = &shard.shared.security.audit;
        let action = frontend::action(operation.name, needs);
        let why = denied.to_string();
        audit.refused(Refusal::of(&denied), request.who, client.address(), &action, &why);
        return Err(frontend::forbidden(&request.who.user, operation.name, &denied));
    }
    let is_upgraded = shard.ring().cluster().has_feature(features::RELEASE_0_6);
    match plan {
        RequestPlan::Call(call) if !is_upgraded => Ok(RequestPlan::Call(call.for_release_0_5())),
        plan => Ok(plan),
    }
}

async fn perform(
    shard: &Shard,
    client: &Rc<Client>,
    request: &Request<'_>,
    operation: Operation,
    call: &Call,
) -> Response {
    let manages = call.needs.iter().any(|need| need.access == Access::Manage);
    let audited = audit(shard, client, request, operation, &call.needs);
    // Requests for items, which must be fast, have nothing to do with backups.
    let ring = operation.is_about_tables().then(|| shard.ring());
    if let Some(refusal) = (ring.as_ref()).and_then(|ring| backups::refusal(ring.cluster(), operation.name, call)) {
        return with_audit(audited, refusal);
    }
    let may_write = call.job.may_write();
    let is_retry = || may_write && Try::of(request.headers).is_some_and(|it| it.number > 1);
    client.holds(call.job.as_bytes().len());
    let is_split = || (shard.ring().catalog().bucket(TABLES_BUCKET_ID)).is_some_and(|bucket| bucket.groups > 0);
    let timeout_ms = (manages && may_write && is_split()).then_some(TABLE_CHANGE_MS);
    let mut response = match outcome(shard, client, call, timeout_ms).await {
        Ok(Outcome::Replies(replies, _)) => operation.respond(&replies),
        Ok(Outcome::Failed(failure)) => frontend::failed(&failure, is_retry()).into(),
        Ok(_) => unreachable!("a call ends with replies or a failure"),
        Err(error) => error.into(),
    };
    if let Some(ring) = ring {
        response = match operation.rest(&response, shard.shared.config.dynamodb.lenient) {
            Some(rest) => backups::ask(shard, rest, &request.who.rights).await,
            None => backups::while_restored(ring.cluster(), operation.name, call, &response).unwrap_or(response),
        };
    }
    let response = with_audit(audited, response);
    if response.body.len() <= client.may_hold() {
        return response;
    }
    shard.shared.clients.memory_budget.refuse();
    let certainty = if may_write {
        Certainty::Unknown
    } else {
        Certainty::NotApplied
    };
    let cause = Cause::NoMemory;
    frontend::failed(&Failure { cause, certainty }, false).into()
}

/// The request's entry in the audit log, if it gets one. The entry is written when it is dropped.
fn audit<'a>(
    shard: &Shard,
    client: &Client,
    request: &Request<'a>,
    operation: Operation,
    needs: &[Need],
) -> Option<AuditedAction<'a>> {
    let manages = needs.iter().any(|need| need.access == Access::Manage);
    let is_audited = manages || (request.audits_scans && operation.name == "Scan");
    (is_audited && shard.shared.security.is_secured())
        .then(|| AuditedAction::new(request.who, client.address(), frontend::action(operation.name, needs)))
}

fn with_audit(audited: Option<AuditedAction<'_>>, response: Response) -> Response {
    if let Some(mut audited) = audited {
        audited.status = Some(response.status);
    }
    response
}

/// Sends a call to the leader. If that is silent, a read that may be stale falls back to this node's own records,
/// within the usual bound on staleness.
pub async fn outcome(shard: &Shard, client: &Rc<Client>, call: &Call, timeout_ms: Option<u32>) -> Result<Outcome> {
    let ask = async |stale, timeout_ms| -> Result<Outcome> {
        let options = Options {
            stale,
            timeout_ms,
            ..Options::default()
        };
        let command = frontend::command(shard.ring().catalog(), call.job.clone(), options)?;
        shard.begin_turn();
        // An HTTP connection has one request at a time, so any ticket will do.
        shard.request(command, Waiter::Client(Rc::clone(client), Ticket(0)));
        Ok(client.outcome().await)
    };
    if call.may_be_stale && !shard.shared.config.dynamodb.stale_reads {
        match ask(false, Some(LEADER_WAIT_MS)).await? {
            Outcome::Failed(failure) if frontend::is_leader_silent(&failure) => {}
            outcome => return Ok(outcome),
        }
    }
    ask(call.may_be_stale, timeout_ms).await
}
