//! Shapes of etcd's API, over gRPC. Messages are put together from the numbers of their fields in `rpc.proto`.

use super::shape::Work::{Get, Put, Reads, Visits, Writes};
use super::shape::{Call, ITEM_BYTES, Request, Shape, nothing};

/// A field of bytes, or with a message.
fn field(number: u8, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    prost::encode_length_delimiter(bytes.as_ref().len(), &mut field).expect("a vector grows");
    field.extend_from_slice(bytes.as_ref());
    field
}

/// A field whose value is 1: true, or the second of an enumeration.
fn one(number: u8) -> Vec<u8> {
    vec![number << 3, 1]
}

fn put_message(key: &str, value: &str) -> Vec<u8> {
    [field(1, key), field(2, value)].concat()
}

fn put(call: &mut Call) -> Request {
    let value = call.value();
    Request::Etcd("KV/Put", put_message(&call.key, &value))
}

/// The fields `key` and `range_end` for all keys that begin with the call's.
fn prefix(call: &Call) -> Vec<u8> {
    [field(1, &call.key), field(2, format!("{}~", call.key))].concat()
}

/// The operations of a transaction that writes each of the call's keys.
fn puts(call: &mut Call) -> Vec<Vec<u8>> {
    call.items(|key, value| field(2, field(2, put_message(key, value))))
}

fn fill(call: &mut Call) -> Vec<Request> {
    let transaction = |puts: &[Vec<u8>]| Request::Etcd("KV/Txn", puts.concat());
    puts(call).chunks(100).map(transaction).collect()
}

/// Puts the key if its version is above 0, as it is.
fn compare_and_put(call: &mut Call) -> Request {
    let compare = [one(1), field(3, &call.key), vec![4 << 3, 0]].concat();
    let value = call.value();
    let put = field(2, put_message(&call.key, &value));
    Request::Etcd("KV/Txn", [field(1, compare), field(2, put)].concat())
}

fn watchers(call: &mut Call) -> Vec<Request> {
    let watch = |_| Request::Watch(Box::new(Request::Etcd("Watch/Watch", field(1, prefix(call)))));
    (0..call.size).map(watch).collect()
}

fn put_item(call: &mut Call) -> Request {
    let value = call.text(ITEM_BYTES);
    Request::Etcd("KV/Put", put_message(&call.key, &value))
}

#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    Shape::new("Range of a key", (Get, 500), |call| vec![put(call)],
        |call| Request::Etcd("KV/Range", field(1, &call.key))),
    Shape::new("Put", (Put, 500), nothing, put),
    Shape::new("Txn that compares and puts", (Put, 500), |call| vec![put(call)], compare_and_put),
    Shape::new("Txn of puts", (Writes, 10), nothing, |call| Request::Etcd("KV/Txn", puts(call).concat())),
    Shape::new("Range of a prefix", (Reads, 20), fill, |call| Request::Etcd("KV/Range", prefix(call))),
    Shape::new("Range that counts", (Visits, 50), fill,
        |call| Request::Etcd("KV/Range", [prefix(call), one(9)].concat())),
    Shape::new("Put with watchers", (Writes, 2), watchers, put_item).with_connections(6),
];
