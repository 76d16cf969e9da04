//! Puts a job's writes into the bucket's change feed. An entry is made each time the job *settles* (makes its writes so
//! far safe from an abort), because settled writes are never rolled back.

use bytes::Bytes;

use crate::model::codec::put_number;
use crate::model::feed::entries::{CONTINUES, FLUSHES, put_write};
use crate::model::feed::records::{Position, Topic, header};
use crate::model::page::Write;
use crate::model::{names, script_records};
use crate::mutants::{Mutant, active};
use crate::state::job::feed_buffer::FeedBuffer;
use crate::state::job::write_set::Savepoint;
use crate::state::leader::State;

/// A feed record is cut at this size, so that a reader's page is never much longer than a value.
const RECORD_BYTES: usize = 256 << 10;

impl State {
    /// Makes an entry of what was written since the savepoint.
    pub(crate) fn feed_since(&mut self, savepoint: &Savepoint) {
        // The groups' script caches differ, and a backup takes that of the first group.
        let has_scripts = self.scope.group().is_none_or(|group| group.slots().first == 0);
        // Each group derives its own expiry index, so a coordinator can't count that towards the write limit. Leave it
        // out.
        let is_split = self.root.is_split;
        let is_in_feed = |name: &[u8]| {
            names::is_data(name)
                && !(is_split && names::is_expiry(name))
                && (has_scripts || !script_records::is_cached(name))
        };
        // A follower needs the results of writes with request ids, or a retry after the switch would write again.
        let has_requests = self.context.has_release_0_6 && !active(Mutant::RequestIdsLeftBehind);
        let is_new_request = |(name, record): &Write| has_requests && record.is_some() && names::is_request(name);
        let running_ms = self.running_ms();
        let root = &mut self.root;
        let feed_buffer = &mut self.write_set.feed_buffer;
        let writes = self.write_set.writes.since(&savepoint.writes);
        let mut writes = writes
            .filter(|write| is_in_feed(&write.0) || is_new_request(write))
            .peekable();
        let flags = if root.flushes == savepoint.root.flushes {
            0
        } else {
            FLUSHES
        };
        if (writes.peek().is_none() && flags == 0) || (active(Mutant::FeedLacksExpiry) && !self.write_set.may_write) {
            return;
        }
        // Readers merge the feeds of several groups by position, so a record of a split bucket has only one revision.
        if feed_buffer.open.len() >= RECORD_BYTES || (root.is_split && !feed_buffer.open.is_empty()) {
            feed_buffer.end_record();
        }
        if feed_buffer.fixed.is_none() {
            root.revision = root.revision.max(feed_buffer.revision + 1);
        }
        feed_buffer.revision = feed_buffer.fixed.map_or(root.revision, |fixed| fixed.position.revision);
        let wall_ms = match feed_buffer.fixed {
            Some(fixed) => fixed.wall_ms,
            None if root.is_split || self.context.may_split => root.feed.date(&self.context),
            None => self.context.wall_ms,
        };
        loop {
            if feed_buffer.open.is_empty() {
                feed_buffer.open = header(running_ms, wall_ms);
            }
            let before = feed_buffer.open.len();
            put_number(&mut feed_buffer.open, feed_buffer.revision);
            put_number(&mut feed_buffer.open, root.generation().into());
            for (name, value) in writes.by_ref() {
                put_write(&mut feed_buffer.open, name, value.as_deref());
                if feed_buffer.open.len() >= RECORD_BYTES {
                    break;
                }
            }
            let continues = writes.peek().is_some();
            feed_buffer
                .open
                .extend([0, flags | if continues { CONTINUES } else { 0 }]);
            feed_buffer.bytes += feed_buffer.open.len() - before;
            if !continues {
                return;
            }
            feed_buffer.end_record();
        }
    }

    /// Adds the feed records of a finished job to its writes. True if there are any.
    pub(crate) fn write_feed(&self, mut feed_buffer: FeedBuffer, writes: &mut Vec<Write>) -> bool {
        if feed_buffer.open.is_empty() || !self.root.feed.is_on() {
            return false;
        }
        feed_buffer.end_record();
        let (_, last) = feed_buffer.full.last_mut().expect("it has just ended");
        self.root.encode_into(last);
        let stored =
            |(position, record): (Position, Vec<u8>)| (Topic::BUCKET.name_at(position), Some(Bytes::from(record)));
        writes.extend(feed_buffer.full.into_iter().map(stored));
        true
    }
}
