//! The entry points by which the database plans and runs DynamoDB's jobs and its sweep. A job is one request, and the
//! sweep is the leader's background work, such as expiry and backfills.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use torc_txn::feed::Write;
use torc_txn::groups::AccessPlan;
use torc_txn::{Job, Language, LanguageId, Name, SweepTask, Tx};

use crate::command::Command;
use crate::dispatch::job::{Call, Envelope, Request};
use crate::dispatch::response::{EncodedReply, StatusReply};
use crate::dispatch::{arns, attempts};
use crate::storage::bucket::Bucket;
use crate::sweep;

#[derive(Clone, Copy, Debug, Default)]
pub struct DynamoDb;

impl Language for DynamoDb {
    const ID: LanguageId = LanguageId(1);
    const PLANS: bool = true;

    /// Accepts every job without decoding it: these jobs declare no key, and `run` refuses a malformed one.
    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    fn table_of(&self, job: &Job) -> Option<Arc<str>> {
        let first = Envelope::of(job)?.request.needs().into_iter().min()?;
        Some(first.table.into())
    }

    async fn plan(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> AccessPlan {
        let bucket = Bucket::new(tx);
        let mut plan = AccessPlan::default();
        if let Some(Envelope { attempt, request, .. }) = Envelope::of(job) {
            request.plan(&bucket, &mut plan).await;
            if let Some(attempt) = attempt {
                plan.read(attempts::name_of(&bucket, &request, attempt).await);
            }
        }
        plan
    }

    fn on_writes(&self, tx: &Rc<Tx>, writes: &[Write], are_adopted: bool) -> bool {
        sweep::on_writes(&Bucket::new(tx.clone()), writes, are_adopted)
    }

    fn on_rescue(&self, shared: &mut BTreeMap<Name, Bytes>, id: u64) {
        sweep::on_rescue(shared, id);
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> torc_txn::Result<()> {
        let Envelope {
            attempt,
            request,
            arns_to_check,
        } = Envelope::of(job).ok_or(torc_txn::Error::Malformed)?;
        let bucket = Bucket::new(tx);
        if !arns_to_check.is_empty()
            && let Err(error) = Box::pin(arns::check_regions(&bucket, &arns_to_check)).await
        {
            return bucket.tx.reply(|out, _| {
                error.body().write_outcome(error.kind.status(), out);
                true
            });
        }
        let StatusReply { status, body } = match attempt {
            Some(attempt) if job.may_write() => attempts::once(&bucket, &request, attempt).await,
            _ => match bucket
                .tx
                .operation(async {
                    attempts::check_open(&bucket, &request)?;
                    request.run(&bucket).await
                })
                .await
            {
                Ok(body) => StatusReply { status: 200, body },
                Err(error) => StatusReply {
                    status: error.kind.status(),
                    body: error.body(),
                },
            },
        };
        bucket.tx.reply(|out, _| {
            body.write_outcome(status, out);
            true
        })
    }

    fn refuse(&self, error: torc_txn::Error, replies: &mut Vec<u8>) {
        replies.extend_from_slice(&EncodedReply::from(&Err(error.into())).0);
    }

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        sweep::sweep_tasks(|request| Call::new(Request::Sweep(request), None).job)
    }
}
