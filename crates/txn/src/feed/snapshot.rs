//! A snapshot for a client: a [`Copier`] that passes on only the records which the client may read.
//!
//! A node keeps nothing between two calls. The client holds the state, which the node must seal. The feed is kept only
//! briefly, since it doubles what writers log, and so is read at intervals between the pages.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::feed::copier::{Copied, Copier};
use crate::model::codec::{decode, encode};
use crate::model::feed::calls::Refusal;
use crate::model::feed::entries::Payload;
use crate::model::feed::moment::Moment;
use crate::model::job::{Job, Replies};
use crate::model::names::{self, Name};
use crate::model::page::Write;
use crate::model::root::Root;

/// For how long each mark keeps the feed. That is several times as long as a client retries a call.
pub const SNAPSHOT_KEPT_MS: u64 = 120_000;
/// For how long pages are read before the feed is renewed and read.
const PAGES_MS: u64 = 10_000;
/// A mark's date that is further ahead of the node's clock is left over from a wrong clock. No call takes so long.
const AHEAD_MS_MAX: u64 = 60_000;

/// The numbers that begin the names of wanted records: generations of keys, or a language's own.
pub type Prefixes = BTreeSet<u16>;

/// Which records a snapshot has. It keeps what it learns in the [`Prefixes`].
pub trait Selection {
    /// The first prefixes, in a bucket whose keys are in this generation.
    fn begin(&self, generation: u16) -> Prefixes;

    /// The first range of names that the pages need, of those that end after `name`.
    fn wanted_after(&self, name: &Name, prefixes: &Prefixes) -> Option<Range<Name>>;

    /// What the client gets of a page's wanted record, or with `is_change` of any write in the feed.
    fn select(&self, write: Write, is_change: bool, prefixes: &mut Prefixes) -> Option<Write>;
}

/// Selects a bucket's keys, and one space of its [lasting](names::lasting) records.
#[derive(Clone, Copy, Debug)]
pub struct Keys {
    pub lasting_space: u8,
}

impl Selection for Keys {
    /// Earlier generations were flushed, and the feed has all of the later ones.
    fn begin(&self, generation: u16) -> Prefixes {
        [generation].into()
    }

    fn wanted_after(&self, name: &Name, generations: &Prefixes) -> Option<Range<Name>> {
        let lasting = names::lasting(self.lasting_space, b"");
        let lasting_end = names::end_of(&lasting);
        let keys = names::of_keys(*generations.first()?);
        let ranges = [lasting..lasting_end, keys.start..keys.end];
        ranges.into_iter().find(|range| *name < range.end)
    }

    fn select(&self, write: Write, _: bool, _: &mut Prefixes) -> Option<Write> {
        let name = &write.0;
        let is_of_key = names::generation_of(name) > 0 && !names::is_expiry(name);
        (is_of_key || name.starts_with(&names::lasting(self.lasting_space, b""))).then_some(write)
    }
}

/// The state of a snapshot that is being read.
#[derive(Debug, Serialize, Deserialize)]
pub struct Snapshot {
    copier: Copier,
    /// `None` before the first mark.
    prefixes: Option<Prefixes>,
    /// The node's clock at the last mark.
    marked_ms: u64,
    /// The node's clock at the last call that was not for a page.
    resumed_ms: u64,
}

/// What one call adds to a snapshot. A record's last change counts, and without any its last record.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPart {
    pub records: Vec<Write>,
    pub changes: Vec<Write>,
    /// The snapshot is of the last moment that its parts have.
    pub moment: Option<Moment>,
}

impl Snapshot {
    /// Begins a snapshot, or continues from a state that [`Self::on_replies`] has returned. `None` for any other.
    pub fn resume(state: Option<&[u8]>, now_ms: u64) -> Option<Self> {
        let mut snapshot = match state {
            Some(state) => decode(state)?,
            None => Self {
                copier: Copier::whole(SNAPSHOT_KEPT_MS),
                prefixes: None,
                marked_ms: now_ms,
                resumed_ms: now_ms,
            },
        };
        // The prefixes follow the feed, so an old state gets no page before it has caught up.
        if now_ms.abs_diff(snapshot.resumed_ms) >= PAGES_MS {
            snapshot.copier.catch_up();
        }
        Some(snapshot)
    }

    pub fn job(&self) -> Job {
        self.copier.job()
    }

    /// Takes the replies to [`Self::job`], which was sent at `now_ms`. Returns a part, and the state unless that part
    /// is the last.
    pub fn on_replies(
        mut self,
        replies: &Replies,
        selection: &dyn Selection,
        now_ms: u64,
    ) -> Result<(SnapshotPart, Option<Bytes>), Refusal> {
        // Backups may keep the feed for much longer, and that history is not for clients.
        if now_ms.abs_diff(self.marked_ms) > SNAPSHOT_KEPT_MS {
            return Err(Refusal::TooOld { floor: 0 });
        }
        let mut part = SnapshotPart::default();
        if self.copier.awaits_mark() {
            let mut moment = Moment::of(replies)?;
            if moment.wall_ms > now_ms.saturating_add(AHEAD_MS_MAX) {
                moment.wall_ms = now_ms;
            }
            let root = Root {
                flushes: moment.flushes,
                ..Root::default()
            };
            self.prefixes.get_or_insert_with(|| selection.begin(root.generation()));
            self.marked_ms = now_ms;
            self.resumed_ms = now_ms;
            part.moment = Some(moment);
        }
        let prefixes = self.prefixes.as_mut().ok_or(Refusal::Malformed)?;
        match self.copier.on_replies(replies)? {
            Copied::Page(records) => {
                let mut wanted: Option<Range<Name>> = None;
                for (name, record) in records {
                    wanted = wanted
                        .filter(|wanted| name < wanted.end)
                        .or_else(|| selection.wanted_after(&name, prefixes));
                    if wanted.as_ref().is_some_and(|wanted| wanted.start <= name) {
                        part.records
                            .extend(selection.select((name, Some(record)), false, prefixes));
                    }
                }
            }
            Copied::PartialPage(_) => return Err(Refusal::Unreadable),
            Copied::Feed(records, closing) => {
                for record in records {
                    let entries = Payload::decode(&record.payload).ok_or(Refusal::Malformed)?.entries;
                    let writes = entries.into_iter().flat_map(|entry| entry.writes);
                    (part.changes).extend(writes.filter_map(|write| selection.select(write, true, prefixes)));
                }
                if closing.is_some() {
                    return Ok((part, None));
                }
                self.resumed_ms = now_ms;
            }
        }
        // This also keeps the names of unwanted records out of the state, which the client can read.
        self.copier.skip(|name| selection.wanted_after(name, prefixes));
        Ok((part, Some(encode(&self))))
    }
}

impl SnapshotPart {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes)
    }
}
