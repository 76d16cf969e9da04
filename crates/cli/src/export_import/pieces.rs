//! Large keys that span several lines of an export: tracks their pieces, and finds the keys that lack the last one.

/// The pieces of one bucket, as far as they have come.
#[derive(Default)]
pub(crate) struct Pieces {
    /// The key whose next piece is due.
    open: Option<String>,
    unfinished: Vec<String>,
}

impl Pieces {
    /// Takes note of the next piece.
    pub(crate) fn note(&mut self, key: &str, is_last: bool) {
        let before = std::mem::replace(&mut self.open, (!is_last).then(|| key.to_owned()));
        // The open key is unfinished only if another key follows. A key whose type changed during the export begins
        // again at its first piece, and may still be completed.
        self.unfinished.extend(before.filter(|before| before != key));
    }

    /// How many keys were followed by another before their last piece.
    pub(crate) fn abandoned(&self) -> usize {
        self.unfinished.len()
    }

    /// The keys whose last piece has not come.
    pub(crate) fn unfinished(self) -> impl Iterator<Item = String> {
        self.unfinished.into_iter().chain(self.open)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_unfinished_if_another_key_or_the_end_comes_first() {
        let mut pieces = Pieces::default();
        for (key, is_last) in [("a", false), ("a", true), ("b", false), ("c", true), ("d", false)] {
            pieces.note(key, is_last);
        }
        assert_eq!(Vec::from_iter(pieces.unfinished()), ["b", "d"]);
    }
}
