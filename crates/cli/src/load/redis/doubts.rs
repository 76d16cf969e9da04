//! The keys that may differ from the source's, because the result of a write was open. A doubt passes on to keys that
//! are made from a doubtful one, and ends when its key is deleted or replaced.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

/// Names the write from which a doubt stems, and says why its result is open.
pub(crate) type Cause = Rc<str>;

/// The causes, by database and key.
#[derive(Default)]
pub(crate) struct Doubts(BTreeMap<(u64, Bytes), Cause>);

impl Doubts {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &(u64, Bytes)> {
        self.0.keys()
    }

    pub(crate) fn of(&self, database: u64, key: &Bytes) -> Option<Cause> {
        self.0.get(&(database, key.clone())).cloned()
    }

    /// Makes a key doubtful or, with `None`, certain.
    pub(crate) fn set(&mut self, database: u64, key: &Bytes, cause: Option<Cause>) {
        match cause {
            Some(cause) => self.0.insert((database, key.clone()), cause),
            None => self.0.remove(&(database, key.clone())),
        };
    }

    /// Makes all of these keys doubtful if one is.
    pub(crate) fn share(&mut self, database: u64, keys: &[Bytes]) {
        if let Some(cause) = self.of_any(database, keys) {
            keys.iter().for_each(|key| self.set(database, key, Some(cause.clone())));
        }
    }

    /// True if one of a command's keys is doubtful.
    pub(crate) fn concern(&self, database: u64, words: &[Bytes]) -> bool {
        name_and_keys(words).is_some_and(|(_, keys)| self.of_any(database, &keys).is_some())
    }

    /// Follows a command that has had an effect at the source.
    pub(crate) fn on_write(&mut self, database: u64, words: &[Bytes]) {
        if self.0.is_empty() {
            return;
        }
        let Some((name, keys)) = name_and_keys(words) else {
            return;
        };
        let has = |option: &str| {
            words
                .iter()
                .skip(3)
                .any(|word| word.eq_ignore_ascii_case(option.as_bytes()))
        };
        match (name, &keys[..]) {
            // Whether these take effect in the copy depends on a key's existence, which may be in doubt too.
            ("renamenx", _) => self.share(database, &keys),
            ("set", _) if has("nx") || has("xx") => {}
            ("copy" | "restore" | "restore-asking", _) if !has("replace") => self.share(database, &keys),
            ("flushdb", _) => self.0.retain(|(of, _), _| *of != database),
            ("del" | "unlink" | "set" | "setex" | "psetex" | "mset" | "restore" | "restore-asking", _) => {
                keys.iter().for_each(|key| self.set(database, key, None));
            }
            ("rename", [from, to]) => {
                let cause = self.0.remove(&(database, from.clone()));
                self.set(database, to, cause);
            }
            ("copy" | "sort" | "georadius" | "georadiusbymember", [from, to]) => {
                self.set(database, to, self.of(database, from));
            }
            (name, [to, from @ ..]) if name.ends_with("store") => self.set(database, to, self.of_any(database, from)),
            _ => self.share(database, &keys),
        }
    }

    fn of_any(&self, database: u64, keys: &[Bytes]) -> Option<Cause> {
        keys.iter().find_map(|key| self.of(database, key))
    }
}

fn name_and_keys(words: &[Bytes]) -> Option<(&'static str, Vec<Bytes>)> {
    let spec = torc_redis::find(words.first()?).filter(|spec| spec.takes(words.len()))?;
    let slices = Vec::from_iter(words.iter().map(|word| &word[..]));
    let positions = torc_redis::key_positions(spec.name, spec.keys, &slices)?;
    Some((spec.name, positions.into_iter().map(|at| words[at].clone()).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_follows_its_value_and_ends_with_it() {
        for (lines, doubtful) in [
            ("LPOP a; PEXPIREAT a 5; SET b a", "a"),
            ("RENAME a b", "b"),
            ("COPY a b; UNLINK a", "b"),
            ("LMOVE a b LEFT LEFT", "a b"),
            ("ZUNIONSTORE b 2 c a; SORT b STORE d", "a b d"),
            ("ZUNIONSTORE a 2 c a", "a"),
            ("ZUNIONSTORE a 1 c", ""),
            ("SORT c BY a STORE a", ""),
            ("RENAME c a", ""),
            ("RENAMENX c a", "a c"),
            ("SET a 1 NX", "a"),
            ("COPY c a", "a c"),
            ("COPY c a REPLACE", ""),
            ("MSET c 1 a 2", ""),
            ("FLUSHDB", ""),
        ] {
            let mut doubts = Doubts::default();
            doubts.set(1, &"a".into(), Some("cause".into()));
            doubts.on_write(2, &["DEL".into(), "a".into()]);
            for line in lines.split("; ") {
                doubts.on_write(1, &Vec::from_iter(line.split(' ').map(Bytes::from)));
            }
            let keys = Vec::from_iter(doubts.keys().map(|(_, key)| key.clone()));
            assert_eq!(keys.join(&b' '), doubtful.as_bytes(), "{lines}");
        }
    }
}
