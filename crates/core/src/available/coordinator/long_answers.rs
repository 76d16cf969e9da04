//! Long read replies: before replicas may send more than the short limit, the read reserves memory for their replies.

use crate::available::coordinator::lifecycle::Meta;
use crate::base::limits::{BUDGET_WAIT_MS, BUDGET_WAIT_MS_MAX};
use crate::base::time::Time;
use crate::model::outcome::Cause;
use crate::model::read::ReadWant;
use crate::site::Site;
use crate::site::local::Origin;
use crate::site::memory_budget::{QueuePosition, Reservation};

#[derive(Debug)]
pub(crate) enum LongAnswers {
    /// No long replies are expected, or memory is reserved for them.
    Welcome(Option<Reservation>),
    /// Waiting for memory: the bytes that each replica has to send, when to give up, when to check again, and this
    /// read's place in the queue for memory.
    Awaited(usize, Time, Time, QueuePosition),
    /// The budget is exhausted, or the replies are longer than this read allows.
    GivenUp(Cause),
}

impl LongAnswers {
    /// Reserves memory in advance if `want` expects long replies. If the budget has none, limits `want` to short ones:
    /// replicas then send the beginning of a range, or only the length of the named records.
    #[must_use]
    pub(crate) fn expected(want: &mut ReadWant, replicas: usize, site: &Site) -> Self {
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

    /// Starts to wait for memory, since a replica has `bytes` to send. An earlier, smaller reservation is released.
    pub(crate) fn want(&mut self, bytes: usize, meta: Meta, site: &Site) {
        let command = match meta.origin {
            Origin::Child(batch, _) => batch,
            _ => meta.id,
        };
        let until = site.now.time.plus_ms(BUDGET_WAIT_MS_MAX);
        *self = Self::Awaited(bytes, until, Time(0), site.memory_budget.wait((command, meta.id)));
    }

    /// Reserves the awaited bytes `copies` times: for each replica and for the client. Returns how much each replica
    /// may then send.
    pub(crate) fn reserve(&mut self, copies: usize, meta: Meta, site: &mut Site) -> Option<usize> {
        let Self::Awaited(bytes, until, check_at, position) = self else {
            return None;
        };
        let bytes = *bytes;
        let until = *until;
        let share = site.memory_budget.take_if_first(position, bytes.saturating_mul(copies));
        let found = share.is_some().then_some(bytes);
        if found.is_none() && site.now.time < until {
            if site.now.time >= *check_at {
                *check_at = site.now.time.plus_ms(BUDGET_WAIT_MS);
                site.looks.insert(*check_at, meta.id);
            }
            return None;
        }
        site.stats.over_budget += u64::from(found.is_none());
        *self = share.map_or(Self::GivenUp(Cause::NoMemory), |share| Self::Welcome(Some(share)));
        found
    }

    /// True if memory is reserved for long replies.
    #[must_use]
    pub(crate) fn are_reserved(&self) -> bool {
        matches!(self, Self::Welcome(Some(_)))
    }

    /// True while the long replies wait for memory.
    #[must_use]
    pub(crate) fn are_awaited(&self) -> bool {
        matches!(self, Self::Awaited(..))
    }

    /// True if long replies are not asked for any more.
    #[must_use]
    pub(crate) fn are_given_up(&self) -> bool {
        matches!(self, Self::GivenUp(_))
    }
}
