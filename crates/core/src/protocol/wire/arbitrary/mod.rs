//! Proptest strategies for all messages between nodes.

mod bundled;
mod raft;
mod reads;
mod tombstone_gc;
mod updates;

use std::sync::Arc;

use proptest::prelude::*;

use crate::base::id::{BucketId, Epoch, GroupId, NodeId, OpId, PartitionId};
use crate::base::time::Wall;
use crate::cluster::ring::RingEpoch;
use crate::gossip::member::{Freshness, Incarnation, Load, MemberState, Usage, Witnesses};
use crate::gossip::message::GossipMessage;
use crate::model::bucket::StorageClass;
use crate::model::causality::arbitrary::{
    bytes, client_context, expiry_moment, hlc, record, record_key, request_id, timestamp, value,
};
use crate::model::causality::{Record, codec};
use crate::model::command::{Command, LeaderWait, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Steps, UpdateReply};
use crate::model::loss::LostRanges;
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome, Written};
use crate::model::quorum::{DcId, QuorumSize};
use crate::model::storage::{Generation, Range, Space};
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::message::{
    Boot, BootReply, Envelope, Forward, ForwardReply, Generations, Message, Pull, PullReply, Read, ReadReply, Refusal,
    Refused, WriteRecords, WriteReply, WriteResult,
};
use crate::protocol::wire::arbitrary::bundled::item;
use crate::protocol::wire::arbitrary::reads::{read_answer, read_want};
use crate::protocol::wire::arbitrary::tombstone_gc::tombstone_gc;
use crate::protocol::wire::arbitrary::updates::update;

fn epoch() -> impl Strategy<Value = Epoch> {
    any::<u64>().prop_map(Epoch)
}

pub(crate) fn op() -> impl Strategy<Value = OpId> {
    any::<u64>().prop_map(OpId)
}

fn range() -> impl Strategy<Value = Range> {
    (any::<u32>(), bytes(), prop::option::of(bytes())).prop_map(|(bucket, start, end)| Range {
        bucket: BucketId(bucket),
        start,
        end,
    })
}

/// Records as nodes have them.
fn records() -> impl Strategy<Value = Vec<(RecordKey, Arc<Record>)>> {
    let read = |record| codec::read(&codec::encode(&record).into()).expect("it was written here");
    prop::collection::vec(
        (record_key(), record().prop_map(move |record| Arc::new(read(record)))),
        0..4,
    )
}

fn options() -> impl Strategy<Value = Options> {
    let quorum = || {
        prop_oneof![
            Just(None),
            (1_u8..=9).prop_map(|count| Some(QuorumSize::Count(count))),
            prop::sample::select(vec!["one", "quorum", "all", "local_one", "local_quorum", "each_quorum"])
                .prop_map(QuorumSize::parse),
            any::<u16>().prop_map(|dc| Some(QuorumSize::OneIn(DcId(dc)))),
            any::<u16>().prop_map(|dc| Some(QuorumSize::QuorumIn(DcId(dc)))),
        ]
    };
    (quorum(), quorum(), any::<bool>(), any::<Option<u32>>()).prop_map(|(read, write, strict, timeout_ms)| Options {
        read,
        write,
        strict,
        stale: false,
        by_key: false,
        is_bulk: false,
        is_sloppy: false,
        is_continued: false,
        needs_no_value: false,
        leader_wait: LeaderWait::Usual,
        timeout_ms,
    })
}

fn target() -> impl Strategy<Value = Target> {
    (any::<u32>(), bytes(), bytes()).prop_map(|(bucket, key, sort)| Target {
        bucket: BucketId(bucket),
        key,
        sort,
    })
}

fn put() -> impl Strategy<Value = Put> {
    let ttl = prop_oneof![
        Just(Ttl::BucketDefault),
        Just(Ttl::Never),
        any::<u64>().prop_map(Ttl::AfterMs),
        any::<u64>().prop_map(|ms| Ttl::At(Wall(ms))),
        any::<(u64, u64)>().prop_map(|(after_ms, at)| Ttl::Counted { after_ms, at: Wall(at) })
    ];
    let action = prop_oneof![
        (value(), ttl).prop_map(|(value, ttl)| PutAction::Value(value, ttl)),
        Just(PutAction::Delete),
        Just(PutAction::ClearPartition)
    ];
    let context = prop_oneof![
        client_context().prop_map(PutContext::Seen),
        Just(PutContext::Blind),
        Just(PutContext::ReadFirst)
    ];
    (target(), action, context, prop::option::of(request_id()), options()).prop_map(
        |(target, action, context, request, options)| Put {
            target,
            action,
            context,
            request,
            options,
        },
    )
}

fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        put().prop_map(Command::Put),
        (target(), update(), options()).prop_map(|(target, update, options)| Command::Update(UpdateKey {
            target,
            update,
            options
        })),
    ]
}

fn cause() -> impl Strategy<Value = Cause> {
    let answers = || (any::<u8>(), any::<u8>(), any::<u8>());
    prop_oneof![
        ".{0,9}".prop_map(Cause::BadRequest),
        ".{0,9}".prop_map(Cause::BadContext),
        Just(Cause::NoSuchBucket),
        ".{0,9}".prop_map(Cause::WrongMode),
        any::<(u32, u32)>().prop_map(|(limit, actual)| Cause::TooManySiblings { limit, actual }),
        any::<(u64, u64)>().prop_map(|(limit, actual)| Cause::ValueTooLarge { limit, actual }),
        any::<(u64, u64)>().prop_map(|(limit, actual)| Cause::KeyTooLarge { limit, actual }),
        any::<u32>().prop_map(|retry_after_ms| Cause::Busy { retry_after_ms }),
        answers().prop_map(|(needed, answered, n)| Cause::NotEnoughReplicas { needed, answered, n }),
        answers().prop_map(|(needed, answered, n)| Cause::Deadline { needed, answered, n }),
        Just(Cause::DiskFull),
        Just(Cause::ReadOnly),
        Just(Cause::RequestIdReused),
        Just(Cause::WrongType),
        ".{0,9}".prop_map(Cause::Redis),
        Just(Cause::Siblings),
        any::<u64>().prop_map(|limit| Cause::ResultTooLarge { limit }),
        ".{0,9}".prop_map(Cause::Unavailable),
    ]
}

fn outcome() -> impl Strategy<Value = Outcome> {
    let answered = || any::<(u8, u8, bool)>().prop_map(|(answered, n, sloppy)| Answered { answered, n, sloppy });
    let step = || {
        prop_oneof![
            Just(UpdateReply::Done),
            any::<i64>().prop_map(UpdateReply::Integer),
            prop::option::of(bytes()).prop_map(UpdateReply::Value)
        ]
    };
    let chain = prop::collection::vec(step(), 0..4).prop_map(|steps| UpdateReply::Chain(Steps(steps)));
    let reply = prop_oneof![3 => step(), 1 => chain];
    let certainty = prop::sample::select(vec![Certainty::NotApplied, Certainty::Unknown]);
    prop_oneof![
        (client_context(), answered()).prop_map(|(context, answered)| Outcome::Written(Written { context, answered })),
        (reply, answered()).prop_map(|(reply, answered)| Outcome::Updated(reply, answered)),
        (cause(), certainty).prop_map(|(cause, certainty)| Outcome::Failed(Failure { cause, certainty })),
    ]
}

/// A number that a node may have counted to.
pub(crate) fn counted() -> impl Strategy<Value = u64> {
    0..=1_u64 << 62
}

fn incarnation() -> impl Strategy<Value = Incarnation> {
    (counted(), any::<u32>()).prop_map(|(boot, refutation)| Incarnation { boot, refutation })
}

fn member_state() -> impl Strategy<Value = MemberState> {
    let usage = any::<([u8; 2], [u64; 3], Option<u64>, bool)>();
    let usage = usage.prop_map(|(shares, bytes, transfers_seconds_left, is_ready)| Usage {
        busy_percent: shares[0] % 101,
        disk_percent: shares[1] % 101,
        data_bytes: bytes[0],
        free_bytes: bytes[1],
        copied_bytes_per_second: bytes[2],
        transfers_seconds_left,
        is_ready,
    });
    let load = (any::<(u32, bool, bool)>(), prop::option::of(usage));
    let load = load.prop_map(|((operations, full, slow), usage)| Load {
        usage,
        operations,
        full,
        slow,
    });
    let death = prop::option::of(any::<(u32, u32)>().prop_map(|(first, second)| Witnesses {
        first: NodeId(first),
        second: NodeId(second),
    }));
    (any::<u32>(), incarnation(), any::<u64>(), load, death).prop_map(|(node, incarnation, heartbeat, load, death)| {
        MemberState {
            node: NodeId(node),
            incarnation,
            heartbeat,
            load,
            death,
        }
    })
}

fn gossip_message() -> impl Strategy<Value = GossipMessage> {
    let version = (any::<u32>(), incarnation(), any::<bool>(), any::<u64>()).prop_map(
        |(node, incarnation, is_dead, heartbeat)| {
            let version = Freshness {
                incarnation,
                is_dead,
                heartbeat,
            };
            (NodeId(node), version)
        },
    );
    let nodes = prop::collection::vec(any::<u32>().prop_map(NodeId), 0..5);
    prop_oneof![
        (member_state(), prop::collection::vec(version, 0..5))
            .prop_map(|(own, members)| GossipMessage::Digest { own, members }),
        (prop::collection::vec(member_state(), 0..5), nodes)
            .prop_map(|(states, wanted)| GossipMessage::Delta { states, wanted }),
        any::<u64>().prop_map(|nonce| GossipMessage::Probe { nonce }),
        (any::<u64>(), member_state()).prop_map(|(nonce, own)| GossipMessage::ProbeReply { nonce, own }),
        any::<(u32, u64)>().prop_map(|(node, nonce)| GossipMessage::ProbeFor {
            node: NodeId(node),
            nonce
        }),
        any::<(u32, u64, bool)>().prop_map(|(node, nonce, is_reached)| GossipMessage::ProbeReport {
            node: NodeId(node),
            nonce,
            is_reached
        }),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    let want = read_want();
    let sessions = prop::collection::vec((any::<u32>().prop_map(NodeId), any::<u64>()), 0..5);
    let result = prop_oneof![
        prop::option::of(timestamp()).prop_map(|winner| WriteResult::Done { winner }),
        Just(WriteResult::DiskFull),
        Just(WriteResult::Failed)
    ];
    let reason = prop::sample::select(vec![
        Refusal::WrongEpoch,
        Refusal::NotReplica,
        Refusal::Busy,
        Refusal::StaleSession,
        Refusal::CannotStamp,
        Refusal::DiskFull,
        Refusal::NotIntroduced,
    ]);
    prop_oneof![
        (op(), any::<u16>(), epoch(), want).prop_map(|(op, attempt, epoch, want)| Message::Read(Read {
            op,
            attempt,
            epoch,
            want
        })),
        (op(), any::<u16>(), read_answer()).prop_map(|(op, attempt, answer)| Message::ReadReply(ReadReply {
            op,
            attempt,
            answer
        })),
        (
            prop::option::of(op()),
            (any::<u16>(), epoch()),
            sessions,
            prop::option::of(any::<u32>().prop_map(NodeId)),
            prop_oneof![Just(Space::Needed), Just(Space::NotNeeded)],
            records()
        )
            .prop_map(|(op, (attempt, epoch), sessions, fallback_for, space, records)| {
                Message::Write(WriteRecords {
                    op,
                    attempt,
                    epoch,
                    sessions: sessions.into(),
                    fallback_for,
                    space,
                    records,
                })
            }),
        (op(), any::<u16>(), result).prop_map(|(op, attempt, result)| Message::WriteReply(WriteReply {
            op,
            attempt,
            result
        })),
        (
            op(),
            command(),
            any::<u32>(),
            (any::<(u64, u64)>(), epoch()),
            any::<(bool, bool)>()
        )
            .prop_map(
                |(op, command, deadline_ms, ((number, session), epoch), (retry, fallback))| Message::Forward(Forward {
                    op,
                    epoch,
                    number,
                    command,
                    deadline_ms,
                    session,
                    retry,
                    fallback
                })
            ),
        (op(), outcome()).prop_map(|(op, outcome)| Message::ForwardReply(ForwardReply { op, outcome })),
        (prop::option::of(op()), any::<u16>(), reason).prop_map(|(op, attempt, reason)| Message::Refused(Refused {
            op,
            attempt,
            reason
        })),
        (counted(), any::<(u64, Vec<u64>, bool, bool, bool)>(), generations()).prop_map(
            |(incarnation, (nonce, lineage, settled, asks, must_learn), collected)| Message::Boot(Boot {
                incarnation,
                nonce,
                lineage,
                settled,
                asks,
                must_learn,
                pinned: collected.known,
                kept_since: collected.epochs,
            })
        ),
        (counted(), any::<(u64, bool)>(), prop::option::of(generations())).prop_map(
            |(highest_before, (nonce, regressed), collected)| Message::BootReply(BootReply {
                nonce,
                highest_before,
                regressed,
                collected,
            })
        ),
        (op(), any::<u64>(), range(), any::<Vec<u64>>()).prop_map(|(op, epoch, range, held)| {
            let epoch = Epoch(epoch);
            Message::Pull(Pull {
                bytes_per_second: op.0,
                op,
                epoch,
                range,
                held,
            })
        }),
        (
            op(),
            records(),
            prop::option::of(bytes()),
            any::<(bool, bool)>(),
            (counted(), counted(), counted().prop_map(Epoch)),
        )
            .prop_map(|(op, records, next, (partial, failed), (pinned, collected, epoch))| {
                let ranges = || records.iter().map(|(key, _)| Range::of_record(key));
                Message::PullReply(PullReply {
                    op,
                    lacking: LostRanges::undated(ranges().take(1)),
                    lost: LostRanges::undated(ranges().skip(1)),
                    records,
                    next,
                    partial,
                    failed,
                    has_clients: op.0.is_multiple_of(2),
                    bytes_per_second: op.0,
                    generation: Generation {
                        pinned,
                        collected,
                        epoch,
                    },
                })
            }),
        Just(Message::Pulse),
        any::<(u64, u64, u32)>().prop_map(|(requests, bytes, partitions)| {
            Message::Quotas(vec![crate::protocol::quotas::QuotaReport {
                tenant: crate::model::bucket::Tenant::of_table("Orders".into()),
                requests,
                bytes,
                partitions,
            }])
        }),
        any::<(u32, u64, Option<(u64, bool, bool)>)>().prop_map(|(bucket, poll, state)| {
            use crate::protocol::closing::{ClosingMessage, WriteState};
            let state = state.map(|(fence, is_writing, has_hints)| WriteState {
                fence,
                is_writing,
                has_hints,
            });
            Message::Closing(ClosingMessage {
                bucket: crate::base::id::BucketId(bucket),
                poll,
                state,
            })
        }),
        gossip_message().prop_map(Message::Gossip),
        anti_entropy().prop_map(Message::AntiEntropy),
        tombstone_gc().prop_map(Message::TombstoneGc),
        (any::<u64>(), raft::message()).prop_map(|(group, message)| Message::Raft(GroupId(group), Box::new(message))),
        raft::cluster_message().prop_map(Message::Cluster),
    ]
}

fn generations() -> impl Strategy<Value = Generations> {
    let number = || {
        (
            any::<u16>().prop_map(PartitionId),
            any::<u32>().prop_map(BucketId),
            counted(),
        )
    };
    let numbers = || prop::collection::vec(number(), 0..4);
    (numbers(), numbers(), any::<Vec<(u16, u32)>>()).prop_map(|(known, epochs, rebuilding)| Generations {
        known,
        epochs,
        rebuilding: rebuilding
            .into_iter()
            .map(|(partition, bucket)| (PartitionId(partition), BucketId(bucket)))
            .collect(),
    })
}

fn group() -> impl Strategy<Value = TreeSet> {
    let class = prop_oneof![Just(StorageClass::Disk), Just(StorageClass::Memory)];
    let placement = any::<u32>().prop_map(crate::cluster::PlacementId);
    (placement, class).prop_map(|(placement, class)| TreeSet { placement, class })
}

fn anti_entropy() -> impl Strategy<Value = AntiEntropyMessage> {
    let partition = || any::<u16>().prop_map(PartitionId);
    let numbers = || prop::collection::vec(any::<u16>(), 0..5);
    let level = prop_oneof![
        Just(Level::Roots),
        partition().prop_map(Level::Blocks),
        partition().prop_map(Level::Leaves),
    ];
    let digests = prop::collection::vec(any::<(u16, u128)>(), 0..5);
    let entries = prop::collection::vec((record_key(), any::<u128>()), 0..4);
    let missing = prop::collection::vec(record_key(), 0..4);
    prop_oneof![
        (op(), group(), level, digests).prop_map(|(op, group, level, digests)| AntiEntropyMessage::Digests {
            op,
            group,
            level,
            digests
        }),
        (op(), numbers(), numbers()).prop_map(|(op, numbers, uncounted)| AntiEntropyMessage::Differing {
            op,
            numbers,
            uncounted
        }),
        (op(), range(), entries).prop_map(|(op, range, entries)| AntiEntropyMessage::Keys { op, range, entries }),
        (op(), prop::option::of(bytes()), records(), missing, any::<bool>()).prop_map(
            |(op, complete_up_to, records, missing, failed)| AntiEntropyMessage::Records {
                op,
                complete_up_to,
                records,
                missing,
                failed
            }
        ),
        (group(), partition(), any::<u16>()).prop_map(|(group, partition, leaf)| AntiEntropyMessage::Recount {
            group,
            partition,
            leaf
        }),
    ]
}

/// Any envelope that may be sent.
pub(super) fn envelope() -> impl Strategy<Value = Envelope> {
    let bundle = prop::collection::vec(item(), 2..4).prop_map(Message::Bundle);
    let message = prop_oneof![10 => message(), 1 => item(), 2 => bundle];
    (any::<(u64, u64)>(), hlc(), expiry_moment(), any::<u64>(), message).prop_map(
        |((number, hash), hlc, wall, session, message)| Envelope {
            epoch: RingEpoch { number, hash },
            hlc,
            wall: wall.unwrap_or_default(),
            session,
            message,
        },
    )
}
