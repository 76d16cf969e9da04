//! Bundles: the short messages of clients' commands that a node sends to one peer within a burst travel as one. Each
//! *item* of a bundle is handled as if it had come alone, so it has its own epoch, session token and refusal.

use crate::base::limits::SHORT_ANSWER_BYTES_MAX;
use crate::model::command::{Command, PutAction};
use crate::model::outcome::Outcome;
use crate::model::read::ReadWant;
use crate::model::summary::Detail;
use crate::protocol::message::{Envelope, Message, Read, Records};

/// The most items in a bundle.
pub(crate) const BUNDLE_ITEMS_MAX: usize = 128;
/// A bundle is sent once its items weigh this much, so that it delays no urgent message for long.
pub(crate) const BUNDLE_BYTES_MAX: usize = 128 << 10;
/// A longer message travels alone. It gains nothing by sharing a frame, and is encoded once for all its receivers.
const ITEM_BYTES_MAX: usize = 4 << 10;

impl Message {
    /// About how many bytes the message adds to a bundle; `None` if it travels alone.
    #[must_use]
    pub(crate) fn bundled_bytes(&self) -> Option<usize> {
        let bytes = match self {
            Self::Read(read)
                if let ReadWant::Range {
                    range,
                    summary: Some(Detail::Fields),
                    ..
                } = &read.want =>
            {
                2 * range.start.len()
            }
            Self::Read(read) => read_bytes(read)?,
            Self::ReadReply(reply) if reply.answer.damaged.is_empty() => {
                records_bytes(&reply.answer.records) + size_of_val(&reply.answer.cleared[..])
            }
            // Repairs and delivered hints have the attempt 0, and must not get the priority of clients' writes.
            Self::Write(write) if write.op.is_some() && write.attempt > 0 && write.fallback_for.is_none() => {
                records_bytes(&write.records)
            }
            Self::RelayWrite(write) | Self::RelayedWrite(_, write) => records_bytes(&write.records),
            Self::Forward(forward) => command_bytes(&forward.command)?,
            Self::ForwardReply(reply) => match &reply.outcome {
                Outcome::Updated(reply, _) => reply.value_bytes(),
                _ => 0,
            },
            Self::Compare(compare) => compare.reads.iter().map(|(_, want)| names_bytes(want)).sum(),
            Self::CompareReply(reply) => {
                let answers = reply.answers.iter().map(|answer| records_bytes(&answer.records));
                size_of_val(&reply.digests[..]) + answers.sum::<usize>()
            }
            Self::WriteReply(_) | Self::Refused(_) => 0,
            _ => return None,
        };
        (bytes <= ITEM_BYTES_MAX).then_some(bytes)
    }
}

impl Envelope {
    /// The items of a bundle, each with the bundle's header. Any other message comes back as it is.
    pub fn unbundle(self) -> impl Iterator<Item = Self> {
        let Self {
            epoch,
            hlc,
            wall,
            session,
            message,
        } = self;
        let items = match message {
            Message::Bundle(items) => items,
            message => vec![message],
        };
        items.into_iter().map(move |message| Self {
            epoch,
            hlc,
            wall,
            session,
            message,
        })
    }
}

/// `None` for a read that may have a long answer: the receiver may have to postpone it until its send queue has room.
fn read_bytes(read: &Read) -> Option<usize> {
    match &read.want {
        want if want.bytes_max() > SHORT_ANSWER_BYTES_MAX => None,
        ReadWant::Range { summary: Some(_), .. } => None,
        want => Some(names_bytes(want)),
    }
}

pub(crate) fn names_bytes(want: &ReadWant) -> usize {
    match want {
        ReadWant::Records { keys, .. } => keys.iter().map(|key| key.as_bytes().len()).sum(),
        ReadWant::Range { range, .. } => 2 * range.start.len(),
    }
}

fn records_bytes(records: &Records) -> usize {
    let bytes = records
        .iter()
        .map(|(key, record)| key.as_bytes().len() + record.weight());
    bytes.sum()
}

fn command_bytes(command: &Command) -> Option<usize> {
    let (target, _) = command.write()?;
    let payload = match command {
        Command::Put(put) if let PutAction::Value(value, _) = &put.action => value.data.len(),
        Command::Update(update) => update.update.payload_bytes(),
        _ => 0,
    };
    Some(target.key.len() + target.sort.len() + payload)
}
