//! Host lifecycle: how hosts start, stop, crash and pause.

use std::rc::Rc;

use torc_core::metadata::group::known;
use torc_core::model::bucket::Api;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{BootState, Corruption, DiskSpace, StoreError, StoreHealth, StoreReply};
use torc_core::node::Node;
use torc_core::protocol::effect::{Input, Outbox};
use torc_core::protocol::work::{PaceChange, Work};
use torc_core::site::admission::AdmissionLimits;
use torc_frontends::resp::RedisPrograms;

use crate::excuses::Excuse;
use crate::languages::journal::Journaling;
use crate::languages::lists::Lists;
use crate::setup::kinds::RunKind;
use crate::world::World;
use crate::world::disk::SyncMode;
use crate::world::events::Event;
use crate::world::handshakes::Transport;
use crate::world::image::{Hints, Image, Records};
use crate::world::membership::Standing;
use crate::world::network::End;
use crate::world::observations::{LossKind, Observation};

/// How often a stopping host checks whether it is drained before it gives up.
const DRAIN_POLLS_MAX: u32 = 40;

/// How soon a host with an empty disk asks again to be let in, in microseconds.
const JOIN_AGAIN_US: u64 = 50_000;

/// How a process ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Death {
    /// Only the process dies, so the operating system keeps what it was given.
    Process,
    /// The machine loses power, so what was not synced may be lost.
    Machine,
    /// The machine dies, and its disk is emptied.
    Wipe,
    /// The machine dies, and its disk is replaced by an old copy, if there is one.
    Restore,
}

impl World {
    /// Starts a host that is down.
    pub(super) fn boot(&mut self, host: usize) {
        if self.hosts[host].node.is_some() || self.hosts[host].standing == Standing::Gone {
            return;
        }
        if !self.hosts[host].disk.has_log() && !self.join(host) {
            return self.schedule_boot(host, JOIN_AGAIN_US);
        }
        let origin_us = self.rng.between(1_000_000, 1_000_000_000_000);
        let seed = self.rng.draw();
        let now_us = self.now_us;
        let this = &mut self.hosts[host];
        this.boot += 1;
        this.verdicts.clear();
        this.is_paused = false;
        this.inbox.clear();
        this.tick_at_us = u64::MAX;
        this.undisturbed_since_us = now_us;
        this.has_heard_peer = false;
        this.clock.origin_us = origin_us;
        this.clock.booted_us = now_us;
        // Different for every boot of every host; not drawn from an rng, so that it shifts no other draws.
        let nonce = twox_hash::XxHash3_64::oneshot_with_seed(now_us, &[host as u8]) | 1;
        let image = this.disk.boot(nonce);
        this.disk.has_cache = !self.setup.declines_quick_paths;
        let mut out = Outbox::new();
        let mut languages = torc_txn::Languages::from(torc_redis::Redis::default());
        if self.setup.kind.has_tables() && self.setup.kind.is_split() {
            languages = languages.with(torc_dynamodb::DynamoDb);
        } else if self.setup.kind.has_tables() {
            languages = languages.with(Journaling);
        } else if self.setup.kind == RunKind::Growth {
            let interpreter = Some(Rc::new(torc_scripts::Lua::default()) as _);
            languages = torc_redis::Redis { interpreter }.into();
        } else if self.setup.kind.is_split() {
            languages = torc_txn::Languages::default().with(Lists::default());
        } else if self.setup.buckets.iter().any(|bucket| bucket.api == Api::Etcd) {
            languages = languages.with(torc_etcd::Etcd);
        }
        let mut node = Node::new(
            seed,
            boot_state(&image, nonce),
            languages,
            this.clock.now(now_us),
            &mut out,
        );
        node.set_admission(AdmissionLimits {
            running_max: self.setup.running_max,
            ..AdmissionLimits::default()
        });
        // Half of the boots do not wait for updates before a primary changes, which tests the fencing. Most runs do not
        // batch the steps of replica moves, so that more moves fit into a run.
        if nonce & 2 != 0 {
            node.skip_handovers();
        }
        if self.setup.seed % 7 != 5 {
            node.skip_batching();
        }
        if let writes @ 1..=3 = self.setup.seed % 11 {
            node.set_full_batch_writes(writes as usize);
        }
        node.set_wide_reads_per_second(self.setup.wide_reads_per_second);
        node.set_backlog_bytes_max(self.setup.backlog_bytes_max);
        node.set_context_limits(self.setup.contexts);
        node.set_short_answer_bytes(self.setup.short_answer_bytes);
        if let Some(plan) = &self.setup.merging {
            node.set_share_limits(plan.shares);
        }
        node.set_program_runner(Rc::new(RedisPrograms::new(None)));
        if let Some(plan) = &self.setup.group {
            node.set_group_budget(plan.budget);
            node.set_group_bytes_max(plan.group_bytes_max);
        }
        let deadline = node.next_deadline();
        this.is_closed = node.ring().epoch().number < this.ring_awaited;
        // In a secured cluster a real server starts only if it is set to TLS alone, so its operator would correct the
        // settings.
        if node.ring().cluster().is_secured() {
            this.transport = Transport::TlsOnly;
        }
        this.node = Some(node);
        let boot = this.boot;
        self.last_boot_us[host] = now_us;
        self.trace.event(now_us, host, || format!("starts (boot {boot})"));
        self.follow(host);
        self.perform(host, out);
        self.schedule_tick(host, deadline);
        let at = now_us + self.setup.disk.interval_us;
        self.queue.push_sync(at, host, boot);
        self.tell_health(host);
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if self.setup.pauses_anti_entropy && now_us < self.setup.hostile_us {
            self.pause_work(host, Work::AntiEntropy, true);
        }
        for peer in 0..self.hosts.len() {
            if peer != host {
                self.connect(host, peer);
            }
        }
    }

    /// Ends a host's process, and starts it again after `down_us`.
    pub(crate) fn kill(&mut self, host: usize, death: Death, down_us: u64) {
        if self.hosts[host].node.is_some() {
            self.end(host, death);
            self.schedule_boot(host, down_us);
        }
    }

    /// Restarts a host on the old copy of its disk. In a run with ring changes, nothing happens if it has the last disk
    /// that knows the newest ring.
    pub(crate) fn restore(&mut self, host: usize, down_us: u64) {
        // A node whose old disk says that it is the only member would wait for nobody, and commit other entries.
        let old = self.hosts[host]
            .copy
            .as_ref()
            .and_then(|copy| known(&boot_state(copy, 1)));
        let was_alone = old.is_some_and(|(_, old)| old.living().count() == 1);
        if was_alone && self.ring.members().len() > 1 {
            return;
        }
        // A copy of a wiped disk knows no ring at all.
        let is_empty = self.hosts[host].copy.as_ref().is_some_and(|copy| copy.logs.is_empty());
        if (self.setup.ring.is_none() && !is_empty) || self.is_ring_known_beside(host) {
            self.hosts[host].ring_awaited = self.setup.ring.as_ref().map_or(0, |_| self.ring.epoch().number);
            self.kill(host, Death::Restore, down_us);
        } else {
            self.coverage.excuse(Excuse::LastDiskWithRing);
        }
    }

    pub(super) fn end(&mut self, host: usize, death: Death) {
        self.trace.event(self.now_us, host, || format!("dies ({death:?})"));
        let before = self.all_believed(host);
        let hints = self.hosts[host].disk.believed_hints().clone();
        let had_lied = self.hosts[host].disk.mode == SyncMode::Lying || self.hosts[host].disk.has_lied;
        let this = &mut self.hosts[host];
        match death {
            Death::Process => this.disk.crash(false, &mut self.rng),
            Death::Machine => this.disk.crash(true, &mut self.rng),
            Death::Wipe => this.disk.wipe(),
            Death::Restore => match this.copy.clone() {
                Some(copy) => {
                    let present = this.disk.copy().records;
                    this.revived = copy.records.keys().cloned().collect();
                    this.revived.retain(|name| !present.contains_key(name));
                    this.disk.restore(copy);
                    let restored = this.disk.believed_hints().keys();
                    let back = restored.filter(|hint| !hints.contains_key(hint));
                    this.revived_hints = back.map(|(_, name)| name.clone()).collect();
                }
                None => this.disk.crash(true, &mut self.rng),
            },
        }
        let loss = match death {
            Death::Restore => LossKind::Replaced,
            Death::Machine if had_lied => LossKind::Lied,
            Death::Machine | Death::Process | Death::Wipe => LossKind::Known,
        };
        self.hosts[host].has_old_disk |= loss != LossKind::Known;
        self.has_lost_disk |= loss != LossKind::Known || death == Death::Wipe;
        let hints = self.gone_of(host, hints);
        self.observations.push(Observation::Lost {
            host,
            before,
            hints,
            loss,
        });
        self.leave(host);
    }

    /// Stops a host cleanly: it refuses new clients, waits for what is in flight, and then writes the clean marker.
    pub(crate) fn stop(&mut self, host: usize) {
        if self.hosts[host].node.is_some() && !self.hosts[host].is_paused {
            self.hosts[host].is_closed = true;
            let boot = self.hosts[host].boot;
            self.trace.event(self.now_us, host, || "is being stopped".into());
            self.step(host, Input::Leave);
            self.schedule(self.now_us, Event::Drain { host, boot, polls: 0 });
        }
    }

    pub(super) fn drain(&mut self, host: usize, boot: u32, polls: u32) {
        let this = &self.hosts[host];
        if this.boot != boot || this.node.is_none() {
            return;
        }
        let in_flight = this.node.as_ref().map_or(0, Node::in_flight);
        let is_drained = in_flight == 0 && this.disk.is_idle() && !this.is_paused;
        if !is_drained && polls < DRAIN_POLLS_MAX {
            let polls = polls + 1;
            self.schedule(self.now_us + 50_000, Event::Drain { host, boot, polls });
            return;
        }
        let before = self.all_believed(host);
        let hints = self.hosts[host].disk.believed_hints().clone();
        let this = &mut self.hosts[host];
        let marker = this.node.as_ref().and_then(Node::clean_marker);
        let marker = if is_drained { marker } else { None };
        let trees = this.node.as_ref().map(Node::checkpoint).unwrap_or_default();
        let is_clean = marker.is_some();
        if is_drained {
            this.disk.stop_cleanly(marker, trees);
            if this.copy.is_none() || self.rng.percent(30) {
                this.copy = Some(this.disk.copy());
            }
        } else {
            this.disk.crash(false, &mut self.rng);
        }
        self.trace
            .event(self.now_us, host, || format!("has stopped (clean: {is_clean})"));
        let hints = self.gone_of(host, hints);
        self.observations.push(Observation::Lost {
            host,
            before,
            hints,
            loss: LossKind::Known,
        });
        self.leave(host);
        let down_us = self.rng.log_between(10_000, 4_000_000);
        self.schedule_boot(host, down_us);
    }

    /// A host gives up a damaged file.
    pub(super) fn discard(&mut self, host: usize, corrupt: &Corruption) -> StoreReply {
        if self.hosts[host].disk.is_out_of_service {
            return StoreReply::Failed(StoreError::OutOfService);
        }
        let before = self.all_believed(host);
        self.trace
            .event(self.now_us, host, || format!("gives up {}", corrupt.file));
        self.hosts[host].disk.discard(corrupt);
        let loss = LossKind::Known;
        let hints = Vec::new();
        self.observations.push(Observation::Lost {
            host,
            before,
            hints,
            loss,
        });
        StoreReply::Done
    }

    /// An operator asks a host to scrub.
    pub(crate) fn scrub(&mut self, host: usize) {
        if self.hosts[host].node.is_some() && !self.hosts[host].is_paused {
            let change = PaceChange {
                run_now: true,
                ..PaceChange::default()
            };
            let work = Work::Scrub;
            self.step(host, Input::Control { work, change });
        }
    }

    /// A host starts a tombstone GC run at once.
    pub(crate) fn gc(&mut self, host: usize) {
        self.control(
            host,
            Work::TombstoneGc,
            PaceChange {
                run_now: true,
                ..PaceChange::default()
            },
        );
    }

    /// An operator pauses a host's background work, or lets it go on.
    pub(crate) fn pause_work(&mut self, host: usize, work: Work, paused: bool) {
        let change = PaceChange {
            paused: Some(paused),
            ..PaceChange::default()
        };
        self.control(host, work, change);
    }

    /// An operator changes how a host's background work goes.
    pub(crate) fn control(&mut self, host: usize, work: Work, change: PaceChange) {
        if self.hosts[host].node.is_some() {
            self.step(host, Input::Control { work, change });
        }
    }

    /// Pauses a process.
    pub(crate) fn pause(&mut self, host: usize, for_us: u64) {
        if self.hosts[host].node.is_some() && !self.hosts[host].is_paused {
            self.trace.event(self.now_us, host, || "stands still".into());
            self.hosts[host].is_paused = true;
            let boot = self.hosts[host].boot;
            self.schedule(self.now_us + for_us, Event::Resume(host, boot));
        }
    }

    /// Resumes a paused process, and hands it the inputs that have come meanwhile.
    pub(crate) fn resume(&mut self, host: usize) {
        if !self.hosts[host].is_paused {
            return;
        }
        self.trace.event(self.now_us, host, || "goes on".into());
        self.hosts[host].is_paused = false;
        self.hosts[host].undisturbed_since_us = self.now_us;
        self.held_up_until_us = self.held_up_until_us.max(self.now_us);
        self.hosts[host].tick_at_us = u64::MAX;
        self.step(host, Input::Tick);
        while let Some(input) = self.hosts[host].inbox.pop_front() {
            self.step(host, input);
        }
    }

    /// A host's process, clock and disk work as they should from now on.
    pub(crate) fn heal(&mut self, host: usize) {
        self.resume(host);
        let this = &mut self.hosts[host];
        this.hears_late_us = 0;
        this.clock.offset_ms = 0;
        this.disk.mode = SyncMode::Honest;
        this.disk.space = DiskSpace::Enough;
        this.disk.is_full = false;
        this.disk.failing_reads = 0;
        if this.disk.is_out_of_service {
            self.kill(host, Death::Process, 50_000);
        }
        self.tell_health(host);
    }

    /// Tells a node its store's health.
    pub(crate) fn tell_health(&mut self, host: usize) {
        let disk = &self.hosts[host].disk;
        let health = StoreHealth {
            space: disk.space,
            slow: matches!(disk.mode, SyncMode::Slow(_)),
            ..StoreHealth::default()
        };
        self.step(host, Input::StoreHealth(health));
    }

    /// Ends what depended on a host's process: its clients' requests, and its connections.
    fn leave(&mut self, host: usize) {
        self.hosts[host].node = None;
        self.hosts[host].is_paused = false;
        self.hosts[host].inbox.clear();
        for request in std::mem::take(&mut self.hosts[host].requests) {
            self.observations.push(Observation::HungUp(request));
        }
        for peer in 0..self.hosts.len() {
            if peer != host {
                let end = self.network.end(host, peer);
                self.network.set_end(host, peer, End { is_up: false, ..end });
                self.break_end(peer, host);
            }
        }
    }

    /// The keys of those hints of `before` that the host no longer has unchanged.
    fn gone_of(&self, host: usize, before: Hints) -> Vec<RecordKey> {
        let after = self.hosts[host].disk.believed_hints();
        let gone = before.into_iter().filter(|hint| after.get(&hint.0) != Some(&hint.1));
        gone.map(|hint| hint.0.1).collect()
    }

    fn schedule_boot(&mut self, host: usize, down_us: u64) {
        let boot = self.hosts[host].boot;
        self.schedule(self.now_us + down_us, Event::Boot(host, boot));
    }

    /// All records that a host is believed to hold. A damaged one counts with what it held: replacing the disk ends the
    /// damage, and nodes that have read around it never learn what is gone.
    pub(super) fn all_believed(&self, host: usize) -> Records {
        let disk = &self.hosts[host].disk;
        let believed = disk.all_names().into_iter().filter_map(|key| {
            let record = if disk.is_damaged(&key) {
                disk.damaged_record(&key)
            } else {
                self.believed(host, &key)
            };
            record.cloned().map(|record| (key, record))
        });
        believed.collect()
    }
}

fn boot_state(image: &Image, nonce: u64) -> BootState {
    let head = |key: &RecordKey| key.is_partition_head();
    let heads = image.records.iter().filter(|entry| head(entry.0));
    BootState {
        lost: image.lost.clone().into_iter().collect(),
        holes: image.holes.clone().into_iter().collect(),
        incarnation: image.incarnation + 1,
        lineage: image.lineage.iter().copied().chain([nonce]).collect(),
        marker: image.marker,
        clock_mark: image.clock_mark,
        peers: image.peers.iter().map(|(&node, &memory)| (node, memory)).collect(),
        replica_states: image
            .replica_states
            .iter()
            .map(|(&place, &replica_state)| (place, replica_state))
            .collect(),
        scrub: image.scrub.clone(),
        hints: image.hints.values().cloned().collect(),
        generations: image
            .generations
            .iter()
            .map(|(place, number)| (place.0, place.1, *number))
            .collect(),
        logs: image.logs.values().cloned().collect(),
        trees: if image.marker.is_some() {
            image.trees.clone()
        } else {
            Vec::new()
        },
        cleared: heads
            .filter_map(|(key, record)| Some((key.clone(), record.as_lww()?.cleared_at)))
            .collect(),
    }
}
