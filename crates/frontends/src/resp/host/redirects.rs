//! Whom a node that is about to close its ports answers with `MOVED`, and where it sends them.
//!
//! The cluster client of go-redis uses up its attempts on a node that has gone, unless that node has redirected it
//! before. Other libraries need no redirection, and a client that is no cluster client would fail on it. But go-redis
//! opens every connection alike. So a node redirects the connections of go-redis that come from a *host*, an IP
//! address, from which go-redis has lately asked some node for the topology.
//!
//! The node that was asked tells all others, with the message `go-redis ADDRESS`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use torc_core::base::time::Wall;

use crate::resp::host::discovery::{Discovery, RedisNode};
use crate::resp::mutex::lock;

/// How long a host is remembered, in milliseconds. A client at work asks again every minute.
const KEPT_MS: u64 = 600_000;
/// The most hosts that are remembered, in under a MiB. The clients of further ones are not redirected.
const HOSTS_MAX: usize = 16_384;
const MESSAGE_PREFIX: &str = "go-redis ";

/// The hosts of go-redis's cluster clients, and their redirection. All threads of a node share it.
#[derive(Debug, Default)]
pub struct Redirects {
    /// Lets a connection skip the lock while nobody is redirected.
    is_on: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// When each host last asked for the topology.
    hosts: BTreeMap<IpAddr, Wall>,
    /// The topology when the redirection began. It does not follow later changes: a pipeline's commands for one key
    /// must all go to the same node, or they would lose their order.
    targets: Option<Arc<Discovery>>,
}

impl State {
    fn forget_old_hosts(&mut self, now: Wall) {
        self.hosts.retain(|_, asked| now.0.saturating_sub(asked.0) < KEPT_MS);
    }
}

impl Redirects {
    /// The message that makes another node note this host.
    pub(crate) fn message(host: IpAddr) -> String {
        format!("{MESSAGE_PREFIX}{host}")
    }

    /// Takes another node's message about clients. Those of other kinds are ignored.
    pub fn on_message(&self, message: &[u8], now: Wall) {
        let text = std::str::from_utf8(message).unwrap_or_default();
        if let Some(Ok(host)) = text.strip_prefix(MESSAGE_PREFIX).map(str::parse) {
            self.record(host, now);
        }
    }

    /// Records that go-redis has asked for the topology from this host.
    pub(crate) fn record(&self, host: IpAddr, now: Wall) {
        let mut state = lock(&self.state);
        let has_room = |state: &State| state.hosts.len() < HOSTS_MAX || state.hosts.contains_key(&host);
        if !has_room(&state) {
            state.forget_old_hosts(now);
        }
        if has_room(&state) {
            state.hosts.insert(host, now);
        }
    }

    /// True if there may be clients to redirect.
    #[must_use]
    pub fn has_hosts(&self, now: Wall) -> bool {
        let mut state = lock(&self.state);
        state.forget_old_hosts(now);
        !state.hosts.is_empty()
    }

    /// Begins to redirect by this topology. Returns false, and does nothing, if there is nobody to redirect or no other
    /// primary.
    pub fn begin(&self, discovery: Arc<Discovery>, now: Wall) -> bool {
        let is_due = self.has_hosts(now) && discovery.primary().is_some_and(|primary| !primary.is_own);
        if is_due {
            lock(&self.state).targets.get_or_insert(discovery);
            self.is_on.store(true, Ordering::Relaxed);
        }
        is_due
    }

    /// Ends the redirection, for a node that has closed its connections and then serves again.
    pub fn end(&self) {
        self.is_on.store(false, Ordering::Relaxed);
        lock(&self.state).targets = None;
    }

    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// The node to which go-redis at this host is sent for a slot; `None` if it is served here.
    pub(crate) fn target(&self, host: IpAddr, slot: u16) -> Option<RedisNode> {
        let state = lock(&self.state);
        let discovery = state.targets.as_ref()?;
        if !state.hosts.contains_key(&host) {
            return None;
        }
        let owner = discovery.owner(slot).filter(|owner| !owner.is_own);
        let target = owner.or(discovery.primary())?;
        // A remote client mends a loopback address in the topology, but would take it literally in a redirection.
        let is_local = target.host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        (host.is_loopback() || !is_local).then(|| target.clone())
    }
}
