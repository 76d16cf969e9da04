//! Encoding of users and authorities, as a part of the cluster state and of its commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::access::{Access, Authority, Change, Grant, Key, KeyHash, KeyId, Rights, Secret, User};
use crate::base::cursor::{Cursor, Malformed, push_bytes};
use crate::base::packed::{Packed, enums, from_bytes, structs, to_bytes};

structs! {
    Access { revision authorities secret users }
    Authority { certificate key }
    User { grants keys }
    KeyId { 0 }
}

enums! {
    Change {
        1 CreateUser { 0 name 1 grants 2 key }
        2 DropUser { 0 name }
        3 AddKey { 0 name 1 key }
        4 RevokeKey { 0 name 1 id }
        5 Grants { user user add add remove remove }
        6 AddAuthority { 0 authority }
        7 FinishRotation { }
    }
    Rights { 1 Unauthenticated { } 2 Open { } 3 Anonymous { } 4 Granted { 0 grants } }
}

/// A flag in a key's creation time: the key's secret follows. So a key without a secret keeps the encoding that nodes
/// without DynamoDB tables can read.
const SECRET_FOLLOWS: u64 = 1 << 63;

impl Packed for Key {
    fn pack(&self, out: &mut Vec<u8>) {
        self.id.pack(out);
        self.hash.pack(out);
        let mark = if self.secret.is_some() { SECRET_FOLLOWS } else { 0 };
        ((self.created_ms & !SECRET_FOLLOWS) | mark).pack(out);
        self.secret.iter().for_each(|secret| secret.pack(out));
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let (id, hash, date): (KeyId, KeyHash, u64) = Packed::unpack(from)?;
        Ok(Self {
            id,
            hash,
            created_ms: date & !SECRET_FOLLOWS,
            secret: (date & SECRET_FOLLOWS != 0).then(|| Secret::unpack(from)).transpose()?,
        })
    }
}

/// A grant is encoded as its text, so what is read has passed the same checks as what an operator types.
impl Packed for Grant {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.to_string().as_bytes());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Arc::<str>::unpack(from)?.parse().map_err(|_| Malformed)
    }
}

impl Packed for Arc<[Grant]> {
    fn pack(&self, out: &mut Vec<u8>) {
        self.to_vec().pack(out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Vec::unpack(from).map(Self::from)
    }
}

impl Packed for Arc<Access> {
    fn pack(&self, out: &mut Vec<u8>) {
        Access::pack(self, out);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Access::unpack(from).map(Self::new)
    }
}

impl Packed for KeyHash {
    fn pack(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        from.take(32)?.try_into().map(Self).map_err(|_| Malformed)
    }
}

impl Packed for Secret {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.expose());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let length = from.count(1)?;
        from.take(length).map(Self::new)
    }
}

impl Access {
    /// Encodes the users with their keys and grants, as a backup holds them.
    #[must_use]
    pub fn saved_users(&self) -> Bytes {
        to_bytes(1, &self.users)
    }

    /// Reads what [`Access::saved_users`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn users_from_saved(bytes: &[u8]) -> Option<BTreeMap<Arc<str>, User>> {
        from_bytes(1, bytes)
    }
}
