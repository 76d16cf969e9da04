//! Seals: message authentication codes on the tokens that clients get, which are contexts (the versions that a client
//! has seen) and cursors of listings. So clients can return only what they were given (SipHash-2-4: Aumasson and
//! Bernstein, "SipHash: a fast short-input PRF", 2012). The key is derived from the cluster's secret. A seal also
//! covers the record's name, so a token for one key is not valid for another.
//!
//! Without a secret anybody can forge a seal. Seals then still detect corruption, and the contents are checked against
//! bounds.

use std::fmt;
use std::hash::Hasher;

use siphasher::sip::SipHasher24;
use siphasher::sip128;

/// Bytes of a seal.
pub const SEAL_BYTES: usize = 8;

/// The seals that a cluster makes, and those that it accepts.
#[derive(Clone, Copy)]
pub struct Seals {
    own: SipHasher24,
    other: Option<SipHasher24>,
    is_secret: bool,
}

impl Seals {
    /// Seals with `secret`, and also accepts `other`, so that the secret can be rotated while the cluster serves. An
    /// empty string means no secret.
    #[must_use]
    pub fn new(secret: &str, other: &str) -> Self {
        Self {
            own: keyed(secret),
            other: (!other.is_empty()).then(|| keyed(other)),
            is_secret: !secret.is_empty(),
        }
    }

    /// The seals of a cluster without a secret.
    #[must_use]
    pub fn public() -> Self {
        Self::new("", "")
    }

    /// Identifies the secret without revealing it.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.own.finish()
    }

    /// True if what is sealed by a node with this fingerprint is taken here.
    #[must_use]
    pub fn takes(&self, fingerprint: u64) -> bool {
        self.fingerprint() == fingerprint || self.other.is_some_and(|other| other.finish() == fingerprint)
    }

    /// The seal for the contexts of a partition key and its sort keys. It covers the bucket's name and not its id,
    /// because an export takes its contexts to another cluster.
    #[must_use]
    pub fn of_key(&self, bucket: &str, key: &[u8]) -> Seal {
        Seal(*self).over(b"key").over(bucket.as_bytes()).over(key)
    }

    /// The seal for the cursors of a walk over a bucket's keys.
    #[must_use]
    pub fn of_bucket(&self, bucket: &str) -> Seal {
        Seal(*self).over(b"bucket").over(bucket.as_bytes())
    }
}

impl fmt::Debug for Seals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The hashers hold the key, which must not get into a log.
        f.write_str("Seals")
    }
}

/// Makes and verifies the seals for one key or bucket.
#[derive(Clone, Copy, Debug)]
pub struct Seal(Seals);

impl Seal {
    /// Narrows the seal to a part of its subject, such as a sort key of a partition key.
    #[must_use]
    pub fn over(mut self, part: &[u8]) -> Self {
        let hashers = [Some(&mut self.0.own), self.0.other.as_mut()];
        for hasher in hashers.into_iter().flatten() {
            // Include the length, or the same bytes could be split into other parts.
            hasher.write(&(part.len() as u32).to_le_bytes());
            hasher.write(part);
        }
        self
    }

    /// False if anybody can forge the seal, because there is no secret.
    #[must_use]
    pub(crate) fn is_secret(&self) -> bool {
        self.0.is_secret
    }

    /// The seal of these bytes.
    #[must_use]
    pub fn of(&self, bytes: &[u8]) -> [u8; SEAL_BYTES] {
        sealed(self.0.own, bytes).to_le_bytes()
    }

    /// Verifies and strips the seal at the end of the bytes; `None` if it is not valid.
    #[must_use]
    pub fn broken<'a>(&self, sealed_bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (bytes, seal) = sealed_bytes.split_last_chunk()?;
        let seal = u64::from_le_bytes(*seal);
        let is_of = |hasher| sealed(hasher, bytes) == seal;
        (is_of(self.0.own) || self.0.other.is_some_and(is_of)).then_some(bytes)
    }
}

fn sealed(mut hasher: SipHasher24, bytes: &[u8]) -> u64 {
    hasher.write(bytes);
    hasher.finish()
}

/// Derives a 128-bit key from a secret of any length.
fn keyed(secret: &str) -> SipHasher24 {
    let key = sip128::SipHasher24::new().hash(secret.as_bytes());
    SipHasher24::new_with_keys(key.h1, key.h2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_seal(seal: &Seal, bytes: &[u8]) -> Vec<u8> {
        [bytes, &seal.of(bytes)].concat()
    }

    #[test]
    fn a_seal_is_taken_for_what_it_was_put_on_and_nothing_else() {
        let seals = Seals::new("a long and secret text", "");
        let seal = seals.of_key("carts", b"k").over(b"s");
        let sealed = with_seal(&seal, b"seen");
        assert_eq!(seal.broken(&sealed), Some(&b"seen"[..]));
        let others = [
            seals.of_key("carts", b"k"),
            seals.of_key("carts", b"ks").over(b""),
            seals.of_key("carts", b"l").over(b"s"),
            seals.of_key("cartsk", b"").over(b"s"),
            seals.of_bucket("carts").over(b"s"),
            Seals::new("another secret text", "").of_key("carts", b"k").over(b"s"),
            Seals::public().of_key("carts", b"k").over(b"s"),
        ];
        assert!(others.iter().all(|other| other.broken(&sealed).is_none()));
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(seal.broken(&changed), None);
        }
        assert_eq!(seal.broken(&sealed[..SEAL_BYTES - 1]), None);
    }

    #[test]
    fn a_secret_is_changed_while_both_are_taken() {
        let old = "the first of two secrets";
        let new = "the second of two secrets";
        // The new secret is accepted everywhere before any node uses it, and the old one until no client holds its
        // tokens.
        let steps = [(old, ""), (old, new), (new, old), (new, "")].map(|(secret, other)| Seals::new(secret, other));
        for pair in steps.windows(2) {
            for (from, to) in [(pair[0], pair[1]), (pair[1], pair[0])] {
                let sealed = with_seal(&from.of_key("b", b"k"), b"seen");
                assert_eq!(to.of_key("b", b"k").broken(&sealed), Some(&b"seen"[..]));
                assert!(to.takes(from.fingerprint()));
            }
        }
        let sealed = with_seal(&steps[0].of_key("b", b"k"), b"seen");
        assert_eq!(steps[3].of_key("b", b"k").broken(&sealed), None);
        assert!(!steps[3].takes(steps[0].fingerprint()));
    }

    #[test]
    fn a_secret_makes_this_seal_for_ever() {
        let seal = Seals::new("a long and secret text", "").of_key("carts", b"k");
        assert_eq!(u64::from_le_bytes(seal.of(b"seen")), 4_993_905_552_365_299_306);
    }

    #[test]
    fn no_secret_gets_into_a_log() {
        let seals = Seals::new("a long and secret text", "");
        assert_eq!(format!("{seals:?} {:?}", seals.of_bucket("b")), "Seals Seal(Seals)");
    }
}
