//! The secrets of a run. Each is a marker and a number, so that a checker finds it in any bytes without decoding them.

use torc_core::access::{Authority, Key, KeyHash, KeyId, Secret};

const MARKER: &str = "simulated-secret-number-";
/// The digits of a secret's number. With the marker they are as long as a key's hash.
const DIGITS: usize = 8;

/// The secret as a client sends it. It is its own hash, since the simulator has no cryptography.
pub(super) fn text(number: u64) -> String {
    format!("{MARKER}{number:0DIGITS$}")
}

pub(super) fn key(number: u64) -> Key {
    Key {
        id: KeyId(number),
        hash: KeyHash(text(number).as_bytes().try_into().expect("as long as a hash")),
        created_ms: 0,
        secret: None,
    }
}

pub(super) fn authority(number: u64) -> Authority {
    Authority {
        certificate: format!("certificate {number}").into(),
        key: Secret::new(text(number)),
    }
}

/// The numbers of the secrets in these bytes.
pub(crate) fn found_in(bytes: &[u8]) -> impl Iterator<Item = u64> {
    let number = |window: &[u8]| {
        str::from_utf8(window.strip_prefix(MARKER.as_bytes())?)
            .ok()?
            .parse()
            .ok()
    };
    bytes.windows(MARKER.len() + DIGITS).filter_map(number)
}
