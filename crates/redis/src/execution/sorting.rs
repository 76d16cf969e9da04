//! A sort that lets its job pause, so that the node does other work while a large collection is sorted.

use itertools::Itertools;
use torc_txn::Tx;
use torc_txn::limits::PAUSE_WORK;

/// Sorts short runs as their items come, and merges them in the end.
pub(crate) struct Sorter<'a, T> {
    tx: &'a Tx,
    /// How many bytes a comparison of an item may read.
    bytes_of: fn(&T) -> usize,
    runs: Vec<Vec<T>>,
    /// The items that are not sorted yet, and the work of sorting them.
    open: Vec<T>,
    open_work: usize,
}

impl<'a, T: Ord> Sorter<'a, T> {
    pub(crate) fn new(tx: &'a Tx, bytes_of: fn(&T) -> usize) -> Self {
        Self {
            tx,
            bytes_of,
            runs: Vec::new(),
            open: Vec::new(),
            open_work: 0,
        }
    }

    pub(crate) async fn push(&mut self, item: T) {
        self.open_work += self.work_of(&item);
        self.open.push(item);
        if self.open_work >= PAUSE_WORK {
            let run = self.end_run().await;
            self.runs.push(run);
        }
    }

    /// What `keep` makes of each item, in the order of the items.
    pub(crate) async fn finish<U>(mut self, keep: impl Fn(T) -> U) -> Vec<U> {
        let last = self.end_run().await;
        if self.runs.is_empty() {
            return last.into_iter().map(keep).collect();
        }
        let mut runs = std::mem::take(&mut self.runs);
        runs.push(last);
        let mut kept = Vec::with_capacity(runs.iter().map(Vec::len).sum());
        for item in runs.into_iter().kmerge() {
            self.tx.work(self.work_of(&item)).await;
            kept.push(keep(item));
        }
        kept
    }

    async fn end_run(&mut self) -> Vec<T> {
        self.open.sort_unstable();
        self.tx.work(std::mem::take(&mut self.open_work)).await;
        std::mem::take(&mut self.open)
    }

    fn work_of(&self, item: &T) -> usize {
        1 + (self.bytes_of)(item) / 1024
    }
}
