//! Backlog accounting for backpressure: the bytes held by unfinished work, above all by writes that wait for the disk.
//! Each kind of work has its own account, so that peers can't crowd out clients. An account that is not full accepts
//! one more item of any size; otherwise a large record could never be written.

use std::cell::Cell;
use std::rc::Rc;

use crate::base::limits::BACKLOG_BYTES_MAX;
use crate::model::causality::Record;
use crate::model::key::RecordKey;

/// The memory that a write or read takes beside its records: the job, its entries in maps, and its answer.
pub(crate) const JOB_BYTES: usize = 512;

/// What the bytes are held for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Account {
    /// Writes that wait for their records to be loaded.
    Loading,
    /// Writes to which this node has given a version (dot or timestamp), until the store answers.
    Stamped,
    /// Records that this node merges or keeps as hints, until the store answers.
    Merged,
    /// Pages of rebuilds and moves, and what tombstone GC changes, until the store answers.
    Copied,
    /// Reads of this replica that wait for the store.
    Reads,
    /// Reads that have answered their client, and wait for the other replicas in order to repair them.
    Repairs,
    /// Commands that other nodes have forwarded.
    Forwarded,
}

const ACCOUNTS: usize = Account::Forwarded as usize + 1;

#[derive(Debug)]
pub struct Backlog {
    /// The limit of the accounts `Merged`, `Copied` and `Forwarded`. The others get a half or a quarter of it.
    pub bytes_max: usize,
    held: Rc<[Cell<usize>; ACCOUNTS]>,
}

impl Default for Backlog {
    fn default() -> Self {
        Self {
            bytes_max: BACKLOG_BYTES_MAX,
            held: Rc::default(),
        }
    }
}

impl Backlog {
    /// True if nothing more may be charged to the account.
    #[must_use]
    pub fn is_full(&self, account: Account) -> bool {
        let bytes_max = match account {
            Account::Merged | Account::Copied | Account::Forwarded => self.bytes_max,
            Account::Loading | Account::Stamped => self.bytes_max / 2,
            Account::Reads | Account::Repairs => self.bytes_max / 4,
        };
        self.of(account) >= bytes_max.max(1)
    }

    /// Counts so many bytes until the charge is dropped.
    #[must_use]
    pub(crate) fn charge(&self, account: Account, bytes: usize) -> Charge {
        let held = Rc::clone(&self.held);
        let mut charge = Charge {
            account,
            bytes: 0,
            held,
        };
        charge.add(bytes);
        charge
    }

    /// The bytes of all accounts. What waits for the disk counts twice, because the store keeps an encoded copy of it.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let encoded = self.of(Account::Stamped) + self.of(Account::Merged) + self.of(Account::Copied);
        encoded + self.held.iter().map(Cell::get).sum::<usize>()
    }

    fn of(&self, account: Account) -> usize {
        self.held[account as usize].get()
    }
}

/// The bytes charged for one piece of work, released on drop.
#[derive(Debug)]
pub(crate) struct Charge {
    account: Account,
    bytes: usize,
    held: Rc<[Cell<usize>; ACCOUNTS]>,
}

impl Charge {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.held[self.account as usize].update(|held| held + bytes);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.held[self.account as usize].update(|held| held - self.bytes);
    }
}

/// What a record and its name are charged.
#[must_use]
pub(crate) fn bytes_of(key: &RecordKey, record: Option<&Record>) -> usize {
    key.as_bytes().len() + record.map_or(size_of::<RecordKey>(), Record::weight)
}
