//! A command's session with a cluster: requests with failover and retries, and the API's documents.

pub(crate) mod buckets;
pub(crate) mod dynamodb;
pub(crate) mod findings;
pub(crate) mod global_args;
pub(crate) mod members;
pub(crate) mod namesakes;
pub(crate) mod pages;
pub(crate) mod signals;
pub(crate) mod workers;

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;
use torc_frontends::http::api::{BucketGroupView, ClusterView};
use torc_host::http_client::Answer;

use crate::client::address::Search;
use crate::client::failover::Nodes;
use crate::client::{paths, wrong_port};
use crate::failure::{self, Failure, Intent};
use crate::terminal::{note, print_line};

/// How long a bulk operation keeps retrying a request that failed temporarily.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);

/// A command's view of the node.
pub struct Session {
    pub nodes: Nodes,
    /// How to look for a node on this machine again. It is kept only while no node was named and none has answered, so
    /// that a command never turns to another cluster midway.
    pub search: Option<Search>,
    /// Answer in JSON.
    pub json: bool,
    /// The last reason that [`Self::announce_wait`] has printed.
    announced: String,
}

impl Session {
    pub fn new(nodes: Nodes, json: bool) -> Self {
        Self {
            nodes,
            search: None,
            json,
            announced: String::new(),
        }
    }

    /// A request whose answer has to be one of the expected statuses.
    pub fn call(
        &mut self,
        intent: Intent,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: Bytes,
        expected: &[u16],
    ) -> Result<Answer, Failure> {
        let answer = self.nodes.call(intent, &method, target, headers, &body, expected);
        // A secured node opens its port before its admin socket, where no key is needed. So after a demand for a key
        // the search goes on, and may find that socket.
        let wants_key = answer
            .as_ref()
            .is_err_and(|why| why.error["error"] == "unauthenticated");
        self.search = if wants_key || !self.nodes.has_answered() {
            self.search
        } else {
            None
        };
        answer
    }

    /// For commands that wait: true if another attempt may succeed, because the node may be starting or restarting. A
    /// node that was not named is looked for again, since its port or its socket may have appeared meanwhile.
    pub fn may_come_up(&mut self, failure: &Failure) -> bool {
        if let Some(search) = self.search
            && search.run(true) != *self.nodes.endpoint()
            && let Ok(nodes) = Nodes::new(vec![search.run(self.json)], self.nodes.credentials(), self.json)
        {
            self.nodes = nodes;
            return true;
        }
        failure.is_inconclusive() && (self.nodes.has_answered() || !wrong_port::is_suspected(failure))
    }

    /// For commands that wait: names the address that can't be reached, once, since it may be mistyped.
    pub fn announce_wait(&mut self, failure: &Failure) {
        if !self.json && failure.error["error"] == "unreachable" && self.announced != failure.message() {
            self.announced = failure.message().to_owned();
            note(&format!("waiting: {}", self.announced));
        }
    }

    /// One more connection to the same nodes.
    pub fn another(&self) -> Result<Self, Failure> {
        let nodes = self.nodes.another();
        let nodes = nodes.map_err(|error| Failure::local("no_connection", error.to_string()))?;
        Ok(Self::new(nodes, self.json))
    }

    /// Runs idempotent work, and retries it on temporary failures.
    pub fn with_retries<T>(&mut self, mut work: impl FnMut(&mut Self) -> Result<T, Failure>) -> Result<T, Failure> {
        let began = Instant::now();
        failure::retry(
            || work(self),
            |failure| (failure.is_temporary() || failure.is_lost()) && began.elapsed() < RETRY_TIME_MAX,
        )
    }

    /// Fails if the address is another port than a node's HTTP port, or if the bucket is missing. Any
    /// other failure is left for the work that follows.
    pub fn preflight(&mut self, bucket: Option<&str>) -> Result<(), Failure> {
        let target = bucket.map_or_else(|| "/healthz".into(), paths::bucket_path);
        match self.call(Intent::Read, Method::GET, &target, &[], Bytes::new(), &[200]) {
            Err(why) if wrong_port::is_suspected(&why) || why.error["error"] == "no_such_bucket" => Err(why),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub fn cluster(&mut self) -> Result<ClusterView, Failure> {
        self.read("/v1/cluster")
    }

    /// The cluster, for commands that can do without it: `None` if the user lacks the grant `monitor`.
    pub fn cluster_if_granted(&mut self) -> Result<Option<ClusterView>, Failure> {
        match self.cluster() {
            Err(why) if why.error["error"] == "forbidden" => Ok(None),
            cluster => cluster.map(Some),
        }
    }

    /// The Raft groups of a bucket as the node sees them; none unless the bucket is consistent and the user has the
    /// grant `monitor`.
    pub fn groups_of(&mut self, bucket: &str) -> Result<Vec<BucketGroupView>, Failure> {
        let groups = self
            .cluster_if_granted()?
            .into_iter()
            .flat_map(|cluster| cluster.groups);
        Ok(groups.filter(|group| group.bucket == bucket).collect())
    }

    /// A GET of one of the API's documents. Unknown fields are dropped, so output for `--json` should come from
    /// `json_of` instead.
    pub fn read<T: DeserializeOwned>(&mut self, target: &str) -> Result<T, Failure> {
        typed(&self.json_of(target)?)
    }

    /// A GET whose answer is JSON.
    pub fn json_of(&mut self, target: &str) -> Result<Value, Failure> {
        let headers = [("accept", "application/json")];
        let answer = self.call(Intent::Read, Method::GET, target, &headers, Bytes::new(), &[200])?;
        json_in(&answer, target)
    }

    /// A request and its answer in JSON; null stands for no body.
    pub fn send(
        &mut self,
        intent: Intent,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Result<Value, Failure> {
        let body = if body.is_null() {
            Bytes::new()
        } else {
            body.to_string().into()
        };
        let answer = self.call(intent, method, target, headers, body, &[200, 201, 204])?;
        if answer.status == 204 {
            Ok(Value::Null)
        } else {
            json_in(&answer, target)
        }
    }

    /// Prints a result, as JSON or as text.
    pub fn tell(&self, json: &Value, words: &str) {
        if self.json {
            print_line(&json.to_string());
        } else {
            print_line(words);
        }
    }
}

pub(crate) fn json_in(answer: &Answer, target: &str) -> Result<Value, Failure> {
    let parsed = serde_json::from_slice(&answer.body);
    parsed.map_err(|error| Failure::local("bad_answer", format!("{target} answered no JSON: {error}")))
}

/// An answer as one of the API's documents.
pub(crate) fn typed<T: DeserializeOwned>(answer: &Value) -> Result<T, Failure> {
    // The parser's error is not shown: it would quote a value, which may be a secret key.
    let unreadable = |_| {
        Failure::local(
            "bad_answer",
            "the node's answer lacks a field; use the torc of its release",
        )
    };
    T::deserialize(answer).map_err(unreadable)
}
