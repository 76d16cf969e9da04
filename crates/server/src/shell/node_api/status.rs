//! `GET /v1/status`: the document about this node's store, queues, peers and background work.

use std::collections::BTreeMap;

use torc_core::access::{Need, Rights, allows};
use torc_core::available::tombstone_gc::Block;
use torc_core::base::id::BucketId;
use torc_core::base::limits::OPERATIONS_MAX;
use torc_core::base::time::Wall;
use torc_core::model::storage::DiskSpace;
use torc_core::node::{Node, SWEEP};
use torc_core::protocol::work::Work;
use torc_frontends::http::api::DataCentreView;
use torc_frontends::http::api::{BacklogView, BlockReason, CircuitState, TransferKind, WorkView};
use torc_frontends::http::{
    ActorView, AntiEntropyView, BlockView, BucketGroupView, CacheView, ClockView, GroupView, HintsForView, HintsView,
    HotKey, MovesView, PeerQueue, QueuesView, ScrubView, StatusView, StoreView, TombstoneGcView, TransferView,
    WaitView, percent_encode_into, rfc3339,
};
use torc_store::Budget;

use crate::shell::engine::Engine;
use crate::shell::engine::notices::name;
use crate::shell::links::LinkReport;
use crate::shell::state::Shell;
use crate::shell::{autoscaler, health};

fn background(node: &Node) -> Vec<WorkView> {
    let paced = Work::ALL.map(|work| WorkView {
        work: work.name().into(),
        bytes_per_second: Some(node.background().pace(work).rate()),
        backlog: BacklogView::of(node.backlog(work)),
    });
    let sweep = WorkView {
        work: SWEEP.into(),
        bytes_per_second: None,
        backlog: BacklogView::of(node.sweep_backlog()),
    };
    paced.into_iter().chain([sweep]).collect()
}

fn scrub(engine: &Engine) -> ScrubView {
    let node = engine.node();
    let progress = node.scrub();
    ScrubView {
        running: progress.is_running,
        run_going: node.is_run_going(Work::Scrub),
        share_done: f64::from(progress.done_per_mille) / 1_000.0,
        began_at: progress.begun.map(rfc3339),
        ended_at: progress.ended.map(rfc3339),
        records: progress.records,
        bytes: progress.bytes,
        damaged: progress.damaged,
        damaged_now: node.damaged_records() as u64,
        repaired: node.stats().repaired_records,
    }
}

fn hints(shell: &Shell, engine: &Engine) -> HintsView {
    let hints = engine.node().hints();
    let replicas = hints.replicas().map(|of_replica| HintsForView {
        replica: name(&shell.shared.ring(), of_replica.replica),
        records: of_replica.records,
        oldest_at: rfc3339(of_replica.oldest),
    });
    HintsView {
        run_going: engine.node().is_run_going(Work::Hints),
        pending: hints.pending(),
        bytes: hints.bytes(),
        bytes_max: hints.limits().bytes_max,
        delivered: hints.delivered(),
        replicas: replicas.collect(),
    }
}

fn anti_entropy(engine: &Engine) -> AntiEntropyView {
    let node = engine.node();
    let progress = node.anti_entropy();
    let stats = node.stats();
    AntiEntropyView {
        running: progress.is_comparing,
        run_going: node.is_run_going(Work::AntiEntropy),
        exchanges: stats.entropy_exchanges,
        keys_repaired: stats.entropy_keys_repaired,
        bytes: stats.entropy_bytes,
        trees: progress.trees as u64,
        trees_counted: progress.trees_counted as u64,
    }
}

fn tombstone_gc(shell: &Shell, engine: &Engine) -> TombstoneGcView {
    let node = engine.node();
    let progress = node.tombstone_gc();
    let stats = node.stats();
    let now = engine.now();
    let blocks = progress.blocks.into_iter().map(|(peer, block, since)| BlockView {
        node: name(&shell.shared.ring(), peer),
        reason: match block {
            Block::Away => BlockReason::Away,
            Block::KeepsHints => BlockReason::Hints,
        },
        since: rfc3339(Wall(
            now.wall.0.saturating_sub(now.time.0.saturating_sub(since.0) / 1_000),
        )),
    });
    TombstoneGcView {
        run_going: node.is_run_going(Work::TombstoneGc),
        waiting: progress.records as u64,
        collected: stats.collected_records,
        quarantined: stats.quarantined_records,
        walks: progress.walks,
        blocked_by: blocks.collect(),
    }
}

fn hot_keys(shell: &Shell, engine: &Engine, rights: &Rights) -> Vec<HotKey> {
    let name = |bucket| {
        shell
            .shared
            .ring()
            .catalog()
            .bucket(bucket)
            .map(|bucket| bucket.label())
    };
    let busiest = engine.hot_keys.busiest(engine.now().time);
    let rows = busiest.into_iter().filter_map(|hot| {
        Some(HotKey {
            bucket: name(hot.bucket).filter(|bucket| allows(rights, Need::Read(bucket)).is_ok())?,
            key: {
                let mut key = String::new();
                percent_encode_into(&hot.key, &mut key);
                key
            },
            requests: hot.requests,
        })
    });
    rows.collect()
}

pub fn status(shell: &Shell, rights: &Rights) -> StatusView {
    let report = health::report(shell, rights);
    let engine = shell.engine.borrow();
    let node = engine.node();
    let store = engine.store().stats();
    let health = engine.health();
    let skew_ms = node.clock_skew_ms();
    let transfers = node.rebuilding().into_iter().map(|(bucket, share_done)| TransferView {
        eta_seconds: node.backlog(Work::Transfers).seconds_left,
        kind: TransferKind::Rebuild,
        bucket: shell
            .shared
            .ring()
            .catalog()
            .bucket(bucket)
            .map_or_else(String::new, |bucket| bucket.label()),
        share_done,
        waits_for: waits_for(shell, node, bucket),
    });
    let circuits: BTreeMap<_, _> = node.circuits().collect();
    let peers = engine.links.stats().map(
        |LinkReport {
             peer,
             is_up,
             queued_bytes,
             ..
         }| PeerQueue {
            node: name(&shell.shared.ring(), peer),
            up: is_up,
            bytes: queued_bytes as u64,
            circuit: match circuits.get(&peer) {
                Some(circuit) if circuit.is_open => CircuitState::Open,
                Some(_) | None => CircuitState::Closed,
            },
            reads_max: circuits.get(&peer).map_or(0, |circuit| circuit.limit as u64),
            read_p95_us: circuits.get(&peer).map_or(0, |circuit| circuit.p95_us),
            says_slow: circuits.get(&peer).is_some_and(|circuit| circuit.says_slow),
            reachable: node.is_reachable(peer),
            says_ready: node
                .load_of(peer)
                .and_then(|load| load.usage)
                .is_some_and(|usage| usage.is_ready),
        },
    );
    let admission = node.admission();
    StatusView {
        name: shell.shared.config.name.clone(),
        hints: hints(shell, &engine),
        dirty_ranges: engine.node().anti_entropy().dirty_ranges as u64,
        data_centres: data_centres(node),
        standbys: health::standbys::views(shell),
        anti_entropy: anti_entropy(&engine),
        scrub: scrub(&engine),
        tombstone_gc: tombstone_gc(shell, &engine),
        background: background(node),
        scaling: autoscaler::view(shell),
        hot_keys: hot_keys(shell, &engine, rights),
        group: GroupView::of(node),
        groups: BucketGroupView::all(node),
        moves: MovesView::of(node),
        transfers: transfers.collect(),
        queues: QueuesView {
            operations: node.operations_in_flight() as u64,
            operations_max: OPERATIONS_MAX as u64,
            running: admission.running as u64,
            running_max: admission.limits.running_max as u64,
            waiting: admission.waiting as u64,
            waiting_ms: admission.oldest_ms,
            shed: admission.stats.shed.iter().sum(),
            commits: store.queue_depth,
            connections: shell.shared.clients.open() as u64,
            peers: peers.collect(),
        },
        store: StoreView {
            bytes: store.disk_bytes,
            free_bytes: Some(store.free_bytes),
            free_bytes_min: store.free_bytes_min,
            full: health.space != DiskSpace::Enough,
            slow: health.slow,
            out_of_service: store.out_of_service,
            commits: store.commits,
            syncs: store.syncs,
            cache: CacheView {
                bytes: store.cache_bytes,
                bytes_max: Budget::split(shell.shared.config.memory_max.0).record_cache,
                hits: store.cache_hits,
                misses: store.cache_misses,
            },
        },
        actor: ActorView {
            actor_epoch: format!("{:016x}", node.actor_epoch().0),
            incarnation: node.incarnation(),
        },
        clock: ClockView {
            skew_ms,
            sound: node.is_clock_healthy(),
        },
        warnings: report.warnings,
        findings: report.findings,
    }
}

fn data_centres(node: &Node) -> Vec<DataCentreView> {
    let view = |(dc, behind_ms): (std::sync::Arc<str>, u64)| DataCentreView {
        dc: dc.to_string(),
        behind_ms,
    };
    node.data_centres_behind().into_iter().map(view).collect()
}

/// The peers for which the rebuild of this node's replica of a bucket waits, each with the reason.
fn waits_for(shell: &Shell, node: &Node, bucket: BucketId) -> Vec<WaitView> {
    let lacking = node.rebuild_waits_for(bucket).into_iter();
    let views = lacking.map(|(peer, lack)| WaitView {
        node: name(&shell.shared.ring(), peer),
        reason: lack.name().into(),
    });
    views.collect()
}
