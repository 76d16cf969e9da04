//! The fixture of scenarios with a split bucket, whose keys several Raft groups may share out by hash slot: five nodes,
//! and Redis commands as lines.

use torc_core::base::id::{BucketId, RequestId};
use torc_core::cluster::group_view::GroupView;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::{RedisJob, RedisReplies, Reply};
use torc_txn::Job;

use crate::scenarios::fixture::Fixture;

pub(super) const STRONG: BucketId = BucketId(1);
pub(super) const NODES: usize = 5;

impl Fixture {
    /// The bucket has one group, with `n` replicas.
    pub(super) fn with_split_bucket(seed: u64, n: u8) -> Self {
        let bucket = Bucket {
            groups: 1,
            n,
            ..Bucket::consistent(STRONG, "strong")
        };
        Self::with_partitions(seed, NODES, bucket, 16)
    }

    /// Each group's leader with its view, in the order of their slots.
    pub(super) fn leaders(&self) -> Vec<(usize, GroupView)> {
        let mut leaders = Vec::new();
        for (host, node) in self.world.hosts.iter().enumerate() {
            let views = node.node.iter().flat_map(|node| node.groups());
            let led = views.filter(|view| view.copy.is_some_and(|copy| copy.is_leading));
            leaders.extend(led.map(|view| (host, view)));
        }
        leaders.sort_by_key(|(_, view)| view.slots.map(|slots| slots.first));
        leaders
    }

    /// Sends a Redis command. One that begins with `BL` blocks for ever, and `GET` may be stale.
    pub(super) fn send_line(&mut self, host: usize, line: &str) -> RequestId {
        let call = Call {
            bucket: STRONG,
            job: Job::of(&Vec::from_iter(line.split(' ').map(str::as_bytes))),
            wait_ms: if line.starts_with("BL") { u64::MAX } else { 0 },
            options: Options {
                stale: line.starts_with("GET"),
                ..Options::default()
            },
        };
        self.world.request(host, Command::Call(call)).expect("the host runs")
    }

    /// `None` if the request has failed, or has no outcome yet.
    pub(super) fn reply_to(&self, request: RequestId) -> Option<Reply> {
        match self.outcomes.get(&request)? {
            Outcome::Replies(replies, _) => replies.decode()?.pop(),
            _ => None,
        }
    }

    /// The reply that a host gives within so long.
    pub(super) fn reply_within(&mut self, ms: u64, host: usize, line: &str) -> Option<Reply> {
        let request = self.send_line(host, line);
        self.pass_ms(ms);
        self.reply_to(request)
    }

    #[track_caller]
    pub(super) fn run_line(&mut self, host: usize, line: &str) -> Reply {
        let request = self.send_line(host, line);
        self.until(|fixture| fixture.outcomes.contains_key(&request));
        self.reply_to(request).expect("the group serves")
    }
}
