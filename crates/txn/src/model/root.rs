//! The root record, which holds a bucket's counters: the version of the layout, then the fields of `Root` as numbers.

use bytes::Bytes;
use smallvec::SmallVec;
use twox_hash::XxHash3_64;

use crate::model::codec::{Reader, put_number};
use crate::model::context::JobContext;
use crate::model::feed::window::WatchWindow;
use crate::model::names;
use crate::model::role::Role;
use crate::model::slots::{SLOTS, slot_of};
use crate::model::write_fence::WriteFence;

const VERSION: u8 = 7;
/// The flags of version 7. The bits below these are the guarantees.
const HAS_SLOT_NAMES: u64 = 1 << 3;
const HAS_STRAYS: u64 = 1 << 4;
const HAS_CROSSING_WORK: u64 = 1 << 5;
const HAS_FENCE: u64 = 1 << 6;
/// The flags are below this. The number of the role is counted in it.
const ROLE: u64 = 1 << 7;
/// Each flush begins a new *generation*, a prefix of the keys' records. This many are used in rotation. The expiry
/// sweep empties one before it is used again.
pub(crate) const GENERATIONS: u64 = 0xfe00;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Root {
    /// Seeds the hash of keys, so that no list of keys collides in every bucket.
    pub salt: u64,
    /// The last revision that was given out.
    pub revision: u64,
    /// How many keys the current generation has.
    pub keys: u64,
    /// The last id that a bucket without slots has given out. A collection's elements are stored under such an id.
    pub id: u64,
    pub flushes: u64,
    pub flushes_swept: u64,
    /// The cleanup tasks (stored reminders to delete unused records) from `cleanups_swept` up to this number wait for
    /// the expiry sweep.
    pub cleanups: u64,
    pub cleanups_swept: u64,
    /// No key expires before this time of the group. It is stored only if it is not 0, or something follows.
    pub expiry_held_until_ms: u64,
    /// The size of a bucket that has a limit or slots, once it is counted.
    pub bytes: Option<u64>,
    /// In version 2, `feed` and `restored` are stored before the two fields above.
    pub feed: Feed,
    pub restored: Restored,
    /// In a bucket with slots: added to the group's time, modulo 2^64, it gives the [steady date](crate::SteadyDate).
    /// It is stored in version 4, after the date of the feed.
    pub calendar_shift_ms: Option<u64>,
    /// It is stored in version 5, followed by a flag that says whether `calendar_shift_ms` is there.
    pub outages: Outages,
    /// The names have slots, whether or not the bucket is split. Only a bucket's first group has this. It and the next
    /// three fields are stored in version 7, as flags after the feed's window.
    pub has_slot_names: bool,
    /// Some key may be a [stray](crate::strays).
    pub has_strays: bool,
    /// Too much of the work would span two groups. It is stored, so that no quiet hour or new leader forgets that.
    pub has_crossing_work: bool,
    /// A bit for each [`Guarantee`] that clients have used.
    pub guarantees: u8,
    /// The fence by which the group was last closed. It is stored after the flags, unless it is 0.
    pub fence: WriteFence,
    /// The role is stored with the flags.
    pub role: Role,
    /// The job runs in a group or a transaction. This field is not stored.
    pub is_split: bool,
}

/// What a bucket of one group guarantees, and a split would weaken. Once clients have used one, the bucket splits only
/// on request. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// The fencing tokens of all locks have one order.
    Tokens = 1,
    /// A watch shows all writes in their order.
    Watch = 2,
    /// A collection of any size is renamed at once.
    Rename = 4,
}

impl Guarantee {
    pub(crate) const ALL: [Self; 3] = [Self::Tokens, Self::Watch, Self::Rename];
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Feed {
    /// How many topics (logs within the change feed) have a stored state.
    pub topics: u64,
    /// How long the bucket's topic keeps its records; 0 while it is off.
    pub kept_ms: u64,
    /// The sweep turns the bucket's topic off after this running time.
    pub until_ms: u64,
    /// In a bucket that is split, or may be: no later record has an earlier wall-clock time. It is stored in version 3,
    /// after `restored`.
    pub wall_ms: u64,
    /// It is stored in version 6, after the calendar's shift.
    pub window: WatchWindow,
}

/// For how long the bucket has been down. The group's time less this is its *running time*, by which feeds age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outages {
    /// A copy of [`JobContext::outage_ms`], for those who get the root: a restore, and the child of a split.
    pub own_ms: u64,
    /// Added to `own_ms`, as a signed number, so that the child of a split continues its parent's running time.
    pub shift_ms: u64,
}

impl Outages {
    #[inline]
    pub(crate) fn total_ms(self) -> u64 {
        self.own_ms.saturating_add_signed(self.shift_ms.cast_signed())
    }
}

/// The state of a restore. Its stage is 0 in a bucket that does not come from a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Restored {
    /// The highest stage that was loaded. A restore numbers its batches by stages, so that a late retry is ignored.
    pub stage: u64,
    /// The first revision after the restore, or the base revision of a new bucket. `JobContext::revision_min`, which
    /// rises when a group that has lost its majority is refounded, is added to it.
    pub revision_min: u64,
    /// Added to the group's time, as a signed number: the records hold times of the group that they came from. A split
    /// sets it too.
    pub time_shift_ms: u64,
}

impl Feed {
    #[inline]
    pub(crate) fn is_on(self) -> bool {
        self.kept_ms > 0
    }

    /// The wall-clock time for a change in a split bucket. It is no earlier than that of any change that it depends on,
    /// so the changes up to a given time make a consistent state.
    pub(crate) fn date(&mut self, context: &JobContext) -> u64 {
        if !context.is_wall_clock_skewed || self.wall_ms == 0 {
            self.wall_ms = self.wall_ms.max(context.wall_ms);
        }
        self.wall_ms
    }
}

impl Restored {
    /// The time by which the records expire. A new leader's time may be a little behind that of the leader which set
    /// the shift. In a young bucket the sum is then negative, and must not wrap around to the end of time.
    #[inline]
    pub(crate) fn shifted_ms(&self, group_time_ms: u64) -> u64 {
        group_time_ms.saturating_add_signed(self.time_shift_ms.cast_signed())
    }

    pub(crate) const FINISHED: u64 = u64::MAX;

    /// True during a restore. The records don't match the root then, so nothing may be swept or evicted.
    #[inline]
    pub(crate) fn is_loading(self) -> bool {
        (1..Self::FINISHED).contains(&self.stage)
    }
}

impl Root {
    pub(crate) fn generation(&self) -> u16 {
        (self.flushes % GENERATIONS) as u16 + 1
    }

    /// True if the names of all records of a key begin with its slot.
    #[inline]
    pub(crate) fn has_slots(&self) -> bool {
        self.has_slot_names || self.is_split
    }

    /// Adds those of these bits that stand for a [`Guarantee`].
    pub(crate) fn take_guarantees(&mut self, bits: u8) {
        self.guarantees |= bits % HAS_SLOT_NAMES as u8;
    }

    #[inline]
    pub(crate) fn hash(&self, key: &[u8]) -> u64 {
        let hash = XxHash3_64::oneshot_with_seed(self.salt, key);
        if self.has_slots() {
            names::place_in(slot_of(key), hash)
        } else {
            hash
        }
    }

    /// The key's class for `WATCH`: the leader remembers only the last deletion in each class. There are as many
    /// classes as slots, but a hash tag does not choose the class.
    pub(crate) fn class(&self, key: &[u8]) -> u16 {
        XxHash3_64::oneshot_with_seed(self.salt, key) as u16 % SLOTS
    }

    #[inline]
    pub(crate) fn head_name(&self, key: &[u8]) -> SmallVec<u8, 64> {
        names::head(self.generation(), self.hash(key), key)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(48);
        self.encode_into(&mut out);
        out.into()
    }

    /// Encodes the root in the oldest version that can hold it.
    pub(crate) fn encode_into(&self, out: &mut Vec<u8>) {
        let feed = self.feed;
        let restored = self.restored;
        let flags = u64::from(self.guarantees)
            + HAS_SLOT_NAMES * u64::from(self.has_slot_names)
            + HAS_STRAYS * u64::from(self.has_strays)
            + HAS_CROSSING_WORK * u64::from(self.has_crossing_work)
            + HAS_FENCE * u64::from(self.fence.0 > 0)
            + ROLE * self.role as u64;
        let version = match self.calendar_shift_ms {
            _ if flags != 0 => 7,
            _ if feed.window.exists() => 6,
            _ if self.outages != Outages::default() => 5,
            Some(_) => 4,
            None => 1 + u8::from((feed, restored) != Default::default()) + u8::from(feed.wall_ms > 0),
        };
        out.push(version);
        let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| put_number(out, *number));
        put(&[self.salt, self.revision, self.keys, self.id]);
        put(&[self.flushes, self.flushes_swept, self.cleanups, self.cleanups_swept]);
        if version > 1 {
            put(&[feed.topics, feed.kept_ms, feed.until_ms]);
            put(&[restored.stage, restored.revision_min, restored.time_shift_ms]);
        }
        if version > 2 {
            put(&[feed.wall_ms]);
        }
        if version > 4 {
            let has_calendar = self.calendar_shift_ms.is_some();
            put(&[self.outages.own_ms, self.outages.shift_ms, has_calendar.into()]);
        }
        put(self.calendar_shift_ms.as_slice());
        if version > 5 {
            let window = feed.window;
            put(&[window.floor, window.kept_ms, window.until_ms, window.backups_until_ms]);
        }
        if version > 6 {
            put(&[flags]);
        }
        if self.fence.0 > 0 {
            put(&[self.fence.0]);
        }
        if self.expiry_held_until_ms > 0 || self.bytes.is_some() {
            put(&[self.expiry_held_until_ms]);
        }
        put(self.bytes.as_slice());
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        let version = reader.byte().filter(|version| (1..=VERSION).contains(version))?;
        let mut root = Self {
            salt: reader.number()?,
            revision: reader.counter()?,
            keys: reader.counter()?,
            id: reader.counter()?,
            flushes: reader.counter()?,
            flushes_swept: reader.counter()?,
            cleanups: reader.counter()?,
            cleanups_swept: reader.counter()?,
            ..Self::default()
        };
        if version > 1 {
            root.feed = Feed {
                topics: reader.counter()?,
                kept_ms: reader.number()?,
                until_ms: reader.number()?,
                ..Feed::default()
            };
            root.restored = Restored {
                stage: reader.number()?,
                revision_min: reader.counter()?,
                time_shift_ms: reader.number()?,
            };
        }
        if version > 2 {
            root.feed.wall_ms = reader.number()?;
        }
        if version > 4 {
            root.outages = Outages {
                own_ms: reader.counter()?,
                shift_ms: reader.number()?,
            };
        }
        if version == 4 || (version > 4 && reader.number()? != 0) {
            root.calendar_shift_ms = Some(reader.number()?);
        }
        if version > 5 {
            root.feed.window = WatchWindow {
                floor: reader.counter()?,
                kept_ms: reader.number()?,
                until_ms: reader.number()?,
                backups_until_ms: reader.number()?,
            };
        }
        if version > 6 {
            let flags = reader.number()?;
            root.role = Role::from_number(flags / ROLE)?;
            root.guarantees = (flags % HAS_SLOT_NAMES) as u8;
            root.has_slot_names = flags & HAS_SLOT_NAMES != 0;
            root.has_strays = flags & HAS_STRAYS != 0;
            root.has_crossing_work = flags & HAS_CROSSING_WORK != 0;
            if flags & HAS_FENCE != 0 {
                root.fence = WriteFence(reader.number()?);
            }
        }
        if !reader.is_empty() {
            root.expiry_held_until_ms = reader.number()?;
        }
        if !reader.is_empty() {
            root.bytes = Some(reader.counter()?);
        }
        Some(root)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_with_a_steady_calendar_has_these_bytes_for_ever() {
        let root = Root {
            salt: 1,
            calendar_shift_ms: Some(7),
            bytes: Some(9),
            ..Root::default()
        };
        assert_eq!(
            root.encode(),
            [4, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7, 0, 9][..]
        );
        assert_eq!(Root::decode(&root.encode()), Some(root));
    }

    #[test]
    fn a_root_with_outages_has_these_bytes_for_ever() {
        let mut root = Root {
            salt: 1,
            outages: Outages { own_ms: 5, shift_ms: 6 },
            ..Root::default()
        };
        let front = [5, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 5, 6];
        for (calendar_shift_ms, rest) in [(None, &[0][..]), (Some(7), &[1, 7])] {
            root.calendar_shift_ms = calendar_shift_ms;
            assert_eq!(root.encode(), [&front, rest].concat());
            assert_eq!(Root::decode(&root.encode()), Some(root));
        }
    }

    #[test]
    fn a_root_with_a_watch_window_has_these_bytes_for_ever() {
        let mut root = Root {
            salt: 1,
            bytes: Some(9),
            calendar_shift_ms: Some(7),
            ..Root::default()
        };
        root.feed.window = WatchWindow {
            floor: 2,
            kept_ms: 3,
            until_ms: 4,
            backups_until_ms: 5,
        };
        let front = [6, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(root.encode(), [&front[..], &[1, 7, 2, 3, 4, 5, 0, 9]].concat());
        assert_eq!(Root::decode(&root.encode()), Some(root));
    }

    #[test]
    fn a_root_with_slot_names_has_these_bytes_for_ever() {
        let root = Root {
            salt: 1,
            bytes: Some(9),
            has_slot_names: true,
            has_strays: true,
            guarantees: Guarantee::Rename as u8,
            ..Root::default()
        };
        let with_flags = |flags| Bytes::from([&[7, 1][..], &[0; 21], &[flags, 0, 9]].concat());
        assert_eq!(root.encode(), with_flags(28));
        assert_eq!(Root::decode(&with_flags(28)), Some(root));
        assert_eq!(
            Root::decode(&Bytes::from([&[7, 1][..], &[0; 21], &[128, 5]].concat())),
            None
        );
    }

    #[test]
    fn the_root_of_a_closed_group_has_these_bytes_for_ever() {
        let root = Root {
            salt: 1,
            bytes: Some(9),
            fence: WriteFence(5),
            ..Root::default()
        };
        assert_eq!(root.encode(), [&[7, 1][..], &[0; 21], &[64, 5, 0, 9]].concat());
        assert_eq!(Root::decode(&root.encode()), Some(root));
    }

    #[test]
    fn the_root_of_a_retired_group_has_these_bytes_for_ever() {
        let root = Root {
            salt: 1,
            role: Role::Retired,
            ..Root::default()
        };
        assert_eq!(root.encode(), [&[7, 1][..], &[0; 21], &[128, 4]].concat());
        assert_eq!(Root::decode(&root.encode()), Some(root));
    }

    /// The time wrapped around to 2^64 here, at which every key with a ttl had expired.
    #[test]
    fn a_time_before_the_shift_was_set_stops_at_zero() {
        let restored = Restored {
            time_shift_ms: 300_u64.wrapping_sub(5_000),
            ..Restored::default()
        };
        let shifted = [6_000, 5_000, 4_699, 0].map(|time_ms| restored.shifted_ms(time_ms));
        assert_eq!(shifted, [1_300, 300, 0, 0]);
    }
}
