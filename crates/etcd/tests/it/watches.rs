//! A hub of watches on one bucket. The simulator runs it under faults; these tests reach its bounds.

use torc_etcd::InMemory;
use torc_etcd::client::{Encoding, Hub, StreamId};
use torc_etcd::protocol::keys::end_of_prefix;
use torc_etcd::protocol::messages::watch::{WatchCreateRequest, WatchResponse, event_kind};

use crate::bucket::{Requests, bytes};

struct Watched {
    bucket: InMemory,
    hub: Hub,
    stream: StreamId,
}

fn from(prefix: &str, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: bytes(prefix),
        range_end: end_of_prefix(prefix.as_bytes()),
        start_revision,
        ..WatchCreateRequest::default()
    }
}

impl Watched {
    fn new() -> Self {
        let mut hub = Hub::after(1);
        let stream = hub.open();
        let bucket = InMemory::default();
        Self { bucket, hub, stream }
    }

    /// Creates a watch, and returns the response to that.
    fn create(&mut self, request: &WatchCreateRequest) -> WatchResponse {
        let summary = self.bucket.summary().unwrap();
        self.hub.create(self.stream, request, &summary);
        self.hub.pop(self.stream).unwrap().decode().unwrap()
    }

    /// Runs the shared job until the hub has all revisions.
    fn follow(&mut self) {
        for _ in 0..200 {
            let reply = self.bucket.run(&self.hub.shared_job()).unwrap();
            self.hub.on_shared(&reply, usize::MAX).unwrap();
        }
    }

    /// Reads all responses while the watches catch up, each with its revision.
    fn read(&mut self) -> Vec<(i64, WatchResponse)> {
        let mut responses = Vec::new();
        loop {
            while let Some(reply) = self.hub.pop(self.stream) {
                responses.push((reply.revision, reply.decode().unwrap()));
            }
            let mut next = self.hub.next_catch_up(self.stream);
            if next.is_none() {
                return responses;
            }
            while let Some(mut catch_up) = next {
                let reply = self.bucket.run(&catch_up.job()).unwrap();
                next = self.hub.on_catch_up(catch_up, &reply).unwrap();
            }
        }
    }

    fn revisions(&mut self) -> Vec<i64> {
        let events = self.read().into_iter().flat_map(|(_, response)| response.events);
        events.map(|event| event.kv.unwrap().mod_revision).collect()
    }
}

#[test]
fn a_client_that_reads_nothing_holds_little_memory_and_misses_nothing() {
    let mut watched = Watched::new();
    watched.create(&from("k", 0));
    (0..100).for_each(|_| _ = watched.bucket.put("k", &"x".repeat(200_000)));
    watched.follow();
    assert!((1 << 20..6 << 20).contains(&watched.hub.shared_bytes()));
    watched.hub.shed(watched.stream);
    assert_eq!(watched.hub.shared_bytes(), 0);
    assert!(watched.hub.next_catch_up(watched.stream).is_none(), "nobody reads");
    assert_eq!(watched.revisions(), Vec::from_iter(2..102));
}

#[test]
fn a_large_revision_comes_in_one_response_or_in_fragments() {
    for (fragment, responses) in [(false, 1), (true, 6)] {
        let mut watched = Watched::new();
        (0..30).for_each(|number| _ = watched.bucket.put(&format!("k{number}"), &"x".repeat(200_000)));
        watched.follow();
        watched.create(&WatchCreateRequest {
            fragment,
            prev_kv: true,
            ..from("k", 0)
        });
        watched.bucket.delete_prefix("k").unwrap();
        watched.follow();
        let all = watched.read();
        assert_eq!(all.len(), responses);
        assert!((all.iter().enumerate()).all(|(at, (_, response))| response.fragment == (at + 1 < responses)));
        let events = Vec::from_iter(all.iter().flat_map(|(_, response)| &response.events));
        assert_eq!(events.len(), 30);
        assert!(
            events
                .iter()
                .all(|event| event.kind == event_kind::DELETE && event.prev_kv.is_some())
        );
    }
}

#[test]
fn a_revision_that_is_too_large_cancels_only_the_watches_that_would_get_it() {
    let mut watched = Watched::new();
    (0..70).for_each(|number| _ = watched.bucket.put(&format!("k{number}"), &"x".repeat(1 << 20)));
    watched.follow();
    let with_values = WatchCreateRequest {
        prev_kv: true,
        ..from("k", 0)
    };
    let ids = [with_values, from("k", 0)].map(|request| watched.create(&request).watch_id);
    let revision = watched.bucket.delete_prefix("k").unwrap().header.unwrap().revision;
    watched.follow();
    let got = watched
        .read()
        .into_iter()
        .map(|(_, it)| (it.watch_id, it.compact_revision, it.events.len()));
    let mut got = Vec::from_iter(got);
    got.sort_unstable();
    assert_eq!(got, [(ids[0], revision + 1, 0), (ids[1], 0, 70)]);
}

#[test]
fn a_watch_from_the_floor_misses_nothing_and_one_below_is_cancelled() {
    let mut watched = Watched::new();
    watched.bucket.put("k", "1");
    let floor = watched.bucket.delete_prefix("k").unwrap().header.unwrap().revision;
    watched.bucket.compact(floor).unwrap();
    watched.bucket.pass(6_000);
    watched.follow();
    assert!(watched.create(&from("k", floor - 1)).created);
    let [(_, cancelled)] = &watched.read()[..] else {
        panic!()
    };
    assert_eq!((cancelled.canceled, cancelled.compact_revision), (true, floor));
    watched.create(&from("k", floor));
    assert_eq!(watched.revisions(), [floor]);
}

#[test]
fn progress_follows_all_earlier_events_and_is_not_told_to_a_watch_of_the_future() {
    let mut watched = Watched::new();
    let first = watched.bucket.put("k", "1");
    watched.follow();
    watched.create(&from("k", first));
    let last = watched.bucket.put("other", "1");
    let summary = watched.bucket.summary().unwrap();
    watched.hub.ask_progress(watched.stream, &summary);
    watched.follow();
    let got = watched
        .read()
        .into_iter()
        .map(|(revision, it)| (revision, it.watch_id, it.events.len()));
    assert_eq!(Vec::from_iter(got), [(last, 0, 1), (last, -1, 0)]);
    watched.create(&from("k", last + 5));
    watched.hub.ask_progress(watched.stream, &summary);
    assert_eq!(watched.read(), []);
}

#[test]
fn a_rescue_cancels_the_watches_that_were_up_to_date() {
    let mut watched = Watched::new();
    watched.create(&from("k", 0));
    watched.bucket.0.context.revision_min = 1_000;
    watched.bucket.0.change_leader();
    watched.follow();
    let [(_, cancelled)] = &watched.read()[..] else {
        panic!()
    };
    assert_eq!(cancelled.compact_revision, 1_001);
}

#[test]
fn watches_share_each_encoding_of_an_event() {
    let mut watched = Watched::new();
    for _ in 0..10 {
        watched.create(&from("k", 0));
    }
    watched.bucket.put("k", &"x".repeat(10_000));
    let reply = watched.bucket.run(&watched.hub.shared_job()).unwrap();
    watched.hub.on_shared(&reply, 15_000).unwrap();
    assert!((10_000..11_000).contains(&watched.hub.shared_bytes()));
    let as_json = [(); 5].map(|()| watched.hub.pop_encoded(watched.stream, Encoding::Json).unwrap());
    assert!(as_json[4].events[0].starts_with(b",{"));
    assert_eq!(watched.revisions(), [2; 5]);
    assert!((13_000..14_000).contains(&watched.hub.shared_bytes()));
    drop(as_json);
    assert_eq!(watched.hub.shared_bytes(), 0);
}

#[test]
fn a_progress_request_is_answered_although_later_ones_have_come() {
    let mut watched = Watched::new();
    watched.create(&from("k", 0));
    watched.bucket.put("other", "1");
    watched
        .hub
        .ask_progress(watched.stream, &watched.bucket.summary().unwrap());
    let late_reply = watched.bucket.run(&watched.hub.shared_job()).unwrap();
    watched.bucket.put("other", "2");
    watched
        .hub
        .ask_progress(watched.stream, &watched.bucket.summary().unwrap());
    watched.hub.on_shared(&late_reply, usize::MAX).unwrap();
    watched.follow();
    assert_eq!(
        Vec::from_iter(watched.read().iter().map(|(revision, _)| *revision)),
        [2, 3]
    );
}

#[test]
fn the_events_at_the_floor_have_no_previous_values() {
    let mut watched = Watched::new();
    let [_, floor, _] = ["1", "2", "3"].map(|value| watched.bucket.put("k", value));
    watched.bucket.compact(floor).unwrap();
    watched.follow();
    watched.create(&WatchCreateRequest {
        prev_kv: true,
        ..from("k", floor)
    });
    let events = watched.read().into_iter().flat_map(|(_, response)| response.events);
    assert_eq!(
        Vec::from_iter(events.map(|event| event.prev_kv.is_some())),
        [false, true]
    );
}

#[test]
fn watches_that_resume_share_the_scans_of_other_keys() {
    let mut watched = Watched::new();
    watched.bucket.fill("busy", 5_000, "");
    let revisions = Vec::from_iter((0..100).map(|number| watched.bucket.put(&format!("quiet{number:03}"), "")));
    watched.bucket.fill("busy", 5_000, "");
    watched.follow();
    for number in 0..100 {
        watched.create(&from(&format!("quiet{number:03}"), 2 + number % 5));
    }
    let reads = watched.bucket.0.reads;
    let mut seen = watched.revisions();
    seen.sort_unstable();
    assert_eq!(seen, revisions);
    let reads = watched.bucket.0.reads - reads;
    assert!(reads < 600, "{reads} reads");
}
