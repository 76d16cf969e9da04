//! Encoding of users and authorities, as a part of the cluster state and of its commands.

use std::sync::Arc;

use crate::access::{Access, Authority, Change, Grant, Key, KeyHash, KeyId, Rights, Secret, User};
use crate::base::cursor::{Cursor, Malformed, push_bytes};
use crate::base::packed::{Packed, enums, structs};

structs! {
    Access { revision authorities secret users }
    Authority { certificate key }
    User { grants keys }
    Key { id hash created_ms }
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
    Rights { 1 Stranger { } 2 Open { } 3 Anonymous { } 4 Granted { 0 grants } }
}

/// As its text, so what is read has passed the same checks as what an operator types.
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
