//! What every job does before its language runs it: it checks for the stored answer of an earlier attempt, loads the
//! root (the record with the bucket's counters), and evicts keys if the bucket is above its size.

use std::pin::Pin;
use std::rc::Rc;

use crate::eviction;
use crate::language::Language;
use crate::model::answers::{Answer, CallId};
use crate::model::error::{Error, Result};
use crate::model::job::{GROUP_LANGUAGE, Job};
use crate::model::names;
use crate::model::root::Root;
use crate::model::slots::slot_of;
use crate::model::step::Ending;
use crate::mutants::{Mutant, active};
use crate::participant::open;
use crate::tx::Tx;

/// A running job. It yields `None` if its replies are in the write set. An error aborts the job.
pub(crate) type Coroutine = Pin<Box<dyn Future<Output = Result<Option<Ending>>>>>;

pub(crate) async fn run<L: Language>(language: Rc<L>, tx: Rc<Tx>, call: CallId, job: Job) -> Result<Option<Ending>> {
    if !tx.state().write_set.is_new {
        if let Some(record) = tx.get(&names::answer(call.caller, call.lane)).await {
            match Answer::decode(&record) {
                Some(answer) if answer.number < call.number => {}
                Some(_) if active(Mutant::MovedBeforeAnswer) && names_foreign_key(&*language, &tx, &job) => {}
                Some(answer) if answer.number == call.number => return Ok(Some(answer.ending())),
                Some(_) if active(Mutant::ForgottenRunsAgain) => {}
                Some(_) | None => return Ok(Some(Ending::Stale)),
            }
        }
        tx.state().write_set.is_new = true;
    }
    open(&tx).await?;
    let has_heads = L::KEY_PREFIX.is_none() && L::ID.is_of_clients();
    if job.may_write() && tx.state().has_size() && has_heads {
        let has_room = Box::pin(eviction::make_room(&tx)).await;
        let mut state = tx.state();
        state.settle();
        // If eviction has not made room, its work stays on the job's account. A pipeline then ends after its first
        // command, so that writers don't outrun eviction.
        if has_room {
            state.write_set.work.forgive();
        }
    }
    if !job.body().is_empty() {
        if job.language() != GROUP_LANGUAGE {
            tx.state().check_serving()?;
        }
        if L::ID.is_of_clients() {
            tx.state().admit_client()?;
        }
        language.run(tx, &job).await?;
    }
    Ok(None)
}

fn names_foreign_key(language: &impl Language, tx: &Tx, job: &Job) -> bool {
    let mut is_foreign = false;
    language.declare(job, &mut |keys| {
        is_foreign |= keys.iter().any(|key| !tx.slots().contains(slot_of(key)));
        false
    });
    is_foreign
}

/// Prepares the state for a job, and loads the root if this is the first job of the term. It ends with a new savepoint
/// (it *settles*), so an abort does not roll this back.
pub(crate) async fn open(tx: &Tx) -> Result<()> {
    if tx.state().stored_root.is_none() {
        let root = match tx.get(&names::ROOT).await {
            Some(record) => Root::decode(&record).ok_or(Error::Damaged)?,
            None => first_root(tx),
        };
        if tx.context().split.is_some() || tx.context().may_split {
            Box::pin(open::open(tx)).await?;
        }
        let mut state = tx.state();
        state.root = root;
        state.deletions.any = root.revision;
        state.sweep.on_cleanup(&names::start_of(names::CLEANUPS));
    } else if tx.state().is_newly_split() {
        Box::pin(open::open(tx)).await?;
    }
    let mut state = tx.state();
    state.follow_map();
    state.root.revision = state.root.revision.max(state.revision_min());
    state.context.time_ms = state.root.restored.shifted_ms(state.context.time_ms);
    state.root.outages.own_ms = state.context.outage_ms;
    state.write_set.feed_buffer.is_on = state.root.feed.is_on();
    state.write_set.feed_buffer.revision = state.root.revision;
    state.stored_root = Some(state.root);
    state.settle();
    Ok(())
}

/// The root of a new bucket. It stores the base revision as a restore does, so that a rescue counts on from there.
fn first_root(tx: &Tx) -> Root {
    let salt_of_slots = tx.state().salt_of_slots;
    let mut root = Root {
        salt: match salt_of_slots {
            Some(salt) if !active(Mutant::FirstSplitChangesSalt) => salt,
            _ => tx.random(),
        },
        has_slot_names: salt_of_slots.is_some(),
        bytes: salt_of_slots.map(|_| 0),
        ..Root::default()
    };
    root.restored.revision_min = tx.state().base_revision;
    root
}
