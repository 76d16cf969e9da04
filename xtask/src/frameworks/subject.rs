//! One client under test: a program that does an operation for each number on its input.
//!
//! It answers `ok NUMBER`, or `error NUMBER WORDS` if its library gave up. A plain client adds the number to the set
//! `$NAME`. A job queue adds a job, and its worker says `done NUMBER`. `$NODES` lists the addresses. The next number
//! comes when this one is over.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::children;

/// The pause between two operations.
const PAUSE: Duration = Duration::from_millis(20);

/// What it does with a number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Set,
    Jobs,
}

pub struct Subject {
    pub name: &'static str,
    pub work: Work,
    child: Child,
    record: Arc<Mutex<Record>>,
}

/// What it has said.
#[derive(Default)]
pub struct Record {
    pub acknowledged: BTreeSet<u64>,
    /// Numbers that are in the set, or whose job has run.
    pub done: BTreeSet<u64>,
    pub errors: Vec<String>,
    pub longest_pause: Duration,
    /// The last one that was done.
    pub done_at: Option<Instant>,
    /// It gets no further number.
    pub is_held: bool,
    pub under_way: Option<u64>,
    has_ended: bool,
}

impl Subject {
    /// What the program says on stderr goes to a file in `folder`.
    pub fn start(name: &'static str, work: Work, mut command: Command, folder: &Path) -> anyhow::Result<Self> {
        let log = File::create(folder.join(name).with_extension("txt"))?;
        command.current_dir(folder).env("NAME", name);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.try_clone()?);
        let mut child = children::start(&mut command, name)?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).context("it has pipes")?;
        let record = Arc::new(Mutex::new(Record::default()));
        let fed = Arc::clone(&record);
        let heard = Arc::clone(&record);
        std::thread::spawn(move || feed(input, &fed));
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if !lock(&heard).on_line(&line, work) {
                    let _ = writeln!(&log, "{line}");
                }
            }
            lock(&heard).has_ended = true;
        });
        Ok(Self {
            name,
            work,
            child,
            record,
        })
    }

    pub fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        children::end_group(&mut self.child);
    }
}

impl Record {
    /// False for a line that is not meant for the driver.
    fn on_line(&mut self, line: &str, work: Work) -> bool {
        let mut words = line.splitn(3, ' ');
        let (Some(word), Some(Ok(number))) = (words.next(), words.next().map(str::parse)) else {
            return false;
        };
        match word {
            "ok" => drop(self.acknowledged.insert(number)),
            "error" => self.errors.push(words.next().unwrap_or_default().to_owned()),
            "done" => {}
            _ => return false,
        }
        if word == "done" || (word == "ok" && work == Work::Set) {
            self.done.insert(number);
            let before = self.done_at.replace(Instant::now());
            self.longest_pause = self.longest_pause.max(before.map_or(Duration::ZERO, |at| at.elapsed()));
        }
        let is_over = word == "error" || (self.done.contains(&number) && self.acknowledged.contains(&number));
        self.under_way.take_if(|under_way| *under_way == number && is_over);
        true
    }
}

fn feed(mut input: impl Write, record: &Mutex<Record>) {
    for number in 1_u64.. {
        std::thread::sleep(PAUSE);
        let mut record = lock(record);
        if record.has_ended {
            return;
        }
        if !record.is_held && record.under_way.is_none() {
            record.under_way = Some(number);
            record.has_ended = input.write_all(format!("{number}\n").as_bytes()).is_err();
        }
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().expect("no holder panics")
}
