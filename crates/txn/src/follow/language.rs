//! Runs a follower's [`Call`]s. Each but `Status` has the whole bucket, so in a split one it is a transaction over all
//! groups. Its decision is then one entry in the first group's log.

use std::rc::Rc;

use crate::follow::applier;
use crate::language::Language;
use crate::model::codec::encode;
use crate::model::error::{Error, Result};
use crate::model::follow::calls::{Call, Denial};
use crate::model::follow::state::{Decision, FollowRecord, Progress, SourceId, Standby, Status, Switch};
use crate::model::job::{FOLLOW_LANGUAGE, Job, LanguageId};
use crate::model::names;
use crate::model::role::Role;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

/// A forced opening skips so many revisions, as a rescue does. The source may have given them out.
const FORCED_STEP: u64 = 1 << 44;

type Verdict = std::result::Result<(), Denial>;

pub(crate) struct FollowLanguage;

impl Language for FollowLanguage {
    const ID: LanguageId = FOLLOW_LANGUAGE;

    fn check(&self, job: Job) -> Option<Job> {
        Call::of(&job).map(|_| job)
    }

    fn later_keys<'a>(&self, job: &'a Job) -> Vec<&'a [u8]> {
        applier::keys_in(job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        let call = Call::of(job).ok_or(Error::Malformed)?;
        if call != Call::Status {
            tx.need_bucket()?;
        }
        let mut record = match tx.get(&names::FOLLOW).await {
            Some(stored) => FollowRecord::decode(&stored).ok_or(Error::Damaged)?,
            None => FollowRecord::default(),
        };
        let before = record.clone();
        let verdict = match &mut record.standby {
            Some(standby) if standby.staged.progress.is_some() && call != Call::Status => {
                let applied = tx.operation(applier::apply_staged(&tx, standby)).await;
                applied.and(Err(Denial::Again))
            }
            _ => tx.operation(decide(&tx, call, &mut record)).await,
        };
        if record != before && matches!(verdict, Ok(()) | Err(Denial::Again)) {
            tx.put(names::FOLLOW, record.encode());
        }
        let answer = verdict.map(|()| Status {
            role: role_of(&tx),
            record,
            wall_ms: tx.context().wall_ms,
        });
        tx.reply(|out, _| {
            out.extend(encode(&answer));
            true
        })
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        let denial = match error {
            Error::Unreadable | Error::Stopped { .. } => Denial::Again,
            _ => Denial::Malformed,
        };
        replies.extend(encode(&Err::<Status, _>(denial)));
    }
}

fn role_of(tx: &Tx) -> Role {
    tx.state().root.role
}

/// Does a call. The caller stores the changes of `record` unless the call is denied.
async fn decide(tx: &Tx, call: Call, record: &mut FollowRecord) -> Verdict {
    match call {
        Call::Status => Ok(()),
        Call::Claim {
            source,
            previous,
            session,
            start,
        } => claim(tx, record, source, previous, session, start),
        Call::Apply(batch) => applier::apply(tx, claimed_by(tx, record, batch.session)?, batch).await,
        Call::Begin { session, switch } => begin(claimed_by(tx, record, session)?, switch),
        Call::Open { session, id } => open(tx, record, session, id),
        Call::Abort { id } => abort(tx, record, id),
        Call::Detach { session } => detach(tx, record, session),
        Call::Force => force(tx, record),
        Call::Retire(switch) => retire(tx, record, switch),
        Call::Reopen(switch) => {
            reopen(tx, record, switch);
            Ok(())
        }
        Call::GiveWay {
            source,
            opened_by,
            is_trial,
        } => give_way(tx, record, source, opened_by, is_trial),
    }
}

fn claimed_by<'a>(tx: &Tx, record: &'a mut FollowRecord, session: u64) -> std::result::Result<&'a mut Standby, Denial> {
    let is_own = |standby: &Standby| standby.session == session || active(Mutant::FollowerUnfenced);
    match &mut record.standby {
        Some(standby) if is_own(standby) && role_of(tx).is_following() => Ok(standby),
        _ => Err(Denial::Fenced),
    }
}

fn claim(
    tx: &Tx,
    record: &mut FollowRecord,
    source: SourceId,
    previous: u64,
    session: u64,
    start: Progress,
) -> Verdict {
    if *record == FollowRecord::default() && role_of(tx) == Role::Open && tx.state().own_keys() == 0 {
        let mut state = tx.state();
        state.take_role(Role::Loading);
        state.root.has_strays = start.may_have_strays;
        record.standby = Some(Standby {
            source,
            progress: start,
            heard_ms: state.context.wall_ms,
            revision: state.root.revision,
            ..Standby::default()
        });
    }
    let standby = record.standby.as_mut().filter(|standby| standby.source == source);
    let standby = standby.ok_or(Denial::InUse)?;
    if standby.session == session {
        return Ok(());
    } else if standby.session != previous || !role_of(tx).is_following() {
        return Err(Denial::Fenced);
    }
    standby.session = session;
    standby.batches = 0;
    applier::drop_staged(tx, standby);
    Ok(())
}

fn begin(standby: &mut Standby, switch: Switch) -> Verdict {
    match standby.switch {
        Some((last, Decision::Pending)) if last == switch => Ok(()),
        Some((last, decision)) if last == switch || decision == Decision::Pending => Err(Denial::Decided),
        _ if standby.progress.complete_ms.is_none() => Err(Denial::Incomplete),
        _ => {
            standby.switch = Some((switch, Decision::Pending));
            Ok(())
        }
    }
}

fn open(tx: &Tx, record: &mut FollowRecord, session: u64, id: u64) -> Verdict {
    let last = record.standby.as_ref().and_then(|standby| standby.switch);
    match last.filter(|(switch, _)| switch.id == id).map(|(_, decision)| decision) {
        Some(Decision::Opened) => return Ok(()),
        Some(Decision::Pending) => {}
        Some(Decision::Aborted) if active(Mutant::AbortedSwitchOpens) => {}
        Some(Decision::Aborted | Decision::Forced) | None => return Err(Denial::Decided),
    }
    let standby = claimed_by(tx, record, session)?;
    applier::check_not_rescued(tx, standby)?;
    open_copy(tx, standby, Decision::Opened);
    Ok(())
}

/// The copy's revisions continue above the source's. A pending switch gets this decision.
fn open_copy(tx: &Tx, standby: &mut Standby, decision: Decision) {
    applier::drop_staged(tx, standby);
    if let Some((_, pending @ Decision::Pending)) = &mut standby.switch {
        *pending = decision;
    }
    let step = if decision == Decision::Forced { FORCED_STEP } else { 1 };
    let mut state = tx.state();
    state.root.revision = state.root.revision.max(standby.progress.revision) + step;
    state.take_role(Role::Open);
}

fn detach(tx: &Tx, record: &mut FollowRecord, session: u64) -> Verdict {
    let standby = record.standby.as_mut().filter(|standby| standby.session == session);
    match (role_of(tx), standby.ok_or(Denial::Fenced)?) {
        (Role::Open, _) => {}
        (Role::Standby, standby) => open_copy(tx, standby, Decision::Forced),
        _ => return Err(Denial::Incomplete),
    }
    Ok(())
}

fn abort(tx: &Tx, record: &mut FollowRecord, id: u64) -> Verdict {
    match record.standby.as_mut().and_then(|standby| standby.switch.as_mut()) {
        Some((switch, Decision::Opened)) if switch.id == id && active(Mutant::OpenedSwitchAborts) => Ok(()),
        Some((switch, Decision::Aborted)) if switch.id == id => Ok(()),
        // A rescue of the first group may have lost the opening from the record, though not from the roles.
        Some((switch, decision @ Decision::Pending)) if switch.id == id && role_of(tx).is_following() => {
            *decision = Decision::Aborted;
            Ok(())
        }
        Some(_) | None => Err(Denial::Decided),
    }
}

fn force(tx: &Tx, record: &mut FollowRecord) -> Verdict {
    match (role_of(tx), &mut record.standby) {
        (Role::Open, _) => {}
        (Role::Standby, Some(standby)) => {
            if applier::check_not_rescued(tx, standby).is_err() {
                standby.progress.complete_ms = None;
            }
            open_copy(tx, standby, Decision::Forced);
        }
        (Role::Standby | Role::Loading, _) => return Err(Denial::Incomplete),
        (Role::Converting, _) => return Err(Denial::NotOpen),
        (Role::Retired, _) => {
            record.retired_by = None;
            record.epoch += 1;
            // Its copy may have given out revisions.
            let mut state = tx.state();
            state.root.revision += FORCED_STEP;
            state.take_role(Role::Open);
        }
    }
    Ok(())
}

fn retire(tx: &Tx, record: &mut FollowRecord, switch: Switch) -> Verdict {
    if record.retired_by == Some(switch) {
        return Ok(());
    }
    let is_late = switch.epoch != record.epoch && !active(Mutant::LateCallRetires);
    if is_late || role_of(tx) != Role::Open {
        return Err(Denial::NotOpen);
    }
    record.retired_by = Some(switch);
    tx.state().take_role(match switch.converted_into {
        Some(_) => Role::Converting,
        None => Role::Retired,
    });
    Ok(())
}

fn reopen(tx: &Tx, record: &mut FollowRecord, switch: Switch) {
    let is_own = record.retired_by == Some(switch) || (record.retired_by.is_some() && active(Mutant::AnySwitchReopens));
    if is_own {
        record.retired_by = None;
        tx.state().take_role(Role::Open);
    }
    // While another switch has the bucket retired, no late call can do harm. That one's end raises the epoch.
    if record.retired_by.is_none() && record.epoch == switch.epoch {
        record.epoch += 1;
    }
}

fn give_way(tx: &Tx, record: &FollowRecord, source: SourceId, opened_by: Option<u64>, is_trial: bool) -> Verdict {
    // A bucket that a switch has opened is in use, even while its clients have emptied it.
    let is_empty = tx.state().own_keys() == 0 && record.standby.is_none();
    let is_spare =
        |standby: &Standby| standby.source == source && standby.switch.is_none_or(|last| last.1 == Decision::Aborted);
    let may_go = match role_of(tx) {
        Role::Open => is_empty || active(Mutant::CopyReplacesKeys),
        Role::Standby | Role::Loading => record.standby.as_ref().is_some_and(is_spare),
        Role::Converting => false,
        Role::Retired => record.retired_by.is_none_or(|switch| Some(switch.id) == opened_by),
    };
    if !may_go {
        return Err(Denial::InUse);
    } else if !is_trial {
        tx.state().take_role(Role::Retired);
    }
    Ok(())
}
