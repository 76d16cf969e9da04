//! Typed operations on their way to a leader and back.

use bytes::Bytes;
use torc_redis::operations::{Operation, Output, Refusal, result};
use torc_redis::{Memory, RedisJob, RedisReplies, Replies, Reply};
use torc_txn::Ending;
use torc_txn::kv::{Found, Listing, Revisions, Value, Write, Written};

use crate::lines::{ask, tell};

const WRITE: Write<'_> = Write {
    key: b"k",
    if_match: Revisions(b""),
    if_none_match: Revisions(b"7,8,"),
    request_id: b"id",
};
static DATA: Bytes = Bytes::from_static(b"v");
static CONTENT_TYPE: Bytes = Bytes::from_static(b"text/x");
static VALUE: Value<'_> = Value {
    data: &DATA,
    content_type: &CONTENT_TYPE,
    ttl_ms: 5_000,
};

fn run<T: Output>(memory: &mut Memory, operation: Operation<'_>) -> Result<T, Refusal> {
    let Ending::Answered(replies) = memory.call(&operation.job()).ending else {
        panic!("no answer")
    };
    result(&replies).expect("a known form")
}

/// Leaders of earlier releases know these words and no others.
#[test]
fn operations_keep_their_words() {
    let name = &b"k"[..];
    let owner = &b"me"[..];
    let token = 3;
    let ttl_ms = 40;
    for (operation, words) in [
        (Operation::Get(name), "TORC.KVGET k"),
        (Operation::Put(WRITE, VALUE), "TORC.KVPUT k  7,8, id text/x 5000 v"),
        (Operation::Delete(WRITE), "TORC.KVDEL k  7,8, id"),
        (Operation::List(9, None), "TORC.KVKEYS 9"),
        (Operation::Lock { name, owner, ttl_ms }, "TORC.LOCK k 40 me"),
        (Operation::Renew { name, token, ttl_ms }, "TORC.RENEW k 3 40"),
        (Operation::Unlock { name, token }, "TORC.UNLOCK k 3"),
        (Operation::Export(9, Some(b"from")), "TORC.EXPORT 9 from"),
        (Operation::Import(name, b"piece"), "TORC.IMPORT k piece"),
    ] {
        let sent = operation.job().commands().next().unwrap();
        assert_eq!(sent, words.split(' ').collect::<Vec<_>>());
    }
}

#[test]
fn results_come_back_typed() {
    let mut memory = Memory::new(None);
    assert_eq!(run(&mut memory, Operation::Get(b"k")), Ok(None::<Found>));
    let is_done = true;
    let revision = 1;
    assert_eq!(
        run(&mut memory, Operation::Put(WRITE, VALUE)),
        Ok(Written { is_done, revision })
    );
    let found = Found {
        revision,
        expires_ms: Some(memory.context.wall_ms + 5_000),
        content_type: CONTENT_TYPE.clone(),
        data: DATA.clone(),
    };
    assert_eq!(run(&mut memory, Operation::Get(b"k")), Ok(Some(found)));
    let items = vec![Bytes::from("k")];
    let next = None;
    assert_eq!(run(&mut memory, Operation::List(9, None)), Ok(Listing { items, next }));
    assert_eq!(
        run::<Written>(&mut memory, Operation::Delete(WRITE)),
        Err(Refusal::RequestIdReused)
    );
    ask(&mut memory, "rpush list a");
    assert_eq!(
        run::<Option<Found>>(&mut memory, Operation::Get(b"list")),
        Err(Refusal::WrongKind)
    );
    assert_eq!(result::<Written>(&Replies::of(&[Reply::Nil])), None);
}

/// Leaders of earlier releases write and read this record too.
#[test]
fn the_result_of_a_request_keeps_its_bytes() {
    let mut memory = Memory::new(None);
    tell(&mut memory, "torc.kvput k  7,8, id text/x 5000 v -> [1 1]");
    let fingerprint = |words: &str| {
        let hash = |hash, word: &str| twox_hash::XxHash3_64::oneshot_with_seed(hash, word.as_bytes());
        words.split(' ').fold(0, hash)
    };
    let mut expected = Vec::new();
    torc_txn::codec::put_number(&mut expected, fingerprint("k  7,8, id text/x 5000 v"));
    expected.extend(b"\xe8\x07\x00");
    expected.extend(Replies::of(&[Reply::Array(vec![Reply::Integer(1); 2])]).0);
    let end = [&fingerprint("k id").to_be_bytes()[..], b"requestk"].concat();
    let (_, record) = memory.records.iter().find(|(name, _)| name.ends_with(&end)).unwrap();
    assert_eq!(*record, expected);
}
