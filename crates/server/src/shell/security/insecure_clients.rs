//! The list of clients that a secured node serves without a key (a user's secret) or without TLS, as the setting
//! `allow` may permit. It shows an operator which clients must change before that exception can be removed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use torc_frontends::http::api;

use crate::shell::security::lock;

/// The most kinds of clients that are listed. Beyond it, the kind that disconnected longest ago is forgotten.
const KINDS_MAX: usize = 256;

/// A kind of client: connections with the same user, IP address and use of TLS share one row of the list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Kind {
    /// `None` without a key.
    pub user: Option<Arc<str>>,
    pub host: IpAddr,
    pub is_tls: bool,
}

/// For each kind of client, the time at which one of its connections last ended, called `left` below ("when it left").
/// Until one has ended, it is the time of the first connection.
#[derive(Debug, Default)]
pub struct InsecureClients(Mutex<BTreeMap<Kind, Arc<Mutex<Instant>>>>);

/// A guard that each open connection holds: a reference to its kind's `left` time. So the reference count, less the
/// map's own, is the number of open connections. Dropping the guard sets `left` to the current time.
#[derive(Debug)]
pub struct Connected(Arc<Mutex<Instant>>);

impl InsecureClients {
    /// Registers a connection; `None` if the list is full of kinds that are all connected.
    pub fn record(&self, kind: Kind) -> Option<Connected> {
        let mut kinds = lock(&self.0);
        if kinds.len() >= KINDS_MAX && !kinds.contains_key(&kind) {
            let gone = kinds.iter().filter(|(_, left)| Arc::strong_count(left) == 1);
            let oldest = gone.min_by_key(|(_, left)| *lock(left))?.0.clone();
            kinds.remove(&oldest);
        }
        let left = kinds
            .entry(kind)
            .or_insert_with(|| Arc::new(Mutex::new(Instant::now())));
        Some(Connected(Arc::clone(left)))
    }

    /// One row for each kind of client. `Lacking` is the HTTP API's name for such a row: clients that lack a key or
    /// TLS.
    pub fn list(&self) -> Vec<api::Lacking> {
        let row = |(Kind { user, host, is_tls }, left): (&Kind, &Arc<Mutex<Instant>>)| {
            let connections = Arc::strong_count(left) - 1;
            api::Lacking {
                user: user.as_deref().map(str::to_owned),
                host: host.to_string(),
                tls: *is_tls,
                connections,
                idle_seconds: if connections > 0 {
                    0
                } else {
                    lock(left).elapsed().as_secs()
                },
            }
        };
        lock(&self.0).iter().map(row).collect()
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        *lock(&self.0) = Instant::now();
    }
}
