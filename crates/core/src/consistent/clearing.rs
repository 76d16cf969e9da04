//! Replica removal: deletes this node's replica of a consistent bucket, first the log and then the records. A marker
//! head that no journal can open stays on disk until the last record is gone, so the removal resumes after a restart.

use bytes::Bytes;

use crate::base::id::{GroupId, Token};
use crate::base::limits::STEP_RECORDS_MAX;
use crate::consistent::{bucket_of, records};
use crate::model::storage::{LogChange, StoreOp, StoreReply};
use crate::site::Site;

/// The log's head during the removal.
pub(crate) const CLEARING: &[u8] = &[0];

#[derive(Debug)]
pub(crate) struct Clearing {
    group: GroupId,
    /// The pending store request; `None` after it has failed.
    pub token: Option<Token>,
    /// The records from this name on are left.
    next: Option<Bytes>,
    is_ending: bool,
}

impl Clearing {
    pub(crate) fn begin(group: GroupId, site: &mut Site) -> Self {
        Self {
            group,
            token: Some(drop_log(group, CLEARING, site)),
            next: Some(records::bounds(bucket_of(group)).0),
            is_ending: false,
        }
    }

    /// Takes the next step, unless one is under way.
    pub(crate) fn go_on(&mut self, site: &mut Site) {
        if self.token.is_some() {
            return;
        }
        self.is_ending = self.next.is_none();
        self.token = Some(match self.next.clone() {
            Some(next) => records::scan(
                bucket_of(self.group),
                (next, records::bounds(bucket_of(self.group)).1),
                STEP_RECORDS_MAX,
                site,
            ),
            None => drop_log(self.group, &[], site),
        });
    }

    /// The store has answered; true if nothing is left.
    pub(crate) fn on_stored(&mut self, reply: StoreReply, site: &mut Site) -> bool {
        self.token = None;
        if reply == StoreReply::Done {
            if self.is_ending {
                return true;
            }
            self.go_on(site);
        } else if let Some(page) = records::page_in(reply, site) {
            let keys = page.records.into_iter().map(|record| record.0).chain(page.damaged);
            self.token = Some(records::commit(keys.map(|key| (key, None)), true, site));
            self.next = page.next;
        }
        false
    }
}

fn drop_log(group: GroupId, head: &'static [u8], site: &mut Site) -> Token {
    site.ask_store(StoreOp::ChangeLog(Box::new(LogChange {
        group,
        head: Bytes::from_static(head),
        ..LogChange::default()
    })))
}
