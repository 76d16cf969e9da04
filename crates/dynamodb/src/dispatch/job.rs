//! Compiled requests, which travel to the leader as jobs. They are encoded with postcard, which names no fields. So a
//! later release may add variants at the end of an enum, behind a feature bit, but may change nothing else.

use serde::{Deserialize, Serialize};
use torc_txn::{Job, JobWriter, Language, TableUse};

use crate::command::{Command, Mode, commands};
use crate::dispatch::language::DynamoDb;
use crate::mutants::{Mutant, active};
use crate::protocol::caller::{Attempt, Need, TableNames};
use crate::tables::{self, Describe, Inventory, Restore, SavedTable};

// Large variants are boxed, since a request is moved several times on its way. A box is encoded as its content.
commands! {
    Request {
        Tables(Box<tables::Request>),
        Items(crate::items::Request),
        QueryScan(Box<crate::query_scan::Request>),
        PartiQl(Box<crate::partiql::Request>),
        Streams(crate::streams::Request),
        Sweep(crate::sweep::Request),
    }
}

/// The body of a job.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// Only writes carry the SDK's request id and attempt number, since only they must not apply twice.
    pub attempt: Option<Attempt>,
    pub request: Request,
    /// The request's ARNs that have another region than it has. If there are any, they follow the envelope, and leaders
    /// before release 0.6.0 can't read the job.
    #[serde(skip)]
    pub arns_to_check: Vec<String>,
}

impl Envelope {
    pub(crate) fn of(job: &Job) -> Option<Self> {
        let body = job.body().rest();
        let (mut envelope, mut rest): (Self, _) = postcard::take_from_bytes(&body).ok()?;
        if !rest.is_empty() {
            (envelope.arns_to_check, rest) = postcard::take_from_bytes(rest).ok()?;
        }
        let is_valid = rest.is_empty() && job.may_write() == (envelope.request.mode() == Mode::Write);
        is_valid.then_some(envelope)
    }
}

/// A compiled request, ready to be authorized and sent to the bucket that holds all tables.
#[derive(Clone, Debug)]
pub struct Call {
    pub job: Job,
    /// The grants that the caller must have, without duplicates.
    pub needs: Vec<Need>,
    /// True for a read without `ConsistentRead`, which a follower may answer.
    pub may_be_stale: bool,
    has_arns_to_check: bool,
}

impl Call {
    pub(crate) fn new(request: Request, attempt: Option<Attempt>) -> Self {
        Self::checking(request, attempt, Vec::new())
    }

    /// The call with a job that release 0.5.0 reads. Its leader does not check the regions of ARNs.
    #[must_use]
    pub fn for_release_0_5(self) -> Self {
        match self.has_arns_to_check.then(|| Envelope::of(&self.job)).flatten() {
            Some(envelope) => Self::new(envelope.request, envelope.attempt),
            None => self,
        }
    }

    /// See [`Envelope::arns_to_check`].
    pub(crate) fn checking(request: Request, attempt: Option<Attempt>, arns_to_check: Vec<String>) -> Self {
        let mode = request.mode();
        let mut needs = request.needs();
        needs.sort();
        needs.dedup();
        let tables = tables_used(&request, &needs);
        let mut writer = JobWriter::new(DynamoDb::ID);
        if mode == Mode::Write {
            writer.set_may_write();
        }
        let attempt = if mode == Mode::Write { attempt } else { None };
        let has_arns_to_check = !arns_to_check.is_empty();
        let envelope = Envelope {
            attempt,
            request,
            arns_to_check,
        };
        postcard::to_extend(&envelope, writer.out()).expect("its lengths are known");
        if has_arns_to_check {
            postcard::to_extend(&envelope.arns_to_check, writer.out()).expect("its lengths are known");
        }
        let job = writer
            .finish()
            .counting((!tables.is_empty()).into())
            .using(tables.into());
        let may_be_stale = mode == Mode::EventualRead || active(Mutant::ConsistentReadStale);
        Self {
            job,
            needs,
            may_be_stale,
            has_arns_to_check,
        }
    }
}

/// The tables whose items a request reads or writes, each once.
fn tables_used(request: &Request, needs: &[Need]) -> Vec<TableUse> {
    let mut tables: Vec<TableUse> = Vec::new();
    let is_about_items = !matches!(request, Request::Tables(_) | Request::Sweep(_));
    for Need { table, .. } in needs {
        if is_about_items && tables.iter().all(|known| *known.name != **table) {
            tables.push(TableUse {
                name: table.as_str().into(),
                adds_data: request.adds_to(table),
            });
        }
    }
    tables
}

/// The API's name of the operation in a job, such as `PutItem`; `None` for Torc's own jobs and for a malformed one. It
/// decodes the whole job.
pub fn operation_of(job: &Job) -> Option<&'static str> {
    match Envelope::of(job)?.request {
        Request::Tables(request) => request.operation(),
        Request::Items(request) => Some(request.operation()),
        Request::QueryScan(request) => Some(request.operation()),
        Request::PartiQl(request) => Some(request.operation()),
        Request::Streams(request) => Some(request.operation()),
        Request::Sweep(_) => None,
    }
}

/// A call that lists the visible tables and their global indexes as if they were buckets, in the order of the tables'
/// names. The body of its response is `{"Buckets":[{"Name":"ddb.Orders","Mode":"table","Items":2,"Bytes":40},…]}`; an
/// index is named `ddb.Orders/by-date` and has the mode `index`.
pub fn inventory(visible: Option<&[TableNames]>) -> Call {
    let visible = visible.map(Vec::from);
    let request = tables::Request::Inventory(Inventory { visible });
    Call::new(Request::Tables(Box::new(request)), None)
}

impl SavedTable {
    /// The job that reads the table of this name as it is now. Release 0.5.0 can't run it.
    pub fn job(name: &str) -> Job {
        let request = tables::Request::Describe(Describe::of_saved(name));
        Call::new(Request::Tables(Box::new(request)), None).job
    }
}

impl Restore {
    /// The job that performs this step. [`Response::of`](crate::Response::of) reads its reply.
    pub fn job(self) -> Job {
        Call::new(Request::Tables(Box::new(tables::Request::Restore(self))), None).job
    }
}
