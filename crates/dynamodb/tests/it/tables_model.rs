//! Random writes, backfills, drops, aborts and changes of leader, checked against a map of items.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, prop_oneof, proptest};
use serde_json::{Value, json};

use crate::harness::{CALLER, Db};
use crate::tables::{definitions, describe, index, orders, table, with};
use crate::tables_sweep::{EXPIRIES, names_under, remaining_records, ttl, wait};

/// The attributes that may become the key of an index, or the TTL attribute.
const DATES: [&str; 2] = ["one", "two"];

#[derive(Clone, Debug)]
enum Event {
    /// Each date is absent (0), a string (1), or so many times ten seconds from now.
    Put(u8, [u8; 2]),
    Delete(u8),
    ToggleIndex(usize),
    ToggleTtl(usize),
    Recreate,
    Sweep,
    /// The next job, of a client or the sweep, ends after so many steps.
    Abort(usize),
    ChangeLeader,
    Pass(u64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        16 => (0..16_u8, [0..8_u8, 0..8_u8]).prop_map(|(id, dates)| Event::Put(id, dates)),
        3 => (0..16_u8).prop_map(Event::Delete),
        3 => (0..2_usize).prop_map(Event::ToggleIndex),
        3 => (0..2_usize).prop_map(Event::ToggleTtl),
        1 => Just(Event::Recreate),
        12 => Just(Event::Sweep),
        5 => (0..12_usize).prop_map(Event::Abort),
        2 => Just(Event::ChangeLeader),
        4 => (0..15_000_u64).prop_map(Event::Pass),
    ]
}

#[derive(Default)]
struct Run {
    db: Db,
    items: BTreeMap<String, Value>,
    indexes: BTreeSet<&'static str>,
    ttl: Option<&'static str>,
}

fn date(item: &Value, attribute: &str) -> Option<u64> {
    item[attribute]["N"].as_str()?.parse().ok()
}

impl Run {
    /// Sends a request; false if it was refused or aborted.
    fn send(&mut self, operation: &str, request: Value) -> bool {
        // A call that is aborted before it has looked for its stored answer gets no reply at all.
        self.db.bucket.0.abort_after = self.db.bucket.0.abort_after.map(|steps| steps + 2);
        self.db.send(operation, &request, &CALLER).0 == 200
    }

    fn now(&self) -> u64 {
        self.db.bucket.0.context.wall_ms / 1_000
    }

    fn is_expired(&self, item: &Value) -> bool {
        self.ttl
            .and_then(|ttl| date(item, ttl))
            .is_some_and(|date| date <= self.now())
    }

    fn scan(&mut self, index: Option<&str>) -> BTreeMap<String, Value> {
        let page = self.db.ok("Scan", orders(json!({"IndexName": index})));
        let items = page["Items"].as_array().unwrap();
        let by_id = |item: &Value| (item["id"]["S"].as_str().unwrap().to_owned(), item.clone());
        let by_id: BTreeMap<_, _> = items.iter().map(by_id).collect();
        assert_eq!(by_id.len(), items.len(), "an item has one entry");
        by_id
    }

    /// Removes from the model the items that the sweep has deleted, all of which must have expired.
    fn follow_expiry(&mut self) {
        let found = self.scan(None);
        for (id, item) in &self.items {
            assert!(
                found.get(id).map_or(self.is_expired(item), |found| found == item),
                "{item}"
            );
        }
        assert!(found.keys().all(|id| self.items.contains_key(id)));
        self.items = found;
    }

    fn put(&mut self, id: u8, dates: [u8; 2]) {
        let mut item = json!({"id": {"S": id.to_string()}});
        for (name, date) in DATES.into_iter().zip(dates) {
            match date {
                0 => {}
                1 => item[name] = json!({"S": "soon"}),
                _ => item[name] = json!({"N": ((self.now() / 10 + u64::from(date) - 2) * 10).to_string()}),
            }
        }
        if self.send("PutItem", orders(json!({"Item": item}))) {
            self.items.insert(id.to_string(), item);
        }
    }

    fn toggle_index(&mut self, name: &'static str) {
        let update = match self.indexes.contains(name) {
            true => json!({"Delete": {"IndexName": name}}),
            false => json!({"Create": index(name, name)}),
        };
        let defined = json!({"AttributeDefinitions": definitions("one:N two:N")});
        let request = with(orders(json!({"GlobalSecondaryIndexUpdates": [update]})), defined);
        if self.send("UpdateTable", request) && !self.indexes.remove(name) {
            self.indexes.insert(name);
        }
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Put(id, dates) => self.put(id, dates),
            Event::Delete(id) => {
                if self.send("DeleteItem", orders(json!({"Key": {"id": {"S": id.to_string()}}}))) {
                    self.items.remove(&id.to_string());
                }
            }
            Event::ToggleIndex(at) => self.toggle_index(DATES[at]),
            Event::ToggleTtl(at) => {
                let name = self.ttl.unwrap_or(DATES[at]);
                if self.send("UpdateTimeToLive", ttl("Orders", name, self.ttl.is_none())) {
                    self.ttl = self.ttl.xor(Some(name));
                }
            }
            Event::Recreate => {
                if self.send("DeleteTable", orders(json!({}))) {
                    self.db.ok("CreateTable", table("Orders"));
                    (self.items, self.indexes, self.ttl) = Default::default();
                }
            }
            Event::Sweep => {
                self.db.bucket.0.sweep_once();
                self.follow_expiry();
            }
            Event::Abort(steps) => self.db.bucket.0.abort_after = Some(steps),
            Event::ChangeLeader => self.db.bucket.0.change_leader(),
            Event::Pass(ms) => self.db.bucket.0.pass(ms),
        }
    }

    /// Lets the sweep finish, and compares all that it keeps with the items.
    fn check(&mut self) {
        self.db.bucket.0.abort_after = None;
        (0..2).for_each(|_| wait(&mut self.db, 500));
        await_backoff(&mut self.db);
        self.follow_expiry();
        assert!(!self.items.values().any(|item| self.is_expired(item)));
        let shown = describe(&mut self.db);
        assert_eq!(shown["ItemCount"], self.items.len());
        let indexes = shown["GlobalSecondaryIndexes"].as_array().cloned().unwrap_or_default();
        assert_eq!(indexes.len(), self.indexes.len());
        for index in indexes {
            let name = index["IndexName"].as_str().unwrap();
            let mut filtered = self.items.clone();
            filtered.retain(|_, item| date(item, name).is_some());
            assert_eq!(self.scan(Some(name)), filtered, "the index equals a filtered scan");
            assert_eq!(index["ItemCount"], filtered.len());
        }
        let dated = self.items.values().filter_map(|item| date(item, self.ttl?));
        assert_eq!(names_under(&self.db, EXPIRIES).len(), dated.count());
    }
}

fn run(events: &[Event], page_records_max: u32, is_dropped_midway: bool) {
    let mut run = Run::default();
    run.db.bucket.0.page_records_max = page_records_max;
    run.db.ok("CreateTable", table("Orders"));
    events.iter().for_each(|event| run.apply(event));
    if !is_dropped_midway {
        run.check();
    }
    run.db.bucket.0.abort_after = None;
    run.db.ok("DeleteTable", orders(json!({})));
    wait(&mut run.db, 500);
    await_backoff(&mut run.db);
    assert!(
        remaining_records(&run.db).is_empty(),
        "{:?}",
        remaining_records(&run.db)
    );
}

proptest! {
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn an_index_equals_a_filtered_scan_and_a_dropped_table_leaves_no_record(
        events in vec(event(), 0..120),
        page_records_max in 1..5_u32,
        is_dropped_midway in proptest::bool::weighted(0.2),
    ) {
        run(&events, page_records_max, is_dropped_midway);
    }
}

#[cfg(feature = "mutants")]
#[test]
#[ignore = "needs a build of its own: cargo xtask ci backfill-mutants"]
fn the_planted_bugs_of_backfills_are_caught() {
    use proptest::test_runner::{Config, TestRunner};
    use torc_dynamodb::mutants::{ACTIVE, Mutant};

    for mutant in [Mutant::BackfillSkipsItem, Mutant::BackfillingIndexIgnored] {
        ACTIVE.set(Some(mutant));
        let mut runner = TestRunner::new(Config {
            max_shrink_iters: 0,
            failure_persistence: None,
            ..Config::default()
        });
        let result = runner.run(&vec(event(), 100), |events| {
            run(&events, 2, false);
            Ok(())
        });
        assert!(
            result.is_err_and(|error| error.to_string().contains("filtered scan")),
            "{mutant:?}"
        );
    }
}

/// A task that was aborted several times in a row backs off for up to eight seconds.
fn await_backoff(db: &mut Db) {
    if !db.bucket.0.database().sweep_failures().is_empty() {
        wait(db, 8_000);
    }
}
