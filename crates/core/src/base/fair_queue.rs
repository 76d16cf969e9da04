//! A queue in which tenants take turns. Each has a *lane* that keeps its order, and the lane that has been served least
//! goes next. A lane that was empty begins level with the last one served, so it saves up nothing.

use std::collections::VecDeque;

use crate::base::mutants::{Mutant, active};

#[derive(Debug)]
struct Lane<K, T> {
    tenant: K,
    /// One for each item that has left, and what was [charged](FairQueue::charge).
    served: u64,
    items: VecDeque<T>,
}

#[derive(Debug)]
pub struct FairQueue<K, T> {
    /// Only a lane that is alone may be empty. It keeps its memory for the next item.
    lanes: Vec<Lane<K, T>>,
    len: usize,
    /// How much the last lane that was served had been served.
    level: u64,
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        Self {
            lanes: Vec::new(),
            len: 0,
            level: 0,
        }
    }
}

impl<K: PartialEq, T> FairQueue<K, T> {
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// True if the tenant has an item here.
    pub(crate) fn has(&self, tenant: &K) -> bool {
        !self.is_empty() && self.position_of(tenant).is_some()
    }

    #[inline(always)]
    pub fn push(&mut self, tenant: K, item: T) {
        let served = self.level;
        let at = match (&mut self.lanes[..], self.len) {
            ([idle], 0) => {
                idle.tenant = tenant;
                idle.served = served;
                0
            }
            _ => self.position_of(&tenant).unwrap_or_else(|| {
                let items = VecDeque::new();
                self.lanes.push(Lane { tenant, served, items });
                self.lanes.len() - 1
            }),
        };
        self.lanes[at].items.push_back(item);
        self.len += 1;
    }

    #[inline]
    pub fn pop(&mut self) -> Option<T> {
        self.pop_if(|_| true)
    }

    /// As [`Self::pop`], among the lanes whose first item passes the test.
    #[inline]
    pub(crate) fn pop_if(&mut self, passes: impl Fn(&T) -> bool) -> Option<T> {
        let ready = (self.lanes.iter_mut().enumerate()).filter(|(_, lane)| lane.items.front().is_some_and(&passes));
        let (at, lane) = ready.min_by_key(|(_, lane)| lane.served)?;
        self.level = self.level.max(lane.served);
        lane.served += 1;
        self.take_first(at)
    }

    /// Begins the next turn, and shows its tenant's items. [`Self::pop_of`] takes as many of them as the caller wants.
    #[inline]
    pub(crate) fn next_turn(&mut self) -> Option<(&K, &VecDeque<T>)> {
        let lane = self.lanes.iter().min_by_key(|lane| lane.served)?;
        self.level = self.level.max(lane.served);
        (!lane.items.is_empty()).then_some((&lane.tenant, &lane.items))
    }

    /// Takes the next item of this tenant. It costs what was [charged](Self::charge).
    #[inline(always)]
    pub(crate) fn pop_of(&mut self, tenant: &K) -> Option<T> {
        self.take_first(self.position_of(tenant)?)
    }

    /// Shows the items of a tenant.
    pub(crate) fn items_of(&self, tenant: &K) -> impl Iterator<Item = &T> {
        self.position_of(tenant)
            .into_iter()
            .flat_map(|at| &self.lanes[at].items)
    }

    /// Takes the oldest item of the longest lane.
    pub(crate) fn shed(&mut self) -> Option<T> {
        let longest = (0..self.lanes.len()).max_by_key(|at| self.lanes[*at].items.len())?;
        self.take_first(longest)
    }

    /// Counts what an item has cost, against those that wait behind it.
    #[inline]
    pub(crate) fn charge(&mut self, tenant: &K, cost: u64) {
        if self.lanes.len() > 1
            && !active(Mutant::TurnsIgnoreCost)
            && let Some(at) = self.position_of(tenant)
        {
            self.lanes[at].served += cost;
        }
    }

    /// All items, lane by lane.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.lanes.iter().flat_map(|lane| &lane.items)
    }

    /// The oldest item of each lane.
    pub(crate) fn firsts(&self) -> impl Iterator<Item = &T> {
        self.lanes.iter().filter_map(|lane| lane.items.front())
    }

    /// Takes out the items that pass the test.
    pub(crate) fn extract(&mut self, mut passes: impl FnMut(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        for lane in &mut self.lanes {
            for item in std::mem::take(&mut lane.items) {
                match passes(&item) {
                    true => taken.push(item),
                    false => lane.items.push_back(item),
                }
            }
        }
        self.lanes.retain(|lane| !lane.items.is_empty());
        self.len -= taken.len();
        taken
    }

    #[inline]
    fn position_of(&self, tenant: &K) -> Option<usize> {
        (self.lanes.iter()).position(|lane| lane.tenant == *tenant || active(Mutant::TenantsShareOneLane))
    }

    #[inline(always)]
    fn take_first(&mut self, at: usize) -> Option<T> {
        if self.lanes.len() > 1 && self.lanes[at].items.len() == 1 {
            self.len -= 1;
            return self.lanes.remove(at).items.pop_front();
        }
        self.len = self.len.saturating_sub(1);
        self.lanes[at].items.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue_of(items: &str) -> FairQueue<char, &str> {
        let mut queue = FairQueue::default();
        for item in items.split(' ') {
            queue.push(item.chars().next().expect("it has a tenant"), item);
        }
        queue
    }

    fn rest(mut queue: FairQueue<char, &str>) -> String {
        Vec::from_iter(std::iter::from_fn(|| queue.pop())).join(" ")
    }

    #[test]
    fn tenants_take_turns_and_each_keeps_its_order() {
        assert_eq!(rest(queue_of("a1 a2 a3 b1 b2 c1")), "a1 b1 c1 a2 b2 a3");
    }

    #[test]
    fn a_costly_item_lets_as_many_cheap_ones_pass() {
        let mut queue = queue_of("a1 a2 b1 b2 b3 b4");
        assert_eq!(queue.pop(), Some("a1"));
        queue.charge(&'a', 2);
        assert_eq!(rest(queue), "b1 b2 b3 a2 b4");
    }

    #[test]
    fn a_tenant_that_was_idle_has_saved_up_nothing() {
        let mut queue = queue_of("a1 a2 a3 a4 a5 a6");
        (0..4).for_each(|_| _ = queue.pop());
        ["b1", "b2", "b3"].into_iter().for_each(|item| queue.push('b', item));
        assert_eq!(rest(queue), "b1 a5 b2 a6 b3");
    }

    #[test]
    fn the_longest_lane_is_shed_first() {
        let mut queue = queue_of("b1 a1 a2 a3");
        assert_eq!([queue.shed(), queue.shed()], [Some("a1"), Some("a2")]);
        assert_eq!(queue.extract(|item| *item == "a3"), ["a3"]);
        assert_eq!((queue.len(), queue.has(&'a'), queue.has(&'b')), (1, false, true));
    }
}
