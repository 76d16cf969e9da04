//! Replicates the client registry: soft state about the clients of each node. A node has a table, in which its *driver*
//! (the server around this crate) lists subscriptions and connections, and a status that says where clients find it.
//! Every reachable peer keeps a copy of both.
//!
//! Changes are numbered. A peer that has missed one, or has just become reachable, copies the table page by page. Later
//! changes apply meanwhile: each holds the whole value of its key. Nothing is stored, and an unreachable node counts as
//! having no clients. Published messages do not pass through here: see `consistent::pubsub`.

mod leaders;
mod primary;

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::base::id::{GroupId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::protocol::client_registry::{MESSAGE_BYTES, Page, RegistryMessage, Status, Update, Version};
use crate::protocol::effect::Effect;
use crate::protocol::message::Message;
use crate::site::Site;

use crate::client_registry::leaders::Led;
pub(crate) use crate::client_registry::leaders::owners;
pub(crate) use crate::client_registry::primary::Primary;
use crate::protocol::client_registry::Change;

/// The bytes that a change counts for, beyond its key and value.
const CHANGE_BYTES: usize = 64;
/// How often a node sends its latest version to its peers, in milliseconds.
const HEARTBEAT_MS: u64 = 5_000;
/// An unanswered request for a page is repeated after this many milliseconds. The pause doubles each time, up to the
/// heartbeat interval.
const ASK_AGAIN_MS: u64 = 250;

/// This node's table, and how far it has followed those of its peers.
#[derive(Debug)]
pub(crate) struct RegistryReplication {
    table: BTreeMap<Bytes, Bytes>,
    version: Version,
    status: Status,
    led: Led,
    heartbeat_at: Time,
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    /// `None` until the first page of a copy has come.
    version: Option<Version>,
    status: Option<Status>,
    led: Led,
    /// The request for the next page, while the peer's table is being copied.
    asking: Option<Asking>,
}

#[derive(Debug)]
struct Asking {
    after: Option<Bytes>,
    again_at: Time,
    pause_ms: u64,
}

impl RegistryReplication {
    /// `run` differs with each start of the node.
    pub(crate) fn new(run: u64, status: Status, site: &Site) -> Self {
        Self {
            table: BTreeMap::new(),
            version: Version { run, number: 0 },
            status,
            led: Led::default(),
            heartbeat_at: site.now.time.plus_ms(HEARTBEAT_MS),
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn status(&self) -> &Status {
        &self.status
    }

    /// The status that a reachable peer has reported, if any.
    pub(crate) fn status_of(&self, node: NodeId) -> Option<&Status> {
        self.peers.get(&node)?.status.as_ref()
    }

    pub(crate) fn set_status(&mut self, status: Status, site: &mut Site) {
        if status != self.status {
            self.status = status;
            self.send_changes(Vec::new(), site);
        }
    }

    /// The groups of database 0 that this node or a reachable peer leads.
    pub(crate) fn led_by(&self, node: NodeId, site: &Site) -> Option<&Led> {
        if node == site.id {
            Some(&self.led)
        } else {
            Some(&self.peers.get(&node)?.led)
        }
    }

    /// Publishes which groups of database 0 this node leads, each with its era and term.
    pub(crate) fn set_led(&mut self, groups: BTreeMap<GroupId, (u64, u64)>, site: &mut Site) {
        let changes = self.led.replace(groups);
        self.change(changes, site);
    }

    /// Applies the driver's changes to this node's table, and sends them to the peers.
    pub(crate) fn change(&mut self, changes: Vec<Change>, site: &mut Site) {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (key, value) in changes {
            let before = match &value {
                Some(value) => self.table.insert(key.clone(), value.clone()),
                None => self.table.remove(&key),
            };
            if before != value {
                bytes += weight(&key, value.as_ref());
                batch.push((key, value));
            }
            if bytes >= MESSAGE_BYTES {
                self.send_changes(std::mem::take(&mut batch), site);
                bytes = 0;
            }
        }
        if !batch.is_empty() {
            self.send_changes(batch, site);
        }
    }

    fn send_changes(&mut self, changes: Vec<Change>, site: &mut Site) {
        self.version.number += 1;
        send_to_all(
            RegistryMessage::Changes(self.version, self.status.clone(), changes),
            site,
        );
    }

    /// Drops the copies of unreachable peers, requests those of new ones, and sends the heartbeat when it is due.
    pub(crate) fn advance(&mut self, site: &mut Site) {
        let now = site.now.time;
        let gone = Vec::from_iter(self.peers.extract_if(.., |node, _| !site.peers.is_up(*node)));
        for (node, _) in gone {
            tell(node, true, Vec::new(), site);
        }
        for node in site.peers.up().collect::<Vec<_>>() {
            let peer = self.peers.entry(node).or_default();
            match &peer.asking {
                None if peer.version.is_none() => peer.ask(node, None, ASK_AGAIN_MS, site),
                Some(asking) if asking.again_at <= now => {
                    let pause_ms = torc_txn::Backoff::of_ms(ASK_AGAIN_MS, HEARTBEAT_MS).after_ms(asking.pause_ms);
                    peer.ask(node, asking.after.clone(), pause_ms, site);
                }
                Some(_) | None => {}
            }
        }
        if now >= self.heartbeat_at && !active(Mutant::LastChangeUnnoticed) {
            self.heartbeat_at = now.plus_ms(HEARTBEAT_MS);
            send_to_all(RegistryMessage::Heartbeat(self.version), site);
        }
    }

    pub(crate) fn on_message(&mut self, from: NodeId, message: RegistryMessage, site: &mut Site) {
        match (message, self.peers.get_mut(&from)) {
            (RegistryMessage::Ask(after), _) => {
                site.send(&[from], Message::Presence(RegistryMessage::Page(self.page(after))))
            }
            (_, None) | (RegistryMessage::AskRoom | RegistryMessage::Room(_), Some(_)) => {}
            (RegistryMessage::Changes(version, status, changes), Some(peer)) if peer.is_next(version) => {
                peer.version = Some(version);
                peer.status = Some(status);
                peer.led.follow(&changes);
                tell(from, false, changes, site);
            }
            (RegistryMessage::Changes(version, ..) | RegistryMessage::Heartbeat(version), Some(peer)) => {
                if peer.has_missed(version) {
                    peer.copy_anew(from, site);
                }
            }
            (RegistryMessage::Page(page), Some(peer)) => peer.on_page(from, page, site),
        }
    }

    fn page(&self, after: Option<Bytes>) -> Page {
        let start = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.table.range::<Bytes, _>((start, Bound::Unbounded));
        let mut entries = Vec::new();
        let mut bytes = 0;
        while bytes < MESSAGE_BYTES
            && let Some((key, value)) = rest.next()
        {
            bytes += weight(key, Some(value));
            entries.push((key.clone(), Some(value.clone())));
        }
        Page {
            version: self.version,
            status: self.status.clone(),
            is_last: rest.next().is_none(),
            after,
            entries,
        }
    }
}

impl Peer {
    fn is_next(&self, version: Version) -> bool {
        self.version.is_some_and(|known| {
            let step = version.number.saturating_sub(known.number);
            known.run == version.run && (step == 1 || (step > 1 && active(Mutant::LostChangeSkipped)))
        })
    }

    fn has_missed(&self, version: Version) -> bool {
        self.version
            .is_some_and(|known| known.run != version.run || known.number < version.number)
    }

    /// Starts to copy the peer's table anew. The old copy stays in force until the first page replaces it.
    fn copy_anew(&mut self, node: NodeId, site: &mut Site) {
        self.version = None;
        self.ask(node, None, ASK_AGAIN_MS, site);
    }

    fn ask(&mut self, node: NodeId, after: Option<Bytes>, pause_ms: u64, site: &mut Site) {
        site.send(&[node], Message::Presence(RegistryMessage::Ask(after.clone())));
        let again_at = site.now.time.plus_ms(pause_ms);
        self.asking = Some(Asking {
            after,
            again_at,
            pause_ms,
        });
    }

    fn on_page(&mut self, from: NodeId, page: Page, site: &mut Site) {
        if self.asking.as_ref().is_none_or(|asking| asking.after != page.after) {
            return;
        }
        if self.has_missed(page.version) {
            return self.copy_anew(from, site);
        }
        // Later changes have overtaken this page, so it is dropped. The request is repeated when its pause is over.
        if self.version.is_some_and(|known| known != page.version) {
            return;
        }
        self.version = Some(page.version);
        self.status = Some(page.status);
        self.asking = None;
        if let Some((last, _)) = page.entries.last()
            && !page.is_last
        {
            self.ask(from, Some(last.clone()), ASK_AGAIN_MS, site);
        }
        if page.after.is_none() {
            self.led = Led::default();
        }
        self.led.follow(&page.entries);
        tell(from, page.after.is_none(), page.entries, site);
    }
}

fn weight(key: &Bytes, value: Option<&Bytes>) -> usize {
    CHANGE_BYTES + key.len() + value.map_or(0, Bytes::len)
}

fn send_to_all(message: RegistryMessage, site: &mut Site) {
    let peers: Vec<NodeId> = site.peers.connected().collect();
    if !peers.is_empty() {
        site.send(&peers, Message::Presence(message));
    }
}

/// Passes changes of a peer's table to the driver. With `is_reset` they replace all that it knew of that peer.
fn tell(node: NodeId, is_reset: bool, changes: Vec<Change>, site: &mut Site) {
    if is_reset || !changes.is_empty() {
        site.out.push(Effect::Presence(Update {
            node,
            is_reset,
            changes,
        }));
    }
}
