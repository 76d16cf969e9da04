//! Short forms of the requests that many tests send.

use bytes::Bytes;
use torc_etcd::protocol::keys::{NO_END, end_of_prefix};
use torc_etcd::protocol::messages::kv::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, HeaderResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{InMemory, Result};

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn putting(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: bytes(key),
        value: bytes(value),
        ..PutRequest::default()
    }
}

pub fn prefix(prefix: &str) -> RangeRequest {
    RangeRequest {
        key: bytes(prefix),
        range_end: end_of_prefix(prefix.as_bytes()),
        ..RangeRequest::default()
    }
}

/// The keys and values of a response, as `key=value`, with spaces between them.
pub fn shown(response: &RangeResponse) -> String {
    let pairs = response.kvs.iter().map(|kv| [&kv.key[..], b"=", &kv.value].concat());
    String::from_utf8(Vec::from_iter(pairs).join(&b' ')).unwrap()
}

#[derive(Clone, Copy, Debug)]
pub enum Damage {
    Undecodable,
    Unreadable,
    Lost,
}

pub trait Requests {
    /// Returns the revision.
    fn put(&mut self, key: &str, value: &str) -> i64;
    /// Puts so many keys, each the prefix and five digits, a thousand in a revision.
    fn fill(&mut self, prefix: &str, keys: usize, value: &str);
    fn delete_prefix(&mut self, prefix: &str) -> Result<DeleteRangeResponse>;
    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse>;
    /// All keys with a prefix at a revision, as [`shown`].
    fn at(&mut self, prefix: &str, revision: i64) -> Result<String>;
    /// How many keys there are.
    fn count(&mut self) -> i64;
    fn compact(&mut self, revision: i64) -> Result<()>;
    /// Lets time pass, with a sweep every half second.
    fn pass(&mut self, ms: u64);
    /// How many records a space of the bucket has.
    fn records_in(&self, space: u8) -> usize;
    /// Damages the first record of a space for a new leader. Returns its name, and what it held.
    fn damage_first_in(&mut self, space: u8, damage: Damage) -> (Bytes, Bytes);
    fn repair(&mut self, record: (Bytes, Bytes));
}

impl Requests for InMemory {
    fn put(&mut self, key: &str, value: &str) -> i64 {
        let response: PutResponse = self.ask(Method::Put, &putting(key, value)).unwrap();
        response.header.unwrap().revision
    }

    fn fill(&mut self, prefix: &str, keys: usize, value: &str) {
        let put = |number: &usize| RequestOp {
            request_put: Some(putting(&format!("{prefix}{number:05}"), value).into()),
            ..RequestOp::default()
        };
        for numbers in Vec::from_iter(0..keys).chunks(1_000) {
            let txn = TxnRequest {
                success: numbers.iter().map(put).collect(),
                ..TxnRequest::default()
            };
            self.ask::<TxnResponse>(Method::Txn, &txn).unwrap();
        }
    }

    fn delete_prefix(&mut self, prefix: &str) -> Result<DeleteRangeResponse> {
        let request = DeleteRangeRequest {
            key: bytes(prefix),
            range_end: end_of_prefix(prefix.as_bytes()),
            prev_kv: false,
        };
        self.ask(Method::DeleteRange, &request)
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse> {
        self.ask(Method::Range, request)
    }

    fn at(&mut self, start: &str, revision: i64) -> Result<String> {
        let request = RangeRequest {
            revision,
            ..prefix(start)
        };
        Ok(shown(&self.range(&request)?))
    }

    fn count(&mut self) -> i64 {
        let request = RangeRequest {
            key: NO_END.into(),
            range_end: NO_END.into(),
            count_only: true,
            ..RangeRequest::default()
        };
        self.range(&request).unwrap().count
    }

    fn compact(&mut self, revision: i64) -> Result<()> {
        let physical = false;
        (self.ask::<HeaderResponse>(Method::Compact, &CompactionRequest { revision, physical })).map(drop)
    }

    fn pass(&mut self, ms: u64) {
        self.0.sweep();
        for _ in 0..ms / 500 {
            self.0.pass(500);
            self.0.sweep();
        }
    }

    fn records_in(&self, space: u8) -> usize {
        (self.0.records.keys().filter(|name| name.starts_with(&[0, 1, space]))).count()
    }

    fn damage_first_in(&mut self, space: u8, damage: Damage) -> (Bytes, Bytes) {
        self.0.change_leader();
        let mut records = self.0.records.clone().into_iter();
        let (name, record) = records.find(|(name, _)| name.starts_with(&[0, 1, space])).unwrap();
        match damage {
            Damage::Undecodable => _ = self.0.records.insert(name.clone(), Bytes::new()),
            Damage::Unreadable => _ = self.0.corrupt.insert(name.clone()),
            Damage::Lost => _ = self.0.records.remove(&name),
        }
        (name, record)
    }

    fn repair(&mut self, (name, record): (Bytes, Bytes)) {
        self.0.corrupt.clear();
        self.0.records.insert(name, record);
    }
}
