//! Shapes of memcached's text protocol, with its meta commands.

use super::shape::Work::{Get, Put, Reads, Writes};
use super::shape::{Call, Request, Shape, nothing};

fn set_line(key: &str, value: &str) -> String {
    format!("set {key} 0 3600 {}\r\n{value}\r\n", value.len())
}

fn set(call: &mut Call) -> Request {
    let value = call.value();
    Request::Memcached(set_line(&call.key, &value))
}

fn sets(call: &mut Call) -> Request {
    Request::Memcached(call.items(set_line).concat())
}

fn meta_gets(call: &mut Call) -> Request {
    Request::Memcached(
        call.keys()
            .iter()
            .map(|key| format!("mg {key} v f t c q\r\n"))
            .collect(),
    )
}

#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    Shape::new("get", (Get, 500), |call| vec![set(call)], |call| Request::Memcached(format!("get {}\r\n", call.key))),
    Shape::new("set", (Put, 500), nothing, set),
    Shape::new("gat", (Put, 500), |call| vec![set(call)],
        |call| Request::Memcached(format!("gat 7200 {}\r\n", call.key))),
    Shape::new("get of many keys", (Reads, 10), |call| vec![sets(call)],
        |call| Request::Memcached(format!("get {}\r\n", call.keys().join(" ")))),
    Shape::new("pipeline of mg", (Reads, 10), |call| vec![sets(call)], meta_gets),
    Shape::new("pipeline of set", (Writes, 10), nothing, sets),
];
