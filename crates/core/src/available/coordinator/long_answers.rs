//! What a read does about answers that are longer than replicas may send unasked: it takes room for them first.

use crate::available::coordinator::Meta;
use crate::base::limits::{ROOM_WAIT_MS, ROOM_WAIT_MS_MAX};
use crate::base::time::Time;
use crate::model::outcome::Cause;
use crate::model::read::ReadWant;
use crate::site::Site;
use crate::site::local::Origin;
use crate::site::memory_budget::{Share, Turn};

#[derive(Debug)]
pub enum LongAnswers {
    /// None are expected, or there is room for them.
    Welcome(Option<Share>),
    /// Each replica has so many bytes to send, and there may be room for them until then. It looks by itself at the second time.
    Awaited(usize, Time, Time, Turn),
    /// They have left none, or the answers are longer than a part may be.
    GivenUp(Cause),
}

impl LongAnswers {
    /// Many records make a long answer. Without room for it the replicas send a short one: of a range its beginning, of records
    /// that are named how long they are.
    #[must_use]
    pub fn expected(want: &mut ReadWant, replicas: usize, site: &Site) -> Self {
        let short = site.memory_budget.short_bytes_max;
        let expected = want.bytes_max();
        let share = if expected > short {
            site.memory_budget.take(expected * (replicas + 1))
        } else {
            None
        };
        if share.is_none() {
            want.set_bytes_max(short);
        }
        Self::Welcome(share)
    }

    /// A replica has so many bytes to send. What was taken for less is given back.
    pub fn want(&mut self, bytes: usize, meta: Meta, site: &Site) {
        let command = match meta.origin {
            Origin::Child(batch, _) => batch,
            Origin::Client(_) | Origin::Forwarder(..) | Origin::Nobody => meta.id,
        };
        let until = site.now.time.plus_ms(ROOM_WAIT_MS_MAX);
        *self = Self::Awaited(bytes, until, Time(0), site.memory_budget.wait((command, meta.id)));
    }

    /// Takes room for what is awaited, so often as it comes: from each replica, and for the client. How much each replica may send then.
    pub fn find_room(&mut self, copies: usize, meta: Meta, site: &mut Site) -> Option<usize> {
        let Self::Awaited(bytes, until, look_at, turn) = self else {
            return None;
        };
        let (bytes, until) = (*bytes, *until);
        let share = site.memory_budget.take_in_turn(turn, bytes.saturating_mul(copies));
        let found = share.is_some().then_some(bytes);
        if found.is_none() && site.now.time < until {
            if site.now.time >= *look_at {
                *look_at = site.now.time.plus_ms(ROOM_WAIT_MS);
                site.looks.insert(*look_at, meta.id);
            }
            return None;
        }
        site.stats.without_room += u64::from(found.is_none());
        *self = share.map_or(Self::GivenUp(Cause::NoSpace), |share| Self::Welcome(Some(share)));
        found
    }

    /// True if room was taken for them.
    #[must_use]
    pub fn have_room(&self) -> bool {
        matches!(self, Self::Welcome(Some(_)))
    }

    /// True while they wait for room.
    #[must_use]
    pub fn are_awaited(&self) -> bool {
        matches!(self, Self::Awaited(..))
    }

    /// True if they are not asked for any more.
    #[must_use]
    pub fn are_given_up(&self) -> bool {
        matches!(self, Self::GivenUp(_))
    }
}
