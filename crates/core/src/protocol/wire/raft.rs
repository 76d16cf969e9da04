//! Wire format of Raft's [`Rpc`]s. All share one prost message, whose `kind` is one of the constants below. A term or
//! an index that no real log reaches is refused, so that its successor can't overflow.

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message as _;

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::base::id::GroupId;
use crate::base::packed::Packed;
use crate::protocol::wire::{WireError, counted, lists, v1};
use crate::raft::{
    Ack, Append, Election, Entry, MEMBER_ID_BYTES, Message, Position, Rpc, push_member_ids, read_member_id,
};

/// `Rpc::RequestVote`.
const ASK: u32 = 1;
/// `Rpc::Vote`: the vote is granted.
const YES: u32 = 2;
const APPEND: u32 = 3;
const ACK: u32 = 4;
const REFUSE: u32 = 5;
/// Tells the receiver that its term is over.
const NEWER: u32 = 6;
/// `Rpc::TimeoutNow`: a leadership transfer.
const LEAD: u32 = 7;
/// The addressed member is gone from its node, which has another member id now.
const OTHER_MEMBER_ID: u32 = 8;

pub(super) fn pack(group: GroupId, message: &Message) -> v1::Raft {
    v1::Raft {
        entry_list: push_entries(entries_in(message)),
        ..pack_without_entries(group, message)
    }
}

fn entries_in(message: &Message) -> &[Entry] {
    match &message.rpc {
        Rpc::Append(append) => &append.entries,
        _ => &[],
    }
}

fn pack_without_entries(group: GroupId, message: &Message) -> v1::Raft {
    let mut member_ids = BytesMut::with_capacity(2 * MEMBER_ID_BYTES);
    push_member_ids(&[message.from, message.to], &mut member_ids);
    let mut packed = v1::Raft {
        group: group.0,
        member_id_list: member_ids.freeze(),
        term: message.term,
        ..v1::Raft::default()
    };
    let set_position = |packed: &mut v1::Raft, position: Position| {
        packed.position_term = position.term;
        packed.position_index = position.index;
    };
    match &message.rpc {
        Rpc::RequestVote { election, last } => {
            packed.kind = ASK;
            packed.election_code = pack_election(*election);
            set_position(&mut packed, *last);
        }
        Rpc::Vote { election } => {
            packed.kind = YES;
            packed.election_code = pack_election(*election);
        }
        Rpc::Append(append) => {
            packed.kind = APPEND;
            set_position(&mut packed, append.previous);
            packed.is_start = append.is_start;
            packed.index = append.commit;
            packed.heartbeat = append.heartbeat;
            packed.needed_after = Some(append.keep_after);
        }
        Rpc::Ack(ack) => {
            packed.kind = ACK;
            packed.index = ack.upto;
            packed.heartbeat = ack.heartbeat;
            packed.needed_after = ack.copying;
        }
        Rpc::Refuse { at, hint } => {
            packed.kind = REFUSE;
            packed.index = *at;
            set_position(&mut packed, *hint);
        }
        Rpc::Newer => packed.kind = NEWER,
        Rpc::TimeoutNow => packed.kind = LEAD,
        Rpc::OtherMemberId => packed.kind = OTHER_MEMBER_ID,
    }
    packed
}

pub(super) fn unpack(packed: &v1::Raft) -> Result<(GroupId, Message), WireError> {
    let mut member_ids = Cursor::new(&packed.member_id_list);
    let from = read_member_id(&mut member_ids)?;
    let to = read_member_id(&mut member_ids)?;
    let position = Position {
        term: counted(packed.position_term)?,
        index: counted(packed.position_index)?,
    };
    let index = counted(packed.index)?;
    let heartbeat = counted(packed.heartbeat)?;
    let needed_after = packed.needed_after.map(counted).transpose()?;
    let rpc = match packed.kind {
        ASK => Rpc::RequestVote {
            election: unpack_election(packed.election_code)?,
            last: position,
        },
        YES => Rpc::Vote {
            election: unpack_election(packed.election_code)?,
        },
        APPEND => Rpc::Append(Append {
            previous: position,
            is_start: packed.is_start,
            entries: entries(&packed.entry_list)?,
            commit: index,
            heartbeat,
            keep_after: needed_after.ok_or(WireError::Malformed)?,
        }),
        ACK => Rpc::Ack(Ack {
            upto: index,
            heartbeat,
            copying: needed_after,
        }),
        REFUSE => Rpc::Refuse {
            at: index,
            hint: position,
        },
        NEWER => Rpc::Newer,
        LEAD => Rpc::TimeoutNow,
        OTHER_MEMBER_ID => Rpc::OtherMemberId,
        _ => return Err(WireError::Malformed),
    };
    let term = counted(packed.term)?;
    Ok((GroupId(packed.group), Message { from, to, term, rpc }))
}

fn pack_election(election: Election) -> u32 {
    match election {
        Election::PreVote => 1,
        Election::Real => 2,
        Election::HandedOver => 3,
    }
}

fn unpack_election(code: u32) -> Result<Election, WireError> {
    Ok(match code {
        1 => Election::PreVote,
        2 => Election::Real,
        3 => Election::HandedOver,
        _ => return Err(WireError::Malformed),
    })
}

/// Entries as a list.
pub(super) fn push_entries(entries: &[Entry]) -> Bytes {
    let mut out = BytesMut::with_capacity(list_bytes(entries));
    push_list(entries, &mut out);
    out.freeze()
}

fn list_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| 4 + entry.encoded_bytes()).sum()
}

fn push_list(entries: &[Entry], out: &mut impl BufMut) {
    for entry in entries {
        out.put_u32_le(entry.encoded_bytes() as u32);
        entry.push(out);
    }
}

/// Reads such a list. Data are slices of the frame.
pub(super) fn entries(list: &Bytes) -> Result<Vec<Entry>, WireError> {
    let entries = lists::items(list)?.into_iter();
    entries
        .map(|entry| Entry::from_bytes(&entry).ok_or(WireError::Malformed))
        .collect()
}

/// For embedding in other values: the prost message after its length. Entries are its last field, and are copied once.
impl Packed for Message {
    fn pack(&self, out: &mut Vec<u8>) {
        let front = pack_without_entries(GroupId::default(), self);
        let entries = entries_in(self);
        let bytes = list_bytes(entries);
        let field_bytes = if bytes == 0 {
            0
        } else {
            1 + prost::length_delimiter_len(bytes) + bytes
        };
        push_varint(out, (front.encoded_len() + field_bytes) as u64);
        front.encode(out).expect("a vector grows");
        if bytes > 0 {
            out.push(v1::ENTRY_LIST_KEY);
            push_varint(out, bytes as u64);
            push_list(entries, out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let packed = v1::Raft::decode(from.bytes()?).map_err(|_| Malformed)?;
        unpack(&packed).map(|(_, message)| message).map_err(|_| Malformed)
    }
}
