//! One client: writes, deletes and reads keys that nobody else writes, at any node, and judges every answer by what it
//! knows. Half of the clients ask for `strict` and are owed their own writes at once, the others when all is repaired.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use torc_testkit::client::Client;
use torc_testkit::http::Answer;

use super::known::Known;
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::Standing;
use crate::chaos::options::Options;

/// These keys get most requests. The others lie still for long, so no read or write repairs what a move has lost of
/// them.
const HOT_KEYS: u64 = 50;
const VALUE_BYTES_MAX: u64 = 2_000;
/// How long a key is looked up at the end before the lack of an answer counts as a broken promise.
const LAST_TIME_MAX: Duration = Duration::from_secs(10);
/// Broken promises that are kept in words.
const BROKEN_MAX: usize = 10;
/// Requests that are remembered of each key.
const HISTORY_MAX: usize = 12;

/// A client does not try again after these errors, so no fault may cause them.
const DENIALS: [&str; 3] = ["unauthenticated", "forbidden", "tls_required"];

/// Ends the name of an error if the connection to a node failed that leaves or has left.
pub const AT_LEAVER: &str = ", at a leaver";

/// What happened so far, at all clients.
#[derive(Debug, Default)]
pub struct Totals {
    pub reads: u64,
    pub writes: u64,
    pub sloppy: u64,
    pub siblings: u64,
    /// How long each request took.
    pub times_us: Vec<u32>,
    /// The number of errors of each kind.
    pub errors: BTreeMap<String, u64>,
    /// The broken promises, each with its key's history; not all if there are many.
    pub broken: Vec<String>,
    pub broken_count: u64,
}

/// A key, and its last requests with the seconds at which they began.
#[derive(Clone, Default)]
struct Key {
    known: Known,
    history: VecDeque<(f64, String)>,
}

pub struct Writer {
    number: usize,
    strict: bool,
    /// From one request's beginning to the next.
    period: Duration,
    draw: Draw,
    client: Client,
    cluster: Arc<Cluster>,
    tally: Arc<Mutex<Totals>>,
    keys: Vec<Key>,
}

impl Writer {
    pub fn new(number: usize, options: &Options, cluster: &Arc<Cluster>, tally: &Arc<Mutex<Totals>>) -> Self {
        Self {
            number,
            strict: number.is_multiple_of(2),
            period: Duration::from_secs(options.clients.get() as u64) / options.rate.get(),
            draw: Draw::new(options.seed, 2 + number as u64),
            client: Client::new(),
            cluster: Arc::clone(cluster),
            tally: Arc::clone(tally),
            keys: vec![Key::default(); options.keys.get().div_ceil(options.clients.get())],
        }
    }

    /// Writes every key, and deletes as many as are deleted at any later time.
    pub fn fill(&mut self) {
        for key in 0..self.keys.len() {
            self.write(key, false);
            if key % 5 == 0 {
                self.write(key, true);
            }
        }
    }

    /// Sends requests until `is_over` is set.
    pub fn work(&mut self, is_over: &AtomicBool) {
        while !is_over.load(Ordering::Relaxed) {
            let began = Instant::now();
            let all = self.keys.len() as u64;
            let among = if self.draw.below(10) == 0 {
                all
            } else {
                HOT_KEYS.min(all)
            };
            let key = self.draw.below(among) as usize;
            match self.draw.below(100) {
                0..50 => drop(self.read(key)),
                50..90 => self.write(key, false),
                _ => self.write(key, true),
            }
            std::thread::sleep(self.period.saturating_sub(began.elapsed()));
        }
    }

    /// Everything is repaired: every key must be answered, and nothing may be missing.
    pub fn check_everything(&mut self) {
        self.strict = true;
        for key in 0..self.keys.len() {
            if let Err(error) = retry_for(LAST_TIME_MAX, || self.read(key).map_err(anyhow::Error::msg)) {
                return self.breaks(key, &format!("unreadable at the end: {error:#}"));
            }
        }
    }

    /// The names of all of this client's keys.
    pub fn names(&self) -> impl Iterator<Item = String> {
        (0..self.keys.len()).map(|key| self.name(key))
    }

    fn name(&self, key: usize) -> String {
        format!("chaos-{}-{key}", self.number)
    }

    fn write(&mut self, key: usize, deletes: bool) {
        let context = self.keys[key].known.context.clone();
        // What was never seen can't be deleted.
        let deletes = deletes && context.is_some();
        let number = self.keys[key].known.next(deletes);
        let header = context.as_deref().map(|context| ("torc-context", context));
        let answer = if deletes {
            self.ask(key, &format!("delete {number}"), |client, url| {
                client.send("DELETE", url, header.as_slice(), "")
            })
        } else {
            let value = format!("{number} {}", "x".repeat(self.draw.below(VALUE_BYTES_MAX) as usize));
            self.ask(key, &format!("put {number}"), |client, url| {
                client.send("PUT", url, header.as_slice(), &value)
            })
        };
        let mut tally = self.tally.lock().expect("no holder panics");
        match answer {
            Ok(answer) => {
                tally.writes += 1;
                tally.sloppy += u64::from(is_sloppy(&answer));
                self.keys[key].known.acknowledged(number, deletes, context_of(&answer));
            }
            Err(error) => *tally.errors.entry(format!("write: {error}")).or_default() += 1,
        }
    }

    fn read(&mut self, key: usize) -> Result<(), String> {
        let answer = self.ask(key, "get", Client::get);
        let mut tally = self.tally.lock().expect("no holder panics");
        let answer = answer.inspect_err(|error| *tally.errors.entry(format!("read: {error}")).or_default() += 1)?;
        let shown = numbers(&answer);
        tally.reads += 1;
        tally.siblings += u64::from(shown.len() > 1);
        drop(tally);
        if self.strict {
            if let Err(broken) = self.keys[key].known.judge(&shown) {
                self.breaks(key, &broken.words());
            }
            self.keys[key].known.shown_strictly(&shown);
        }
        self.keys[key].known.shown(&shown, context_of(&answer));
        Ok(())
    }

    /// Sends a request to any member, and notes it in the key's history. The error is the kind of failure.
    fn ask(
        &mut self,
        key: usize,
        what: &str,
        send: impl FnOnce(&Client, &str) -> Result<Answer, String>,
    ) -> Result<Answer, String> {
        let node = self.draw.one_of(&self.cluster.members());
        let url = node.url(&format!("/v1/kv/default/{}?strict={}", self.name(key), self.strict));
        let at_s = self.cluster.seconds();
        let began = Instant::now();
        let answer = send(&self.client.with_key(self.cluster.access.client_key()), &url).and_then(served);
        let took = began.elapsed();
        let answer = answer.map_err(|error| {
            let is_leaving = error.starts_with("connection:") && node.standing() != Standing::Member;
            error + if is_leaving { AT_LEAVER } else { "" }
        });
        self.tally
            .lock()
            .expect("no holder panics")
            .times_us
            .push(took.as_micros() as u32);
        let outcome = match &answer {
            Ok(answer) if answer.status != 204 => format!("{:?}", numbers(answer)),
            Ok(answer) if is_sloppy(answer) => "acknowledged with fallbacks".to_owned(),
            Ok(_) => "acknowledged".to_owned(),
            Err(error) => error.clone(),
        };
        let is_denied = answer.as_ref().is_err_and(|error| DENIALS.contains(&error.as_str()));
        let strict = if self.strict { "strict " } else { "" };
        let history = &mut self.keys[key].history;
        history.push_back((
            at_s,
            format!("  {strict}{what} at {}, {took:.0?}: {outcome}", node.name),
        ));
        history.drain(..history.len().saturating_sub(HISTORY_MAX));
        if is_denied {
            self.breaks(key, "a request was denied that its client may make");
        }
        answer
    }

    /// Tells a broken promise: the key's last requests among the faults of that time, and what its replicas hold now.
    fn breaks(&self, key: usize, what: &str) {
        let mut tally = self.tally.lock().expect("no holder panics");
        tally.broken_count += 1;
        if tally.broken.len() == BROKEN_MAX {
            return;
        }
        let name = self.name(key);
        let mut lines = Vec::from(self.keys[key].history.clone());
        lines.extend(self.cluster.diary_since(lines[0].0));
        lines.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut words = format!("{name}: {what}\n");
        words.extend(lines.iter().map(|(at_s, line)| format!("{at_s:>10.3} s  {line}\n")));
        for replica in self
            .cluster
            .replicas(&self.cluster.client(), "default", &name)
            .unwrap_or_default()
        {
            let replica: String = replica.to_string().chars().take(400).collect();
            words.push_str(&format!("         now  {replica}\n"));
        }
        eprint!("chaos: BROKEN: {words}");
        tally.broken.push(words);
    }
}

/// The answer, if the request was carried out.
fn served(answer: Answer) -> Result<Answer, String> {
    let body = answer.json_or_null();
    let error = body["error"]
        .as_str()
        .map_or_else(|| format!("status {}", answer.status), str::to_owned);
    match answer.status {
        200 | 204 | 300 => Ok(answer),
        404 if error == "not_found" => Ok(answer),
        500.. if body["outcome"] != "not_applied" => Err(format!("{error} (unknown)")),
        _ => Err(error),
    }
}

fn context_of(answer: &Answer) -> Option<String> {
    answer.header("torc-context").map(str::to_owned)
}

/// True if fallbacks have taken the write in place of replicas.
fn is_sloppy(answer: &Answer) -> bool {
    answer.header("torc-sloppy") == Some("true")
}

/// The numbers of all values that an answer shows: the text itself, or JSON with all siblings in base64.
fn numbers(answer: &Answer) -> Vec<u64> {
    let number = |text: &str| text.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(0);
    match answer.status {
        200 => vec![number(&answer.text())],
        300 => {
            let body = answer.json_or_null();
            let siblings = body["siblings"].as_array().cloned().unwrap_or_default();
            let values = siblings
                .iter()
                .map(|sibling| sibling["value"].as_str().unwrap_or_default().to_owned());
            values.map(|value| number(&from_base64(&value))).collect()
        }
        _ => Vec::new(),
    }
}

fn from_base64(text: &str) -> String {
    let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

pub fn all_at_once(writers: &mut [Writer], work: fn(&mut Writer)) {
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(move || work(writer));
        }
    });
}

/// Runs the clients and `beside` for as long as `task` takes.
pub fn under_load<T>(writers: &mut [Writer], beside: impl FnOnce(&AtomicBool) + Send, task: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(|| writer.work(&is_over));
        }
        scope.spawn(|| beside(&is_over));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(task));
        is_over.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_are_read_from_json() {
        let answer = Answer {
            status: 300,
            headers: Vec::new(),
            body: r#"{"siblings":[{"value":"MTIgeHh4"},{"value":"NyB4"}]}"#.into(),
        };
        assert_eq!(numbers(&answer), [12, 7]);
    }
}
