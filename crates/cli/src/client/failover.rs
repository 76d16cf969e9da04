//! Client-side failover: a command stays with one node until that fails, then moves to the next. A request is retried
//! only if it is a read, or is known to have had no effect.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use torc_host::http_client::{Answer, Credentials, Endpoint};

use super::{Client, EVENT_TIME_MAX, denial, wrong_port};
use crate::failure::{CallError, FAILED, Failure, Intent};
use crate::terminal::note;

/// One connection to one of several nodes.
pub struct Nodes {
    list: Arc<List>,
    client: Client,
    has_answered: bool,
}

/// What all connections of a command share, so that they find a dead node only once.
struct List {
    addresses: Vec<Endpoint>,
    /// The index in `addresses` of the node that is asked first.
    current: AtomicUsize,
    /// Prints no notes, because standard error is for JSON alone.
    is_quiet: bool,
}

impl Nodes {
    /// Begins with the first of the addresses, of which there must be one.
    pub fn new(addresses: Vec<Endpoint>, credentials: &Credentials, is_quiet: bool) -> io::Result<Self> {
        let client = Client::new(&addresses[0], credentials)?;
        let list = Arc::new(List {
            addresses,
            current: AtomicUsize::new(0),
            is_quiet,
        });
        Ok(Self {
            list,
            client,
            has_answered: false,
        })
    }

    /// Makes another client that shares the list of nodes.
    pub fn another(&self) -> io::Result<Self> {
        Ok(Self {
            list: Arc::clone(&self.list),
            client: Client::new(self.endpoint(), self.credentials())?,
            has_answered: self.has_answered,
        })
    }

    pub fn all(&self) -> &[Endpoint] {
        &self.list.addresses
    }

    /// The node that was asked last.
    pub fn endpoint(&self) -> &Endpoint {
        self.client.endpoint()
    }

    pub fn credentials(&self) -> &Credentials {
        self.client.credentials()
    }

    /// True if the address has proved to be a node's HTTP port.
    pub fn has_answered(&self) -> bool {
        self.has_answered
    }

    /// Shortens the wait for answers to about `time`, so that a node that hangs does not hold a command far beyond its
    /// own deadline.
    pub fn give_up_within(&mut self, time: Duration) {
        self.client.give_up_within(time);
    }

    /// Asks each node at most once, until an answer has one of the expected statuses or another node would not help.
    pub fn call(
        &mut self,
        intent: Intent,
        method: &Method,
        target: &str,
        headers: &[(&str, &str)],
        body: &Bytes,
        expected: &[u16],
    ) -> Result<Answer, Failure> {
        let count = self.list.addresses.len();
        let first = self.list.current.load(Ordering::Relaxed);
        let mut refusal = None;
        let mut silences = Vec::new();
        for at in (first..count).chain(0..first) {
            self.client.turn_to(&self.list.addresses[at], count > 1);
            let answer = self.client.call(method.clone(), target, headers, body.clone());
            self.has_answered |= answer.is_ok();
            let (failure, may_repeat) = match answer {
                Ok(answer) if expected.contains(&answer.status) => return Ok(answer),
                // The node is starting, stopping, or cut off from the others.
                Ok(answer) if answer.status == 503 => {
                    let failure = Failure::answered(&answer);
                    if intent != Intent::Read && failure.code != FAILED {
                        return Err(failure);
                    }
                    self.pass_over(at, failure.message());
                    refusal.get_or_insert(failure);
                    continue;
                }
                Ok(answer) => {
                    return Err(denial::with_advice(
                        Failure::answered(&answer),
                        self.endpoint(),
                        self.credentials(),
                    ));
                }
                Err(CallError::Barred { error, why }) => {
                    self.pass_over(at, &format!("{error} at {}", self.endpoint()));
                    refusal.get_or_insert(Failure::local(error, why));
                    continue;
                }
                Err(CallError::NotSent(why)) => (Failure::local("unreachable", why), true),
                Err(lost) => (Failure::unanswered(lost, intent), intent == Intent::Read),
            };
            self.pass_over(at, failure.message());
            if !may_repeat {
                return Err(failure);
            }
            silences.push(failure);
        }
        Err(refusal.unwrap_or_else(|| none_answered(&silences, self.endpoint())))
    }

    /// The next line of the event stream (a watch) that the last call has opened.
    pub fn next_line(&mut self) -> Result<String, Failure> {
        let began = Instant::now();
        self.client.next_line().ok_or_else(|| {
            let why = match began.elapsed() < EVENT_TIME_MAX {
                true => "has ended the watch".into(),
                false => format!("has sent nothing for {} s", EVENT_TIME_MAX.as_secs()),
            };
            Failure::local("connection_lost", format!("{} {why}", self.endpoint()))
        })
    }

    /// Makes all of the command's connections go on with the node after the one at index `at`.
    fn pass_over(&self, at: usize, why: &str) {
        let List { addresses, current, .. } = &*self.list;
        let next = (at + 1) % addresses.len();
        let is_news = current.compare_exchange(at, next, Ordering::Relaxed, Ordering::Relaxed) == Ok(at);
        // No note on wrapping around to the first node: that is either the final failure, which has its own message, or
        // a retry.
        if is_news && next > 0 && !self.list.is_quiet {
            note(&format!("torc: going on with {}: {why}", addresses[next]));
        }
    }
}

fn none_answered(silences: &[Failure], last: &Endpoint) -> Failure {
    let reasons = Vec::from_iter(silences.iter().map(Failure::message)).join("; ");
    if silences.iter().any(|failure| failure.error["error"] != "unreachable") {
        return Failure::local("connection_lost", reasons);
    }
    let failure = Failure::unanswered(CallError::NotSent(reasons), Intent::Read);
    let is_closed = silences
        .last()
        .is_some_and(|why| why.message().starts_with("cannot connect"));
    let address = if is_closed { last.address() } else { None };
    match address.and_then(wrong_port::of_refusal) {
        Some(advice) => failure.with_advice(&advice),
        None => failure,
    }
}
