//! What a command sees of its bucket: the latest records, with the job's own writes on top.
//!
//! Each `await` may hand a step to the driver. It may also be the command's last: an aborted job is dropped, and its
//! writes are taken back. So commands handle neither failed reads nor the limit on writes.

mod keys;
mod last_page;
mod state;
mod walk;
mod writes;

use std::cell::{Cell, RefCell, RefMut};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::flags::GROWS;
use crate::glob::Matching;
use crate::head::Kind;
use crate::interpreter::Interpreter;
use crate::limits::{HELD_BYTES_MAX, ITEM_BYTES, PAUSE_WORK};
use crate::names::{Name, mixed};
use crate::page::{Page, Range};
use crate::reply::Reply;
use crate::step::{Given, Moment, Step};
use crate::table::{Spec, find};
use crate::word::Word;

use last_page::LastPage;
use state::{State, cost};
pub use walk::Walk;

#[derive(Default)]
pub struct Tx {
    state: RefCell<State>,
    interpreter: Option<Rc<dyn Interpreter>>,
    /// Why the coroutine has stopped: it needs a step, or asks to be aborted.
    pub wanted: Cell<Option<Result<Step>>>,
    pub given: Cell<Given>,
}

impl Tx {
    pub fn new(interpreter: Option<Rc<dyn Interpreter>>) -> Self {
        Self {
            interpreter,
            ..Self::default()
        }
    }

    /// Must not be held over an `await`.
    pub fn state(&self) -> RefMut<'_, State> {
        self.state.borrow_mut()
    }

    pub fn interpreter(&self) -> Option<Rc<dyn Interpreter>> {
        self.interpreter.clone()
    }

    pub fn moment(&self) -> Moment {
        self.state().moment
    }

    pub fn random(&self) -> u64 {
        let mut state = self.state();
        state.draft.draws += 1;
        mixed(mixed(state.moment.seed).wrapping_add(state.draft.draws))
    }

    /// Runs a command, also from within another one. If the command fails, it has written nothing.
    pub async fn call(&self, words: &[Bytes]) -> Reply {
        self.work(1 + words.len() / 16).await;
        let spec = match self.admit(words) {
            Ok(spec) => spec,
            Err(error) => return error.into(),
        };
        let (savepoint, held_bytes) = {
            let mut state = self.state();
            state.draft.depth += 1;
            state.draft.revision = None;
            (state.savepoint(), state.draft.held_bytes)
        };
        let result = (spec.handler)(self, words).await;
        let mut state = self.state();
        state.draft.depth -= 1;
        state.draft.held_bytes = held_bytes;
        match result {
            Ok(_) => state.keep(savepoint),
            Err(_) => state.refuse(savepoint),
        }
        result.unwrap_or_else(Reply::from)
    }

    /// The command, if it may run.
    pub fn admit(&self, words: &[Bytes]) -> Result<&'static Spec> {
        let name = words.first().map_or(&[][..], |name| name);
        let spec = find(name).ok_or_else(|| Error::new(format!("ERR unknown command '{}'", name.shown())))?;
        let state = self.state();
        if !spec.takes(words.len()) {
            Err(Error::arity(spec.name))
        } else if spec.may_write() && !state.draft.may_write {
            Err(Error::fixed(
                "ERR Write commands are not allowed from read-only scripts.",
            ))
        } else if spec.has(GROWS) && state.moment.is_full {
            Err(Error::FULL)
        } else {
            Ok(spec)
        }
    }

    pub async fn get(&self, name: &Name) -> Option<Bytes> {
        let written = self.state().draft.writes.get(name).map(Option::<&Bytes>::cloned);
        let record = match written {
            Some(record) => record,
            None => self.load(name.clone()).await,
        };
        self.work(cost(record.as_ref())).await;
        record
    }

    /// The record as it was before the job.
    async fn load(&self, name: Name) -> Option<Bytes> {
        if let Some(record) = self.state().draft.last_page.get(&name) {
            return record;
        }
        match self.ask(Ok(Step::Get(name))).await {
            Given::Record(record) => record,
            Given::Nothing | Given::Page(_) => panic!("the driver answers a get with a record"),
        }
    }

    /// A page as it was before the job.
    async fn load_page(&self, range: Range) -> Page {
        match self.ask(Ok(Step::Scan(range))).await {
            Given::Page(page) => page,
            Given::Nothing | Given::Record(_) => panic!("the driver answers a scan with a page"),
        }
    }

    async fn load_page_for_script(&self, range: &Range) -> Page {
        let wanted = self.state().draft.last_page.to_read(range);
        if let Some(wanted) = wanted {
            let page = self.load_page(wanted.clone()).await;
            self.state().draft.last_page = LastPage::new(&wanted, page);
        }
        self.state().draft.last_page.page(range)
    }

    pub async fn scan(&self, range: Range) -> Page {
        if range.start >= range.end {
            return Page::default();
        }
        let is_in_script = self.state().draft.depth > 1;
        let page = if is_in_script {
            self.load_page_for_script(&range).await
        } else {
            self.load_page(range.clone()).await
        };
        let mut work = 1 + page.records.len();
        let page = page.overlaid(
            &range,
            self.state().draft.writes.from(&range.start).inspect(|_| work += 1),
        );
        self.work(work).await;
        page
    }

    pub fn put(&self, name: Name, value: Bytes) {
        self.state().draft.write(name, Some(value));
    }

    pub fn delete(&self, name: Name) {
        self.state().draft.write(name, None);
    }

    /// Counts about so many microseconds of work, and pauses if that is due.
    pub async fn work(&self, units: usize) {
        let is_due = {
            let State { draft, moment, .. } = &mut *self.state();
            draft.work += units;
            draft.work - draft.work_at_pause >= PAUSE_WORK || draft.written_bytes() > moment.limits.writes_bytes
        };
        if is_due {
            self.pause().await;
        }
    }

    pub async fn pause(&self) {
        {
            let draft = &mut self.state().draft;
            draft.work = draft.work.max(draft.work_at_pause + PAUSE_WORK);
            draft.work_at_pause = draft.work;
        }
        self.ask(self.check_writes().map(|()| Step::Pause)).await;
    }

    pub fn check_writes(&self) -> Result<()> {
        let limit = self.state().moment.limits.writes_bytes;
        if self.state().draft.written_bytes() <= limit {
            return Ok(());
        }
        Err(Error::new(format!(
            "ERR a command, transaction or script may write {limit} bytes, so nothing was written; do the \
             work in smaller parts"
        )))
    }

    fn ask(&self, wanted: Result<Step>) -> impl Future<Output = Given> {
        self.wanted.set(Some(wanted));
        let mut has_stopped = false;
        poll_fn(move |_| {
            if std::mem::replace(&mut has_stopped, true) {
                Poll::Ready(self.given.take())
            } else {
                Poll::Pending
            }
        })
    }

    /// `glob::matches` with pauses.
    pub async fn matches(&self, pattern: &[u8], text: &[u8]) -> bool {
        const STEPS_PER_UNIT: usize = 256;
        let mut matching = Matching::default();
        loop {
            let mut steps = PAUSE_WORK * STEPS_PER_UNIT;
            let result = matching.go_on(pattern, text, &mut steps);
            self.work(PAUSE_WORK - steps / STEPS_PER_UNIT).await;
            if let Some(is_match) = result {
                return is_match;
            }
        }
    }

    /// Counts an element that the command keeps in memory until it ends.
    pub fn hold(&self, bytes: usize) -> Result<()> {
        let held = &mut self.state().draft.held_bytes;
        *held = held.saturating_add(bytes).saturating_add(ITEM_BYTES);
        if *held <= HELD_BYTES_MAX {
            return Ok(());
        }
        Err(Error::new(format!(
            "ERR a command may use {HELD_BYTES_MAX} bytes of memory, so nothing was written; ask for less at a time"
        )))
    }

    /// Refuses a string or an element that is too long for the bucket.
    pub fn check_value(&self, bytes: usize) -> Result<()> {
        let limit = self.state().moment.value_bytes_max;
        if bytes <= limit as usize {
            return Ok(());
        }
        Err(Error::new(format!(
            "ERR string exceeds maximum allowed size: it has {bytes} bytes, and this bucket takes {limit}; split the value, or raise the bucket's value_bytes_max"
        )))
    }

    /// Wakes the jobs that wait for elements at this key.
    pub fn signal(&self, kind: Kind, key: &[u8]) {
        self.state().draft.signal(kind.signal(key));
    }

    /// Lets the job wait for elements at this key, unless the command is part of a pipeline, transaction or script. The
    /// command then returns its reply for a timeout.
    pub fn wait_for(&self, kind: Kind, key: &[u8]) {
        if self.can_wait() {
            self.state().draft.waits.push(kind.signal(key));
        }
    }

    /// Whether the command is a job of its own.
    pub fn can_wait(&self) -> bool {
        let draft = &self.state().draft;
        draft.is_single && draft.depth == 1
    }

    pub fn publish(&self, channel: Bytes, message: Bytes) {
        let draft = &mut self.state().draft;
        draft.told_bytes += 2 * ITEM_BYTES + channel.len() + message.len();
        draft.published.push((channel, message));
    }
}
