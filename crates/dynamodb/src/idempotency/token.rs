//! `ClientRequestToken`, which makes a transaction idempotent for ten minutes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::Name;

use crate::idempotency::records::{TOKEN, load, record_name, store};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::Caller;
use crate::protocol::error::{Error, ErrorKind, Result};
use crate::protocol::fingerprint::fingerprint;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::Hash;

/// The hash of a token and its access key, and the hash of the request that was sent under the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientRequestToken {
    id: [u8; 16],
    request: [u8; 16],
}

impl ClientRequestToken {
    /// The token of a request, if it has one. Requests are compared by their `compiled` form and not by their JSON,
    /// since SDKs write the members of a map in any order.
    pub(crate) fn of(request: &Json<'_>, caller: &Caller<'_>, compiled: &impl Serialize) -> Option<Self> {
        let token = request.text("ClientRequestToken")?;
        let id = fingerprint(&[caller.access_key.as_bytes(), token.as_bytes()]);
        let request = fingerprint(&[&postcard::to_vec(compiled).expect("its lengths are known")]);
        Some(Self { id, request })
    }

    /// The stored reply, if a transaction has been applied under this token. Fails if that was a different request.
    pub(crate) async fn recall(&self, bucket: &Bucket) -> Result<Option<Reply>> {
        let record = if active(Mutant::TokenIgnored) {
            None
        } else {
            load(bucket, &self.name()).await
        };
        let reply = |record: Bytes| record.strip_prefix(&self.request).map(Reply::from_bytes);
        record.map(|record| reply(record).ok_or_else(token_reused)).transpose()
    }

    pub(crate) fn remember(&self, bucket: &Bucket, reply: &Reply) {
        store(bucket, self.name(), |out| {
            out.extend(self.request.iter().chain(reply.as_bytes()))
        });
    }

    pub(crate) fn name(&self) -> Name {
        record_name(Hash(self.id).hash_prefix(), TOKEN, self.id)
    }
}

fn token_reused() -> Error {
    let text = "Specified idempotent token was used with different request parameters within the idempotency window";
    Error::new(ErrorKind::IdempotentParameterMismatch, text)
}
