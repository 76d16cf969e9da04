//! The first half of the linearizability check. Every write appends to one list, the *journal*, and every call is told
//! its length. The order in the journal must fit what clients saw: an acknowledged write is in it once, at the position
//! that its answer named; a refused one is not in it; and a call that ended before another began comes before it.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate, Shape};

/// One write and the reads that saw it as the latest: the time during which the journal had one length.
#[derive(Default)]
pub(crate) struct Turn<'a> {
    /// The call that began the turn, and what it added to the journal. The first turn has none.
    pub write: Option<(&'a Call, i64)>,
    pub reads: Vec<&'a Call>,
    /// The stale reads that saw this turn. They may have begun after it had ended.
    pub stale_reads: Vec<&'a Call>,
}

impl<'a> Turn<'a> {
    pub(crate) fn calls(&self) -> impl Iterator<Item = &'a Call> {
        self.write
            .map(|write| write.0)
            .into_iter()
            .chain(self.reads.iter().copied())
    }
}

/// Checks the order, and returns the turns with every call that ran.
pub(crate) fn check<'a>(calls: &'a [Call], journal: &[i64]) -> Result<Vec<Turn<'a>>, Violation> {
    let mut turns = vec![Turn::default()];
    let mut ran = BTreeSet::new();
    let mut silent_pops = calls
        .iter()
        .filter(|call| matches!(call.shape, Shape::Pop(_)) && call.fate == CallFate::Unknown);
    for &item in journal {
        // A write adds the number of its call, and a blocking pop its element, which is negative.
        let call = match usize::try_from(item) {
            Ok(number) => calls.get(number),
            Err(_) => calls
                .iter()
                .find(|call| call.fate == CallFate::Popped(item))
                .or_else(|| silent_pops.next()),
        };
        let Some(call) = call else {
            return Violation::new("once", format!("{item} was popped for no client"));
        };
        if !ran.insert(call.number) {
            return Violation::new("once", format!("it ran twice: {call}"));
        }
        if matches!(call.fate, CallFate::NotApplied | CallFate::Nil) {
            return Violation::new("outcomes", format!("it was refused, and ran: {call}"));
        }
        turns.push(Turn {
            write: Some((call, item)),
            ..Turn::default()
        });
    }
    for call in calls {
        let is_kept = match call.fate {
            CallFate::Ran(position, _) if matches!(call.shape, Shape::Stale) => turns
                .get_mut(position)
                .map(|turn| turn.stale_reads.push(call))
                .is_some(),
            CallFate::Ran(position, _) if call.is_read() => {
                turns.get_mut(position).map(|turn| turn.reads.push(call)).is_some()
            }
            CallFate::Ran(position, _) => journal.get(position - 1) == Some(&(call.number as i64)),
            CallFate::Popped(_) => ran.contains(&call.number),
            CallFate::Unknown | CallFate::NotApplied | CallFate::Nil => true,
        };
        if !is_kept {
            return Violation::new("durability", format!("the journal lacks what was answered: {call}"));
        }
    }
    check_times(&turns)?;
    Ok(turns)
}

fn check_times(turns: &[Turn]) -> Result<(), Violation> {
    let mut latest: Option<&Call> = None;
    for turn in turns {
        // The reads of one turn have no order among themselves.
        for calls in [turn.write.map(|write| write.0).as_slice(), &turn.reads] {
            if let Some(latest) = latest
                && let Some(call) = calls.iter().find(|call| call.ended_us < latest.began_us)
            {
                return Violation::new("real time", format!("{latest} took effect before {call}"));
            }
            latest = calls.iter().copied().chain(latest).max_by_key(|call| call.began_us);
        }
    }
    Ok(())
}
