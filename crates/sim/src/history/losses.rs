//! What a lost copy excuses. Faults destroy records and hints (writes kept for another replica), and the history works
//! out which promises end with them. A put is *void* once every copy of it is gone, and *quorum-void* once a read
//! quorum may miss it.

use std::sync::Arc;

use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;

use crate::history::History;
use crate::history::keys::{GoneCopy, KeyHistory};
use crate::history::puts::{KeyId, PutId, WriteFate};
use crate::world::World;
use crate::world::image::Records;
use crate::world::observations::LossKind;

impl History {
    /// Notes that a host has lost some of the records `before`, which it was believed to hold.
    pub(crate) fn on_lost(&mut self, host: usize, before: &Records, loss: LossKind, world: &World) {
        for (name, record) in before {
            let after = world.believed(host, name);
            if after == Some(record) {
                continue;
            }
            if let Some(key) = self.key_of(name) {
                let record = Arc::clone(record);
                self.keys[key].lost.push(GoneCopy { host, record });
            }
            if !world.takes_writes(host, name) {
                continue;
            }
            if name.is_partition_head() {
                self.on_clear_lost(name, world);
            }
            let Some(key_id) = self.key_of(name) else { continue };
            let is_on_disk = self.keys[key_id].bucket.storage == StorageClass::Disk;
            let is_silent = match loss {
                LossKind::Known => false,
                LossKind::Lied => self.keys[key_id].is_synced(),
                LossKind::Replaced => is_on_disk,
            };
            self.on_lost_record(key_id, host, record, is_silent, world);
        }
        if loss != LossKind::Known {
            self.on_mark_lost(host, world);
            self.on_rolled_back(host, world);
        }
    }

    /// Notes that a host has lost its record `before` of a key. With `is_silent` the host does not know that, and so
    /// does not refill it from the other replicas.
    fn on_lost_record(&mut self, key_id: KeyId, host: usize, before: &Record, is_silent: bool, world: &World) {
        self.keys[key_id].lost_at_us = Some(world.now_us);
        self.update_lost_covers(key_id, world);
        for id in self.keys[key_id].puts.clone() {
            if self.puts[id].fate != WriteFate::Acknowledged || !self.holds(id, Some(before)) {
                continue;
            }
            if self.holds(id, world.believed(host, &self.keys[key_id].name).map(AsRef::as_ref)) {
                continue;
            }
            let key = &self.keys[key_id];
            let holders = self
                .holders(id, world)
                .into_iter()
                .filter(|&replica| replica != host)
                .count();
            // A rebuild, which refills a node, reads n−w+1 complete replicas, or all others. If w replicas had the put,
            // those that have lost it are rebuilding, and fewer than n−w+1 of the others never had it. A put with a
            // smaller w of its own may have missed more replicas, so the rebuild is sure to find it only if w−1 still
            // hold it.
            let had_w = self.puts[id].w >= key.w;
            let is_bridged = !is_silent && holders > 0 && (had_w || holders + 1 >= usize::from(key.w));
            self.puts[id].is_quorum_void |= !is_bridged;
            self.puts[id].lost_by.insert(host);
            self.void_if_gone(id, world);
        }
    }

    /// A replica has lost the record that says when FLUSHDB cleared a partition. That counts as a loss for every key of
    /// the partition, since what the clear hid may show again.
    fn on_clear_lost(&mut self, head: &RecordKey, world: &World) {
        self.flushes.iter_mut().for_each(|flush| flush.is_void = true);
        let place_of = |name: &RecordKey| world.ring.partitions().place_of(name);
        let hidden = |key: &&mut KeyHistory| place_of(&key.name) == place_of(head);
        for key in self.keys.iter_mut().filter(hidden) {
            key.lost_at_us = Some(world.now_us);
        }
    }

    /// A host's disk has gone back in time. For keys of which it is the only replica, nobody remembers what tombstone
    /// GC had collected.
    fn on_rolled_back(&mut self, host: usize, world: &World) {
        for key in self.keys.iter_mut().filter(|key| key.replicas == [host]) {
            key.lost_at_us = Some(world.now_us);
            key.unburied.append(&mut key.buried);
            for &id in &key.puts {
                self.puts[id].is_collected = false;
            }
        }
    }

    /// A host's disk has gone back in time, so the host no longer knows that it had lost some puts. A read quorum may
    /// miss those, unless the old disk has them.
    fn on_mark_lost(&mut self, host: usize, world: &World) {
        for id in 0..self.puts.len() {
            let name = &self.keys[self.puts[id].key].name;
            let is_back = self.holds(id, world.believed(host, name).map(AsRef::as_ref));
            let put = &mut self.puts[id];
            put.is_quorum_void |= put.lost_by.contains(&host) && !is_back;
        }
    }

    /// A host has lost its hints of these records, which may have been their only copies.
    pub(crate) fn on_hints_lost(&mut self, names: &[RecordKey], world: &World) {
        for key in names.iter().filter_map(|name| self.key_of(name)).collect::<Vec<_>>() {
            self.on_copy_gone(key, world);
        }
    }

    pub(crate) fn on_copy_gone(&mut self, key: KeyId, world: &World) {
        self.keys[key].lost_at_us = Some(world.now_us);
        self.void_what_is_gone(key, world);
    }

    /// A host has dropped a hint. If the replicas have lost the record meanwhile, that was its last copy: a host whose
    /// disk was replaced by an older copy delivers none of the hints that it finds there.
    pub(crate) fn on_hint_gone(&mut self, name: &RecordKey, world: &World) {
        let Some(key) = self.key_of(name) else { return };
        if self.keys[key].lost_at_us.is_some() {
            self.void_what_is_gone(key, world);
        }
    }

    fn void_what_is_gone(&mut self, key: KeyId, world: &World) {
        self.update_lost_covers(key, world);
        for id in self.keys[key].puts.clone() {
            if self.puts[id].fate == WriteFate::Acknowledged {
                self.void_if_gone(id, world);
            }
        }
    }

    pub(super) fn void_if_gone(&mut self, id: PutId, world: &World) {
        if self.holders(id, world).is_empty() && self.keepers(id, world).next().is_none() {
            self.puts[id].is_void = true;
            self.puts[id].is_quorum_void = true;
        }
    }
}
