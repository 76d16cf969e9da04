//! Conversion between an [`Envelope`] (a message between nodes with its header) and its prost form in `v1`. Bytes from
//! a peer are not trusted, so unpacking checks every code and range.

use bytes::Bytes;

use crate::base::id::{ActorEpoch, ActorId, BucketId, Epoch, NodeId, OpId, PartitionId};
use crate::base::limits::FRAME_BYTES_MAX;
use crate::base::packed;
use crate::base::time::{Hlc, Wall};
use crate::cluster::ring::RingEpoch;
use crate::model::causality::{Dot, Timestamp};
use crate::model::loss::LostRanges;
use crate::model::storage::{Generation, Range, Space};
use crate::model::summary::Summary;
use crate::protocol::client_registry;
use crate::protocol::message::{
    Boot, BootReply, Envelope, Forward, ForwardReply, Generations, Message, Pull, PullReply, Read, ReadAnswer,
    ReadReply, Refusal, Refused, WriteRecords, WriteReply, WriteResult,
};
use crate::protocol::wire::read::{pack_read, unpack_want};
use crate::protocol::wire::{
    EncodeError, Frame, WireError, anti_entropy, bundle, cluster, command, counted, gossip, handshake, lists, outcome,
    raft, tombstone_gc, v1,
};

// Values of `result_code`, one for each variant of `WriteResult`.
const WRITE_DONE: u32 = 1;
const WRITE_DISK_FULL: u32 = 2;
const WRITE_FAILED: u32 = 3;

/// The version of the packed form of a consistent bucket's message.
pub(super) const CONSISTENT_VERSION: u8 = 1;

pub(super) fn pack(envelope: &Envelope) -> Result<v1::Packet, EncodeError> {
    Ok(v1::Packet {
        body: Some(pack_message(&envelope.message)?),
        ..pack_header(envelope)
    })
}

/// The packet without its body.
pub(super) fn pack_header(envelope: &Envelope) -> v1::Packet {
    v1::Packet {
        epoch_number: envelope.epoch.number,
        epoch_hash: envelope.epoch.hash,
        hlc: envelope.hlc.0,
        wall_ms: envelope.wall.0,
        session: envelope.session,
        body: None,
    }
}

pub(super) fn unpack(packet: v1::Packet) -> Result<Frame, WireError> {
    let message = match packet.body.ok_or(WireError::UnknownMessage)? {
        v1::Body::Hello(hello) => return Ok(Frame::Hello(Box::new(handshake::unpack_hello(*hello)?))),
        v1::Body::HelloReply(reply) => return Ok(Frame::Reply(Box::new(handshake::unpack_reply(*reply)?))),
        v1::Body::Relay(bytes) => return super::frame::unpack_relay(&bytes),
        body => unpack_message(body)?,
    };
    Ok(Frame::Envelope(Box::new(Envelope {
        epoch: RingEpoch {
            number: packet.epoch_number,
            hash: packet.epoch_hash,
        },
        hlc: Hlc(packet.hlc),
        wall: Wall(packet.wall_ms),
        session: packet.session,
        message,
    })))
}

fn unpack_message(body: v1::Body) -> Result<Message, WireError> {
    Ok(match body {
        v1::Body::Hello(_) | v1::Body::HelloReply(_) | v1::Body::Relay(_) => return Err(WireError::Malformed),
        v1::Body::Bundle(list) => bundle::unpack(&list, unpack_message)?,
        v1::Body::Read(read) => Message::Read(Read {
            op: OpId(read.op),
            attempt: attempt(read.attempt)?,
            epoch: Epoch(read.epoch),
            want: unpack_want(read)?,
        }),
        v1::Body::ReadReply(reply) => Message::ReadReply(unpack_read_reply(reply)?),
        v1::Body::Write(write) => unpack_write(&write)?,
        v1::Body::WriteReply(reply) => Message::WriteReply(unpack_write_reply(reply)?),
        v1::Body::Forward(forward) => Message::Forward(Forward {
            op: OpId(forward.op),
            number: forward.number,
            epoch: Epoch(forward.epoch),
            deadline_ms: forward.deadline_ms,
            session: forward.session,
            retry: forward.is_retry,
            fallback: forward.is_for_fallback,
            command: command::unpack(*forward)?,
        }),
        v1::Body::ForwardReply(reply) => Message::ForwardReply(ForwardReply {
            op: OpId(reply.op),
            outcome: outcome::unpack(*reply)?,
        }),
        v1::Body::Refused(refused) => Message::Refused(Refused {
            op: refused.op.map(OpId),
            attempt: attempt(refused.attempt)?,
            reason: unpack_refusal(refused.reason_code).ok_or(WireError::Malformed)?,
        }),
        v1::Body::Boot(boot) => Message::Boot(Boot {
            incarnation: counted(boot.incarnation)?,
            nonce: boot.nonce,
            lineage: boot.lineage,
            settled: boot.settled,
            asks: boot.asks,
            must_learn: boot.must_learn,
            pinned: unpack_numbers(&boot.generation_list)?,
            kept_since: unpack_numbers(&boot.kept_list)?,
        }),
        v1::Body::BootReply(reply) => Message::BootReply(BootReply {
            nonce: reply.nonce,
            highest_before: counted(reply.highest_before)?,
            regressed: reply.regressed,
            collected: unpack_generations(&reply)?,
        }),
        v1::Body::Pull(pull) => Message::Pull(Pull {
            epoch: Epoch(pull.epoch),
            op: OpId(pull.op),
            held: pull.held,
            bytes_per_second: pull.bytes_per_second.unwrap_or(0),
            range: unpack_range(pull.range.ok_or(WireError::Malformed)?),
        }),
        v1::Body::PullReply(reply) => Message::PullReply(PullReply {
            op: OpId(reply.op),
            records: lists::records(&reply.record_list)?,
            next: reply.next,
            partial: reply.is_partial,
            lacking: unpack_lost(&reply.lacking_list)?,
            lost: unpack_lost(&reply.lost_list)?,
            failed: reply.is_failed,
            has_clients: reply.has_clients,
            bytes_per_second: reply.bytes_per_second.unwrap_or(0),
            generation: Generation {
                pinned: counted(reply.pinned)?,
                collected: counted(reply.collected)?,
                epoch: Epoch(counted(reply.collected_epoch)?),
            },
        }),
        v1::Body::StepAside(bytes) => Message::StepAside(packed::from_bytes(1, &bytes).ok_or(WireError::Malformed)?),
        v1::Body::Closing(bytes) => Message::Closing(packed::from_bytes(1, &bytes).ok_or(WireError::Malformed)?),
        v1::Body::Quotas(bytes) => Message::Quotas(packed::from_bytes(1, &bytes).ok_or(WireError::Malformed)?),
        v1::Body::Pulse(_) => Message::Pulse,
        v1::Body::Gossip(packed) => Message::Gossip(gossip::unpack(&packed)?),
        v1::Body::AntiEntropy(packed) => Message::AntiEntropy(anti_entropy::unpack(*packed)?),
        v1::Body::TombstoneGc(packed) => Message::TombstoneGc(tombstone_gc::unpack(&packed)?),
        v1::Body::Raft(packed) => {
            let (group, message) = raft::unpack(&packed)?;
            Message::Raft(group, Box::new(message))
        }
        v1::Body::Cluster(packed) => Message::Cluster(cluster::unpack(*packed)?),
        v1::Body::Consistent(bytes) => {
            Message::Consistent(packed::from_shared(CONSISTENT_VERSION, &bytes).ok_or(WireError::Malformed)?)
        }
        v1::Body::Presence(bytes) if bytes.len() > client_registry::MESSAGE_BYTES_MAX => {
            return Err(WireError::Malformed);
        }
        v1::Body::Presence(bytes) => Message::Presence(packed::from_bytes(1, &bytes).ok_or(WireError::Malformed)?),
    })
}

fn pack_message(message: &Message) -> Result<v1::Body, EncodeError> {
    Ok(match message {
        Message::Bundle(items) => v1::Body::Bundle(bundle::pack(items, pack_message)?),
        Message::Compare(_) | Message::CompareReply(_) => {
            v1::Body::Bundle(bundle::pack(std::slice::from_ref(message), pack_message)?)
        }
        Message::Read(read) => v1::Body::Read(pack_read(read)),
        Message::ReadReply(reply) => v1::Body::ReadReply(v1::ReadReply {
            op: reply.op.0,
            record_list: lists::push_records(&reply.answer.records),
            damaged_key_list: lists::push_keys(&reply.answer.damaged),
            lost_list: reply.answer.lost.encode().into(),
            complete_up_to: reply.answer.complete_up_to.clone(),
            cleared_list: lists::push_cleared(&reply.answer.cleared),
            highest: reply.answer.highest.0,
            is_rebuilding: reply.answer.rebuilding,
            withheld_bytes: reply.answer.withheld_bytes as u64,
            digest: Bytes::from_iter(
                reply
                    .answer
                    .summary
                    .iter()
                    .flat_map(|summary| summary.digest.to_le_bytes()),
            ),
            counted: reply.answer.summary.as_ref().map_or(0, |summary| summary.counted),
            attempt: u32::from(reply.attempt),
        }),
        Message::Write(write) => v1::Body::Write(pack_write(write)),
        Message::RelayWrite(write) => v1::Body::Write(v1::Write {
            is_to_relay: true,
            ..pack_write(write)
        }),
        Message::RelayedWrite(coordinator, write) => v1::Body::Write(v1::Write {
            relayed_for: Some(coordinator.0),
            ..pack_write(write)
        }),
        Message::WriteReply(reply) => v1::Body::WriteReply(pack_write_reply(reply)),
        Message::Forward(forward) => v1::Body::Forward(Box::new(command::pack(forward)?)),
        Message::ForwardReply(reply) => v1::Body::ForwardReply(Box::new(outcome::pack(reply)?)),
        Message::Refused(refused) => v1::Body::Refused(v1::Refused {
            op: refused.op.map(|op| op.0),
            attempt: u32::from(refused.attempt),
            reason_code: pack_refusal(refused.reason),
        }),
        Message::Boot(boot) => v1::Body::Boot(v1::Boot {
            incarnation: boot.incarnation,
            nonce: boot.nonce,
            lineage: boot.lineage.clone(),
            settled: boot.settled,
            asks: boot.asks,
            must_learn: boot.must_learn,
            generation_list: pack_numbers(&boot.pinned),
            kept_list: pack_numbers(&boot.kept_since),
        }),
        Message::BootReply(reply) => v1::Body::BootReply(pack_boot_reply(reply)),
        Message::Pull(pull) => v1::Body::Pull(v1::Pull {
            epoch: pull.epoch.0,
            op: pull.op.0,
            held: pull.held.clone(),
            bytes_per_second: Some(pull.bytes_per_second),
            range: Some(pack_range(&pull.range)),
        }),
        Message::PullReply(reply) => v1::Body::PullReply(v1::PullReply {
            op: reply.op.0,
            record_list: lists::push_records(&reply.records),
            next: reply.next.clone(),
            is_partial: reply.partial,
            lacking_list: reply.lacking.encode().into(),
            lost_list: reply.lost.encode().into(),
            is_failed: reply.failed,
            has_clients: reply.has_clients,
            bytes_per_second: Some(reply.bytes_per_second),
            pinned: reply.generation.pinned,
            collected: reply.generation.collected,
            collected_epoch: reply.generation.epoch.0,
        }),
        Message::StepAside(message) => v1::Body::StepAside(packed::to_bytes(1, message)),
        Message::Closing(message) => v1::Body::Closing(packed::to_bytes(1, message)),
        Message::Quotas(reports) => v1::Body::Quotas(packed::to_bytes(1, reports)),
        Message::Pulse => v1::Body::Pulse(v1::Pulse {}),
        Message::Gossip(message) => v1::Body::Gossip(gossip::pack(message)),
        Message::AntiEntropy(message) => v1::Body::AntiEntropy(Box::new(anti_entropy::pack(message))),
        Message::TombstoneGc(message) => v1::Body::TombstoneGc(Box::new(tombstone_gc::pack(message))),
        Message::Raft(group, message) => v1::Body::Raft(Box::new(raft::pack(*group, message))),
        Message::Cluster(message) => v1::Body::Cluster(Box::new(cluster::pack(message))),
        Message::Consistent(message) => v1::Body::Consistent(packed::to_bytes(CONSISTENT_VERSION, message)),
        Message::Presence(message) => v1::Body::Presence(packed::to_bytes(1, message)),
    })
}

fn unpack_read_reply(reply: v1::ReadReply) -> Result<ReadReply, WireError> {
    let cleared = lists::cleared(&reply.cleared_list)?.into_iter();
    let answer = ReadAnswer {
        records: lists::records(&reply.record_list)?,
        damaged: lists::keys(&reply.damaged_key_list)?,
        lost: unpack_lost(&reply.lost_list)?,
        complete_up_to: reply.complete_up_to,
        cleared: cleared
            .map(|(partition, bucket, at)| (partition, bucket, at.possible()))
            .collect(),
        highest: Hlc(reply.highest).possible(),
        rebuilding: reply.is_rebuilding,
        // More than fits into a message is never sent.
        withheld_bytes: reply.withheld_bytes.min(FRAME_BYTES_MAX as u64) as usize,
        summary: unpack_summary(&reply.digest, reply.counted)?,
    };
    Ok(ReadReply {
        op: OpId(reply.op),
        attempt: attempt(reply.attempt)?,
        answer,
    })
}

fn unpack_lost(list: &[u8]) -> Result<LostRanges, WireError> {
    LostRanges::decode(list).map_err(|_| WireError::Malformed)
}

fn unpack_summary(digest: &[u8], counted: u32) -> Result<Option<Box<Summary>>, WireError> {
    match digest.try_into().map(u128::from_le_bytes) {
        Ok(digest) => Ok(Some(Box::new(Summary { digest, counted }))),
        Err(_) if digest.is_empty() => Ok(None),
        Err(_) => Err(WireError::Malformed),
    }
}

fn pack_write(write: &WriteRecords) -> v1::Write {
    v1::Write {
        op: write.op.map(|op| op.0),
        attempt: u32::from(write.attempt),
        epoch: write.epoch.0,
        session_list: lists::push_sessions(&write.sessions),
        fallback_for: write.fallback_for.map(|replica| replica.0),
        frees_space: write.space == Space::NotNeeded,
        record_list: lists::push_records(&write.records),
        is_to_relay: false,
        relayed_for: None,
    }
}

fn unpack_write(packed: &v1::Write) -> Result<Message, WireError> {
    let write = WriteRecords {
        op: packed.op.map(OpId),
        attempt: attempt(packed.attempt)?,
        epoch: Epoch(packed.epoch),
        sessions: lists::sessions(&packed.session_list)?,
        fallback_for: packed.fallback_for.map(NodeId),
        space: Space::of_write(packed.frees_space),
        records: lists::records(&packed.record_list)?,
    };
    match (packed.is_to_relay, packed.relayed_for) {
        (false, None) => Ok(Message::Write(write)),
        (true, None) => Ok(Message::RelayWrite(write)),
        (false, Some(coordinator)) => Ok(Message::RelayedWrite(NodeId(coordinator), write)),
        (true, Some(_)) => Err(WireError::Malformed),
    }
}

fn pack_write_reply(reply: &WriteReply) -> v1::WriteReply {
    let (result_code, winner) = match &reply.result {
        WriteResult::Done { winner } => (WRITE_DONE, winner.map(pack_timestamp)),
        WriteResult::DiskFull => (WRITE_DISK_FULL, None),
        WriteResult::Failed => (WRITE_FAILED, None),
    };
    v1::WriteReply {
        op: reply.op.0,
        attempt: u32::from(reply.attempt),
        result_code,
        winner,
    }
}

fn unpack_write_reply(reply: v1::WriteReply) -> Result<WriteReply, WireError> {
    let result = match reply.result_code {
        WRITE_DONE => WriteResult::Done {
            winner: reply.winner.map(unpack_timestamp),
        },
        WRITE_DISK_FULL => WriteResult::DiskFull,
        WRITE_FAILED => WriteResult::Failed,
        _ => return Err(WireError::Malformed),
    };
    Ok(WriteReply {
        op: OpId(reply.op),
        attempt: attempt(reply.attempt)?,
        result,
    })
}

fn pack_timestamp(timestamp: Timestamp) -> v1::Timestamp {
    let actor = timestamp.dot.actor;
    v1::Timestamp {
        hlc: timestamp.hlc.0,
        node: actor.node.0,
        actor_epoch: actor.actor_epoch.0,
        key_epoch: actor.key_epoch,
        counter: timestamp.dot.counter,
    }
}

fn unpack_timestamp(timestamp: v1::Timestamp) -> Timestamp {
    let actor = ActorId {
        node: NodeId(timestamp.node),
        actor_epoch: ActorEpoch(timestamp.actor_epoch),
        key_epoch: timestamp.key_epoch,
    };
    Timestamp {
        hlc: Hlc(timestamp.hlc).possible(),
        dot: Dot {
            actor,
            counter: timestamp.counter,
        },
    }
}

fn pack_refusal(reason: Refusal) -> u32 {
    match reason {
        Refusal::WrongEpoch => 1,
        Refusal::NotReplica => 2,
        Refusal::Busy => 3,
        Refusal::StaleSession => 4,
        Refusal::CannotStamp => 5,
        Refusal::DiskFull => 6,
        Refusal::NotIntroduced => 7,
    }
}

fn unpack_refusal(code: u32) -> Option<Refusal> {
    Some(match code {
        1 => Refusal::WrongEpoch,
        2 => Refusal::NotReplica,
        3 => Refusal::Busy,
        4 => Refusal::StaleSession,
        5 => Refusal::CannotStamp,
        6 => Refusal::DiskFull,
        7 => Refusal::NotIntroduced,
        _ => return None,
    })
}

pub(super) fn pack_range(range: &Range) -> v1::Range {
    v1::Range {
        bucket: range.bucket.0,
        start: range.start.clone(),
        end: range.end.clone(),
    }
}

pub(super) fn unpack_range(range: v1::Range) -> Range {
    Range {
        bucket: BucketId(range.bucket),
        start: range.start,
        end: range.end,
    }
}

/// Checks that an attempt's number is in range.
fn attempt(number: u32) -> Result<u16, WireError> {
    u16::try_from(number).map_err(|_| WireError::Malformed)
}

/// Encodes a number for each partition of a bucket, in the layout of the `cleared` list.
fn pack_numbers(numbers: &[(PartitionId, BucketId, u64)]) -> Bytes {
    let numbers: Vec<_> = numbers.iter().map(|entry| (entry.0, entry.1, Hlc(entry.2))).collect();
    lists::push_cleared(&numbers)
}

fn unpack_numbers(list: &Bytes) -> Result<Vec<(PartitionId, BucketId, u64)>, WireError> {
    let numbers = lists::cleared(list)?.into_iter();
    numbers
        .map(|(partition, bucket, number)| Ok((partition, bucket, counted(number.0)?)))
        .collect()
}

fn pack_boot_reply(reply: &BootReply) -> v1::BootReply {
    let collected = reply.collected.as_ref();
    v1::BootReply {
        nonce: reply.nonce,
        highest_before: reply.highest_before,
        regressed: reply.regressed,
        says_collected: collected.is_some(),
        generation_list: pack_numbers(collected.map_or(&[][..], |collected| &collected.known[..])),
        epoch_list: pack_numbers(collected.map_or(&[][..], |collected| &collected.epochs[..])),
        rebuilding_list: pack_numbers(&collected.map_or_else(Vec::new, |collected| {
            let places = collected.rebuilding.iter();
            places.map(|&(partition, bucket)| (partition, bucket, 0)).collect()
        })),
    }
}

fn unpack_generations(reply: &v1::BootReply) -> Result<Option<Generations>, WireError> {
    if !reply.says_collected {
        return Ok(None);
    }
    Ok(Some(Generations {
        known: unpack_numbers(&reply.generation_list)?,
        epochs: unpack_numbers(&reply.epoch_list)?,
        rebuilding: unpack_numbers(&reply.rebuilding_list)?
            .into_iter()
            .map(|(partition, bucket, _)| (partition, bucket))
            .collect(),
    }))
}

pub(super) fn byte(number: u32) -> Result<u8, WireError> {
    u8::try_from(number).map_err(|_| WireError::Malformed)
}
