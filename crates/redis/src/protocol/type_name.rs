//! Redis's names for the types of keys.

use torc_txn::Kind;

/// The name that the command TYPE answers for a key of this kind.
pub fn type_name(kind: Kind) -> &'static str {
    ["string", "hash", "list", "set", "zset", "stream"][kind as usize]
}
