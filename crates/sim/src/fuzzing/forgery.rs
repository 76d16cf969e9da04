//! Mutation, for fuzzing, of the *tokens* that nodes give to clients (causal contexts, cursors, records) and of nodes'
//! messages. A script of arbitrary bytes supplies the choices: bytes are changed here and there, numbers set to their
//! extremes, and the checksum fixed up where a client can make one.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{Bytes, BytesMut};
use torc_core::model::seal::{SEAL_BYTES, Seal};
use torc_core::protocol::message::Envelope;
use torc_core::protocol::wire::{decode, encode};

/// The most changes that are made to one token or message.
const CHANGES_MAX: usize = 3;

/// A source of choices, which takes one byte for each. It gives zeros once its bytes are used up.
#[derive(Clone, Debug)]
pub(crate) struct Script<'a> {
    left: &'a [u8],
}

/// The check value at the end of a token, which must fit its bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending<'a> {
    /// A seal: a checksum keyed with the cluster's secret. Clients of a cluster without a secret can make one.
    Seal(&'a Seal),
    /// A CRC32C.
    Checksum,
}

impl Ending<'_> {
    fn bytes(&self) -> usize {
        match self {
            Self::Seal(_) => SEAL_BYTES,
            Self::Checksum => 4,
        }
    }

    fn put_on(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Seal(seal) => bytes.extend_from_slice(&seal.of(bytes)),
            Self::Checksum => bytes.extend_from_slice(&crc_fast::crc32_iscsi(bytes).to_le_bytes()),
        }
    }
}

/// Something that a node gave a client.
pub(crate) trait Given: Sized {
    /// Its bytes, as far as they can be changed.
    fn opened(&self) -> Vec<u8>;
    /// Encodes changed bytes as the node would.
    fn closed(bytes: Vec<u8>) -> Self;
}

impl Given for String {
    fn opened(&self) -> Vec<u8> {
        URL_SAFE_NO_PAD.decode(self).unwrap_or_default()
    }

    fn closed(bytes: Vec<u8>) -> Self {
        URL_SAFE_NO_PAD.encode(bytes)
    }
}

impl Given for Bytes {
    fn opened(&self) -> Vec<u8> {
        self.to_vec()
    }

    fn closed(bytes: Vec<u8>) -> Self {
        bytes.into()
    }
}

impl<'a> Script<'a> {
    #[must_use]
    pub(crate) fn new(script: &'a [u8]) -> Self {
        Self { left: script }
    }

    /// True if nothing is left.
    #[must_use]
    pub(crate) fn is_over(&self) -> bool {
        self.left.is_empty()
    }

    fn byte(&mut self) -> u8 {
        let Some((&first, rest)) = self.left.split_first() else {
            return 0;
        };
        self.left = rest;
        first
    }

    /// A number in `0..bound`, which is at most 256.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::from(self.byte()) % bound
    }

    /// Chooses an element of a slice.
    pub(crate) fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    /// Takes up to 39 bytes of the script.
    pub(crate) fn bytes(&mut self) -> &'a [u8] {
        let count = self.below(40).min(self.left.len());
        let (bytes, rest) = self.left.split_at(count);
        self.left = rest;
        bytes
    }

    /// Chooses a number: a small one, one near a power of two, or one near the largest.
    pub(crate) fn number(&mut self) -> u64 {
        let bits = self.below(65) as u32;
        let byte = u64::from(self.byte());
        match bits {
            0..=8 => byte,
            64 => u64::MAX - byte,
            _ => (1 << bits) + byte - 128,
        }
    }

    /// Chooses one of these tokens, as it was given or changed with an ending that fits; `None` if there is none, or if
    /// the client is to send none.
    pub(crate) fn pick_changed<T: Given + Clone>(&mut self, of: &[T], ending: Ending<'_>) -> Option<T> {
        let choice = self.below(8);
        if choice == 0 || of.is_empty() {
            return None;
        }
        // Only the four newest tokens are used.
        let given = &of[of.len() - 1 - self.below(of.len().min(4))];
        let Some(changes) = self.below(CHANGES_MAX + 2).checked_sub(1) else {
            return Some(given.clone());
        };
        let mut bytes = given.opened();
        bytes.truncate(bytes.len().saturating_sub(ending.bytes()));
        (0..changes).for_each(|_| self.change(&mut bytes));
        ending.put_on(&mut bytes);
        Some(T::closed(bytes))
    }

    /// A node's message, altered now and then; `None` if it can't be decoded. Its ring epoch stays right, or nobody
    /// would listen.
    pub(crate) fn altered(&mut self, envelope: &Envelope) -> Option<Envelope> {
        if self.below(4) != 1 {
            return Some(envelope.clone());
        }
        let mut bytes = BytesMut::new();
        encode(envelope, &mut bytes).expect("what a node sends can be encoded");
        let mut bytes = bytes.to_vec();
        (0..=self.below(CHANGES_MAX)).for_each(|_| self.change(&mut bytes));
        let altered = decode(Bytes::from(bytes)).ok()?;
        let epoch = envelope.epoch;
        Some(Envelope { epoch, ..altered })
    }

    fn change(&mut self, bytes: &mut Vec<u8>) {
        if bytes.is_empty() {
            return;
        }
        let at = self.below(bytes.len().min(256));
        match self.below(6) {
            0 => bytes[at] = self.byte(),
            1 => bytes.insert(at, self.byte()),
            2 => drop(bytes.remove(at)),
            // Eight bytes of fixed size: a clock, an actor epoch.
            3 | 4 => {
                let number = self.number().to_le_bytes();
                let end = bytes.len().min(at + number.len());
                bytes[at..end].copy_from_slice(&number[..end - at]);
            }
            // A variable-length integer in place of a small one: a counter, a key epoch.
            _ => {
                let mut number = self.number();
                let mut spelled = Vec::new();
                while number >= 0x80 {
                    spelled.push(number as u8 | 0x80);
                    number >>= 7;
                }
                spelled.push(number as u8);
                bytes.splice(at..=at, spelled);
            }
        }
    }
}
