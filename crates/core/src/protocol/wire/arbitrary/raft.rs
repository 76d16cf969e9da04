//! Proptest strategies for Raft RPCs and metadata log messages.

use proptest::prelude::*;

use crate::base::id::NodeId;
use crate::model::causality::arbitrary::bytes;
use crate::protocol::metadata::ClusterMessage;
use crate::protocol::wire::arbitrary::counted;
use crate::raft::{Ack, Append, Content, Election, Entry, MemberId, Message, Position, Rpc};

fn member_id() -> impl Strategy<Value = MemberId> {
    any::<(u32, u64)>().prop_map(|(node, number)| MemberId {
        node: NodeId(node),
        number,
    })
}

fn position() -> impl Strategy<Value = Position> {
    (counted(), counted()).prop_map(|(term, index)| Position { term, index })
}

fn entry() -> impl Strategy<Value = Entry> {
    let voters = prop::collection::vec(member_id(), 0..7);
    let content = prop_oneof![bytes().prop_map(Content::Data), voters.prop_map(Content::Voters)];
    (any::<u64>(), content).prop_map(|(term, content)| Entry { term, content })
}

fn rpc() -> impl Strategy<Value = Rpc> {
    let election = || prop::sample::select(vec![Election::PreVote, Election::Real, Election::HandedOver]);
    let entries = prop::collection::vec(entry(), 0..4);
    prop_oneof![
        (election(), position()).prop_map(|(election, last)| Rpc::RequestVote { election, last }),
        election().prop_map(|election| Rpc::Vote { election }),
        (position(), any::<bool>(), entries, [counted(), counted(), counted()]).prop_map(
            |(previous, is_start, entries, [commit, heartbeat, keep_after])| Rpc::Append(Append {
                previous,
                is_start,
                entries,
                commit,
                heartbeat,
                keep_after,
            })
        ),
        (counted(), counted(), prop::option::of(counted())).prop_map(|(upto, heartbeat, copying)| Rpc::Ack(Ack {
            upto,
            heartbeat,
            copying
        })),
        (counted(), position()).prop_map(|(at, hint)| Rpc::Refuse { at, hint }),
        Just(Rpc::Newer),
        Just(Rpc::TimeoutNow),
        Just(Rpc::OtherMemberId),
    ]
}

pub(super) fn message() -> impl Strategy<Value = Message> {
    (member_id(), member_id(), counted(), rpc()).prop_map(|(from, to, term, rpc)| Message { from, to, term, rpc })
}

pub(super) fn cluster_message() -> impl Strategy<Value = ClusterMessage> {
    let entries = prop::collection::vec(entry(), 0..4);
    prop_oneof![
        (counted(), any::<Option<u64>>()).prop_map(|(after, digest)| ClusterMessage::Ask { after, digest }),
        any::<bool>().prop_map(|is_led| ClusterMessage::Level { is_led }),
        (counted(), entries).prop_map(|(after, entries)| ClusterMessage::Entries { after, entries }),
        bytes().prop_map(ClusterMessage::Snapshot),
        bytes().prop_map(ClusterMessage::Propose),
    ]
}
