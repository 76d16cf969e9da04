//! The second half of the linearizability check: replayed in the order in which the writes ran, every answer must match
//! the model's. So no lock has two holders in real time, and an expired key never reappears. A *turn* is one write with
//! the reads that saw it as the latest.
//!
//! A key may be in several states: its ttl may have ended, and a pipeline whose answer was lost may have ended early.

use std::collections::{BTreeMap, BTreeSet};

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate, QUEUE, Shape};
use crate::consistent::history::order::Turn;
use crate::consistent::history::redis_model::{KeyCommand, KeyState, LOCK};

#[derive(Default)]
struct Replay {
    keys: BTreeMap<String, BTreeSet<KeyState>>,
    /// The last turn that has certainly changed each key.
    changed: BTreeMap<String, usize>,
    /// The last fencing token that a lock has given out.
    token: i64,
}

/// Replays all turns. The last calls must have read every key, after all ttls.
pub(crate) fn check(calls: &[Call], turns: &[Turn]) -> Result<(), Violation> {
    // For each turn, a time by which it had certainly begun.
    let mut begun_us = vec![u64::MAX; turns.len() + 1];
    for (position, turn) in turns.iter().enumerate().rev() {
        begun_us[position] = turn
            .calls()
            .map(|call| call.ended_us)
            .fold(begun_us[position + 1], u64::min);
    }
    let mut replay = Replay::default();
    let mut empty_pops: Vec<&Call> = calls
        .iter()
        .filter(|call| matches!(call.shape, Shape::Pop(_)) && call.fate == CallFate::Nil)
        .collect();
    let mut earliest_us = 0;
    for (position, turn) in turns.iter().enumerate() {
        if let Some((call, item)) = turn.write {
            replay.write(call, item, position, begun_us[position])?;
            earliest_us = earliest_us.max(call.began_us);
        }
        replay.read_stale(&turn.stale_reads)?;
        replay.read(&turn.reads)?;
        // A blocking pop that found nothing is explained once the list may have been empty during it.
        if replay.states(QUEUE, 0).contains(&KeyState::default()) {
            empty_pops.retain(|pop| pop.ended_us < earliest_us || pop.began_us > begun_us[position + 1]);
        }
    }
    if let Some(pop) = empty_pops.first() {
        return Violation::new("replay", format!("the list was never empty during {pop}"));
    }
    match replay
        .keys
        .iter()
        .find(|key| key.1.iter().all(|state| state.expires_us.is_some()))
    {
        Some((key, states)) => Violation::new("expiry", format!("{key} never expires: {states:?}")),
        None => Ok(()),
    }
}

impl Replay {
    fn write(&mut self, call: &Call, item: i64, position: usize, by_us: u64) -> Result<(), Violation> {
        if let Shape::Transaction(Some(watch)) = &call.shape
            && self
                .changed
                .get(&watch.key)
                .is_some_and(|changed| *changed > watch.position)
        {
            return Violation::new("watch", format!("its key had changed, and it ran: {call}"));
        }
        let pop = (KeyCommand::new("LPOP K", QUEUE, 0, 0), vec![item]);
        let steps: Vec<(&KeyCommand, Option<&Vec<i64>>)> = match (&call.shape, &call.fate) {
            (Shape::Pop(_), _) => vec![(&pop.0, Some(&pop.1))],
            (_, CallFate::Ran(_, answers)) => call.commands.iter().zip(answers.iter().map(Some)).collect(),
            _ => call.commands.iter().map(|command| (command, None)).collect(),
        };
        for (command, answer) in steps {
            let before = self.states(&command.key, by_us);
            let mut after = self.after(call, command, answer, by_us)?;
            if matches!(call.shape, Shape::Pipeline) && answer.is_none() {
                after.extend(before.iter().cloned());
            }
            if after.iter().all(|new| before.iter().all(|old| old.items != new.items)) {
                self.changed.insert(command.key.clone(), position);
            }
            self.keys.insert(command.key.clone(), after);
            if let (LOCK, Some(&[token])) = (command.form, answer.map(Vec::as_slice))
                && std::mem::replace(&mut self.token, token) >= token
            {
                return Violation::new("locks", format!("token {token} is not above the last one: {call}"));
            }
        }
        Ok(())
    }

    /// Checks stale reads, which a follower may answer. Each shows one moment of its turn, and may show a key that
    /// others have seen expire.
    fn read_stale(&self, reads: &[&Call]) -> Result<(), Violation> {
        for call in reads {
            let CallFate::Ran(_, answers) = &call.fate else {
                continue;
            };
            for (command, answer) in call.commands.iter().zip(answers) {
                self.after(call, command, Some(answer), call.ended_us)?;
            }
        }
        Ok(())
    }

    /// Checks the reads of one turn. Each must fit the states that its keys could have when it began. Once it has
    /// ended, its answer narrows those states for later reads.
    fn read(&mut self, reads: &[&Call]) -> Result<(), Violation> {
        let mut moments: Vec<_> = reads
            .iter()
            .flat_map(|call| [(call.began_us, false, call), (call.ended_us, true, call)])
            .collect();
        moments.sort_by_key(|moment| (moment.0, moment.1));
        for (_, is_end, call) in moments {
            let CallFate::Ran(_, answers) = &call.fate else {
                continue;
            };
            for (command, answer) in call.commands.iter().zip(answers) {
                let after = self.after(call, command, Some(answer), call.ended_us);
                if !is_end {
                    after?;
                } else if let Ok(after) = after {
                    self.keys.insert(command.key.clone(), after);
                }
            }
        }
        Ok(())
    }

    /// The states in which a command may have left its key, if it ran by `by_us` and gave this answer.
    fn after(
        &self,
        call: &Call,
        command: &KeyCommand,
        answer: Option<&Vec<i64>>,
        by_us: u64,
    ) -> Result<BTreeSet<KeyState>, Violation> {
        let mut after = BTreeSet::new();
        for mut state in self.states(&command.key, by_us) {
            let expected = state.run(
                command,
                call.began_us,
                answer.and_then(|answer| answer.first().copied()),
            );
            if answer.is_none_or(|answer| *answer == expected) {
                after.insert(state);
            }
        }
        if after.is_empty() {
            let property = if command.key.starts_with("lock") {
                "locks"
            } else {
                "replay"
            };
            return Violation::new(
                property,
                format!(
                    "{command} can't answer so on {:?}: {call}",
                    self.states(&command.key, by_us)
                ),
            );
        }
        Ok(after)
    }

    /// The states that a key may be in at `by_us`, including absent if it may have expired by then.
    fn states(&self, key: &str, by_us: u64) -> BTreeSet<KeyState> {
        let mut states = self.keys.get(key).cloned().unwrap_or_default();
        if states.is_empty()
            || states
                .iter()
                .any(|state| state.expires_us.is_some_and(|at| at <= by_us))
        {
            states.insert(KeyState::default());
        }
        states
    }
}
