//! Tells the keys that Torc has drawn, which are 64 random hex digits, from the passwords that users bring.
//!
//! The cluster stores only a key's hash and id, in a form that earlier releases must read too. So the id carries the
//! difference: a drawn key's id is derived from its hash. That is safe only because such a key can't be guessed. A
//! password's id is random, and so is the id of any key from before 0.5.0.

use torc_core::access::{Key, KeyHash, KeyId};
use torc_host::files::secrets;

/// The id of the drawn key that has this hash.
pub fn id_of(hash: KeyHash) -> KeyId {
    let digest = secrets::hash(&[&b"torc key id "[..], &hash.0[..]].concat());
    KeyId(u64::from_be_bytes(std::array::from_fn(|at| digest.0[at])))
}

/// True if the key is known to have the form of a drawn one.
pub fn has_drawn_form(key: &Key) -> bool {
    match &key.secret {
        // A key for SigV4 is stored whole.
        Some(secret) => secret.expose().len() == 64 && secret.expose().iter().all(u8::is_ascii_hexdigit),
        None => key.id == id_of(key.hash),
    }
}
