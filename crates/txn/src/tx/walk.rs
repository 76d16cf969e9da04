//! Reading a range record by record.

use bytes::Bytes;

use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::{Fronts, Range};
use crate::tx::Tx;

/// Reads a range. Each page is twice as long as the one before. Writes do not change the page that it holds.
pub struct Walk {
    rest: Range,
    page: std::vec::IntoIter<(Name, Bytes)>,
    /// It reads by [`Tx::scan_fronts`].
    pub(crate) needs_only_fronts: bool,
}

impl Walk {
    /// The records from `start` up to `end`.
    pub fn new(start: Bytes, end: Bytes, first_page_records: u32) -> Self {
        Self::over(Range::forwards(start, end, first_page_records))
    }

    /// The records from `start` up to `end`, the highest name first.
    pub fn backwards(start: Bytes, end: Bytes, first_page_records: u32) -> Self {
        Self::over(Range::backwards(start, end, first_page_records))
    }

    fn over(mut rest: Range) -> Self {
        rest.records_max = rest.records_max.clamp(1, PAGE_RECORDS_MAX);
        let page = Vec::new().into_iter();
        Self {
            rest,
            page,
            needs_only_fronts: false,
        }
    }

    /// The records whose names begin with `prefix`.
    pub fn under(prefix: impl AsRef<[u8]>, first_page_records: u32) -> Self {
        Self::new(
            names::start_of(prefix.as_ref()),
            names::end_of(prefix.as_ref()),
            first_page_records,
        )
    }

    pub async fn next(&mut self, tx: &Tx) -> Option<(Name, Bytes)> {
        while self.page.len() == 0 && self.rest.start < self.rest.end {
            let page = tx
                .scan_to(self.rest.clone(), self.needs_only_fronts.then(Fronts::default))
                .await;
            self.rest.advance(page.next);
            self.rest.records_max = (self.rest.records_max * 2).min(PAGE_RECORDS_MAX);
            self.page = page.records.into_iter();
        }
        self.page.next()
    }
}
