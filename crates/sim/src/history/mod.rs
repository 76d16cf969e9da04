//! The history of a run with available buckets, as its clients know it: every put with what its client had seen, how it
//! ended, and what is promised of it. It is built from commands and outcomes, and uses none of the core's own
//! reasoning.
//!
//! A *dot* is the id of one version of a key, and names its *actor* (author). A *context* is the set of dots that a
//! record or a client has seen. A *fallback* keeps writes as *hints* for a replica that can't be reached.

pub(crate) mod contexts;
pub(crate) mod keys;
pub(crate) mod lookup;
mod losses;
pub(crate) mod merging;
pub(crate) mod puts;
pub(crate) mod reads;
pub(crate) mod replicas;
pub(crate) mod stamps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::ActorId;
use torc_core::cluster::ring::placement_hash;
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::{ClientContext, Dot, Record};
use torc_core::model::command::Target;
use torc_core::model::key::RecordKey;

use crate::history::contexts::{covers, own_dots, short};
use crate::history::keys::KeyHistory;
use crate::history::lookup::Lookup;
use crate::history::puts::{Flush, KeyId, LwwRank, PutHistory, PutId, WriteFate};
use crate::history::reads::payload_of;
use crate::history::stamps::Stamp;
use crate::world::World;
use crate::world::data_centres::answers_of;
use crate::world::disk::Changed;

#[derive(Debug, Default)]
pub(crate) struct History {
    pub keys: Vec<KeyHistory>,
    /// All puts and deletes.
    pub puts: Vec<PutHistory>,
    /// All clears (FLUSHDB) of the last-write-wins bucket.
    pub flushes: Vec<Flush>,
    /// What each tombstone replaced, for those tombstones whose delete is not known yet.
    pub unclaimed: BTreeMap<(KeyId, Dot), Stamp>,
    by_name: BTreeMap<RecordKey, KeyId>,
}

impl History {
    /// An empty history of the keys that the setup names.
    #[must_use]
    pub(crate) fn new(world: &World) -> Self {
        let mut history = Self::default();
        for bucket in world.catalog.iter() {
            for number in 0..world.setup.load.keys {
                // Every third record has a sort key, and shares the partition key of the one before.
                let (key, sort) = match number % 3 {
                    2 => (format!("k{}", number - 1), format!("s{number}")),
                    _ => (format!("k{number}"), String::new()),
                };
                history.add_key(bucket, &key, &sort, world);
            }
        }
        history
    }

    pub(crate) fn add_key(&mut self, bucket: &Arc<Bucket>, key: &str, sort: &str, world: &World) -> KeyId {
        let hash = placement_hash(&bucket.name, key.as_bytes());
        let name = RecordKey::new(bucket.id, hash, key.as_bytes(), sort.as_bytes());
        let n = world.setup.copies(bucket);
        self.by_name.insert(name.clone(), self.keys.len());
        self.keys.push(KeyHistory {
            bucket: Arc::clone(bucket),
            n,
            w: answers_of(bucket.w, n),
            name,
            target: Target {
                bucket: bucket.id,
                key: Bytes::copy_from_slice(key.as_bytes()),
                sort: Bytes::copy_from_slice(sort.as_bytes()),
            },
            replicas: Vec::new(),
            fallbacks: Vec::new(),
            grown: Vec::new(),
            changing_since_us: None,
            puts: Vec::new(),
            lookup: Lookup::default(),
            lost_at_us: None,
            lost: Vec::new(),
            buried: BTreeSet::new(),
            unburied: BTreeSet::new(),
            cleared_out: Vec::new(),
            handed_over: Vec::new(),
            destroyed: Vec::new(),
            request_ids: 0,
            pruned: BTreeSet::new(),
        });
        self.follow(self.keys.len() - 1, world);
        self.keys.len() - 1
    }

    /// The key of a record, if clients use it.
    #[must_use]
    pub(crate) fn key_of(&self, name: &RecordKey) -> Option<KeyId> {
        self.by_name.get(name).copied()
    }

    /// Adds a put that is about to be sent.
    pub(crate) fn begin(&mut self, put: PutHistory) -> PutId {
        let id = self.puts.len();
        let key = &mut self.keys[put.key];
        key.puts.push(id);
        key.lookup
            .standing
            .extend((!put.is_delete && key.keeps_siblings()).then_some(id));
        key.request_ids += usize::from(put.request.is_some());
        for &seen in &put.saw {
            self.puts[seen].seen_by.push(id);
        }
        self.puts.push(put);
        id
    }

    /// Notes how an attempt of a put has ended, and the context that it was answered.
    pub(crate) fn end(&mut self, id: PutId, fate: WriteFate, answer: Option<ClientContext>, world: &World) {
        let put = &mut self.puts[id];
        put.ended_us = world.now_us;
        put.may_be_applied |= fate == WriteFate::Unknown;
        put.fate = match (put.fate, fate) {
            (WriteFate::Acknowledged, _) | (_, WriteFate::Acknowledged) => WriteFate::Acknowledged,
            (_, WriteFate::NotApplied) if !put.may_be_applied => WriteFate::NotApplied,
            _ => WriteFate::Unknown,
        };
        let Some(answer) = answer else { return };
        // The answer names the put's dots. No replica may have stored them yet, if fallbacks have taken the put.
        let dots = own_dots(put.sent.as_ref(), &answer);
        put.answers.push(answer);
        let key = &self.keys[put.key];
        put.is_quorum_void |= key.has_loss_since(put.started_us);
        dots.into_iter().for_each(|dot| self.name(id, dot));
        self.file(id);
        self.void_if_gone(id, world);
    }

    /// Learns from a changed record which dots and timestamps belong to which puts.
    pub(crate) fn learn(&mut self, changed: &Changed) {
        match &*changed.after {
            Record::Siblings(record) => {
                for (dot, version) in &record.siblings {
                    if let Some(put) = payload_of(&version.payload) {
                        self.name(put, *dot);
                    }
                }
            }
            Record::Lww(record) => {
                if let Some(put) = payload_of(&record.payload)
                    && let Some(put) = self.puts.get_mut(put)
                {
                    put.timestamps.insert(LwwRank::of(record.timestamp));
                }
            }
        }
    }

    /// Notes that tombstone GC has removed a dead record from a replica. The only promise left of its puts is that they
    /// do not come back.
    pub(crate) fn on_collected(&mut self, name: &RecordKey, record: &Record) {
        let Some(key) = self.key_of(name) else { return };
        for id in self.keys[key].puts.clone() {
            if let Some(record) = record.as_lww() {
                let replaced = self.puts[id].timestamps.range(..LwwRank::of(record.timestamp));
                self.keys[key].buried.extend(replaced.map(|rank| (id, rank.clock)));
            }
            if self.holds(id, Some(record)) {
                let put = &mut self.puts[id];
                put.is_collected = true;
                put.is_void = true;
                put.is_quorum_void = true;
            }
        }
    }

    /// Notes that a replica has folded a context: it has dropped entries because all replicas hold the same. The only
    /// promise left of the puts that those stood for is that they do not come back.
    pub(crate) fn on_folded(&mut self, changed: &Changed) {
        let Some(key) = self.key_of(&changed.key) else { return };
        for id in self.keys[key].puts.clone() {
            if self.holds(id, changed.before.as_deref()) && !self.holds(id, Some(&changed.after)) {
                let put = &mut self.puts[id];
                put.is_collected = true;
                put.is_void = true;
                put.is_quorum_void = true;
            }
        }
    }

    /// Notes a host's notice that it has pruned (dropped) these actors from a context that had grown too long.
    pub(crate) fn on_pruned(&mut self, host: usize, name: &RecordKey, dropped: &[ActorId]) {
        let Some(key) = self.key_of(name) else { return };
        self.keys[key].pruned.extend(dropped.iter().map(|actor| (host, *actor)));
    }

    /// True if some replica has pruned a dot of this put. Contexts no longer show who holds it then.
    #[must_use]
    pub(crate) fn was_pruned(&self, id: PutId) -> bool {
        let put = &self.puts[id];
        let mut pruned = self.keys[put.key].pruned.iter();
        pruned.any(|(_, actor)| put.dots.iter().any(|dot| dot.actor == *actor))
    }

    /// The replicas that hold a put, or something that replaced it.
    #[must_use]
    pub(crate) fn holders(&self, id: PutId, world: &World) -> Vec<usize> {
        let key = &self.keys[self.puts[id].key];
        let holds = |&&replica: &&usize| self.holds(id, world.believed(replica, &key.name).map(AsRef::as_ref));
        key.replicas.iter().filter(holds).copied().collect()
    }

    /// The fallbacks that keep a put, or something that replaced it, for some replica.
    pub(crate) fn keepers<'a>(&'a self, id: PutId, world: &'a World) -> impl Iterator<Item = usize> + 'a {
        let keepers = self.keepers_for(id, world, |_| true);
        keepers.filter(|host| !world.is_removed(*host))
    }

    /// As [`Self::keepers`], but removed hosts count too, and only hints for the replicas that `is_for` accepts count.
    pub(crate) fn keepers_for<'a>(
        &'a self,
        id: PutId,
        world: &'a World,
        is_for: impl Fn(usize) -> bool + 'a,
    ) -> impl Iterator<Item = usize> + 'a {
        let key = &self.keys[self.puts[id].key];
        let keeps = move |&host: &usize| {
            let mut kept = world.kept_for(host, &key.name);
            kept.any(|(replica, record)| is_for(replica) && self.holds(id, Some(record)))
        };
        key.fallbacks.iter().copied().filter(keeps)
    }

    /// True if a record holds a put, or something that replaced it.
    #[must_use]
    pub(crate) fn holds(&self, id: PutId, record: Option<&Record>) -> bool {
        let put = &self.puts[id];
        match record {
            None => false,
            Some(Record::Siblings(record)) => put.dots.iter().any(|&dot| covers(&record.seen, dot)),
            Some(Record::Lww(record)) => put.clock().is_some_and(|clock| {
                let answered = put.timestamps.iter().rev().find(|rank| rank.clock == clock.0);
                let stands = LwwRank::of(record.timestamp);
                answered.map_or(stands.clock >= clock.0, |answered| stands >= *answered)
            }),
        }
    }

    /// Every put of a key, as text.
    #[must_use]
    pub(crate) fn trace_of(&self, key: KeyId) -> String {
        let mut trace = format!(
            "{:?}, n={}, replicas {:?}:",
            self.keys[key].name, self.keys[key].n, self.keys[key].replicas
        );
        for &id in &self.keys[key].puts {
            let put = &self.puts[id];
            let dots: Vec<String> = put.dots.iter().map(|dot| short(*dot)).collect();
            trace.push_str(&format!(
                "\n  {:.6}–{:.6} {} {id} w={} {:?} ×{} saw {:?} as {dots:?}{}{}{}",
                put.started_us as f64 / 1e6,
                put.ended_us as f64 / 1e6,
                if put.is_delete { "delete" } else { "put" },
                put.w,
                put.fate,
                put.attempts,
                put.saw,
                put.request.as_ref().map_or("", |_| ", with an id"),
                put.ttl_ms.map_or(String::new(), |ms| format!(", for {ms} ms")),
                if put.is_void { ", all copies destroyed" } else { "" },
            ));
        }
        trace
    }

    /// True if some put that may have been applied had seen this one.
    #[must_use]
    pub(crate) fn was_seen(&self, id: PutId) -> bool {
        self.puts[id].seen_by.iter().any(|&other| self.puts[other].may_exist()) || self.may_be_found(id)
    }
}
