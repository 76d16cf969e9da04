//! Redis's names for the types of keys.

use torc_txn::Kind;

/// What TYPE answers.
pub fn type_name(kind: Kind) -> &'static str {
    ["string", "hash", "list", "set", "zset", "stream"][kind as usize]
}
