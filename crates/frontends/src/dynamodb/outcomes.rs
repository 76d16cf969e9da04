//! Turns a *job*, an encoded DynamoDB request, into a command for the *tables' bucket*, the consistent bucket that
//! holds all tables; and turns the core's failures into DynamoDB's errors. SDKs retry `ThrottlingException` and 503,
//! which have changed nothing, and 500, which may have.

use torc_core::cluster::Flaw;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Certainty, Failure};
use torc_dynamodb::limits::REQUEST_BYTES_MAX;
use torc_dynamodb::{Error, ErrorKind, Result};
use torc_txn::{Job, JobLimits};

use crate::gzip;
use crate::quotas::{full, too_many_requests};

/// Why the port itself does not run a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    NoSuchPath,
    TooLarge,
    /// The request took too long to arrive.
    Late,
    /// The body could not be read to its end.
    Lost,
    NoMemory,
    TooManyConnections,
    /// The request came from another machine without TLS.
    PlainText,
}

impl From<Refused> for Error {
    fn from(refused: Refused) -> Self {
        let (kind, text) = match refused {
            Refused::NoSuchPath => (ErrorKind::UnknownOperation, "DynamoDB's operations are sent as POST /"),
            Refused::TooLarge => (
                ErrorKind::RequestTooLarge,
                &*format!("A request can have {REQUEST_BYTES_MAX} bytes, also once it is unpacked; split it"),
            ),
            Refused::Late => (
                ErrorKind::ServiceUnavailable,
                "The request took too long to arrive (limits.transfer_seconds_max); send less at once",
            ),
            Refused::Lost => (ErrorKind::Serialization, "The body could not be read to its end"),
            Refused::NoMemory => (
                ErrorKind::Throttling,
                "Clients hold as many bytes as they may (limits.in_flight_bytes_max, and a quarter of it until a \
                 signature is verified); try again in a moment",
            ),
            Refused::TooManyConnections => (
                ErrorKind::Throttling,
                "The node has as many connections as it takes (limits.connections_max, open files); try again, or at \
                 another node",
            ),
            Refused::PlainText => (
                ErrorKind::AccessDenied,
                "This node takes only TLS from other machines: use https:// on the same port, with the certificate \
                 that `torc tls ca` prints",
            ),
        };
        Self::new(kind, text)
    }
}

/// The error for a body whose `Content-Encoding` was not undone.
#[must_use]
pub fn not_unpacked(error: gzip::Error) -> Error {
    match error {
        gzip::Error::OtherCoding => Error::validation(gzip::OTHER_CODING),
        gzip::Error::Malformed => Error::new(ErrorKind::Serialization, gzip::MALFORMED),
        gzip::Error::TooLarge(_) => Refused::TooLarge.into(),
        gzip::Error::NoMemory => Refused::NoMemory.into(),
    }
}

/// The command that runs a job in the tables' bucket.
///
/// # Errors
/// The cluster state has no tables' bucket yet, or the job is too large for one message.
pub fn command(catalog: &Catalog, job: Job, options: Options) -> Result<Command> {
    let Some(tables_bucket) = catalog.tables_bucket() else {
        return Err(Error::new(ErrorKind::ServiceUnavailable, Flaw::NotUpgraded.to_string()));
    };
    let bytes_max = JobLimits::SMALL.job_bytes;
    if job.as_bytes().len() > bytes_max {
        let text = format!("The request has more than {bytes_max} bytes once its values are filled in; split it");
        return Err(Error::validation(text));
    }
    Ok(Command::Call(Call {
        bucket: tables_bucket.id,
        job,
        wait_ms: 0,
        options,
    }))
}

/// True if no leader has answered. The server then retries an eventually consistent read as a stale read, which a
/// follower may answer. A read across several Raft groups can't use a follower, but that retry gives it the full
/// timeout.
#[must_use]
pub fn is_leader_silent(failure: &Failure) -> bool {
    matches!(
        failure.cause,
        Cause::NotEnoughReplicas { .. } | Cause::Deadline { .. } | Cause::Unavailable(_)
    )
}

/// DynamoDB's error for a failure. `is_retry` says that the SDK has sent this write before.
#[must_use]
pub fn failed(failure: &Failure, is_retry: bool) -> Error {
    use ErrorKind::{InternalServerError, ServiceUnavailable, Throttling, Validation};
    let (kind, why) = match &failure.cause {
        Cause::Busy { .. } => (Throttling, "too many requests are in flight"),
        Cause::TooManyRequests { limit, retry_after_ms } => (Throttling, &*too_many_requests(*limit, *retry_after_ms)),
        // SDKs would retry any other error.
        Cause::Full { limit } => (Validation, &*full(*limit)),
        Cause::NoMemory => (
            Throttling,
            "clients hold as many bytes as they may (limits.in_flight_bytes_max), and the answer is long",
        ),
        Cause::NotEnoughReplicas { .. } => (ServiceUnavailable, "no leader with a majority could be reached"),
        Cause::Deadline { .. } => (ServiceUnavailable, "the leader did not answer in time"),
        Cause::DiskFull => (
            ServiceUnavailable,
            "the disks are full or lack files; free space, or see `torc doctor`",
        ),
        Cause::Unavailable(text) | Cause::BadRequest(text) | Cause::WrongMode(text) => (ServiceUnavailable, &**text),
        _ => (ServiceUnavailable, "the tables can't be reached; see `torc status`"),
    };
    let (kind, outcome) = match failure.certainty {
        Certainty::Unknown => (InternalServerError, "The request may have been applied"),
        Certainty::NotApplied if is_retry => (kind, "This attempt was not applied, but an earlier one may have been"),
        Certainty::NotApplied => (kind, "The request was not applied"),
    };
    Error::new(kind, format!("{outcome}: {why}"))
}
