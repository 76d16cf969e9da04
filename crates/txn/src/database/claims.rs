//! Makes and ends the [claims](crate::state::group::claims) of blocking jobs that run within one group. A claim
//! reserves a key for a blocked client, as of `BLPOP`, so that clients who blocked later can't take its elements.

use bytes::Bytes;

use crate::database::Database;
use crate::database::languages::Languages;
use crate::model::answers::CallId;
use crate::model::context::Blocking;
use crate::model::job::Job;
use crate::model::step::Ending;
use crate::protocol::blocking::Rank;
use crate::state::leader::State;

/// The [id](Rank::id) of a job within one group.
fn id_of(call: CallId) -> u64 {
    call.caller ^ call.number
}

impl Database {
    /// Reports that a call will not run again, because its client has gone. True if the call has claims; the next sweep
    /// ends them.
    pub fn on_cancelled(&self, call: CallId) -> bool {
        let state = &mut *self.tx.state();
        let Some(group) = state.scope.group_mut() else {
            return false;
        };
        let mut has_claims = false;
        for claim in group.locks.claims.by_key.values_mut().flatten() {
            if claim.rank.id == id_of(call) {
                claim.until_ms = 0;
                has_claims = true;
            }
        }
        has_claims
    }
}

impl State {
    /// Updates the claims when a blocking job within one group has run. If it was woken for an element and then met a
    /// lock, it claims its keys until it gets through. Adds the signals that wake the clients behind it.
    pub(crate) fn keep_queue_position(
        &mut self,
        call: CallId,
        job: &Job,
        ending: &Ending,
        languages: &Languages,
        signals: &mut Vec<Bytes>,
    ) {
        let (Some(group), Some(language)) = (self.scope.group_mut(), languages.find(job.language())) else {
            return;
        };
        let rank = Rank {
            since_wall_ms: self.context.asker.since_wall_ms,
            id: id_of(call),
        };
        if !matches!(ending, Ending::Blocked(_)) {
            group.locks.end_claims(|claim| claim.rank == rank, signals);
        } else if self.context.asker.blocking == Blocking::AfterWait {
            language.declare(job, &mut |keys| {
                keys.iter().for_each(|key| self.claim(rank, key));
                true
            });
        }
    }
}
