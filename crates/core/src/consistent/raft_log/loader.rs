//! Log catch-up from disk: reads back entries that a lagging follower needs and whose data the leader has dropped from
//! memory.

use crate::base::id::Token;
use crate::base::time::Time;
use crate::consistent::raft_log::RaftLog;
use crate::model::storage::{StoreOp, StoreReply};
use crate::raft::{Entry, HEARTBEAT_MS};
use crate::site::Site;

#[derive(Debug, Default)]
pub(crate) struct Loader {
    /// The read that is under way, and after which entry it begins.
    reading: Option<(Token, u64)>,
    /// After a read has failed, the next one waits until then.
    next_at: Time,
}

impl Loader {
    /// Asks the store for the entries that a member is to get next.
    pub(crate) fn advance(&mut self, raft_log: &RaftLog, site: &mut Site) {
        if self.reading.is_none()
            && self.next_at <= site.now.time
            && let Some((after, upto)) = raft_log.raft.to_load()
        {
            let group = raft_log.group;
            self.reading = Some((site.ask_store(StoreOp::ReadLog { group, after, upto }), after));
        }
    }

    /// True if this answer of the store is for the loader.
    pub(crate) fn awaits(&self, token: Token) -> bool {
        self.reading.is_some_and(|reading| reading.0 == token)
    }

    /// Hands the loaded entries to Raft.
    pub(crate) fn on_stored(&mut self, reply: StoreReply, raft_log: &mut RaftLog, site: &mut Site) {
        let Some((_, after)) = self.reading.take() else { return };
        let entries = match reply {
            StoreReply::Entries(entries) => entries.iter().map_while(Entry::from_bytes).collect(),
            _ => Vec::new(),
        };
        if !raft_log.act(site, |raft, _, out| raft.on_loaded(after, &entries, out)) {
            // An unreadable entry is trimmed as soon as possible, and the member gets a snapshot transfer instead.
            raft_log.unreadable = raft_log.unreadable.max(after + 1);
            self.next_at = site.now.time.plus_ms(HEARTBEAT_MS);
        }
    }
}
