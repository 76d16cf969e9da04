//! Fans the changes of one bucket out to its watchers, each of which has a *filter*: a key or a prefix. Events are
//! written once for all watchers with the same filter, and a change costs nothing for those that it does not concern.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_txn::feed::{Change, Commit};

use crate::http::watch::{Filter, events};

/// Bounds the events that one batch of commits becomes, since a key may match thousands of prefixes.
const TEXT_BYTES_MAX: usize = 8 << 20;

/// The watchers of one bucket. `W` is the caller's handle of a watcher, and the caller gives each a unique number.
#[derive(Debug)]
pub struct Audience<W> {
    by_filter: BTreeMap<Filter, BTreeMap<u64, W>>,
    /// The lengths of all prefixes that were ever watched here.
    prefix_lengths: BTreeSet<usize>,
}

/// The events for one filter.
#[derive(Debug, Default)]
pub struct Selection {
    text: Bytes,
    /// Each event's revision, and its offset in `text`.
    starts: Vec<(u64, usize)>,
}

#[derive(Default)]
struct SelectionBuilder {
    text: String,
    starts: Vec<(u64, usize)>,
}

impl<W> Default for Audience<W> {
    fn default() -> Self {
        Self {
            by_filter: BTreeMap::new(),
            prefix_lengths: BTreeSet::new(),
        }
    }
}

impl<W> Audience<W> {
    pub fn add(&mut self, filter: &Filter, number: u64, watcher: W) {
        if let Filter::Prefix(prefix) = filter {
            self.prefix_lengths.insert(prefix.len());
        }
        self.by_filter
            .entry(filter.clone())
            .or_default()
            .insert(number, watcher);
    }

    pub fn remove(&mut self, filter: &Filter, number: u64) {
        if let Some(watchers) = self.by_filter.get_mut(filter) {
            watchers.remove(&number);
            if watchers.is_empty() {
                self.by_filter.remove(filter);
            }
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_filter.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = &W> {
        self.by_filter.values().flat_map(BTreeMap::values)
    }

    /// Calls `give` with the events for each watcher that the commits concern. `None` means that there were too many
    /// events, and the watcher must read the commits by itself.
    pub fn share(&self, bucket: BucketId, commits: &[Commit], mut give: impl FnMut(&W, Option<&Selection>)) {
        let mut builders = BTreeMap::<&Filter, Option<SelectionBuilder>>::new();
        let mut bytes = 0;
        for commit in commits {
            for (filter, changes) in self.concerned(commit) {
                // Beyond the bound a filter's events are dropped, unless it is the only filter concerned.
                let is_only = builders.len() == usize::from(builders.contains_key(filter));
                let builder = builders
                    .entry(filter)
                    .or_insert_with(|| Some(SelectionBuilder::default()));
                if bytes > TEXT_BYTES_MAX && !is_only {
                    *builder = None;
                }
                bytes += builder
                    .as_mut()
                    .map_or(0, |builder| builder.push(bucket, commit, &changes));
            }
        }
        for (filter, builder) in builders {
            let selection = builder.map(SelectionBuilder::finish);
            (self.by_filter[filter].values()).for_each(|watcher| give(watcher, selection.as_ref()));
        }
    }

    fn concerned<'a>(&self, commit: &'a Commit) -> BTreeMap<&Filter, Vec<&'a Change>> {
        let mut concerned = BTreeMap::<_, Vec<_>>::new();
        if commit.is_flush {
            concerned.extend(self.by_filter.keys().map(|filter| (filter, Vec::new())));
        }
        for change in &commit.changes {
            let lengths = self.prefix_lengths.range(..=change.key.len());
            let prefixes = lengths.map(|length| Filter::Prefix(change.key.slice(..*length)));
            for filter in prefixes.chain([Filter::Key(change.key.clone())]) {
                if let Some((filter, _)) = self.by_filter.get_key_value(&filter) {
                    concerned.entry(filter).or_default().push(change);
                }
            }
        }
        concerned
    }
}

impl Selection {
    /// The events for one watcher.
    #[must_use]
    pub fn of(bucket: BucketId, commits: &[Commit], filter: &Filter) -> Bytes {
        let mut alone = Audience::default();
        let mut text = Bytes::new();
        alone.add(filter, 0, ());
        alone.share(bucket, commits, |(), selection| {
            text = selection.expect("it is the only one").text.clone()
        });
        text
    }

    /// The events after a revision.
    #[must_use]
    pub fn after(&self, revision: u64) -> Bytes {
        let first = self.starts.iter().find(|(own, _)| *own > revision);
        first.map_or_else(Bytes::new, |(_, start)| self.text.slice(*start..))
    }
}

impl SelectionBuilder {
    /// Appends the event of a commit, and returns its length in bytes.
    fn push(&mut self, bucket: BucketId, commit: &Commit, changes: &[&Change]) -> usize {
        let start = self.text.len();
        self.starts.push((commit.revision, start));
        events::push_commit(bucket, commit, changes, &mut self.text);
        self.text.len() - start
    }

    fn finish(self) -> Selection {
        let text = self.text.into();
        let starts = self.starts;
        Selection { text, starts }
    }
}

#[cfg(test)]
mod tests {
    use torc_txn::{Head, Kind};

    use super::*;

    fn commit(revision: u64, keys: &[&str]) -> Commit {
        let deletion = |key: &&str| Change {
            key: key.to_string().into(),
            head: None,
        };
        Commit {
            revision,
            changes: keys.iter().map(deletion).collect(),
            is_flush: keys.is_empty(),
            ..Commit::default()
        }
    }

    #[test]
    fn each_watcher_gets_its_keys_and_every_flush_above_its_revision() {
        let filters = [
            Filter::Key("a".into()),
            Filter::Prefix("a".into()),
            Filter::Prefix("abc".into()),
        ];
        let mut audience = Audience::default();
        let mut seen = Vec::new();
        (filters.iter().zip(0..)).for_each(|(filter, number)| audience.add(filter, number, number));
        let commits = [
            commit(1, &["a"]),
            commit(2, &["ab", "a", "b"]),
            commit(3, &["b"]),
            commit(4, &[]),
        ];
        audience.share(BucketId(7), &commits, |_, selection| {
            seen.push(selection.expect("they are few").after(1))
        });
        let event = |revision: u64, changes: &str| {
            let at = "1970-01-01T00:00:00.000Z";
            format!(
                "id: {revision}@7\ndata: {{\"revision\":\"{revision}\",\"at\":\"{at}\",\
                 \"changes\":[{changes}]}}\n\n"
            )
        };
        let a = r#"{"op":"delete","key":"a"}"#;
        let flush = event(4, r#"{"op":"flush"}"#);
        let both = format!(r#"{{"op":"delete","key":"ab"}},{a}"#);
        assert_eq!(seen, [event(2, a) + &flush, event(2, &both) + &flush, flush]);
    }

    #[test]
    fn a_long_value_under_many_prefixes_is_not_written_for_each() {
        let mut audience = Audience::default();
        let mut change = commit(1, &[&"k".repeat(100)]);
        (0..100).for_each(|length| audience.add(&Filter::Prefix("k".repeat(length).into()), 0, ()));
        let record = [&[Kind::String as u8, 1][..], &[b'v'; 1 << 20]].concat();
        change.changes[0].head = Head::decode(&record.into());
        let mut served = Vec::new();
        audience.share(BucketId(7), &[change], |(), selection| served.push(selection.is_some()));
        assert_eq!(
            (served.len(), served.iter().filter(|is_served| **is_served).count()),
            (100, 6)
        );
    }
}
