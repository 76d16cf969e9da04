//! Secrecy checker: no secret of the cluster is sent over a plain (unencrypted) link, to a node that takes plain links,
//! or to a node whose removal the sender knows. It searches the bytes of every frame.
//!
//! A secret counts once any node has applied it to its cluster state, also if that is after it was sent. One that is
//! never applied, such as the CA key in a refused command, protects nothing.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::cluster::Cluster;

use crate::access::secrets::found_in;
use crate::checkers::Violation;
use crate::world::handshakes::{Sent, Transport};

#[derive(Debug, Default)]
pub(crate) struct Secrecy {
    /// What each boot of each host had applied before the current event.
    known: BTreeMap<(usize, u32), Cluster>,
    /// The secrets that some node has applied.
    applied: BTreeSet<u64>,
    /// How each secret was first exposed.
    exposed: BTreeMap<u64, String>,
}

impl Secrecy {
    pub(crate) fn on_sent(&mut self, Sent { from, to, frame }: &Sent) {
        let known = self.known.get(from).zip(to.id);
        let how = if !to.is_tls {
            "over a plain link"
        } else if to.transport != Transport::TlsOnly {
            "which takes plain links"
        } else if known.is_some_and(|(cluster, id)| cluster.was_removed(id)) {
            "whose removal it knew"
        } else {
            return;
        };
        for secret in found_in(frame) {
            let words = || format!("host {} has sent secret {secret} to host {}, {how}", from.0, to.host);
            self.exposed.entry(secret).or_insert_with(words);
        }
    }

    /// Notes what a boot of a host has applied; true if that is new.
    pub(crate) fn on_state(&mut self, process: (usize, u32), cluster: &Cluster) -> bool {
        let is_new = self
            .known
            .get(&process)
            .is_none_or(|known| known.epoch() != cluster.epoch());
        if is_new {
            self.applied.extend(found_in(&cluster.to_bytes()));
            self.known.insert(process, cluster.clone());
        }
        is_new
    }

    pub(crate) fn check(&self) -> Result<(), Violation> {
        let leak = self.exposed.iter().find(|(secret, _)| self.applied.contains(secret));
        leak.map_or(Ok(()), |(_, how)| Violation::new("secrecy", how.clone()))
    }
}
