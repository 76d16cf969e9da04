//! Ranges that are measured, and then sent in pieces.

use prost::Message;
use torc_etcd::InMemory;
use torc_etcd::client::{Ranging, RangingStep};
use torc_etcd::protocol::grpc::Frames;
use torc_etcd::protocol::long_range::LongRange;
use torc_etcd::protocol::messages::kv::{RangeRequest, RangeResponse, ResponseHeader};
use torc_etcd::protocol::methods::Method;

use crate::bucket::{Requests, prefix};

/// The body of the response in gRPC and in JSON, while each job is followed by writes.
fn sent(bucket: &mut InMemory, request: &RangeRequest) -> [Vec<u8>; 2] {
    let mut ranging = Ranging::new(&request.encode_to_vec().into()).unwrap();
    ranging.measure_above(0);
    let mut bodies = Vec::new();
    for round in 0.. {
        let step = ranging.on_reply(bucket.run(&ranging.call().job)).unwrap();
        assert!(ranging.held_bytes() < 3 << 20);
        bucket.put(&format!("k{:05}", 299 - round), "changed");
        bucket.delete_prefix(&format!("k{:05}", 199 - round)).unwrap();
        let (part, is_last) = match step {
            RangingStep::Continue if bodies.is_empty() => {
                let Some((revision, bytes)) = ranging.measured() else {
                    continue;
                };
                let header = ResponseHeader::at(revision).unwrap();
                let begun = [
                    LongRange::in_grpc(header.clone(), bytes).unwrap(),
                    LongRange::in_json(&header),
                ];
                bodies.extend(begun.map(|(long, first)| (long, first.to_vec())));
                (ranging.take_part(), false)
            }
            RangingStep::Continue => (ranging.take_part(), false),
            RangingStep::Done { response, .. } => (Some(response), true),
        };
        for (long, body) in &mut bodies {
            body.extend(part.iter().flat_map(|part| long.piece(part, is_last).unwrap()));
        }
        if is_last {
            break;
        }
    }
    [0, 1].map(|at| bodies[at].1.clone())
}

#[test]
fn the_pieces_make_the_response_that_a_short_range_would_get() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 300, &"v".repeat(15_000));
    bucket.put("k00250", "");
    for limit in [0, 220, 10_000] {
        let request = RangeRequest { limit, ..prefix("k") };
        let whole = bucket.range(&request).unwrap();
        let [grpc, json] = sent(&mut bucket, &request);
        let mut frames = Frames::default();
        frames.push(&grpc);
        let message = frames.pop().unwrap().unwrap();
        assert!(RangeResponse::decode(message.clone()).unwrap() == whole && frames.held_bytes() == 0);
        let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
        assert!(json == Method::Range.response_as_json(message).unwrap());
    }
}

#[test]
fn a_response_of_another_length_than_was_promised_is_broken_off() {
    let part = RangeResponse {
        count: 1,
        ..RangeResponse::default()
    };
    for (bytes, is_last) in [(1, true), (3, true), (2, false)] {
        let (mut long, _) = LongRange::in_grpc(ResponseHeader::default(), bytes).unwrap();
        long.piece(&part, is_last).unwrap_err();
    }
    let too_long = LongRange::in_grpc(ResponseHeader::default(), 2 << 30).unwrap_err();
    assert!(too_long.message.contains("2 GiB"));
}
