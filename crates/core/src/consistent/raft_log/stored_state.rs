//! The format of a log's head on the disk: Raft's hard state, with what the member must remember beside it.

use bytes::Bytes;

use crate::base::cursor::Cursor;
use crate::base::packed::Packed;
use crate::consistent::raft_log::calendar::Calendar;
use crate::consistent::raft_log::missing_range::MissingRange;
use crate::model::storage::GroupLog;
use crate::protocol::consistent::GroupTime;
use crate::raft::{Entry, HardState};

/// The version that release 0.5.0 reads. It has no calendar, and a time without outages.
const UNDATED: u8 = 2;
const VERSION: u8 = 3;

/// It is stored as its version and its fields in order.
#[derive(PartialEq, Debug)]
pub(super) struct StoredState {
    pub hard_state: Bytes,
    pub member_since_boot: u64,
    pub era: u64,
    pub applied: u64,
    pub time: GroupTime,
    pub missing: Option<MissingRange>,
    pub calendar: Option<Calendar>,
}

impl StoredState {
    /// Encodes the state in the oldest version that can hold it.
    pub(super) fn to_bytes(&self) -> Bytes {
        let is_dated = self.calendar.is_some() || self.time.has_outages();
        let mut out = Vec::with_capacity(256);
        out.push(if is_dated { VERSION } else { UNDATED });
        self.hard_state.pack(&mut out);
        self.member_since_boot.pack(&mut out);
        self.era.pack(&mut out);
        self.applied.pack(&mut out);
        self.time.pack(&mut out);
        self.missing.pack(&mut out);
        if is_dated {
            self.calendar.pack(&mut out);
        }
        out.into()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (version, fields) = bytes.split_first()?;
        let from = &mut Cursor::new(fields);
        let state = Self {
            hard_state: Packed::unpack(from).ok()?,
            member_since_boot: Packed::unpack(from).ok()?,
            era: Packed::unpack(from).ok()?,
            applied: Packed::unpack(from).ok()?,
            time: Packed::unpack(from).ok()?,
            missing: Packed::unpack(from).ok()?,
            calendar: match *version {
                UNDATED => None,
                VERSION => Packed::unpack(from).ok()?,
                _ => return None,
            },
        };
        (from.left() == 0).then_some(state)
    }
}

/// True if hard state and entries are as this release writes them, and no entry is missing that the records reflect.
pub(crate) fn can_read(log: &GroupLog) -> bool {
    read(log).is_some_and(|(_, hard_state, entries)| {
        hard_state.committed <= hard_state.start.at.index + entries.len() as u64
    })
}

/// The last entry that is certainly applied to the records.
pub(crate) fn applied_in(log: &GroupLog) -> Option<u64> {
    StoredState::from_bytes(&log.head).map(|state| state.applied)
}

pub(crate) fn is_dated(head: &[u8]) -> bool {
    head.first() == Some(&VERSION)
}

pub(super) fn read(log: &GroupLog) -> Option<(StoredState, HardState, Vec<Entry>)> {
    let state = StoredState::from_bytes(&log.head)?;
    let hard_state = HardState::from_bytes(&state.hard_state)?;
    let entries = log.entries.iter().map(Entry::from_bytes).collect::<Option<_>>()?;
    Some((state, hard_state, entries))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consistent::raft_log::calendar::Reading;

    #[test]
    fn a_head_has_these_bytes_for_ever() {
        let mut state = StoredState {
            hard_state: Bytes::from_static(&[9]),
            member_since_boot: 4,
            era: 5,
            applied: 6,
            time: GroupTime {
                running_ms: 7,
                ..GroupTime::default()
            },
            missing: None,
            calendar: None,
        };
        let dated = Calendar::after(None, Reading { time_ms: 7, date_ms: 8 }, false);
        let undated_bytes = &[2, 1, 9, 4, 5, 6, 7, 0][..];
        let dated_bytes = &[3, 1, 9, 4, 5, 6, 7, 0, 1, 7, 8, 0, 0][..];
        for (calendar, bytes) in [(None, undated_bytes), (Some(dated), dated_bytes)] {
            state.calendar = calendar;
            assert_eq!(state.to_bytes(), bytes);
            assert_eq!(StoredState::from_bytes(bytes).as_ref(), Some(&state));
        }
    }
}
