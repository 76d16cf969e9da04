//! The entry points by which the database runs etcd's jobs and its sweep. A job is one request, or a part of a long
//! range.

use std::rc::Rc;

use bytes::Bytes;
use prost::Message;
use torc_txn::{Job, Language, LanguageId, SweepTask, Tx};

use crate::commands::{compaction, deletion, dump, events, leases, load, range, report_damage, txn, writes};
use crate::job::{self, Kind, LANGUAGE, Summary, put_failure, put_success};
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::messages::kv::CompactionRequest;
use crate::protocol::messages::lease::LeaseId;
use crate::protocol::txn_size;
use crate::storage::history::History;
use crate::storage::names;

#[derive(Clone, Copy, Debug, Default)]
pub struct Etcd;

impl Language for Etcd {
    const ID: LanguageId = LANGUAGE;
    const KEY_PREFIX: Option<&'static [u8]> = Some(names::KEYS);

    /// Accepts every job without decoding its request: `run` refuses a malformed one.
    fn check(&self, job: Job) -> Option<Job> {
        Some(job::declared(job))
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> torc_txn::Result<()> {
        let (kind, request) = job::parts_of(job).ok_or(torc_txn::Error::Malformed)?;
        if tx.is_sampled()
            && let Some(key) = job.first_key()
        {
            tx.sample_key(&key);
        }
        let mut reply = Vec::new();
        if let Err(error) = tx.operation(perform(&tx, kind, request, &mut reply)).await {
            report_damage(&tx, &error);
            put_failure(&mut reply, &error);
        }
        tx.reply(|out, _| {
            if out.is_empty() && reply.len() > out.capacity() {
                *out = reply;
            } else {
                out.extend_from_slice(&reply);
            }
            true
        })
    }

    fn refuse(&self, error: torc_txn::Error, replies: &mut Vec<u8>) {
        put_failure(replies, &error.into());
    }

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        vec![
            SweepTask::new("deletion of a large range", async |tx| {
                tx.operation(deletion::sweep(tx)).await
            }),
            SweepTask::new("expiry of leases", async |tx| leases::sweep(tx).await),
            SweepTask::new("compaction of the history", async |tx| {
                tx.operation(compaction::sweep(tx)).await
            }),
        ]
    }
}

/// Runs a request, and writes its reply only if it has succeeded. The large futures are boxed, or every job would copy
/// them.
async fn perform(tx: &Tx, kind: Kind, request: Bytes, out: &mut Vec<u8>) -> Result<()> {
    let history = &mut History::open(tx).await?;
    let is_about_load = kind == Kind::Load || (kind == Kind::Summary && !request.is_empty());
    match kind {
        _ if history.state.is_loading && !is_about_load => Err(Error::LOADING),
        _ if history.state.is_deleting && waits_for_deletion(kind, history).await? => Err(Error::DELETING),
        Kind::Dump => finish(&Box::pin(dump::read(history, decode(request)?)).await?, history, out),
        Kind::Summary => {
            let state = history.state;
            let summary = Summary {
                revision: state.revision,
                floor: state.floor,
                bytes: state.bytes,
            };
            finish(&summary, history, out)
        }
        Kind::Scan => finish(&range::part(history, decode(request)?).await?, history, out),
        Kind::Events => finish(&Box::pin(events::read(history, &decode(request)?)).await?, history, out),
        Kind::LeaseTimeToLive => finish(&leases::time_to_live(history, &decode(request)?).await?, history, out),
        Kind::LeaseLeases => finish(&leases::list(tx).await?, history, out),
        Kind::Txn => {
            txn_size::check(&request)?;
            finish(&Box::pin(txn::run(history, &decode(request)?)).await?, history, out)
        }
        // Only a job whose answer is stored may write, since any other may run twice.
        _ if !tx.may_write() => Err(torc_txn::Error::Malformed.into()),
        // A read-only bucket keeps its leases alive, and finishes a deletion that has begun.
        _ if !matches!(kind, Kind::LeaseKeepAlive | Kind::Delete)
            && let Err(closed) = tx.check_open() =>
        {
            Err(closed.into())
        }
        Kind::Put => {
            let put = decode(request)?;
            writes::check_put(history, &put).await?;
            finish(&writes::put(history, &put).await?, history, out)
        }
        Kind::DeleteRange => finish(
            &Box::pin(writes::delete_range(history, &decode(request)?)).await?,
            history,
            out,
        ),
        Kind::Delete => finish(
            &Box::pin(deletion::run(history, &decode(request)?)).await?,
            history,
            out,
        ),
        Kind::Compact => {
            compaction::compact(history, decode::<CompactionRequest>(request)?.revision)?;
            finish(&(), history, out)
        }
        Kind::Load => {
            txn_size::check_fields(&request)?;
            Box::pin(load::run(history, &decode(request)?)).await?;
            finish(&(), history, out)
        }
        Kind::LeaseGrant => finish(&leases::grant(tx, &decode(request)?).await?, history, out),
        Kind::LeaseRevoke => {
            Box::pin(leases::revoke(history, decode::<LeaseId>(request)?.id)).await?;
            finish(&(), history, out)
        }
        Kind::LeaseKeepAlive => {
            let renewed = leases::keep_alive(tx, decode::<LeaseId>(request)?.id).await?;
            finish(&renewed, history, out)
        }
    }
}

/// True if a job would write between the steps of a large deletion, or see a part of it.
async fn waits_for_deletion(kind: Kind, history: &History<'_>) -> Result<bool> {
    Ok(match kind {
        Kind::Summary | Kind::Events | Kind::Delete => false,
        Kind::LeaseGrant | Kind::LeaseKeepAlive | Kind::LeaseTimeToLive | Kind::LeaseLeases => false,
        Kind::Scan | Kind::Dump => deletion::is_overtaken(history).await?,
        Kind::Put => !active(Mutant::PutWithinDeletion),
        Kind::DeleteRange | Kind::Txn | Kind::Compact | Kind::LeaseRevoke | Kind::Load => true,
    })
}

fn decode<T: Message + Default>(request: Bytes) -> Result<T> {
    T::decode(request).map_err(Error::from)
}

fn finish(response: &impl Message, history: &History<'_>, out: &mut Vec<u8>) -> Result<()> {
    history.save();
    out.reserve(response.encoded_len() + 11);
    put_success(out, history.state.revision, response);
    Ok(())
}
