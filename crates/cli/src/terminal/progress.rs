//! Progress of long work on stderr: a bar on a terminal, a plain line every few seconds elsewhere.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::note;

/// How often a plain line is written.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// How much is done.
pub(crate) struct ProgressMeter {
    /// The verb in the message, such as `loaded`.
    what: &'static str,
    bar: Option<ProgressBar>,
    records: u64,
    /// How much of `whole` is done. Its unit need not be records.
    done: u64,
    whole: Option<u64>,
    started: Instant,
    last_line: Instant,
}

impl ProgressMeter {
    /// `whole`, if known, is the total number of parts (bytes, or whatever the unit is).
    pub(crate) fn new(what: &'static str, whole: Option<u64>) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let (bar, template) = match whole {
                Some(whole) => (ProgressBar::new(whole), "[{wide_bar}] {percent:>3} % {msg}"),
                None => (ProgressBar::new_spinner(), "{spinner} {msg}"),
            };
            let style = ProgressStyle::with_template(template).expect("the template is constant");
            bar.with_style(style.progress_chars("=> "))
        });
        let now = Instant::now();
        Self {
            what,
            bar,
            records: 0,
            done: 0,
            whole,
            started: now,
            last_line: now,
        }
    }

    /// Counts more records and parts as done.
    pub(crate) fn add(&mut self, records: u64, parts: u64) {
        self.records += records;
        self.done += parts;
        match &self.bar {
            Some(bar) => {
                if self.whole.is_some() {
                    bar.set_position(self.done);
                } else {
                    bar.tick();
                }
                bar.set_message(self.text());
            }
            None if self.last_line.elapsed() >= LINE_EVERY => {
                self.last_line = Instant::now();
                note(&self.text());
            }
            None => {}
        }
    }

    /// How many records are done.
    pub(crate) fn records(&self) -> u64 {
        self.records
    }

    /// All is done: a last line, unless the command says it in JSON. Gives back how many records it was.
    pub(crate) fn finish(self, json: bool) -> u64 {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        if !json {
            note(&self.text());
        }
        self.records
    }

    fn text(&self) -> String {
        let rate = self.records as f64 / self.started.elapsed().as_secs_f64().max(0.001);
        let share = match self.whole {
            Some(whole) if whole > 0 => format!(" ({} %)", self.done.min(whole) * 100 / whole),
            Some(_) | None => String::new(),
        };
        format!("{} records {}{share}, {rate:.0} a second", self.records, self.what)
    }
}
