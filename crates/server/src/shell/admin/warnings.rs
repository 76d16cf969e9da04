//! The `warnings` of a node's status, from which `torc status` and the console make their verdicts.

use torc_core::access::{Need, Rights, allows};
use torc_core::base::limits::CONTEXT_ENTRIES_MAX;
use torc_core::gossip::liveness::Liveness;
use torc_core::model::storage::DiskSpace;
use torc_core::protocol::work::Work;
use torc_frontends::http::{BucketGroupView, GroupView, percent_encode_into};

use crate::shell::Shell;
use crate::shell::admin::scaling;
use crate::shell::engine::notices::name;
use torc_core::cluster::backups::{CANCELLED, JobKind};

/// The conditions that need an operator's attention.
pub(super) fn of(shell: &Shell, rights: &Rights) -> Vec<String> {
    let engine = shell.engine.borrow();
    let mut warnings = Vec::new();
    if let Err(why) = engine.node().readiness() {
        warnings.push(format!("not ready: {why}"));
    }
    for (peer, is_up, ..) in engine.links.stats() {
        if !is_up {
            warnings.push(format!("no connection to node '{}'", name(&shell.common.ring(), peer)));
        }
        match engine.node().liveness(peer) {
            // Gossip keeps a node alive as long as others hear of it.
            Liveness::Alive if is_up && !engine.node().is_reachable(peer) => {
                warnings.push(format!(
                    "node '{}' does not answer this one",
                    name(&shell.common.ring(), peer)
                ));
            }
            Liveness::Alive => {}
            Liveness::Suspect => warnings.push(format!("node '{}' is suspect", name(&shell.common.ring(), peer))),
            Liveness::Dead => warnings.push(format!("node '{}' is dead", name(&shell.common.ring(), peer))),
        }
    }
    if !GroupView::of(engine.node()).has_majority {
        warnings.push("no majority of the cluster group is in reach: members, buckets and users can't change".into());
    }
    warnings.extend(
        BucketGroupView::all(engine.node())
            .iter()
            .filter_map(BucketGroupView::warning),
    );
    let health = engine.health();
    if health.space != DiskSpace::Enough {
        let store = engine.store().stats();
        let still_passes = match health.space {
            DiskSpace::Enough | DiskSpace::Scarce => "clients' values are refused, deletes and repair pass",
            DiskSpace::Gone => "nothing is written",
        };
        let (free, needed) = (store.free_bytes, store.free_bytes_min);
        let lacking = if health.space == DiskSpace::Gone && free >= needed {
            "the store can't write for now (the log says why)".to_owned()
        } else if free >= needed {
            let held = store.memory_bytes >> 20;
            format!("memory buckets hold {held} MiB, more than half of memory_max")
        } else {
            format!(
                "{} MiB are free on the disk, and {} MiB are needed",
                free >> 20,
                needed >> 20
            )
        };
        warnings.push(format!("{lacking}: {still_passes}"));
    }
    if health.slow {
        warnings.push("syncs are slow: other replicas stamp this node's writes while they can".into());
    }
    if engine.node().admission().waiting > 0 {
        warnings.push("clients wait for their turn, and those that wait too long are turned away: see queues".into());
    }
    for (peer, circuit) in engine.node().circuits() {
        if circuit.says_slow {
            let peer = name(&shell.common.ring(), peer);
            warnings.push(format!(
                "node '{peer}' says that its syncs are slow: reads and stamping avoid it"
            ));
        } else if circuit.is_open {
            warnings.push(format!(
                "node '{}' answers no reads: they avoid it while others are enough",
                name(&shell.common.ring(), peer)
            ));
        }
    }
    let ring = shell.common.ring();
    warnings.extend(shell.join_warning.clone().filter(|_| ring.members().len() == 1));
    let copies = ring.catalog().iter().map(|bucket| (bucket.n, ring.copies(bucket.id)));
    if let Some((copies, effective)) = copies.filter(|(wanted, copies)| copies < wanted).max() {
        warnings.push(format!(
            "fewer nodes than copies: buckets ask for {copies} copies of a record, and the nodes can hold {effective}"
        ));
    }
    if !shell.faults.borrow().is_healed() {
        warnings.push("faults are in force: POST {} to /v1/faults to heal".into());
    }
    let store = engine.store().stats();
    if store.read_errors > 0 || store.damaged_segments > 0 {
        warnings.push(format!(
            "since the start, {} reads of this node's disk have failed with an I/O error and {} segments of the log \
             were damaged; {} files can't be read now: check the disk",
            store.read_errors, store.damaged_segments, store.unreadable_files
        ));
    }
    let damaged = engine.node().damaged_records();
    if damaged > 0 {
        warnings.push(format!(
            "{damaged} records are damaged on this node's disk and not repaired yet: they are read from the other \
             replicas"
        ));
    }
    if let Some(long) = engine.node().long_context() {
        let bucket = ring
            .catalog()
            .bucket(long.key.bucket())
            .map_or("", |bucket| &bucket.name);
        let mut key = String::new();
        percent_encode_into(&long.key.partition_key(), &mut key);
        let may_read = allows(rights, Need::Read(bucket)).is_ok();
        let key = if may_read {
            format!("key '{key}'")
        } else {
            "a key".into()
        };
        warnings.push(format!(
            "the context of {key} of bucket '{bucket}' had {} entries, more than {CONTEXT_ENTRIES_MAX}: the oldest are \
             dropped, and what they had replaced may come back",
            long.entries
        ));
    }
    if let Some(why) = scaling::view(shell).and_then(|scaling| scaling.failure) {
        warnings.push(format!("the autoscaler's last order has failed: {why}"));
    }
    if let Some((_, Some(why))) = ring
        .cluster()
        .backups()
        .last(JobKind::Backup)
        .filter(|(_, why)| why.as_deref() != Some(CANCELLED))
    {
        warnings.push(format!("the last backup has failed: {why}"));
    }
    for work in Work::ALL {
        if engine.node().background().pace(work).paused {
            warnings.push(format!("{0} is paused: torc admin {0} --resume", work.name()));
        }
    }
    warnings
}
