//! The second half of the linearizability check for tables: replayed in the order in which the writes ran, every answer
//! must match the model's. A *turn* is one write with the reads that saw it as the latest. The attempts of one
//! *invocation* (a request of the SDK) take effect once, and none does after the SDK was told that it had failed.
//!
//! That guarantee has one limit. The reply to a request on one table is stored beside its first item, so attempts that
//! find the table and attempts that don't are remembered in different records. A request with a `ClientRequestToken`
//! has no such limit.

use std::collections::{BTreeMap, BTreeSet};

use crate::checkers::Violation;
use crate::consistent::history::call::Call;
use crate::consistent::history::order::Turn;
use crate::consistent::tables::clients::{Attempt, Invocation};
use crate::consistent::tables::model::{INVALID, Model};
use crate::consistent::tables::request::{Answer, Index, Request};

/// The answers that retries must get. `by_id` is keyed by the invocation, and by whether its table was missing.
#[derive(Default)]
struct Retries {
    by_id: BTreeMap<(usize, bool), Answer>,
    applied_under_token: BTreeSet<usize>,
}

impl Retries {
    fn owed(&self, attempt: &Attempt, lacks_table: bool) -> Option<Answer> {
        let by_token = || {
            self.applied_under_token
                .contains(&attempt.invocation)
                .then(Answer::default)
        };
        self.by_id
            .get(&(attempt.invocation, lacks_table))
            .cloned()
            .or_else(by_token)
    }

    fn note(&mut self, attempt: &Attempt, invocation: &Invocation, lacks_table: bool, answer: &Answer) {
        let is_applied = answer.error.is_empty();
        // If the first attempt fails, the SDK either takes that answer and sends no other, or has not seen it.
        if invocation.has_id && (is_applied || attempt.number > 1) {
            self.by_id.insert((attempt.invocation, lacks_table), answer.clone());
        }
        if invocation.request.has_token() && is_applied {
            self.applied_under_token.insert(attempt.invocation);
        }
    }
}

/// Replays all turns. `attempts` are in the order of the calls. Each attempt that ran has its answer, unless it met a
/// full disk.
pub(super) fn check(turns: &[Turn], attempts: &[Attempt], invocations: &[Invocation]) -> Result<(), Violation> {
    let mut model = Model::default();
    let mut retries = Retries::default();
    for turn in turns {
        let answered = |call: &Call| {
            let attempt = &attempts[call.number];
            Some((attempt, &invocations[attempt.invocation], attempt.answer.as_ref()?))
        };
        if let Some((call, _)) = turn.write
            && let Some((attempt, invocation, answer)) = answered(call)
        {
            let lacks_table = model.lacks_only_table_of(&invocation.request);
            match retries.owed(attempt, lacks_table) {
                Some(owed) if owed == *answer => {}
                Some(owed) => return Violation::new("retries", format!("another attempt got {owed:?}: {call}")),
                None => compare(call, &invocation.request, answer, &mut model)?,
            }
            retries.note(attempt, invocation, lacks_table, answer);
        }
        // The reads of one turn have no order among themselves, and a backfill may end between them.
        let mut served = Vec::new();
        for call in turn.reads.iter().chain(&turn.stale_reads) {
            let Some((_, Invocation { request, .. }, answer)) = answered(call) else {
                continue;
            };
            let is_early = request.source().is_some_and(|source| model.may_be_backfilling(source));
            if !(is_early && *answer == Answer::error(INVALID)) {
                compare(call, request, answer, &mut model)?;
                served.extend(request.source());
            }
        }
        served.into_iter().for_each(|source| model.on_served(source));
    }
    Ok(())
}

fn compare(call: &Call, request: &Request, answer: &Answer, model: &mut Model) -> Result<(), Violation> {
    let expected = model.run(request);
    let mut answer = answer.clone();
    if let Request::Scan(_) = request {
        answer.items.sort();
    }
    if answer == expected {
        return Ok(());
    }
    let is_dropped = |item| model.dropped.contains(item) && !expected.items.contains(item);
    let property = if answer.items.iter().any(is_dropped) {
        "dropped"
    } else if request.source().is_some_and(|source| source.index != Index::Primary) {
        "index"
    } else {
        "replay"
    };
    Violation::new(property, format!("the model answers {expected:?}: {call}"))
}
