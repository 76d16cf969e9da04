//! One simulated host: its node, disk and clocks, and the faults that are at work on it.

use std::collections::{BTreeSet, VecDeque};

use torc_core::base::id::{NodeId, RequestId};
use torc_core::cluster::Command;
use torc_core::model::key::RecordKey;
use torc_core::node::Node;
use torc_core::orders::Verdict;
use torc_core::protocol::effect::Input;

use crate::rng::Rng;
use crate::setup::Setup;
use crate::world::client_registry::ClientFacts;
use crate::world::clock::Clock;
use crate::world::disk::Disk;
use crate::world::handshakes::Transport;
use crate::world::image::Image;
use crate::world::membership::Standing;

/// The place where one node runs. A machine may have several hosts.
#[derive(Debug)]
pub(crate) struct Host {
    /// The id of its node; 0 until that has joined.
    pub id: NodeId,
    pub standing: Standing,
    /// `None` while the process is down.
    pub node: Option<Node>,
    pub disk: Disk,
    pub clock: Clock,
    /// Whether its links to peers use TLS. This matters only in runs that simulate handshakes.
    pub transport: Transport,
    /// Its disk has been full at some time.
    pub was_full: bool,
    /// What its node has reported for the host's Redis clients.
    pub client_facts: ClientFacts,
    /// The number of its current boot. Events for an earlier boot are dropped.
    pub boot: u32,
    /// The commands that the cluster's metadata Raft group has decided, with their results, as this node has reported
    /// them in this boot. Operators' orders look here for their outcome.
    pub verdicts: Vec<(Command, Verdict)>,
    /// If a scenario sets this, it collects a copy of each input of the node.
    pub recorded_inputs: Option<Vec<Input>>,
    /// The process is paused, and its inputs wait in `inbox`.
    pub is_paused: bool,
    /// The host refuses clients, because it is being stopped or waits for `ring_awaited`.
    pub is_closed: bool,
    /// A node of another cluster answers at its address, and acknowledges the writes that are sent to it.
    pub has_foreign_node: bool,
    /// The cluster group's messages reach it so much later, in microseconds.
    pub hears_late_us: u64,
    /// When the process was last paused, or started.
    pub undisturbed_since_us: u64,
    /// Its node has had a message from a peer in this boot.
    pub has_heard_peer: bool,
    /// Its disk was replaced by an older copy, or lied.
    pub has_old_disk: bool,
    /// The records that the last restore of its disk brought back, after the host had removed them.
    pub revived: Vec<RecordKey>,
    /// The records whose hints that restore brought back, after the host had deleted them.
    pub revived_hints: Vec<RecordKey>,
    /// An old copy of its disk, which a fault may restore.
    pub copy: Option<Image>,
    /// The version that the ring (the cluster's members and replicas) had when its disk was replaced. No client is let
    /// in before its node knows that ring.
    pub(super) ring_awaited: u64,
    pub(super) inbox: VecDeque<Input>,
    /// When the node's next tick is queued; `u64::MAX` if none is.
    pub(super) tick_at_us: u64,
    /// The clients' requests that the node has not answered.
    pub(super) requests: BTreeSet<RequestId>,
}

impl Host {
    /// A spare host with an empty disk, and a clock that is off by a random amount.
    pub(super) fn new(setup: &Setup, rng: &mut Rng) -> Self {
        let skew = rng.below(setup.skew_ms_max + 1) as i64;
        let drift = rng.below(2 * setup.drift_ppm_max + 1) as i64 - setup.drift_ppm_max as i64;
        Self {
            id: NodeId(0),
            standing: Standing::Spare,
            node: None,
            disk: Disk::default(),
            clock: Clock {
                offset_ms: skew,
                drift_ppm: drift,
                origin_us: 0,
                booted_us: 0,
            },
            transport: Transport::Plain,
            was_full: false,
            client_facts: ClientFacts::default(),
            boot: 0,
            verdicts: Vec::new(),
            recorded_inputs: None,
            is_paused: false,
            is_closed: false,
            has_foreign_node: false,
            hears_late_us: 0,
            undisturbed_since_us: 0,
            has_heard_peer: false,
            has_old_disk: false,
            revived: Vec::new(),
            revived_hints: Vec::new(),
            copy: None,
            ring_awaited: 0,
            inbox: VecDeque::new(),
            tick_at_us: u64::MAX,
            requests: BTreeSet::new(),
        }
    }
}
