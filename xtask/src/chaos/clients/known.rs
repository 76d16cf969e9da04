//! What a client knows of a key that only it writes: what it was promised, what may have happened, and what must never
//! be seen again. It shares no code with the store.

use std::collections::BTreeSet;

/// The most numbers of replaced values that are remembered for each key.
const DEAD_MAX: usize = 256;

/// Every write of a key has a number, one higher than the one before.
#[derive(Debug, Default, Clone)]
pub struct Known {
    /// The highest number that was sent.
    sent: u64,
    /// The highest acknowledged write, and whether it deleted.
    acknowledged: Option<(u64, bool)>,
    /// A delete was sent after it, and its fate is not known.
    may_be_deleted: bool,
    /// The last delete that was sent.
    last_delete: u64,
    /// The highest number that a strict read has shown.
    shown_strictly: u64,
    /// Numbers of values that an acknowledged write has replaced, as its context had seen them.
    dead: BTreeSet<u64>,
    /// What the context at hand has seen.
    seen: BTreeSet<u64>,
    /// The context for the next write.
    pub context: Option<String>,
}

/// A promise that was broken.
#[derive(Debug, PartialEq, Eq)]
pub enum Broken {
    /// An acknowledged write is missing.
    Lost { number: u64 },
    /// A value that a strict read has shown is missing.
    Stale { number: u64 },
    /// A value that an acknowledged write replaced or deleted is there again.
    CameBack { number: u64 },
    /// A value that nobody wrote.
    Invented { number: u64 },
}

impl Broken {
    pub fn words(&self) -> String {
        match self {
            Self::Lost { number } => format!("put {number} was acknowledged and is missing"),
            Self::Stale { number } => format!("put {number} was shown by a strict read and is missing"),
            Self::CameBack { number } => format!("put {number} was replaced or deleted and is back"),
            Self::Invented { number } => format!("put {number} was never sent"),
        }
    }
}

impl Known {
    /// The number of a write that is about to be sent.
    pub fn next(&mut self, deletes: bool) -> u64 {
        self.sent += 1;
        self.may_be_deleted |= deletes;
        if deletes {
            self.last_delete = self.sent;
        }
        self.sent
    }

    /// A write was acknowledged; `context` is what its answer carried.
    pub fn acknowledged(&mut self, number: u64, deletes: bool, context: Option<String>) {
        self.acknowledged = Some((number, deletes));
        self.may_be_deleted = false;
        self.dead.append(&mut self.seen);
        while self.dead.len() > DEAD_MAX {
            self.dead.pop_first();
        }
        if !deletes {
            self.seen.insert(number);
        }
        self.context = context;
    }

    /// A read was answered: `shown` are the numbers of all values, `context` what the answer carried.
    pub fn shown(&mut self, shown: &[u64], context: Option<String>) {
        self.seen = shown.iter().copied().collect();
        self.context = context;
    }

    /// The read was strict: what it showed must stay.
    pub fn shown_strictly(&mut self, shown: &[u64]) {
        self.shown_strictly = shown.iter().copied().fold(self.shown_strictly, u64::max);
    }

    /// Judges what a read showed that sees all acknowledged writes.
    pub fn judge(&self, shown: &[u64]) -> Result<(), Broken> {
        if let Some(&number) = shown.iter().find(|&&number| number > self.sent || number == 0) {
            return Err(Broken::Invented { number });
        }
        if let Some(&number) = shown.iter().find(|number| self.dead.contains(number)) {
            return Err(Broken::CameBack { number });
        }
        // A write is lacking if neither it is shown, nor a later write that may have seen it.
        let lacks = |number| shown.iter().all(|&other| other < number);
        match (self.acknowledged, self.shown_strictly) {
            (Some((number, false)), _) if !self.may_be_deleted && lacks(number) => Err(Broken::Lost { number }),
            (_, number) if number > self.last_delete && lacks(number) => Err(Broken::Stale { number }),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(known: &mut Known) -> u64 {
        let number = known.next(false);
        known.acknowledged(number, false, None);
        number
    }

    #[test]
    fn what_a_strict_read_has_shown_stays_until_a_delete_is_sent() {
        let mut known = Known::default();
        let first = written(&mut known);
        let number = known.next(false);
        known.shown_strictly(&[number]);
        assert_eq!(known.judge(&[first]), Err(Broken::Stale { number }));
        known.next(true);
        assert_eq!(known.judge(&[]), Ok(()));
    }

    #[test]
    fn an_acknowledged_write_that_is_missing_is_lost() {
        let mut known = Known::default();
        let number = written(&mut known);
        assert_eq!(known.judge(&[number]), Ok(()));
        assert!(matches!(known.judge(&[]), Err(Broken::Lost { .. })));
    }

    #[test]
    fn a_write_of_unknown_fate_may_stand_beside_or_instead_of_the_acknowledged_one() {
        let mut known = Known::default();
        let first = written(&mut known);
        let second = known.next(false);
        for shown in [&[first][..], &[first, second], &[second]] {
            assert_eq!(known.judge(shown), Ok(()), "{shown:?}");
        }
        assert!(matches!(known.judge(&[]), Err(Broken::Lost { .. })));
        known.next(true);
        assert_eq!(known.judge(&[]), Ok(()), "the delete may have been carried out");
    }

    #[test]
    fn a_value_that_was_deleted_after_it_was_seen_must_not_come_back() {
        let mut known = Known::default();
        let first = written(&mut known);
        let delete = known.next(true);
        known.acknowledged(delete, true, None);
        assert_eq!(known.judge(&[]), Ok(()));
        assert!(matches!(known.judge(&[first]), Err(Broken::CameBack { .. })));
    }

    #[test]
    fn a_value_that_no_context_had_seen_may_stay() {
        let mut known = Known::default();
        let lost_answer = known.next(false);
        let number = written(&mut known);
        assert_eq!(known.judge(&[lost_answer, number]), Ok(()));
        known.shown(&[lost_answer, number], None);
        let next = written(&mut known);
        assert!(matches!(
            known.judge(&[lost_answer, next]),
            Err(Broken::CameBack { .. })
        ));
    }
}
