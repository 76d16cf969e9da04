//! A bucket that follows another, in its own cluster or in any other: a standby, a move, or a conversion. See
//! `docs/internals/following.md`.
//!
//! A [`Follower`] reads pages and the change feed of the *source*, and sends them to the *copy* in batches. It keeps
//! nothing: each batch commits with the follower's progress. A *switch* retires the source, applies the rest, and opens
//! the copy.

mod applier;
mod follower;
pub(crate) mod language;
mod link;
mod source;
mod stream;

pub use crate::model::follow::calls::{Call, Denial};
pub use crate::model::follow::state::{Decision, SourceId, Standby, Status, Switch};
pub use crate::model::job::FOLLOW_LANGUAGE;
pub use crate::model::role::Role;
pub use follower::{Follower, Outcome};
pub use link::{Event, Found, Link, NewCopy, Publication, Side, Step, Stop};

use crate::model::feed::calls as feed;
use crate::model::job::{FEED_LANGUAGE, Job};

/// True for a well-formed job that a [`Follower`] may send.
pub fn is_job_of_follower(job: &Job) -> bool {
    use feed::Call::{Mark, Page, Read};
    match job.language() {
        FOLLOW_LANGUAGE => Call::of(job).is_some(),
        FEED_LANGUAGE => matches!(feed::Call::of(job), Some(Mark { .. } | Read(_) | Page(_))),
        _ => false,
    }
}
