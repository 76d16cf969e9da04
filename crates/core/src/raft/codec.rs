//! Encoding of Raft entries and of the [`HardState`], the same on disk and on the wire. Numbers are little-endian.
//!
//! ```text
//! entry:      | term u64 | 0 | data |      or | term u64 | 1 | member id … |
//! start:      | term u64 | index u64 | member id … |
//! hard state: | 1 | own member id | term u64 | 0, or 1 and the member id voted for | committed u64 | start |
//! member id:  | node u32 | number u64 |
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::NodeId;
use crate::base::limits::RAFT_VOTERS_MAX;
use crate::raft::{Ballot, Content, Entry, MemberId, Position, Start};

const DATA: u8 = 0;
const VOTERS: u8 = 1;
/// The term and the kind of an entry.
const FRONT_BYTES: usize = 9;
const HARD_STATE_VERSION: u8 = 1;
pub(crate) const MEMBER_ID_BYTES: usize = 12;

/// A member's persistent state, apart from its entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HardState {
    /// The member that owns the log.
    pub member_id: MemberId,
    /// Term and vote as of the last save.
    pub ballot: Ballot,
    /// The commit index that the member knew. A node that acts on committed entries must not forget that they are
    /// committed.
    pub committed: u64,
    /// Where the log begins.
    pub start: Start,
}

impl Entry {
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.encoded_bytes());
        self.push(&mut out);
        out.freeze()
    }

    /// The length of what [`Entry::to_bytes`] gives.
    pub(crate) fn encoded_bytes(&self) -> usize {
        FRONT_BYTES
            + match &self.content {
                Content::Data(data) => data.len(),
                Content::Voters(voters) => MEMBER_ID_BYTES * voters.len(),
            }
    }

    /// Appends what [`Entry::to_bytes`] gives.
    pub(crate) fn push(&self, out: &mut impl BufMut) {
        self.push_front(out);
        if let Content::Data(data) = &self.content {
            out.put_slice(data);
        }
    }

    /// What [`Entry::to_bytes`] gives before the data.
    pub(crate) fn front(&self) -> Bytes {
        let mut out = Vec::with_capacity(FRONT_BYTES);
        self.push_front(&mut out);
        out.into()
    }

    fn push_front(&self, out: &mut impl BufMut) {
        out.put_u64_le(self.term);
        match &self.content {
            Content::Data(_) => out.put_u8(DATA),
            Content::Voters(voters) => {
                out.put_u8(VOTERS);
                push_member_ids(voters, out);
            }
        }
    }

    /// Copies the output of [`Entry::to_bytes`] without its data.
    #[must_use]
    pub fn without_data(bytes: &[u8]) -> Bytes {
        let outline = bytes.first_chunk::<FRONT_BYTES>().filter(|outline| outline[8] == DATA);
        Bytes::copy_from_slice(outline.map_or(bytes, |outline| outline))
    }

    /// Reads what [`Entry::to_bytes`] gave; `None` if it is malformed. Data are a slice of the bytes.
    #[must_use]
    pub fn from_bytes(bytes: &Bytes) -> Option<Self> {
        let mut cursor = Cursor::new(bytes);
        let term = cursor.u64().ok()?;
        let kind = cursor.u8().ok()?;
        let content = match kind {
            DATA => Content::Data(bytes.slice(cursor.at()..)),
            VOTERS => Content::Voters(member_ids(&mut cursor).ok()?),
            _ => return None,
        };
        Some(Self { term, content })
    }
}

impl HardState {
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let Self {
            member_id,
            ballot,
            committed,
            start,
        } = self;
        let mut out = BytesMut::with_capacity(128);
        out.put_u8(HARD_STATE_VERSION);
        push_member_ids(&[*member_id], &mut out);
        out.put_u64_le(ballot.term);
        out.put_u8(u8::from(ballot.vote.is_some()));
        push_member_ids(ballot.vote.as_slice(), &mut out);
        out.put_u64_le(*committed);
        start.push(&mut out);
        out.freeze()
    }

    /// Reads what [`HardState::to_bytes`] gave; `None` if it is malformed.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(bytes);
        Self::read(&mut cursor).ok()
    }

    fn read(cursor: &mut Cursor<'_>) -> Result<Self, Malformed> {
        if cursor.u8()? != HARD_STATE_VERSION {
            return Err(Malformed);
        }
        let member_id = read_member_id(cursor)?;
        let term = cursor.u64()?;
        let vote = match cursor.u8()? {
            0 => None,
            1 => Some(read_member_id(cursor)?),
            _ => return Err(Malformed),
        };
        let ballot = Ballot { term, vote };
        let committed = cursor.u64()?;
        let start = Start::read(cursor)?;
        Ok(Self {
            member_id,
            ballot,
            committed,
            start,
        })
    }
}

impl Start {
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.push(&mut out);
        out.freeze()
    }

    /// Reads what [`Start::to_bytes`] gave; `None` if it is malformed.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::read(&mut Cursor::new(bytes)).ok()
    }

    fn push(&self, out: &mut BytesMut) {
        out.put_u64_le(self.at.term);
        out.put_u64_le(self.at.index);
        push_member_ids(&self.voters, out);
    }

    fn read(cursor: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let term = cursor.u64()?;
        let index = cursor.u64()?;
        let at = Position { term, index };
        let voters = member_ids(cursor)?;
        Ok(Self { at, voters })
    }
}

pub(crate) fn push_member_ids(member_ids: &[MemberId], out: &mut impl BufMut) {
    for member_id in member_ids {
        out.put_u32_le(member_id.node.0);
        out.put_u64_le(member_id.number);
    }
}

pub(crate) fn read_member_id(cursor: &mut Cursor<'_>) -> Result<MemberId, Malformed> {
    let node = NodeId(cursor.u32()?);
    let number = cursor.u64()?;
    Ok(MemberId { node, number })
}

/// Reads member ids up to the end.
pub(crate) fn member_ids(cursor: &mut Cursor<'_>) -> Result<Vec<MemberId>, Malformed> {
    let mut member_ids = Vec::new();
    while cursor.left() > 0 && member_ids.len() < RAFT_VOTERS_MAX {
        member_ids.push(read_member_id(cursor)?);
    }
    if cursor.left() > 0 {
        Err(Malformed)
    } else {
        Ok(member_ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member_id(node: u32, number: u64) -> MemberId {
        let node = NodeId(node);
        MemberId { node, number }
    }

    #[test]
    fn entries_and_hard_states_have_these_bytes_for_ever() {
        let hex = |bytes: Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let entry = |content| Entry { term: 5, content };
        let data = entry(Content::Data(Bytes::from_static(b"ab")));
        assert_eq!(hex(data.to_bytes()), "0500000000000000006162");
        let voters = entry(Content::Voters(vec![member_id(7, 9)]));
        assert_eq!(hex(voters.to_bytes()), "050000000000000001070000000900000000000000");
        let term = 2;
        let index = 3;
        let hard_state = HardState {
            member_id: member_id(1, 4),
            ballot: Ballot {
                term: 6,
                vote: Some(member_id(7, 9)),
            },
            committed: 8,
            start: Start {
                at: Position { term, index },
                voters: vec![member_id(1, 4)],
            },
        };
        assert_eq!(
            hex(hard_state.to_bytes()),
            "01010000000400000000000000060000000000000001070000000900000000000000080000000000000002000000000000000300\
             000000000000010000000400000000000000"
        );
        assert_eq!(HardState::from_bytes(&hard_state.to_bytes()), Some(hard_state));
    }

    #[test]
    fn what_ends_early_or_names_too_many_voters_is_malformed() {
        let voters = (0..=RAFT_VOTERS_MAX as u32).map(|node| member_id(node, 1)).collect();
        let content = Content::Voters(voters);
        let bytes = Entry { term: 1, content }.to_bytes();
        assert_eq!(Entry::from_bytes(&bytes), None);
        let bytes = bytes.slice(..bytes.len() - 12);
        assert!(Entry::from_bytes(&bytes).is_some());
        for end in (0..bytes.len()).filter(|end| *end < 9 || !(end - 9).is_multiple_of(12)) {
            assert_eq!(Entry::from_bytes(&bytes.slice(..end)), None, "{end}");
        }
    }
}
