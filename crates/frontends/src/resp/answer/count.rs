//! DBSIZE of an available bucket. Keys are counted page by page, in the order of their hashes, and the first page
//! covers a small bucket whole. The rest of a large one is divided into *slices*, equal ranges of hashes, which are
//! counted side by side. Each page has its own deadline, and the command has none.

use std::borrow::Cow;

use torc_core::model::command::{Command, CommandBatch, Keys, KeysStart, KeysWant};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::{Cause, Outcome};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::{Answer, Next, misfit};
use crate::resp::host::scope::Scope;
use crate::resp::wire::refused::of_failure;

/// The most slices: as many commands as the core runs of a batch at a time.
const SLICES_MAX: u64 = 32;
/// How often in a row a slice asks again for a page that timed out or met a busy node.
const RETRIES_MAX: u8 = 3;

#[derive(Debug)]
pub(crate) struct Count {
    scope: Scope,
    keys: u64,
    /// The ranges of hashes that are left to count.
    slices: Vec<Slice>,
    is_divided: bool,
}

#[derive(Debug)]
struct Slice {
    start: KeysStart,
    /// The first placement hash of the next slice.
    end: Option<u64>,
    retries: u8,
}

impl Slice {
    fn new(start: KeysStart, end: Option<u64>) -> Self {
        Self { start, end, retries: 0 }
    }
}

impl Count {
    /// The command for the first page, and the state machine that asks for the others.
    pub(crate) fn start(scope: Scope) -> (Command, Answer) {
        let count = Box::new(Self {
            scope,
            keys: 0,
            slices: vec![Slice::new(KeysStart::Beginning, None)],
            is_divided: false,
        });
        (count.pages(), Answer::Count(count))
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Handles the next page of each slice.
    pub(crate) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let mut outcomes = match outcome {
            Outcome::Batch(outcomes) => outcomes.into_iter(),
            one => vec![one; self.slices.len()].into_iter(),
        };
        for mut slice in std::mem::take(&mut self.slices) {
            let page = match outcomes.next() {
                Some(Outcome::Keys(page)) => page,
                Some(Outcome::Failed(failure))
                    if self.is_divided && slice.retries < RETRIES_MAX && passes(&failure.cause) =>
                {
                    slice.retries += 1;
                    self.slices.push(slice);
                    continue;
                }
                Some(Outcome::Failed(failure)) => return Err(of_failure(&failure)),
                Some(_) | None => return Err(misfit(&Answer::Count(self))),
            };
            self.keys = self.keys.saturating_add(page.counted);
            let start = page.next.map(KeysStart::At);
            self.slices.extend(start.map(|start| Slice::new(start, slice.end)));
        }
        if self.slices.is_empty() {
            cx.reply.integer(i64::try_from(self.keys).unwrap_or(i64::MAX));
            return Ok(Next::Done);
        }
        if !std::mem::replace(&mut self.is_divided, true) {
            // With three replicas, a node then has about two ranges to read: one is being read, and the other is
            // queued.
            let nodes = cx.host.discovery().nodes.len() as u64;
            self.divide((nodes * 2 / 3).clamp(2, SLICES_MAX));
        }
        Ok(Next::Ask(self.pages(), Answer::Count(self)))
    }

    /// Cuts the only slice into equal ones.
    fn divide(&mut self, slices: u64) {
        let bucket = self.scope.bucket;
        let KeysStart::At(name) = &self.slices[0].start else {
            return;
        };
        let first = RecordKey::hash_from(bucket, name).unwrap_or(u64::MAX);
        let width = (u64::MAX - first) / slices;
        if width > 0 {
            for number in 1..slices {
                let border = first + number * width;
                self.slices[number as usize - 1].end = Some(border);
                let start = KeysStart::At(RecordKey::range_start(bucket, border));
                self.slices.push(Slice::new(start, None));
            }
        }
    }

    fn pages(&self) -> Command {
        let page = |slice: &Slice| {
            Command::Keys(Keys {
                bucket: self.scope.bucket,
                start: slice.start.clone(),
                want: KeysWant::Count { end: slice.end },
                options: self.scope.options,
            })
        };
        match &self.slices[..] {
            [only] => page(only),
            slices => Command::Batch(CommandBatch {
                commands: slices.iter().map(page).collect(),
            }),
        }
    }
}

/// True if the same page may well succeed a moment later.
fn passes(cause: &Cause) -> bool {
    matches!(cause, Cause::Deadline { .. } | Cause::Busy { .. } | Cause::NoMemory)
}
