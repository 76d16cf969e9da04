//! The list of a small key's records, as the record cache keeps it. It names every record of the key below a sort key,
//! its *end*, except the head. It may name records that are gone.
//!
//! ```text
//! | length u16 LE, end | (length u16 LE, sort key)*, in order |
//! ```

/// A key with more records has no list.
pub(crate) const NAMES_MAX: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(crate) struct NameList<'a>(pub(super) &'a [u8]);

impl<'a> NameList<'a> {
    pub(crate) fn encode<'k>(end: &[u8], sort_keys: impl Iterator<Item = &'k [u8]>) -> Vec<u8> {
        let mut list = Vec::new();
        push_item(end, &mut list);
        sort_keys.for_each(|sort_key| push_item(sort_key, &mut list));
        list
    }

    pub(crate) fn end(self) -> &'a [u8] {
        self.items().next().expect("a list begins with its end")
    }

    pub(crate) fn sort_keys(self) -> impl Iterator<Item = &'a [u8]> {
        self.items().skip(1)
    }

    /// True if a record with this sort key would have to be listed, and is not.
    pub(super) fn lacks(self, sort_key: &[u8]) -> bool {
        sort_key < self.end() && self.sort_keys().all(|listed| listed != sort_key)
    }

    /// The list with one more sort key; `None` if that would be too long.
    pub(super) fn with(self, sort_key: &[u8]) -> Option<Vec<u8>> {
        let mut sort_keys = Vec::from_iter(self.sort_keys());
        let at = sort_keys.partition_point(|listed| *listed < sort_key);
        sort_keys.insert(at, sort_key);
        (sort_keys.len() < NAMES_MAX).then(|| Self::encode(self.end(), sort_keys.into_iter()))
    }

    fn items(self) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (length, items) = rest.split_first_chunk()?;
            let item;
            (item, rest) = items.split_at(u16::from_le_bytes(*length).into());
            Some(item)
        })
    }
}

fn push_item(item: &[u8], list: &mut Vec<u8>) {
    let length = u16::try_from(item.len()).expect("sort keys are short");
    list.extend_from_slice(&length.to_le_bytes());
    list.extend_from_slice(item);
}
