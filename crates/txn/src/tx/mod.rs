//! The transaction that a job runs in: it sees the latest records, with its own writes on top.
//!
//! Each `await` may yield a step to the driver. It may also be the job's last: an aborted job is dropped, and its
//! writes are rolled back. So languages handle neither failed reads nor the limit on writes.

mod accounts;
pub(crate) mod changed_keys;
pub(crate) mod events;
pub(crate) mod forks;
pub(crate) mod heads;
pub(crate) mod keys;
pub(crate) mod operations;
pub(crate) mod scope;
pub(crate) mod size;
pub(crate) mod statistics;
pub(crate) mod steady_calendar;
pub(crate) mod strings;
pub(crate) mod sweep_tasks;
mod uses;
pub(crate) mod walk;
pub(crate) mod watch;

use std::cell::{Cell, RefCell, RefMut};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::Poll;

use bytes::Bytes;

use crate::model::cleanups::Trim;
use crate::model::context::JobContext;
use crate::model::error::{Error, Result};
use crate::model::limits::{FRONT_BYTES, HELD_BYTES_MAX, ITEM_BYTES};
use crate::model::names::{Name, mixed};
use crate::model::page::{Direction, Fronts, Page, Range};
use crate::model::step::{Given, Step};
use crate::mutants::{Mutant, active};
use crate::state::job::last_page::LastPage;
use crate::state::job::work::cost;
use crate::state::leader::State;

/// The running job's access to records.
pub struct Tx {
    state: RefCell<State>,
    /// Why the coroutine has stopped: it needs a step, or asks to be aborted.
    pub(crate) wanted: Cell<Option<Result<Step>>>,
    pub(crate) given: Cell<Given>,
    /// `Some` if the last read that was asked for needs only the fronts of its records.
    pub(crate) wanted_fronts: RefCell<Option<Fronts>>,
    /// `Some` during a read that may pass lost records.
    pub(crate) passed_lost: RefCell<Option<PassedLoss>>,
    /// The bucket's languages. Any job that makes room may have to delete the elements that they have trimmed.
    pub(crate) trim_sweepers: Vec<Rc<dyn TrimSweeper>>,
    own: Weak<Self>,
}

/// What a page lacks, because no replica has a good copy.
#[derive(Default)]
pub(crate) struct PassedLoss {
    pub names: Vec<Name>,
    /// The page may also lack records whose names nobody knows.
    pub has_gap: bool,
}

/// The only part of a language that code below the database calls: see [`crate::Language::sweep_trim`].
pub(crate) trait TrimSweeper {
    fn sweep_trim(self: Rc<Self>, tx: Rc<Tx>, trim: Trim, work_max: usize) -> Pin<Box<dyn Future<Output = bool>>>;
}

impl Tx {
    pub(crate) fn new(trim_sweepers: Vec<Rc<dyn TrimSweeper>>) -> Rc<Self> {
        Rc::new_cyclic(|own| Self {
            state: RefCell::default(),
            wanted: Cell::default(),
            given: Cell::default(),
            wanted_fronts: RefCell::default(),
            passed_lost: RefCell::default(),
            trim_sweepers,
            own: own.clone(),
        })
    }

    /// The `Rc` of this transaction, which languages take.
    pub(crate) fn shared(&self) -> Rc<Self> {
        self.own.upgrade().expect("it is borrowed")
    }

    /// The borrow must not be held over an `await`.
    #[inline]
    pub(crate) fn state(&self) -> RefMut<'_, State> {
        self.state.borrow_mut()
    }

    #[inline]
    pub fn context(&self) -> JobContext {
        self.state().context
    }

    /// A value of a language's own type that lasts for the leader's term. No error or abort rolls a change of it back.
    pub fn memo<T: Default + 'static>(&self) -> Rc<T> {
        let memos = &mut self.state().memos;
        let known = memos.iter().find_map(|memo| memo.clone().downcast().ok());
        known.unwrap_or_else(|| {
            let memo = Rc::<T>::default();
            memos.push(memo.clone());
            memo
        })
    }

    /// The next number from the job's seed.
    pub fn random(&self) -> u64 {
        let mut state = self.state();
        state.write_set.draws += 1;
        mixed(mixed(state.context.seed).wrapping_add(state.write_set.draws))
    }

    pub async fn get(&self, name: &Name) -> Option<Bytes> {
        let found = self.state().find(name);
        let record = match found {
            Some(record) => record,
            None => self.load(name).await,
        };
        self.work(cost(record.as_ref())).await;
        record
    }

    /// Like [`Self::get`], for a record that the job replaces whatever it was. One that may be lost reads as absent.
    pub(crate) async fn get_to_replace(&self, name: &Name) -> Option<Bytes> {
        let found = self.state().find(name);
        let record = match found {
            Some(record) => record,
            None => {
                self.passed_lost.replace(Some(PassedLoss::default()));
                let record = self.ask_for_record(name, None).await;
                if self.passed_lost.take().is_none_or(|passed| !passed.has_gap) {
                    self.state().on_loaded(name, record.as_deref());
                }
                record
            }
        };
        self.work(cost(record.as_ref())).await;
        record
    }

    /// [`Self::get`] without suspending, for a record that is in memory; else `None`. It counts `work` more units, and
    /// leaves a pause that is due to the next `await`.
    #[inline]
    pub fn get_now(&self, name: &[u8], work: usize) -> Option<Option<Bytes>> {
        let mut state = self.state();
        let record = state.find(name)?;
        state.write_set.work.done += work + cost(record.as_ref());
        Some(record)
    }

    /// Asks the driver for a record that [`State::find`] has not found.
    async fn load(&self, name: &Name) -> Option<Bytes> {
        let record = self.ask_for_record(name, None).await;
        self.state().on_loaded(name, record.as_deref());
        record
    }

    /// Like [`Self::load`], but the driver may cut the record to its front.
    async fn load_front(&self, name: &Name) -> Option<Bytes> {
        let record = self.ask_for_record(name, Some(Fronts::default())).await;
        let may_be_cut = record.as_ref().is_some_and(|record| record.len() == FRONT_BYTES);
        if !may_be_cut || active(Mutant::FrontTakenForRecord) {
            self.state().on_loaded(name, record.as_deref());
        }
        record
    }

    async fn ask_for_record(&self, name: &Name, fronts: Option<Fronts>) -> Option<Bytes> {
        self.wanted_fronts.replace(fronts);
        let wanted = if self.is_split() && self.state().write_set.access.obstacle.is_some() {
            Err(Error::OutOfReach)
        } else {
            Ok(Step::Get(name.clone()))
        };
        let Given::Record(record) = self.ask(wanted).await else {
            panic!("the driver answers a get with a record");
        };
        record
    }

    /// A page as it was before the job.
    async fn load_page(&self, mut range: Range, fronts: Option<Fronts>) -> Page {
        let needs_only_fronts = fronts.is_some();
        self.wanted_fronts.replace(fronts);
        let cut_at = self.state().cut_to_reach(&mut range);
        let wanted = if self.state().write_set.access.obstacle.is_some() {
            Err(Error::OutOfReach)
        } else {
            Ok(Step::Scan(range))
        };
        match self.ask(wanted).await {
            Given::Page(mut page) => {
                page.next = page.next.or(cut_at);
                let mut state = self.state();
                let is_whole = |record: &Bytes| !needs_only_fronts || record.len() != FRONT_BYTES;
                for (name, record) in page.records.iter().filter(|(_, record)| is_whole(record)) {
                    state.remember_length(name, record.len());
                }
                page
            }
            Given::Nothing | Given::Record(_) => panic!("the driver answers a scan with a page"),
        }
    }

    async fn load_page_ahead(&self, range: &Range) -> Page {
        let wanted = self.state().write_set.last_page.to_read(range);
        if let Some(wanted) = wanted {
            let page = self.load_page(wanted.clone(), None).await;
            self.state().write_set.last_page = LastPage::new(&wanted, page);
        }
        self.state().write_set.last_page.page(range)
    }

    /// The first records of a range.
    pub async fn scan(&self, range: Range) -> Page {
        self.scan_to(range, None).await
    }

    /// Like [`Self::scan`], but lost records don't abort the job.
    pub(crate) async fn scan_past_lost(&self, range: Range) -> (Page, PassedLoss) {
        self.passed_lost.replace(Some(PassedLoss::default()));
        let page = self.scan(range).await;
        (page, self.passed_lost.take().unwrap_or_default())
    }

    /// Like [`Self::scan`] of heads, but the store need not read long strings. Only [`Self::meet_front`] can read the
    /// records.
    pub async fn scan_fronts(&self, range: Range, fronts: Fronts) -> Page {
        self.scan_to(range, Some(fronts)).await
    }

    async fn scan_to(&self, range: Range, fronts: Option<Fronts>) -> Page {
        let may_be_cut = range.direction == Direction::Forwards && !self.is_coordinated();
        let fronts = if may_be_cut { fronts } else { None };
        if range.start >= range.end {
            return Page::default();
        }
        // The store does not say how many records it has left out.
        let may_leave_out = fronts.as_ref().is_some_and(|fronts| !fronts.infix.is_empty()) && !self.is_nested();
        let left_out_max = if may_leave_out { range.records_max as usize } else { 0 };
        let page = if range.direction == Direction::Forwards && self.is_nested() {
            self.load_page_ahead(&range).await
        } else {
            self.load_page(range.clone(), fronts).await
        };
        let mut work = 1 + page.records.len().max(left_out_max);
        let page = {
            let writes = &mut self.state().write_set.writes;
            let written = writes.within(&range).inspect(|_| work += 1);
            page.overlaid(&range, written.map(|(name, value)| (name, value.clone())))
        };
        self.work(work).await;
        page
    }

    /// A copy that is cheap if it is short. Whoever keeps it beyond the job should copy it again, since it may share a
    /// larger buffer.
    #[inline]
    pub fn copy(&self, bytes: &[u8]) -> Bytes {
        self.state().scratch.copy(bytes)
    }

    pub fn put(&self, name: Name, value: Bytes) {
        self.state().write(name, Some(value));
    }

    pub fn delete(&self, name: Name) {
        self.state().write(name, None);
    }

    /// Counts work, in units of about a microsecond, and pauses if that is due.
    #[inline]
    pub async fn work(&self, units: usize) {
        if self.count_work(units) {
            self.pause().await;
        }
    }

    /// Counts work like [`Self::work`], and returns true if the caller must now [pause](Self::pause).
    #[inline]
    #[must_use]
    pub fn count_work(&self, units: usize) -> bool {
        let State { write_set, context, .. } = &mut *self.state();
        write_set.work.done += units;
        write_set.work.is_pause_due() || write_set.written_bytes() > context.limits.writes_bytes
    }

    /// Lets the node do other things.
    pub async fn pause(&self) {
        self.state().write_set.work.on_pause();
        self.ask(self.check_writes().map(|()| Step::Pause)).await;
    }

    #[inline]
    fn check_writes(&self) -> Result<()> {
        let state = self.state();
        let bytes_max = state.context.limits.writes_bytes;
        if state.write_set.access.obstacle.is_some() {
            Err(Error::OutOfReach)
        } else if state.write_set.written_bytes() > bytes_max {
            Err(Error::WritesTooLarge { bytes_max })
        } else {
            Ok(())
        }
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

    /// Counts an element that the operation keeps in memory until it ends. Fails above [`HELD_BYTES_MAX`].
    pub fn hold(&self, bytes: usize) -> Result<()> {
        let held = &mut self.state().write_set.held_bytes;
        *held = held.saturating_add(bytes).saturating_add(ITEM_BYTES);
        if *held > HELD_BYTES_MAX {
            return Err(Error::HoldsTooMuch);
        }
        Ok(())
    }

    /// Refuses a string or an element that is too long for the bucket.
    #[inline]
    pub fn check_value(&self, bytes: usize) -> Result<()> {
        let bytes_max = self.state().context.value_bytes_max;
        if bytes > bytes_max as usize {
            return Err(Error::ValueTooLong { bytes, bytes_max });
        }
        Ok(())
    }
}
