//! The fixture of scenarios with a follower: its link to the simulated nodes. Source and target are two names in one
//! cluster.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Outcome};
use torc_redis::{RedisJob, RedisReplies, Reply};
use torc_txn::Job;
use torc_txn::follow::{Event, Follower, Link, Side, Step};

use crate::scenarios::fixture::Fixture;
use crate::scenarios::split_bucket::NODES;

/// What happens to a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Answered,
    /// The step takes effect, and the follower sees a failure.
    AnswerLost,
    /// The step is not sent, and the follower sees a failure.
    Held,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Failed;

/// Decides each step's fate. A hook is called before each step, with the step's number and name.
type Hook<'a> = &'a mut dyn FnMut(&mut Fixture, usize, &str, &Step) -> Fate;

pub(super) struct SimLink<'a> {
    fixture: &'a mut Fixture,
    names: [&'a str; 2],
    hook: Hook<'a>,
    steps: usize,
    /// The command is cancelled once its standby has been current so often.
    rounds_left: usize,
}

impl Fixture {
    /// Runs a command from the first name to the second.
    pub(super) fn command<T>(
        &mut self,
        names: [&str; 2],
        mut hook: impl FnMut(&mut Self, usize, &str, &Step) -> Fate,
        run: impl FnOnce(&mut Follower<'_, SimLink<'_>>) -> T,
    ) -> T {
        run(&mut Follower::new(&mut SimLink {
            fixture: self,
            names,
            hook: &mut hook,
            steps: 0,
            rounds_left: 2,
        }))
    }

    fn running_host(&self) -> usize {
        let first = (self.world.now_us / 1_000) as usize;
        let mut hosts = (first..first + NODES).map(|host| host % NODES);
        (hosts.find(|host| self.world.hosts[*host].node.is_some())).expect("one runs")
    }

    pub(super) fn id_of(&self, name: &str) -> BucketId {
        self.cluster().bucket_named(name).expect("the bucket exists").id
    }

    pub(super) fn send_to(&mut self, bucket: BucketId, job: Job, wait_ms: u64) -> RequestId {
        let call = Call {
            bucket,
            job,
            wait_ms,
            options: Options::default(),
        };
        let host = self.running_host();
        self.world.request(host, Command::Call(call)).expect("the host runs")
    }

    pub(super) fn await_outcome(&mut self, request: RequestId) -> Outcome {
        self.until(|fixture| fixture.outcomes.contains_key(&request));
        self.outcomes.remove(&request).expect("it was waited for")
    }

    #[track_caller]
    pub(super) fn line_in(&mut self, name: &str, line: &str) -> Reply {
        let request = self.send_to(self.id_of(name), job_of(line), 0);
        match self.await_outcome(request) {
            Outcome::Replies(replies, _) => replies.decode().and_then(|mut all| all.pop()).expect("it has a reply"),
            other => panic!("{line}: {other:?}"),
        }
    }

    /// Does a step as a node's API does, and repeats a call until it is answered.
    pub(super) fn take(&mut self, name: &str, step: &Step) -> Result<Bytes, Failed> {
        let Step::Call { bucket, job, .. } = step else {
            while let Some(command) = self.cluster().to_take(name, step).map_err(|_| Failed)? {
                self.propose(|_| command);
            }
            return Ok(self.cluster().find(name).encode());
        };
        for _ in 0..10 {
            let request = self.send_to(BucketId(*bucket), Job::from_bytes(job.clone()).expect("it is a job"), 0);
            match self.await_outcome(request) {
                Outcome::Replies(replies, _) => return Ok(replies.0),
                Outcome::Failed(failure) if failure.cause == Cause::NoSuchBucket => break,
                _ => {}
            }
        }
        Err(Failed)
    }
}

pub(super) fn job_of(line: &str) -> Job {
    Job::of(&Vec::from_iter(line.split(' ').map(str::as_bytes)))
}

impl Link for SimLink<'_> {
    type Error = Failed;

    fn ask(&mut self, side: Side, step: &Step) -> Result<Bytes, Failed> {
        let name = self.names[usize::from(side == Side::Target)];
        self.steps += 1;
        assert!(self.steps < 2_000, "the command does not end");
        match (self.hook)(self.fixture, self.steps, name, step) {
            Fate::Answered => self.fixture.take(name, step),
            Fate::AnswerLost => self.fixture.take(name, step).and(Err(Failed)),
            Fate::Held => Err(Failed),
        }
    }

    fn now_ms(&self) -> u64 {
        self.fixture.world.now_us / 1_000
    }

    fn sleep(&mut self, ms: u64) {
        self.fixture.pass_ms(ms);
    }

    /// Time passes between any two calls of this.
    fn random(&mut self) -> u64 {
        self.fixture.world.now_us
    }

    fn report(&mut self, event: Event) {
        self.rounds_left -= usize::from(matches!(event, Event::Current { .. }));
    }

    fn is_cancelled(&self) -> bool {
        self.rounds_left == 0
    }
}
