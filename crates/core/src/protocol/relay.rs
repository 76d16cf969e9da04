//! Relayed requests: a node asks another one about itself on behalf of an HTTP client (`?node=NAME`). The two servers
//! exchange these frames on their link; no protocol of the core sees them.

use std::sync::Arc;

use bytes::Bytes;

use crate::access::Rights;
use crate::base::cursor::{Cursor, Malformed};
use crate::base::packed::{Packed, enums};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Relay {
    /// A GET of this path, for a client with these rights.
    Request { id: u64, path: Arc<str>, rights: Rights },
    /// The HTTP response to the request with this `id`.
    Response {
        id: u64,
        status: u16,
        content_type: Arc<str>,
        body: Bytes,
    },
}

enums! {
    Relay {
        1 Request { id id path path rights rights }
        2 Response { id id status status content_type content_type body body }
    }
}
