//! Clients that send deep pipelines over scattered keys, in a bucket of either order. Each pipeline has keys of its
//! own, to which its commands append their numbers. Meanwhile an observer reads all keys at once, again and again.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde_json::Value;

use super::ordering::{Command, Order, Outcome, Pipeline, View, entry};
use super::{Bank, PAUSE, READ_TIME_MAX};
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::connection::{Connection, REFUSALS};

/// The keys that single commands use. Each `MSET` has two more.
const KEYS: usize = 16;
const DEPTH_MIN: u64 = 20;
const DEPTH_MAX: u64 = 200;
const POLL_EVERY: Duration = Duration::from_millis(3);
const APPEND_AND_READ: &str =
    "redis.call('APPEND', KEYS[tonumber(ARGV[1])], ARGV[2]) return redis.call('MGET', unpack(KEYS))";

/// A pipeline that was sent, and is yet to be judged.
pub(super) struct Sent {
    keys: Vec<String>,
    pipeline: Pipeline,
}

impl Bank<'_> {
    pub(super) fn send_pipelines(&self, client: u64, order: Order, seed: u64, is_over: &AtomicBool) {
        let mut draw = Draw::new(seed, u64::MAX / 4 - client);
        for round in (0_u64..).take_while(|_| !is_over.load(Relaxed)) {
            std::thread::sleep(10 * PAUSE);
            let mut open = || Connection::open_in(draw.one_of(&self.cluster.members()), order.bucket());
            let (Ok(mut writer), Ok(mut observer)) = (open(), open()) else {
                continue;
            };
            let (keys, commands) = drawn(&format!("pipe-{client}-{round}"), &mut draw);
            let is_answered = AtomicBool::new(false);
            let (outcomes, views) = std::thread::scope(|scope| {
                let views = scope.spawn(|| observe(&mut observer, &keys, &is_answered));
                let outcomes = send(&mut writer, &keys, &commands);
                is_answered.store(true, Relaxed);
                (outcomes, views.join().expect("the observer does not panic"))
            });
            let sent = Sent {
                keys,
                pipeline: Pipeline {
                    order,
                    commands,
                    outcomes,
                    views,
                },
            };
            if self.judge_pipeline(&sent).is_err() {
                self.unjudged.lock().expect("no holder panics").push(sent);
            }
        }
    }

    /// Judges the pipelines whose keys could not be read during a fault.
    pub(super) fn judge_last_pipelines(&self) -> anyhow::Result<()> {
        let unjudged = std::mem::take(&mut *self.unjudged.lock().expect("no holder panics"));
        unjudged
            .iter()
            .try_for_each(|sent| retry_for(READ_TIME_MAX, || self.judge_pipeline(sent)))
    }

    fn judge_pipeline(&self, Sent { keys, pipeline }: &Sent) -> anyhow::Result<()> {
        let mut connection = Connection::open_in(self.cluster.contact(), pipeline.order.bucket())?;
        let last = read_all(&mut connection, keys).ok_or_else(|| anyhow::anyhow!("{} can't be read", keys[0]))?;
        if let Err(anomaly) = pipeline.check(&last) {
            self.note(format!(
                "the pipeline of {} in {}: {anomaly}",
                keys[0],
                pipeline.order.bucket()
            ));
        }
        let tally = &self.pipelines[pipeline.order as usize];
        let done = pipeline.outcomes.iter().filter(|outcome| outcome.is_done()).count();
        tally.done.fetch_add(done as u64, Relaxed);
        tally.failed.fetch_add((pipeline.outcomes.len() - done) as u64, Relaxed);
        tally.views.fetch_add(pipeline.views.len() as u64, Relaxed);
        // Keys that stay do no harm: no pipeline uses them again.
        let _ = super::ask(&mut connection, &with_keys(&["DEL"], keys));
        Ok(())
    }
}

fn drawn(prefix: &str, draw: &mut Draw) -> (Vec<String>, Vec<Command>) {
    let mut keys = Vec::from_iter((0..KEYS).map(|key| format!("{prefix}-{key}")));
    let mut commands = Vec::new();
    for number in 0..DEPTH_MIN + draw.below(DEPTH_MAX - DEPTH_MIN) {
        let key = draw.below(KEYS as u64) as usize;
        commands.push(match draw.below(100) {
            0 => Command::Transaction(key),
            1 => Command::Script(key),
            2 => {
                // These tags have the slots 15495 and 3300, which never share a group.
                keys.extend(["a", "b"].map(|tag| format!("{{{tag}}}{prefix}-{number}")));
                Command::Mset([keys.len() - 2, keys.len() - 1])
            }
            3..25 => Command::Get(key),
            _ => Command::Append(key),
        });
    }
    (keys, commands)
}

fn with_keys(words: &[&str], keys: &[String]) -> Vec<String> {
    words
        .iter()
        .map(|word| (*word).to_owned())
        .chain(keys.iter().cloned())
        .collect()
}

/// What is sent for a command.
fn requests(number: usize, command: Command, keys: &[String]) -> Vec<Vec<String>> {
    let entry = entry(number);
    let plain = |words: &[&str]| with_keys(words, &[]);
    match command {
        Command::Append(key) => vec![plain(&["APPEND", &keys[key], &entry])],
        Command::Get(key) => vec![plain(&["GET", &keys[key]])],
        Command::Mset([one, other]) => vec![plain(&["MSET", &keys[one], &entry, &keys[other], &entry])],
        Command::Transaction(key) => vec![
            plain(&["MULTI"]),
            plain(&["APPEND", &keys[key], &entry]),
            with_keys(&["MGET"], keys),
            plain(&["EXEC"]),
        ],
        Command::Script(key) => {
            let mut words = with_keys(&["EVAL", APPEND_AND_READ, &keys.len().to_string()], keys);
            words.extend([(key + 1).to_string(), entry]);
            vec![words]
        }
    }
}

/// Sends all commands before it reads a reply.
fn send(connection: &mut Connection, keys: &[String], commands: &[Command]) -> Vec<Outcome> {
    let all = commands
        .iter()
        .enumerate()
        .map(|(number, command)| requests(number, *command, keys));
    let all = Vec::from_iter(all);
    let mut replies = connection.pipeline(&all.concat()).into_iter();
    let outcome = |(command, requests): (&Command, &Vec<_>)| match replies.nth(requests.len() - 1) {
        Some(Ok(reply)) => outcome_of(*command, &reply).unwrap_or_else(|| Outcome::Misfit(reply.to_string())),
        Some(Err(error)) if REFUSALS.iter().chain(&["IOERR"]).any(|kind| error.starts_with(kind)) => Outcome::Refused,
        Some(Err(error)) if !error.starts_with("UNKNOWN") || error.contains("does not fit") => Outcome::Misfit(error),
        Some(Err(_)) | None => Outcome::Unknown,
    };
    commands.iter().zip(&all).map(outcome).collect()
}

/// `None` if the reply has another shape than the command's.
fn outcome_of(command: Command, reply: &Value) -> Option<Outcome> {
    Some(match command {
        Command::Append(_) => Outcome::Length(reply.as_u64()? as usize),
        Command::Get(key) => Outcome::Saw([(key, text_of(reply)?)].into()),
        Command::Mset(_) => (reply == "OK").then(|| Outcome::Saw(View::new()))?,
        Command::Transaction(_) => Outcome::Saw(view_of(reply.get(1)?)?),
        Command::Script(_) => Outcome::Saw(view_of(reply)?),
    })
}

fn text_of(reply: &Value) -> Option<String> {
    reply.as_str().or(reply.is_null().then_some("")).map(str::to_owned)
}

fn view_of(reply: &Value) -> Option<View> {
    let values = reply.as_array()?.iter().enumerate();
    values.map(|(key, value)| Some((key, text_of(value)?))).collect()
}

fn read_all(connection: &mut Connection, keys: &[String]) -> Option<View> {
    view_of(&connection.pipeline(&[with_keys(&["MGET"], keys)]).pop()?.ok()?)
}

fn observe(connection: &mut Connection, keys: &[String], is_answered: &AtomicBool) -> Vec<View> {
    let mut views = Vec::new();
    while !is_answered.load(Relaxed)
        && let Some(view) = read_all(connection, keys)
    {
        if views.last() != Some(&view) {
            views.push(view);
        }
        std::thread::sleep(POLL_EVERY);
    }
    views
}
