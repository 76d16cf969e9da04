//! What the fuzz target `etcd` runs: all that is parsed of a client's or a peer's bytes.

use std::io::Cursor;

use bytes::{Bytes, BytesMut};
use prost::Message;
use torc_txn::{JobWriter, Language, Replies};

use crate::client::{Call, Hub};
use crate::job::{LANGUAGE, Reply};
use crate::language::Etcd;
use crate::memory::InMemory;
use crate::protocol::authority::AuthorityFilter;
use crate::protocol::grpc::Frames;
use crate::protocol::messages::watch::WatchRequest;
use crate::protocol::methods::{JsonTexts, Method};
use crate::snapshot;

/// Takes `data` as the body of a gRPC call, as that of a call at the gateway, as a peer's job, and as a leader's reply.
/// Every request is tried as each method, on one bucket. It is also taken as HTTP/2, and as pages of a snapshot.
pub fn feed(data: &[u8]) {
    filter_frames(data);
    read_snapshot(data);
    let mut bucket = InMemory::default();
    let mut frames = Frames::default();
    let mut texts = JsonTexts::default();
    for piece in data.chunks(7) {
        frames.push(piece);
        while let Ok(Some(request)) = frames.pop() {
            Method::ALL
                .iter()
                .for_each(|method| serve(&mut bucket, *method, &request));
        }
        texts.push(piece);
        while let Some(text) = texts.pop() {
            drop(Call::of_load(&text).and_then(|call| bucket.run(&call.job)));
            for &method in Method::ALL {
                if let Ok(request) = method.request_of_json(&text) {
                    serve(&mut bucket, method, &request);
                }
            }
        }
    }
    let mut writer = JobWriter::new(LANGUAGE);
    writer.set_may_write();
    writer.out().extend_from_slice(data);
    if let Some(job) = Etcd.check(writer.finish())
        && !data.is_empty()
    {
        drop(bucket.run(&job));
    }
    if let Ok(reply) = Reply::of(&Replies(Bytes::copy_from_slice(data))) {
        drop(Hub::after(1).on_shared(&reply, usize::MAX));
    }
    for _ in 0..2 {
        bucket.0.sweep();
        bucket.0.pass(60_000);
    }
}

fn filter_frames(data: &[u8]) {
    let mut filter = AuthorityFilter::new(|authority| authority.len() % 2 == 0);
    let mut out = BytesMut::new();
    let mut pieces = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..]]
        .into_iter()
        .chain(data.chunks(7));
    let _ = pieces.try_for_each(|piece| filter.push(piece, &mut out));
}

/// Reads an empty snapshot without its checksum, in which `data` follows the id of each page of the trees in turn.
fn read_snapshot(data: &[u8]) {
    const PAGE_BYTES: usize = 4_096;
    let mut empty = Vec::new();
    let written = snapshot::Writer::new(Cursor::new(Vec::new())).finish(|_| &mut empty);
    let length = empty.len() - written.expect("a vector grows").len();
    for start in (3 * PAGE_BYTES + 8..length).step_by(PAGE_BYTES) {
        let mut file = empty[..length].to_vec();
        file[start..].iter_mut().zip(data).for_each(|(old, new)| *old = *new);
        if let Ok(mut reader) = snapshot::Reader::open(Cursor::new(file)) {
            while let Ok(Some(_)) = reader.next_key() {}
        }
    }
}

fn serve(bucket: &mut InMemory, method: Method, request: &Bytes) {
    if method == Method::Watch {
        return watch(bucket, request);
    }
    if let Ok(reply) = bucket.answer(method, request) {
        let json = method.response_as_json(reply.body);
        assert!(json.is_ok(), "the gateway can show every response");
    }
}

fn watch(bucket: &mut InMemory, request: &Bytes) {
    let Some(create) = (WatchRequest::decode(request.clone()).ok()).and_then(|request| request.create_request) else {
        return;
    };
    let Ok(summary) = bucket.summary() else { return };
    let mut hub = Hub::after(summary.revision);
    let stream = hub.open();
    hub.create(stream, &create, &summary);
    if let Some(mut catch_up) = hub.next_catch_up(stream)
        && let Ok(reply) = bucket.run(&catch_up.job())
    {
        assert!(hub.on_catch_up(catch_up, &reply).is_ok(), "the leader's reply is read");
    }
    assert!(hub.pop(stream).is_some(), "every creation is answered");
    hub.close(stream);
}
