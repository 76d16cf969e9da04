//! Message delivery: how messages are encoded, and when they reach whom.

use std::iter::repeat_n;

use bytes::{Bytes, BytesMut};
use torc_core::base::id::{CLUSTER_GROUP, NodeId};
use torc_core::protocol::anti_entropy::AntiEntropyMessage;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::message::{Envelope, Message, WriteReply, WriteResult};
use torc_core::protocol::wire::{Frame, FrameDecoder, encode_frame};

use crate::world::World;
use crate::world::events::Event;

/// A message in flight. In some runs it is encoded, to test the codec.
#[derive(Clone, Debug)]
pub(crate) enum Parcel {
    Envelope(Box<Envelope>),
    Frame(Bytes),
}

impl Parcel {
    pub(super) fn open(self) -> Box<Envelope> {
        match self {
            Self::Envelope(envelope) => envelope,
            Self::Frame(bytes) => match FrameDecoder::new().next_frame(&mut BytesMut::from(&bytes[..])) {
                Ok(Some(Frame::Envelope(envelope))) => envelope,
                other => panic!("a frame that a node sent is read as {other:?}"),
            },
        }
    }
}

impl World {
    pub(super) fn send(&mut self, from: usize, to: &[NodeId], envelope: Box<Envelope>) {
        self.check_previous_protocol(from, &envelope.message);
        if self.handshakes.is_some() {
            return self.send_on_links(from, to, &envelope);
        }
        let is_of_group = matches!(envelope.message, Message::Raft(..) | Message::Cluster(_));
        let raft_group = match &envelope.message {
            Message::Consistent(ConsistentMessage::Group(group, message)) => {
                matches!(**message, GroupMessage::Raft(..)).then_some(*group)
            }
            Message::Raft(group, _) => Some(*group),
            _ => None,
        };
        let late_us = match envelope.message {
            Message::AntiEntropy(AntiEntropyMessage::Records { .. }) => self.network.pages_late_us,
            Message::Forward(_) => self.network.forwards_late_us[from],
            _ => 0,
        };
        let is_of_bucket =
            raft_group != Some(CLUSTER_GROUP) && matches!(envelope.message, Message::Consistent(_) | Message::Raft(..));
        let parcel = self.pack(envelope);
        for (&node, parcel) in to.iter().zip(repeat_n(parcel, to.len())) {
            let to = self.index_of(node);
            let cut_until_us = |host| self.network.group_cuts.get(&(host, raft_group?));
            if cut_until_us(from).max(cut_until_us(to)) > Some(&self.now_us) {
                continue;
            }
            let at = self.now_us + late_us + u64::from(is_of_group) * self.hosts[to].hears_late_us;
            let arrivals = self.network.arrivals(from, to);
            if is_of_bucket {
                self.note_hold_up(from, to, arrivals.clone().min());
            }
            if self.is_slow(from, to) && arrivals.len() > 0 {
                self.send_slowly(from, to, parcel.open());
                continue;
            }
            for (parcel, delay_us) in repeat_n(parcel, arrivals.len()).zip(arrivals) {
                let event = match self.hosts[to]
                    .has_foreign_node
                    .then(|| foreign_answer(&parcel))
                    .flatten()
                {
                    Some(answer) => Event::Deliver(from, node, answer),
                    None => Event::Deliver(to, self.hosts[from].id, parcel),
                };
                self.schedule(at + delay_us, event);
            }
        }
    }

    /// Notes a message that is late, or lost on a working link. `delay_us` is that of its first copy to arrive.
    fn note_hold_up(&mut self, from: usize, to: usize, delay_us: Option<u64>) {
        let (_, usual_us_max) = self.network.plan.delay_us;
        let until_us = match delay_us {
            Some(delay_us) if delay_us > usual_us_max => self.now_us + delay_us,
            None if self.network.is_open(from, to) => self.now_us,
            _ => return,
        };
        self.held_up_until_us = self.held_up_until_us.max(until_us);
    }

    fn pack(&self, envelope: Box<Envelope>) -> Parcel {
        if !self.setup.network.is_encoded {
            return Parcel::Envelope(envelope);
        }
        let mut bytes = BytesMut::with_capacity(256);
        encode_frame(&envelope, &mut bytes).expect("what a node sends can be encoded");
        Parcel::Frame(bytes.freeze())
    }
}

/// The acknowledgement that a node of another cluster would send, if the message is a write.
fn foreign_answer(parcel: &Parcel) -> Option<Parcel> {
    let mut envelope = parcel.clone().open();
    envelope.message = acknowledgement(&envelope.message)?;
    envelope.epoch.hash ^= 1;
    Some(Parcel::Envelope(envelope))
}

fn acknowledgement(message: &Message) -> Option<Message> {
    match message {
        Message::Write(write) | Message::RelayWrite(write) => {
            let op = write.op?;
            let attempt = write.attempt;
            let result = WriteResult::Done { winner: None };
            Some(Message::WriteReply(WriteReply { op, attempt, result }))
        }
        Message::Bundle(items) => {
            let acknowledgements = Vec::from_iter(items.iter().filter_map(acknowledgement));
            (!acknowledgements.is_empty()).then_some(Message::Bundle(acknowledgements))
        }
        _ => None,
    }
}
