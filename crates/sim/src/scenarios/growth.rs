//! Scenarios of a consistent bucket without settings, which splits by itself where that pays.

use std::collections::BTreeSet;

use torc_core::base::id::RequestId;
use torc_core::cluster::group_view::{GroupView, Guarantee, SplitObstacle};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::scaling::{Limits, Times};
use torc_core::gossip::member::Usage;
use torc_core::model::bucket::{Bucket, Splitting};
use torc_core::model::command::{Call, Command, Options};
use torc_core::node::Node;
use torc_redis::{JobBuilder, Reply};
use torc_txn::feed;
use torc_txn::slots::{SLOTS, slot_of};

use crate::scenarios::fixture::Fixture;
use crate::scenarios::members::Autoscaler;
use crate::scenarios::split_bucket::{NODES, STRONG};
use crate::setup::releases::ReleasePlan;

impl Fixture {
    pub(super) fn with_default_bucket(seed: u64) -> Self {
        Self::with_default_bucket_on(NODES, seed)
    }

    fn with_default_bucket_on(nodes: usize, seed: u64) -> Self {
        let mut bucket = Bucket::consistent(STRONG, "strong");
        bucket.let_split();
        Self::with_setup(seed, nodes, bucket, |setup| {
            setup.partitions = 16;
            setup.releases = ReleasePlan::PRESENT;
        })
    }

    fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.world.hosts.iter_mut().filter_map(|host| host.node.as_mut())
    }

    pub(super) fn group_count(&self) -> usize {
        let groups = self.cluster().groups_of(STRONG);
        groups.filter(|(_, group)| group.is_serving).count().max(1)
    }

    pub(super) fn ask_for_groups(&mut self, groups: u16) {
        let bucket = Bucket {
            groups,
            splitting: Splitting::AsSet,
            ..Bucket::consistent(STRONG, "strong")
        };
        let command = self.cluster().to_adjust(bucket, Wanted::Copies(3));
        self.decide(|_| command);
    }

    pub(super) fn send_job(&mut self, host: usize, job: torc_txn::Job) -> RequestId {
        let call = Call {
            bucket: STRONG,
            job,
            wait_ms: 0,
            options: Options::default(),
        };
        self.world.request(host, Command::Call(call)).expect("the host runs")
    }

    /// Sends 20 long reads in a second, each of one slot. Returns how many of them each host has led.
    fn read_for_a_second(&mut self) -> [usize; NODES] {
        let mut led = [0; NODES];
        let leaders = self.leaders();
        for _ in 0..20 {
            let tag = self.world.now_us / 50_000;
            let slot = slot_of(tag.to_string().as_bytes());
            let has_slot = |(_, view): &&(usize, GroupView)| view.slots.is_none_or(|it| it.contains(slot));
            if let Some(&(leader, _)) = leaders.iter().find(has_slot) {
                self.send_line(leader, &format!("EXISTS{}", format!(" {{{tag}}}").repeat(50)));
                led[leader] += 1;
            }
            self.pass_ms(50);
        }
        led
    }

    /// Reads with a load that would keep `load_nodes` nodes fully busy. Each leader has its share of that by its slots,
    /// and no node is less busy than `least_percent`. Returns how many of the reads each host has led.
    fn read_for(&mut self, seconds: u64, load_nodes: usize, least_percent: u8) -> [usize; NODES] {
        let mut led = [0; NODES];
        for _ in 0..seconds {
            let mut slots = [0; NODES];
            for (leader, view) in self.leaders().into_iter().filter(|(_, view)| !view.is_filling) {
                slots[leader] += usize::from(view.slots.map_or(SLOTS, |slots| slots.len()));
            }
            for (host, slots) in self.world.hosts.iter_mut().zip(slots) {
                let Some(node) = &mut host.node else { continue };
                node.set_usage(Usage {
                    busy_percent: (100 * load_nodes * slots / usize::from(SLOTS)).clamp(least_percent.into(), 100)
                        as u8,
                    free_bytes: 1 << 30,
                    is_ready: true,
                    ..Usage::default()
                });
            }
            (led.iter_mut().zip(self.read_for_a_second())).for_each(|(sum, count)| *sum += count);
        }
        led
    }
}

/// A bucket outgrows its group. It splits unless its clients rely on one group, and then its leader says why.
pub(crate) fn a_bucket_that_a_split_would_hurt_stays_whole(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    for number in 0..20 {
        fixture.run_line(0, &format!("SET key{number} {number:0100}"));
    }
    let guarantee = match seed % 6 {
        1 => {
            fixture.run_line(1, "TORC.LOCK lock 1000 owner");
            Some(Guarantee::Tokens)
        }
        2 => {
            fixture.send_job(1, feed::Call::Watch { kept_ms: 1_000 }.job());
            Some(Guarantee::Watch)
        }
        3 => {
            fixture.run_line(1, "RPUSH a element");
            fixture.run_line(1, "RENAME a b");
            Some(Guarantee::Rename)
        }
        _ => None,
    };
    let has_crossed = seed % 6 == 5;
    for _ in 0..if has_crossed { 1_500 } else { 0 } {
        fixture.send_line(0, "MSET a 1 b 1");
        fixture.pass_ms(2);
    }
    // The next leader has seen none of that.
    fixture.pass_ms(1_000);
    let (leader, _) = fixture.leaders().remove(0);
    fixture.kill(leader);
    fixture.start(leader);
    fixture.nodes_mut().for_each(|node| node.set_group_bytes_max(2_000));
    fixture.pass_ms(5_000);
    let is_crossing = seed.is_multiple_of(6);
    for _ in 0..400 {
        fixture.send_line(0, if is_crossing { "MSET a 1 b 1" } else { "SET a 1" });
        fixture.pass_ms(100);
    }
    let obstacle = guarantee.map(SplitObstacle::Guarantee);
    let obstacle = obstacle.or((is_crossing || has_crossed).then_some(SplitObstacle::Crossing));
    let (_, view) = fixture.leaders().remove(0);
    assert_eq!(view.overgrown.map(|(_, obstacle)| obstacle), obstacle);
    assert_eq!(view.slots.is_none(), obstacle.is_some());
    if obstacle.is_some() {
        fixture.ask_for_groups(1);
    }
    fixture.until(|fixture| fixture.group_count() > 1);
    assert_eq!(fixture.run_line(2, "EXISTS key0 key7 key19"), Reply::Integer(3));
}

/// One leader has all the work. Its group is split once another node could take some, and again only after a rest.
pub(crate) fn a_busy_leader_shares_its_work(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    fixture.run_line(0, "SET key value");
    fixture.read_for(70, 2, 40);
    assert_eq!(fixture.group_count(), 1, "no node is idle");
    fixture.read_for(55, 2, 0);
    assert_eq!(fixture.group_count(), 1, "a minute has not passed");
    fixture.read_for(20, 2, 0);
    assert_eq!(fixture.group_count(), 2);
    let led = fixture.read_for(130, 2, 0);
    assert_eq!(fixture.group_count(), 2, "the bucket rests");
    let all = led.iter().sum::<usize>();
    assert!(led.iter().all(|led| 100 * led < 65 * all), "{led:?}");
}

/// The load is too much for three nodes. The bucket spreads over them, the autoscaler adds two, and these get work too.
pub(crate) fn the_nodes_that_the_autoscaler_adds_get_work(seed: u64) {
    let mut fixture = Fixture::with_default_bucket_on(3, seed);
    fixture.run_line(0, "SET key value");
    let times = Times {
        grow_after_ms: 6_000,
        rest_ms: 10_000,
        ..Times::default()
    };
    let mut autoscaler = Autoscaler::new(Limits {
        times,
        ..Limits::new(3, NODES)
    });
    let mut shares = [0; NODES];
    for _ in 0..20 {
        shares = [0; NODES];
        for _ in 0..20 {
            fixture.nodes_mut().for_each(|node| node.set_split_rest_ms(10_000));
            autoscaler.check(&mut fixture);
            (shares.iter_mut().zip(fixture.read_for(1, 4, 0))).for_each(|(sum, count)| *sum += count);
        }
        let all: usize = shares.iter().sum();
        if shares.iter().all(|led| (all / 12..all / 3).contains(led)) {
            return;
        }
    }
    panic!("the nodes lead {shares:?} reads in {} groups", fixture.group_count());
}

fn element(number: usize) -> String {
    format!("{number:0100}")
}

impl Fixture {
    /// Writes a long list to this key, and as many bytes to other keys. Copies of them will take many steps.
    fn fill_with_list(&mut self, key: &str) -> Vec<String> {
        self.set_page_records_max(2);
        let list = Vec::from_iter((0..1_500).map(element));
        self.run_line(0, &format!("RPUSH {key} {}", list.join(" ")));
        for number in 0..40 {
            self.run_line(0, &format!("SET key{number} {number:04000}"));
        }
        list
    }

    fn set_page_records_max(&mut self, records: u32) {
        for host in &mut self.world.hosts {
            host.disk.page_records_max = records;
        }
    }

    /// Checks that the list is whole, and that one group has all its records.
    fn check_list(&mut self, key: &str, list: Vec<String>) {
        self.set_page_records_max(u32::MAX);
        self.pass_ms(10_000);
        let transactions = self.node(1).stats().transactions;
        let due = list.into_iter().map(|element| Reply::Bulk(element.into()));
        assert!(self.run_line(1, &format!("LRANGE {key} 0 -1")) == Reply::Array(due.collect()));
        assert_eq!(self.node(1).stats().transactions, transactions);
    }
}

/// A long list that was renamed to another slot is changed at both ends, all through the first split.
pub(crate) fn a_renamed_list_is_written_while_it_moves(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    let mut list = fixture.fill_with_list("a");
    fixture.run_line(0, "RENAME a b");
    fixture.ask_for_groups(2);
    let mut round = 0;
    while fixture.group_count() == 1 {
        assert!(round < 1_500, "the split does not end");
        let new = element(list.len());
        fixture.run_line(0, &format!("LSET b {round} {new}"));
        fixture.run_line(0, &format!("RPUSH b {new}"));
        list[round] = new.clone();
        list.push(new);
        round += 1;
    }
    fixture.check_list("b", list);
}

/// A split that nobody has asked for is copying slots, when a list that was to stay gets a name in one of them.
pub(crate) fn a_list_is_renamed_during_the_first_split(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    let list = fixture.fill_with_list("b");
    fixture.nodes_mut().for_each(|node| node.set_group_bytes_max(300_000));
    let is_copying = |(_, view): &(usize, GroupView)| view.is_filling && view.proposals > 2 + seed % 4;
    fixture.until(|fixture| fixture.leaders().iter().any(is_copying));
    assert_eq!(fixture.run_line(0, "RENAME b x"), Reply::OK);
    fixture.until(|fixture| fixture.group_count() >= 2);
    fixture.check_list("x", list);
}

/// Pipelines of reads, each of which runs as a transaction, overlap so that some always has a lock on the writer's key.
pub(crate) fn pipelined_readers_let_a_writer_through(seed: u64) {
    let mut fixture = Fixture::with_default_bucket(seed);
    fixture.run_line(0, "MSET a 1 b 1");
    fixture.ask_for_groups(2);
    fixture.until(|fixture| fixture.group_count() == 2);
    fixture.pass_ms(5_000);
    let mut reads = JobBuilder::pipeline();
    ["a", "b"]
        .repeat(60)
        .into_iter()
        .for_each(|key| reads.push(["GET", key]));
    let reads = reads.finish();
    let mut writes = BTreeSet::new();
    for ms in 0..150 {
        (0..NODES).for_each(|host| _ = fixture.send_job(host, reads.clone()));
        if ms == 20 {
            writes.extend(["SET a 2", "SET b 2"].map(|line| fixture.send_line(0, line)));
        }
        fixture.pass_ms(1);
    }
    assert!(fixture.node(0).stats().transactions > 100);
    assert!(writes.into_iter().all(|write| fixture.reply_to(write).is_some()));
}
