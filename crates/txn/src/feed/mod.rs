//! The change feed: what jobs have written, kept for a while in the order of their revisions. It lies in the bucket's
//! own records, so it is committed with the writes, and survives whatever they survive.
//!
//! The feed has *topics*. [`Topic::BUCKET`] has all writes. It is off until a *mark* turns it on, and ends when no mark
//! has renewed it for as long as its records are kept. Other topics hold what a language appends to them.
//! Watchers read only what they have kept themselves, and not what a backup has: see `model/feed/window.rs`.
//!
//! A reader gets every record from its position on, or [`Refusal::TooOld`]: the *floor* rises in the job that deletes.

pub(crate) mod copier;
pub(crate) mod language;
pub(crate) mod loader;
pub(crate) mod snapshot;
pub(crate) mod topics;
pub(crate) mod trimming;
pub(crate) mod watcher;

pub use crate::model::feed::calls::{BackupPoint, Call, Checkpoint, Opening, RAISED_MAX, Refusal};
pub use crate::model::feed::entries::{Written, put_write, take_write, writes_in};
pub use crate::model::feed::moment::Moment;
pub use crate::model::feed::records::{Position, Record, Records, Topic, TopicState};
pub use crate::model::job::FEED_LANGUAGE;
pub use crate::model::page::Write;
pub use copier::{Copied, Copier};
pub use language::RESTORE_STEP;
pub use loader::Loader;
pub use snapshot::{Keys, Prefixes, SNAPSHOT_KEPT_MS, Selection, Snapshot, SnapshotPart};
pub use watcher::{Change, Commit, Watcher};
