//! Links of limited bandwidth, for scenarios: a message takes time by its size, and later ones wait behind it.

use std::collections::BTreeMap;

use bytes::BytesMut;
use torc_core::protocol::effect::ARRIVING_MS;
use torc_core::protocol::message::Envelope;
use torc_core::protocol::wire::encode_frame;

use crate::world::World;
use crate::world::data_centres::dc_of;
use crate::world::events::Event;
use crate::world::sending::Parcel;

/// The bandwidth, which each direction of each link has for itself.
#[derive(Debug)]
pub(crate) struct Bandwidth {
    bytes_per_ms: u64,
    /// By sender and receiver: when all that was sent so far has arrived, in microseconds.
    busy_until_us: BTreeMap<(usize, usize), u64>,
    /// The bytes that were sent on all links together.
    pub sent_bytes: u64,
    /// Only the links between data centres are slow.
    is_remote_only: bool,
}

impl Bandwidth {
    pub(crate) fn new(bytes_per_ms: u64) -> Self {
        Self {
            bytes_per_ms,
            busy_until_us: BTreeMap::new(),
            sent_bytes: 0,
            is_remote_only: false,
        }
    }

    pub(crate) fn between_data_centres(bytes_per_ms: u64) -> Self {
        Self {
            is_remote_only: true,
            ..Self::new(bytes_per_ms)
        }
    }
}

impl World {
    pub(super) fn is_slow(&self, from: usize, to: usize) -> bool {
        let is_remote = || dc_of(from, self.setup.dcs) != dc_of(to, self.setup.dcs);
        (self.network.bandwidth.as_ref()).is_some_and(|bandwidth| !bandwidth.is_remote_only || is_remote())
    }

    /// Queues a message on its link. As in a real node, the receiver hears of the bytes while they arrive.
    pub(super) fn send_slowly(&mut self, from: usize, to: usize, envelope: Box<Envelope>) {
        const INTERVAL_US: u64 = ARRIVING_MS * 1_000;
        let mut frame = BytesMut::new();
        encode_frame(&envelope, &mut frame).expect("what a node sends can be encoded");
        let bandwidth = self.network.bandwidth.as_mut().expect("the links are slow");
        bandwidth.sent_bytes += frame.len() as u64;
        let busy_until_us = bandwidth.busy_until_us.entry((from, to)).or_default();
        let begins_us = self.now_us.max(*busy_until_us);
        let ends_us = begins_us + 1 + frame.len() as u64 * 1_000 / bandwidth.bytes_per_ms;
        *busy_until_us = ends_us;
        let sender = self.hosts[from].id;
        for interval in begins_us.div_ceil(INTERVAL_US)..ends_us.div_ceil(INTERVAL_US) {
            self.schedule(interval * INTERVAL_US, Event::Arriving(to, sender));
        }
        self.schedule(ends_us, Event::Deliver(to, sender, Parcel::Frame(frame.freeze())));
    }
}
