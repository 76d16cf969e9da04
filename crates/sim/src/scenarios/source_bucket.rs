//! The fixture of scenarios with a follower: a source bucket, its copy, and their clients.

use bytes::Bytes;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::model::outcome::Outcome as Answer;
use torc_redis::Reply;
use torc_redis::operations::{self, Operation};
use torc_txn::Job;
use torc_txn::follow::{Call, Step, Stop};
use torc_txn::kv::{Value, Write, Written};

use crate::scenarios::fixture::Fixture;
use crate::scenarios::follower_link::Fate;
use crate::scenarios::split_bucket::{NODES, STRONG};
use crate::setup::releases::ReleasePlan;

pub(super) const SOURCE: &str = "strong";
pub(super) const COPY: &str = "standby";
pub(super) const NAMES: [&str; 2] = [SOURCE, COPY];

pub(super) fn undisturbed(_: &mut Fixture, _: usize, _: &str, _: &Step) -> Fate {
    Fate::Answered
}

pub(super) fn call_in(step: &Step) -> Option<Call> {
    let Step::Call { job, .. } = step else { return None };
    Call::of(&Job::from_bytes(job.clone())?)
}

pub(super) fn is_refusal(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with(b"READONLY"))
}

impl Fixture {
    /// By the seed, the bucket has three groups, or one that can split, or no slots.
    pub(super) fn with_source(seed: u64) -> Self {
        if seed % 3 == 2 {
            return Self::with_setup(seed, NODES, Bucket::consistent(STRONG, SOURCE), |setup| {
                setup.partitions = 16;
                setup.releases = ReleasePlan::PRESENT;
            });
        }
        let mut fixture = Self::with_default_bucket(seed);
        fixture.line_in(SOURCE, "DBSIZE");
        if seed.is_multiple_of(3) {
            fixture.split(SOURCE, 3);
        }
        fixture
    }

    pub(super) fn split(&mut self, name: &str, groups: u16) {
        let id = self.id_of(name);
        let old = self.cluster().bucket_named(name).expect("the bucket exists").clone();
        let command = self.cluster().to_adjust(Bucket { groups, ..old }, Wanted::Copies(3));
        self.decide(|_| command);
        let serving = |fixture: &Self| fixture.cluster().groups_of(id).filter(|(_, it)| it.is_serving).count();
        self.until(|fixture| serving(fixture) == usize::from(groups));
    }

    /// Each key with its value and whether it has a ttl, and the count of keys.
    pub(super) fn contents(&mut self, name: &str) -> (Vec<(String, Reply, bool)>, Reply) {
        let Reply::Array(keys) = self.line_in(name, "KEYS *") else {
            panic!("{name} lists no keys");
        };
        let mut keys = Vec::from_iter(keys.iter().map(text_of));
        keys.sort();
        let with_value = |key: String| {
            let has_ttl = self.line_in(name, &format!("TTL {key}")) != Reply::Integer(-1);
            let line = match text_of(&self.line_in(name, &format!("TYPE {key}"))).as_str() {
                "hash" => format!("HGETALL {key}"),
                "list" => format!("LRANGE {key} 0 -1"),
                "zset" => format!("ZRANGE {key} 0 -1 WITHSCORES"),
                _ => format!("GET {key}"),
            };
            (key, self.line_in(name, &line), has_ttl)
        };
        (keys.into_iter().map(with_value).collect(), self.line_in(name, "DBSIZE"))
    }

    pub(super) fn follow(&mut self, names: [&str; 2]) {
        assert_eq!(self.command(names, undisturbed, |it| it.follow()), Stop::Cancelled);
    }

    pub(super) fn switch(&mut self, names: [&str; 2]) {
        self.command(names, undisturbed, |it| it.switch())
            .expect("nothing fails");
    }

    pub(super) fn put_once(&mut self, name: &str, id: &str) -> Written {
        let write = Write {
            key: b"once",
            request_id: id.as_bytes(),
            ..Write::default()
        };
        let value = Value {
            data: &"value".into(),
            content_type: &Bytes::new(),
            ttl_ms: 0,
        };
        let request = self.send_to(self.id_of(name), Operation::Put(write, value).job(), 0);
        let Answer::Replies(replies, _) = self.await_outcome(request) else {
            panic!("the put has failed");
        };
        operations::result(&replies).and_then(Result::ok).expect("it is done")
    }
}

pub(super) fn text_of(reply: &Reply) -> String {
    match reply {
        Reply::Bulk(text) | Reply::Status(text) => String::from_utf8_lossy(text).into_owned(),
        other => panic!("{other:?} is no text"),
    }
}

pub(super) fn number_of(reply: Reply) -> i64 {
    let Reply::Integer(number) = reply else {
        panic!("{reply:?} is no number");
    };
    number
}
