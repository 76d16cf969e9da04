//! Dotted version vector sets (Preguiça et al., "Dotted Version Vectors", 2010): the record of a
//! `conflict = "siblings"` bucket. It holds concurrent versions, each with its own dot, and the context of all writes
//! that the replica has seen.
//!
//! A [`Dot`] identifies one write, and a replica *stamps* a write by giving it one. A retried request may be stamped at
//! several replicas; its dots are then the *names* of one write, which the record's *request records* tie together.

use smallvec::SmallVec;

use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::request_records::Dots;
use crate::model::causality::{Context, Dot, Growth, Payload, RequestRecord, RequestRecords};

/// One sibling's content.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Version {
    /// Value or tombstone.
    pub payload: Payload,
    /// When it was stamped; shown as `written_at`, decides nothing.
    pub written_at: Hlc,
    /// When it becomes a tombstone; fixed once by the node that received the put.
    pub expires_at: Option<Wall>,
}

impl Version {
    /// True if there is something to show: neither deleted nor expired.
    #[must_use]
    pub(crate) fn is_visible(&self, wall: Wall) -> bool {
        !matches!(self.payload, Payload::Tombstone) && self.expires_at.is_none_or(|at| at > wall)
    }
}

/// `seen` covers the dot of every sibling and of everything they replaced. A request that replicas stamped without
/// hearing of one another is one write under several dots: whatever replaces it under one replaces it under all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SiblingsRecord {
    /// All writes this record knows of.
    pub seen: Context,
    /// The versions that nothing seen has replaced, by dot.
    pub siblings: SmallVec<(Dot, Version), 1>,
    /// Answered client request ids.
    pub marks: RequestRecords,
    /// When the entries of `seen` last grew. It is recorded only for long contexts.
    pub growth: Growth,
}

impl SiblingsRecord {
    /// A client's put or delete: replaces exactly the siblings that `context` covers.
    pub fn put(&mut self, context: &Context, dot: Dot, version: Version) {
        let replaced: Dots = self.replaced_by(context).collect();
        self.siblings.retain(|sibling| !replaced.contains(&sibling.0));
        self.seen.merge(context);
        self.seen.insert(dot);
        self.insert_sibling(dot, version);
        self.trim_marks();
    }

    /// The siblings that a put with `context` replaces: those that it covers, under whatever name.
    pub fn replaced_by<'a>(&'a self, context: &'a Context) -> impl Iterator<Item = Dot> + 'a {
        let dots = self.siblings.iter().map(|sibling| sibling.0);
        dots.filter(|dot| self.is_replaced(*dot, context))
    }

    /// The versions that such a put would leave beside its own.
    pub(crate) fn left_by<'a>(&'a self, context: &'a Context) -> impl Iterator<Item = &'a Version> {
        let left = self.siblings.iter().filter(|(dot, _)| !self.is_replaced(*dot, context));
        left.map(|(_, version)| version)
    }

    fn is_replaced(&self, dot: Dot, context: &Context) -> bool {
        let names = self.marks.stampings_of(dot).dots;
        names.iter().any(|name| context.covers(*name))
    }

    /// The length of all values.
    #[must_use]
    pub(crate) fn value_bytes(&self) -> u64 {
        self.siblings
            .iter()
            .map(|sibling| sibling.1.payload.value_bytes())
            .sum()
    }

    /// Merges a replica's record. A sibling stays unless one side has seen it, under any of its dots, and no longer
    /// holds it. If the sides hold one write under different dots, the version with the smallest stays.
    pub fn merge(&mut self, other: &Self) {
        // Judge each side by its own request records: it may learn only in this merge that two dots are one write.
        let mine = self.names();
        let theirs = other.names();
        for (dot, version) in &other.siblings {
            self.insert_sibling(*dot, version.clone());
        }
        self.marks.merge(&other.marks);
        let is_gone = |dot: &Dot| {
            let is_without = |seen: &Context, held: &Dots| seen.covers(*dot) && held.binary_search(dot).is_err();
            is_without(&self.seen, &mine) || is_without(&other.seen, &theirs)
        };
        let held: Dots = self.siblings.iter().map(|sibling| sibling.0).collect();
        let stays = |dot: Dot| {
            let write = self.marks.stampings_of(dot);
            if active(Mutant::ReplacedUnderOneName) {
                return !is_gone(&dot);
            }
            let is_first = !write
                .dots
                .iter()
                .any(|name| *name < dot && held.binary_search(name).is_ok());
            is_first && !write.is_replaced && !write.dots.iter().any(is_gone)
        };
        self.siblings.retain(|sibling| stays(sibling.0));
        self.seen.merge(&other.seen);
        self.growth.merge(&other.growth);
        self.trim_marks();
        if active(Mutant::MergeDropsSiblings) {
            let surplus = self.siblings.len().saturating_sub(1);
            self.siblings.drain(..surplus);
        }
    }

    /// The context a reader of this record gets: exactly what it contained or had superseded.
    #[must_use]
    pub fn context(&self) -> &Context {
        &self.seen
    }

    /// Extends the context to cover every sibling. A forged import can leave one that no context covers, and that no
    /// put could replace.
    #[must_use]
    pub(crate) fn healed(mut self) -> Self {
        for (dot, _) in &self.siblings {
            self.seen.insert(*dot);
        }
        self.marks = self.marks.healed();
        self
    }

    /// Remembers an answered request.
    pub fn mark(&mut self, mark: RequestRecord) {
        self.marks.insert(mark);
        self.trim_marks();
    }

    /// All known dots of the siblings' writes, sorted.
    fn names(&self) -> Dots {
        let siblings = self.siblings.iter();
        let mut names: Dots = siblings
            .flat_map(|sibling| self.marks.stampings_of(sibling.0).dots)
            .collect();
        names.sort_unstable();
        names
    }

    /// Keeps the request records of live siblings, which could otherwise be taken for replaced.
    fn trim_marks(&mut self) {
        if self.has_surplus_marks() {
            let names = self.names();
            self.marks.trim(|dot| names.binary_search(&dot).is_ok());
        }
    }

    /// True if it has more request records than a record keeps.
    pub(super) fn has_surplus_marks(&self) -> bool {
        if self.marks.fit() {
            return false;
        }
        let names = self.names();
        self.marks.has_surplus(|dot| names.binary_search(&dot).is_ok())
    }

    fn insert_sibling(&mut self, dot: Dot, version: Version) {
        if let Err(at) = self.siblings.binary_search_by_key(&dot, |sibling| sibling.0) {
            self.siblings.insert(at, (dot, version));
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::base::id::{ActorEpoch, ActorId, ClientRequestId, NodeId};
    use crate::base::limits::REQUEST_RECORD_AGE_MS_MAX;
    use crate::model::causality::{Earlier, Record, Value, codec};

    const SX: u32 = 1;
    const SY: u32 = 2;
    const SZ: u32 = 3;

    fn actor(node: u32) -> ActorId {
        ActorId {
            node: NodeId(node),
            actor_epoch: ActorEpoch(9),
            key_epoch: 1,
        }
    }

    fn dot(node: u32, counter: u64) -> Dot {
        Dot {
            actor: actor(node),
            counter,
        }
    }

    fn version(text: &'static str) -> Version {
        let payload = Payload::Value(Value::plain(Bytes::from_static(text.as_bytes())));
        Version {
            payload,
            written_at: Hlc(1),
            expires_at: None,
        }
    }

    fn vector(entries: &[(u32, u64)]) -> Context {
        Context::from_parts(entries.iter().map(|&(node, counter)| (actor(node), counter)), [])
    }

    fn dots(record: &SiblingsRecord) -> Vec<Dot> {
        record.siblings.iter().map(|sibling| sibling.0).collect()
    }

    fn mark(at_ms: u64, id: &str, body: u64, dot: Dot) -> RequestRecord {
        let id = ClientRequestId::parse(id).expect("legal");
        let wall = Wall(at_ms);
        RequestRecord::new(Hlc::at(wall), wall, (id, body), dot)
    }

    /// The worked example of the Dynamo paper (section 4.4, figure 3).
    #[test]
    fn the_history_of_d1_to_d5_holds_exactly() {
        let mut at_x = SiblingsRecord::default();
        at_x.put(&Context::new(), dot(SX, 1), version("D1"));
        assert_eq!(at_x.context(), &vector(&[(SX, 1)]));
        let seen_d1 = at_x.context().clone();
        at_x.put(&seen_d1, dot(SX, 2), version("D2"));
        assert_eq!(at_x.context(), &vector(&[(SX, 2)]));
        assert_eq!(dots(&at_x), [dot(SX, 2)]);

        let mut at_y = at_x.clone();
        let mut at_z = at_x.clone();
        let seen_d2 = at_x.context().clone();
        at_y.put(&seen_d2, dot(SY, 1), version("D3"));
        assert_eq!(at_y.context(), &vector(&[(SX, 2), (SY, 1)]));
        at_z.put(&seen_d2, dot(SZ, 1), version("D4"));
        assert_eq!(at_z.context(), &vector(&[(SX, 2), (SZ, 1)]));

        at_x.merge(&at_y);
        at_x.merge(&at_z);
        assert_eq!(dots(&at_x), [dot(SY, 1), dot(SZ, 1)], "D3 and D4 are siblings");
        let seen_both = at_x.context().clone();
        assert_eq!(seen_both, vector(&[(SX, 2), (SY, 1), (SZ, 1)]));
        at_x.put(&seen_both, dot(SX, 3), version("D5"));
        assert_eq!(at_x.context(), &vector(&[(SX, 3), (SY, 1), (SZ, 1)]));
        assert_eq!(dots(&at_x), [dot(SX, 3)]);

        for late in [&at_y, &at_z] {
            let before = at_x.clone();
            at_x.merge(late);
            assert_eq!(at_x, before, "D5 has replaced both, whoever repeats them");
        }
        at_y.merge(&at_x);
        assert_eq!(at_y, at_x);
    }

    #[test]
    fn a_put_with_an_old_context_becomes_a_sibling() {
        let mut record = SiblingsRecord::default();
        record.put(&Context::new(), dot(SX, 1), version("one"));
        let old = record.context().clone();
        record.put(&old, dot(SX, 2), version("two"));
        assert_eq!(record.left_by(&old).count(), 1);
        record.put(&old, dot(SX, 3), version("three"));
        assert_eq!(dots(&record), [dot(SX, 2), dot(SX, 3)]);
    }

    #[test]
    fn a_put_replaces_exactly_what_its_context_covers() {
        let mut record = SiblingsRecord::default();
        record.put(&Context::new(), dot(SX, 1), version("one"));
        record.put(&Context::new(), dot(SX, 2), version("two"));
        // What the writer of "two" was answered: its own dot alone, which says nothing of "one".
        let own_write = Context::from_parts([], [dot(SX, 2)]);
        record.put(&own_write, dot(SX, 3), version("three"));
        assert_eq!(dots(&record), [dot(SX, 1), dot(SX, 3)]);
    }

    #[test]
    fn one_request_stamped_at_two_replicas_is_one_version_with_the_smallest_dot() {
        let mut at_x = SiblingsRecord::default();
        let mut at_y = SiblingsRecord::default();
        at_x.put(&Context::new(), dot(SX, 1), version("once"));
        at_x.mark(mark(1_000, "pay-42", 7, dot(SX, 1)));
        at_y.put(&Context::new(), dot(SY, 1), version("once"));
        at_y.mark(mark(9_000, "pay-42", 7, dot(SY, 1)));
        let mut merged = at_y.clone();
        merged.merge(&at_x);
        assert_eq!(dots(&merged), [dot(SX, 1)]);
        at_x.merge(&at_y);
        assert_eq!(at_x, merged);
        assert!(merged.seen.covers(dot(SY, 1)), "the other copy must not come back");
    }

    /// A merge that kept the smallest dot without checking the request's other dots would resurrect the value.
    #[test]
    fn a_request_that_was_replaced_under_one_name_is_replaced_under_all() {
        for (first, second) in [(SX, SY), (SY, SX)] {
            let mut unheard = SiblingsRecord::default();
            let mut heard = SiblingsRecord::default();
            for (record, node) in [(&mut unheard, first), (&mut heard, second)] {
                record.put(&Context::new(), dot(node, 1), version("once"));
                record.mark(mark(1_000, "pay-42", 7, dot(node, 1)));
            }
            let seen = heard.context().clone();
            let mut deleted = heard.clone();
            deleted.put(&seen, dot(second, 2), version("next"));
            deleted.merge(&unheard);
            assert_eq!(dots(&deleted), [dot(second, 2)]);
            // The put runs at a replica that knows only the write's other dot.
            unheard.put(&seen, dot(first, 2), version("next"));
            assert_eq!(dots(&unheard), [dot(first, 1), dot(first, 2)]);
            unheard.merge(&heard);
            assert_eq!(dots(&unheard), [dot(first, 2)]);
        }
    }

    /// A replica whose clock is 300 ms ahead has answered sixteen requests. If request records were sorted by time, the
    /// next request, answered by another replica, would be evicted first.
    #[test]
    fn the_request_that_was_answered_last_is_remembered_whatever_clocks_say() {
        let id = |number: u64| ClientRequestId::parse(&format!("r{number}")).expect("legal");
        let mut record = SiblingsRecord::default();
        for number in 1..=17 {
            let wall = Wall(if number == 17 { 1_000 } else { 1_300 });
            let seen = record.context().clone();
            let order = record.marks.next_order(wall);
            record.put(&seen, dot(SX, number), version("v"));
            record.mark(RequestRecord::new(order, wall, (id(number), 7), dot(SX, number)));
        }
        let seen = record.context().clone();
        record.put(&seen, dot(SX, 18), version("without an id"));
        let find = |number| record.marks.find(&id(number), 7, Wall(1_001));
        assert!(matches!(find(17), Some(Earlier::Answered(mark)) if mark.dot == dot(SX, 17)));
        assert_eq!(find(1), Some(Earlier::Replaced));
        assert_eq!(record.marks.find(&id(17), 8, Wall(1_001)), Some(Earlier::OtherRequest));
        assert_eq!(
            record.marks.find(&id(17), 7, Wall(1_001 + REQUEST_RECORD_AGE_MS_MAX)),
            None
        );
    }

    /// Writes a value whose client gave an id.
    fn write(record: &mut SiblingsRecord, id: &str, wall: Wall, dot: Dot) {
        let seen = record.context().clone();
        let order = record.marks.next_order(wall);
        record.put(&seen, dot, version("v"));
        let id = ClientRequestId::parse(id).expect("legal");
        record.mark(RequestRecord::new(order, wall, (id, 7), dot));
    }

    /// Replaced requests must not be ordered by the clocks that stamped them.
    #[test]
    fn a_slow_clocks_request_is_not_forgotten_before_its_turn() {
        let mut record = SiblingsRecord::default();
        for n in 1..=161 {
            let wall = Wall(if n == 145 { 1_000 } else { 10_000 + n });
            write(&mut record, &format!("r{n}"), wall, dot(SX, n));
        }
        let slow = ClientRequestId::parse("r145").expect("legal");
        assert_eq!(record.marks.find(&slow, 7, Wall(10_200)), Some(Earlier::Replaced));
    }

    /// Merging two lists of replaced requests must not give one too long for the stored form, or the record would be
    /// written and never be readable again.
    #[test]
    fn a_first_attempt_that_turns_up_late_leaves_a_record_that_can_be_read() {
        let mut heard = SiblingsRecord::default();
        for n in 1..=150 {
            write(&mut heard, &format!("r{n}"), Wall(1_000 + 10 * n), dot(SY, n));
        }
        let mut met = heard.clone();
        write(&mut met, "again", Wall(2_501), dot(SX, 1));
        write(&mut heard, "again", Wall(2_505), dot(SY, 151));
        for n in 152..=171 {
            write(&mut heard, &format!("r{n}"), Wall(1_000 + 10 * n), dot(SY, n));
        }
        met.merge(&heard);
        let mut third = heard.clone();
        third.merge(&met);
        assert_eq!(third, met);
        let third = Record::Siblings(third);
        assert_eq!(codec::decode(&Bytes::from(codec::encode(&third))), Ok(third));
    }

    /// A search through all dots for each dot would take minutes on input that fits into one request.
    #[test]
    fn a_write_with_countless_names_is_read_in_a_moment() {
        let id = ClientRequestId::parse("a").expect("legal");
        let mark = |n| RequestRecord {
            order: Hlc(0),
            ahead_ms: 0,
            id: id.clone(),
            body: 0,
            dot: dot(SX, n),
        };
        let mut record = SiblingsRecord::default();
        record.put(&vector(&[(SX, 199_999)]), dot(SX, 200_000), version("v"));
        record.marks = RequestRecords::from_sorted((1..=200_000).map(mark).collect(), vec![]).expect("sorted");
        let bytes = Bytes::from(codec::encode(&Record::Siblings(record)));
        codec::decode(&bytes).expect("a record");
    }

    #[test]
    fn requests_with_one_id_but_another_body_are_two_versions() {
        let mut at_x = SiblingsRecord::default();
        let mut at_y = SiblingsRecord::default();
        at_x.put(&Context::new(), dot(SX, 1), version("red"));
        at_x.mark(mark(1_000, "pay-42", 7, dot(SX, 1)));
        at_y.put(&Context::new(), dot(SY, 1), version("blue"));
        at_y.mark(mark(1_000, "pay-42", 8, dot(SY, 1)));
        at_x.merge(&at_y);
        assert_eq!(dots(&at_x), [dot(SX, 1), dot(SY, 1)]);
    }

    #[test]
    fn a_sibling_that_the_record_has_not_seen_can_be_replaced_all_the_same() {
        let mut forged = SiblingsRecord::default();
        forged.put(&Context::new(), dot(SX, 1), version("one"));
        forged.siblings.push((dot(SY, 7), version("unseen")));
        let mut record = forged.healed();
        let seen = record.context().clone();
        record.put(&seen, dot(SX, 2), version("last"));
        assert_eq!(dots(&record), [dot(SX, 2)]);
    }

    /// An id may be used again once it is forgotten. Taken for a repeat, the new version would be dropped in favour of
    /// one that was replaced long ago: the key would be empty.
    #[test]
    fn a_request_id_used_again_after_its_time_makes_a_new_version() {
        let mut record = SiblingsRecord::default();
        record.put(&Context::new(), dot(SX, 1), version("monday"));
        record.mark(mark(1_000, "cron", 7, dot(SX, 1)));
        let seen = record.context().clone();
        record.put(&seen, dot(SX, 2), version("tuesday"));
        record.mark(mark(1_001 + REQUEST_RECORD_AGE_MS_MAX, "cron", 7, dot(SX, 2)));
        let copy = record.clone();
        record.merge(&copy);
        assert_eq!(dots(&record), [dot(SX, 2)]);
    }
}
