//! Dispatches the requests of coordinator tasks at a group's leader.
//!
//! The driver may abort a request at any `await`, which rolls back its records but not the leader's memory. So each
//! request changes that memory only after its last `await`, or in a way that does no harm.

use std::rc::Rc;

use crate::language::Language;
use crate::model::codec::encode;
use crate::model::error::{Error, Result};
use crate::model::feed::window::Consumer;
use crate::model::job::{GROUP_LANGUAGE, Job, LanguageId};
use crate::model::script_records::Script;
use crate::participant::{
    backups, blocking, checkpoints, commit, retained_copies, script_copies, shared_records, split,
};
use crate::protocol::requests::{Reply, Request};
use crate::tx::Tx;

pub(crate) struct GroupLanguage;

impl Language for GroupLanguage {
    const ID: LanguageId = GROUP_LANGUAGE;

    /// Accepts every job: a request is decoded and validated only once, when it runs.
    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        let request = Request::of(job).ok_or(Error::Malformed)?;
        // This node may have yet to hear that the bucket is split.
        tx.state().scope.group().ok_or(Error::Unreadable)?;
        {
            let state = &mut *tx.state();
            state.write_set.access.is_unchecked = true;
            // A prepared transaction must be applied whatever its size. Its coordinator has kept it within the limits.
            state.context.limits.writes_bytes = usize::MAX;
        }
        let reply = serve(&tx, request).await?;
        tx.state().write_set.replies = reply.to_bytes().into();
        Ok(())
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        replies.extend(encode(&Reply::Refused(error.into())));
    }
}

async fn serve(tx: &Tx, request: Request) -> Result<Reply> {
    Ok(match request {
        Request::Lock(wanted, reads) => commit::lock(tx, wanted, reads).await,
        Request::Peek(name) => commit::peek(tx, &name).await,
        Request::Get(held, name) => commit::get(tx, held, &name).await,
        Request::Scan(held, range) => commit::scan(tx, held, range).await,
        Request::Renew(txn) => commit::renew(&mut tx.state(), txn),
        Request::Confirm(held) => commit::confirm(&mut tx.state(), held),
        Request::Await(held, signals) => commit::wait(&mut tx.state(), held, signals),
        Request::AwaitInQueue(held, position) => blocking::wait(tx, held, position).await,
        Request::LockInQueue {
            wanted,
            reads,
            position,
            queues,
        } => Box::pin(blocking::lock(tx, wanted, reads, position, queues)).await,
        Request::Leave(rank) => blocking::leave(&mut tx.state(), rank),
        Request::Prepare { held, primary, effects } => commit::prepare(&mut tx.state(), held, primary, effects),
        Request::Decide { held, others, effects } => commit::decide(tx, held, others, effects).await?,
        Request::End { txn, is_committed } => commit::end(tx, txn, is_committed).await?,
        Request::Outcome(txn) => commit::outcome(&mut tx.state(), txn),
        Request::Forget(txn) => commit::forget(&mut tx.state(), txn),
        request => Box::pin(serve_rare(tx, request)).await?,
    })
}

async fn serve_rare(tx: &Tx, request: Request) -> Result<Reply> {
    Ok(match request {
        Request::Measure(from) => split::measure(tx, from).await,
        Request::Begin(first) => split::begin(&mut tx.state(), first),
        Request::Piece { attempt, number } => split::piece(tx, attempt, number).await,
        Request::Hand {
            held,
            attempt,
            pieces,
            keys,
        } => split::hand(tx, held, attempt, pieces, keys).await?,
        Request::Clear { attempt, from } => split::clear(tx, attempt, from).await,
        Request::Take { attempt, piece } => split::take(tx, attempt, piece).await,
        Request::Activate(handover) => split::activate(tx, handover, true).await?,
        Request::ActivateUnaligned(handover) => split::activate(tx, handover, false).await?,
        Request::Serves if tx.state().awaits_slots() => Reply::Busy,
        Request::Serves => Reply::Done,
        Request::IsAligned if tx.state().is_serving() => Reply::Done,
        Request::IsAligned => Reply::Busy,
        Request::Shared { held, from, bytes } => shared_records::page(tx, held, &from, bytes).await,
        Request::TakeMappedSlots => split::take_mapped_slots(&mut tx.state()),
        Request::Replicated(slots) => retained_copies::replicated(&mut tx.state(), slots),
        Request::Release(first) => retained_copies::release(&mut tx.state(), first),
        Request::Offer(slots) => retained_copies::offer(tx, slots).await?,
        Request::Reread { slots, from } => retained_copies::reread(tx, slots, from).await,
        Request::Resume { offer, is_copied } => retained_copies::resume(tx, *offer, is_copied).await?,
        Request::Tail { after, revision_min } => backups::tail(tx, Consumer::Backup, after, revision_min).await?,
        Request::Follow { after, revision_min } => backups::tail(tx, Consumer::Watcher, after, revision_min).await?,
        Request::Align(alignment) => checkpoints::align(tx, alignment).await?,
        Request::Rewind(revision) => Reply::Checkpoint(checkpoints::find(tx, revision).await),
        Request::HasScripts(shas) => script_copies::has_scripts(tx, &shas).await,
        // A rescue (the refounding of a group that has lost its majority) may have lost a flush of the script cache, so
        // the script may be one that was flushed.
        Request::GetScript(_) if tx.state().is_unaligned() => Reply::Script(None),
        Request::GetScript(sha) => Reply::Script(Script::read(tx, sha).await),
        Request::KeepScript(script) => script_copies::keep_script(tx, &script).await,
        Request::CheckpointPermit => checkpoints::take_permit(tx),
        Request::Records { first, from } => backups::records(tx, first, from, None).await,
        Request::RecordsBefore { first, from, end } => backups::records(tx, first, from, Some(end)).await,
        Request::Close(fence) => {
            tx.state().store_fence(fence);
            Reply::Done
        }
        Request::Load { stage, writes } => backups::load(&mut tx.state(), stage, writes),
        Request::Finish {
            stage,
            flushes,
            revision,
        } => backups::finish(tx, stage, flushes, revision).await,
        _ => return Err(Error::Malformed),
    })
}
