//! Compares this node's wall clock with its peers'. The *judges* of its health are the nodes of its own data centre if
//! most of those agree, and otherwise all nodes. So neither the clocks of another data centre nor a slow link to it can
//! stop this one.

use super::{Peer, Peers};
use crate::base::limits::CLOCK_SKEW_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Now;

/// A peer whose clock is more than this many milliseconds ahead of ours disputes it: the peer would expire the client
/// request ids that this node records noticeably early. No slow link explains such a difference.
const DISPUTED_FROM_MS: i64 = 60_000;
/// A clock that is within this many milliseconds of the median needs no correction for times to live.
const TOLERANCE_MS: i64 = 500;
/// A clock is corrected backwards before a time to live is counted from it only if it is further ahead than this, in
/// milliseconds. Late messages make a clock look ahead too, and the value would expire early.
const LEAD_MS_MAX: i64 = 2_000;

/// By how many milliseconds this node's clock is ahead of each of some clocks, its own included, in order.
pub(crate) struct Skews(Vec<i64>);

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct ClusterDate {
    /// What to take off this node's clock.
    pub error_ms: i64,
    /// Half of the clocks are well behind the result.
    pub is_disputed: bool,
}

impl Skews {
    fn of<'a>(peers: impl Iterator<Item = &'a Peer>, now: Now) -> Self {
        let mut skews = Vec::from_iter(peers.filter_map(|peer| peer.skew_ms(now)).chain([0]));
        skews.sort_unstable();
        Self(skews)
    }

    /// How far the clock is off the median. With an even number of clocks that is the earlier of the middle two, so
    /// that nothing expires too soon.
    #[must_use]
    pub(crate) fn median_ms(&self) -> i64 {
        self.0[self.0.len() / 2]
    }

    #[must_use]
    pub(crate) fn is_healthy(&self) -> bool {
        is_near(self.median_ms())
    }

    /// What to take off the clock before a time to live is counted from it: 0 if it is near enough to the median. Here
    /// the median of an even number of clocks is the later of the middle two, so that a value lives too long rather
    /// than too short.
    #[must_use]
    pub(crate) fn error_ms(&self) -> i64 {
        let skew_ms = self.0[(self.0.len() - 1) / 2];
        let is_small = (-TOLERANCE_MS..=LEAD_MS_MAX).contains(&skew_ms);
        if is_small || (is_near(skew_ms) && active(Mutant::TtlFromOwnClock)) {
            0
        } else {
            skew_ms
        }
    }

    /// What to take off the clock before expiry is judged by it.
    #[must_use]
    pub(crate) fn expiry_error_ms(&self) -> i64 {
        if self.median_ms().abs() <= TOLERANCE_MS {
            0
        } else {
            self.median_ms()
        }
    }

    /// The date of Raft groups, from the skews of all nodes and those of the `judges`. A slow link to another data
    /// centre looks like a small difference of clocks, so a small one counts only among the judges.
    #[must_use]
    pub(crate) fn cluster_date(&self, judges: &Self) -> ClusterDate {
        if !is_near(self.error_ms()) || !self.is_healthy() {
            return ClusterDate {
                error_ms: self.error_ms(),
                is_disputed: !is_near(self.median_ms() - self.error_ms()),
            };
        }
        if !judges.is_healthy() || !is_near(judges.error_ms()) {
            return self.cluster_date(self);
        }
        // The date serves both to count and to judge times to live, so both middle clocks must show the error.
        let error_ms = judges.error_ms().max(0) + judges.expiry_error_ms().min(0);
        ClusterDate {
            error_ms,
            is_disputed: judges.median_ms() - error_ms > LEAD_MS_MAX,
        }
    }

    /// Whether this clock is near those of a majority; `None` if no majority of at least two agrees.
    #[must_use]
    pub(crate) fn has_majority_near(&self) -> Option<bool> {
        self.agreed_ms().map(is_near)
    }

    /// The skew against the clocks of a majority, if there is one of at least two that agree.
    fn agreed_ms(&self) -> Option<i64> {
        let median_ms = self.median_ms();
        let agreeing = self.0.iter().filter(|skew_ms| is_near(**skew_ms - median_ms)).count();
        (agreeing >= 2 && 2 * agreeing > self.0.len()).then_some(median_ms)
    }
}

impl Peer {
    /// By how many milliseconds our wall clock is ahead of this peer's.
    fn skew_ms(&self, now: Now) -> Option<i64> {
        self.offset.estimate().map(|offset| ahead_of(offset, now))
    }
}

impl Peers {
    /// How far our wall clock is off the median of all (ours included), in milliseconds; positive is ahead.
    #[must_use]
    pub fn clock_skew_ms(&self, now: Now) -> i64 {
        self.skews_of_all(now).median_ms()
    }

    /// True if this node's clock is near enough to its judges' to give writes timestamps.
    #[must_use]
    pub fn is_clock_healthy(&self, now: Now) -> bool {
        self.skews_of_judges(now).is_healthy()
    }

    #[must_use]
    pub(crate) fn skews_of_all(&self, now: Now) -> Skews {
        Skews::of(self.peers.values(), now)
    }

    #[must_use]
    pub(crate) fn skews_of_judges(&self, now: Now) -> Skews {
        Skews::of(self.judges(), now)
    }

    pub(crate) fn choose_judges(&mut self, now: Now) {
        let local = self.peers.values().filter(|peer| peer.remote_dc.is_none());
        let agreed_ms = Skews::of(local, now).agreed_ms();
        self.is_judged_locally =
            agreed_ms.is_some_and(|ms| !self.is_data_centre_outvoted(ms, now)) && !active(Mutant::RemoteClocksJudge);
    }

    fn judges(&self) -> impl Iterator<Item = &Peer> {
        (self.peers.values()).filter(|peer| !self.is_judged_locally || peer.remote_dc.is_none())
    }

    /// True if clocks in two other data centres agree with one another, and dispute those of this one, which ours is
    /// ahead of by `local_ms`.
    fn is_data_centre_outvoted(&self, local_ms: i64, now: Now) -> bool {
        let remote = (self.peers.values()).filter_map(|peer| peer.remote_dc.zip(peer.skew_ms(now)));
        let mut disputing = Vec::from_iter(remote.filter(|(_, ms)| (ms - local_ms).abs() > DISPUTED_FROM_MS));
        disputing.sort_unstable_by_key(|(_, ms)| *ms);
        (disputing.windows(2)).any(|pair| pair[0].0 != pair[1].0 && is_near(pair[1].1 - pair[0].1))
    }

    /// True if absent judges may yet show this node's clock to be slow: at least as many clocks are later as agree with
    /// it, and those that are not later are less than half of all. Only a peer that is up vouches for it, since the
    /// sample of another may be older than a step of either clock.
    #[must_use]
    pub(crate) fn may_clock_be_outvoted(&self, now: Now) -> bool {
        let mut all = 1;
        let mut later = 0;
        let mut not_later = 1;
        let mut agreeing = 1;
        for peer in self.judges() {
            all += 1;
            match peer.skew_ms(now) {
                Some(skew_ms) if skew_ms < -DISPUTED_FROM_MS => later += 1,
                Some(skew_ms) if peer.is_up() => {
                    not_later += 1;
                    agreeing += usize::from(skew_ms <= DISPUTED_FROM_MS);
                }
                Some(_) | None => {}
            }
        }
        later >= agreeing && 2 * not_later < all
    }

    /// True while the old clock samples of silent peers must be kept to decide a dispute: some peer disagrees with this
    /// node's clock, and none that is still heard agrees. A single peer decides nothing: it may be the one that is
    /// wrong, and never return.
    pub(super) fn needs_old_clocks(&self, now: Now) -> bool {
        let agrees = |offset| is_near(ahead_of(offset, now));
        let has_ally = (self.peers.values()).any(|peer| peer.offset.current().is_some_and(agrees));
        let skews = || self.peers.values().filter_map(|peer| peer.skew_ms(now));
        !has_ally && skews().count() > 1 && !skews().all(is_near)
    }
}

fn is_near(skew_ms: i64) -> bool {
    skew_ms.unsigned_abs() <= CLOCK_SKEW_MS_MAX
}

/// By how many milliseconds our wall clock is ahead of that of a peer with this offset.
fn ahead_of(offset: i64, now: Now) -> i64 {
    now.wall.0 as i64 - ((now.time.0 / 1_000) as i64 + offset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::NodeId;
    use crate::base::random::Random;
    use crate::base::time::{Hlc, Time, Wall};
    use crate::model::quorum::DcId;

    /// Each peer has a data centre, and a clock that is so many seconds ahead. This node is in data centre 0.
    fn is_healthy_among(clocks: &[(u16, i64)]) -> bool {
        let now = Now {
            time: Time(0),
            wall: Wall(1_000_000),
        };
        let nodes = (0..clocks.len() as u32).map(NodeId);
        let mut peers = Peers::new(nodes.clone(), now, &mut Random::new(1));
        peers.set_data_centres(DcId(0), |node| DcId(clocks[node.0 as usize].0));
        for (node, (_, seconds)) in nodes.zip(clocks) {
            peers.observe(
                node,
                5,
                now.wall.0.saturating_add_signed(seconds * 1_000),
                Hlc::ZERO,
                now,
            );
        }
        peers.choose_judges(now);
        peers.is_clock_healthy(now)
    }

    /// Two clocks that differ leave the date disputed, so nothing is deleted by the later one.
    #[test]
    fn the_date_of_groups_is_that_of_a_majority_or_is_disputed() {
        let check = |skews: &[i64], error_ms, is_disputed| {
            let skews = Skews(skews.to_vec());
            assert_eq!(skews.cluster_date(&skews), ClusterDate { error_ms, is_disputed });
        };
        check(&[-400, -400, 0], 0, false);
        check(&[0, 8_000, 8_000], 8_000, false);
        check(&[-8_000, -8_000, 0], -8_000, false);
        check(&[0, 60_000, 60_000], 60_000, false);
        check(&[-8_000, 0], 0, false);
        check(&[0, 8_000], 0, true);
        check(&[-60_000, 0], -60_000, true);
        check(&[0, 60_000], 0, true);
    }

    #[test]
    fn a_data_centre_judges_its_own_clocks_unless_it_is_split_or_two_others_outvote_it() {
        assert!(is_healthy_among(&[(0, 0), (1, -300), (1, -300), (1, -300)]));
        assert!(!is_healthy_among(&[(0, 30), (0, 30), (1, 0), (1, 0), (1, 0)]));
        assert!(!is_healthy_among(&[(0, 30), (1, 30), (1, 30)]), "split, and wrong");
        assert!(is_healthy_among(&[(0, -30), (1, 0), (1, 0)]), "split, and right");
        assert!(!is_healthy_among(&[(1, 30), (1, 30)]), "alone in its data centre");
        let beside = |one, other| is_healthy_among(&[(0, 0), (1, one), (1, one), (2, other), (2, other)]);
        assert!(beside(-59, -59), "a slow link explains that");
        assert!(beside(-61, -300));
        assert!(!beside(-61, -61));
    }
}
