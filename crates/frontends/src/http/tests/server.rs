//! The test server: one node with an in-memory disk, reached through the frontend.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{HeaderName, HeaderValue};
use http::{HeaderMap, Method};
use serde_json::Value;
use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Cluster, Member};
use torc_core::model::bucket::{Bucket, Catalog, Conflict};
use torc_core::model::seal::Seals;

use crate::http::data::rendering::Planned;
use crate::http::reply::HttpReply;
use crate::http::route::{NodeRequest, Route, route};
use crate::http::tests::hold::hold;
use crate::test_node::TestNode;

/// `default`, `redis`, `strong` as in every cluster, `small` (values to 64 bytes), `session` (a ttl of a minute) and
/// the etcd bucket `k8s`.
pub(crate) fn catalog() -> Arc<Catalog> {
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        value_bytes_max: 64,
        siblings_max: 3,
        ..Bucket::available(BucketId(4), "small", Conflict::Siblings)
    });
    buckets.push(Bucket {
        ttl_seconds: Some(60),
        ..Bucket::available(BucketId(5), "session", Conflict::Siblings)
    });
    buckets.push(Bucket::etcd(BucketId(6), "k8s"));
    Arc::new(Catalog::new(buckets))
}

pub(crate) fn ring(count: usize, catalog: &Catalog) -> Ring {
    let members = (1..=count).map(|i| Member::named(&format!("n{i}")));
    let buckets = catalog.iter().map(|bucket| Bucket::clone(bucket));
    Ring::of(Arc::new(Cluster::found(1, 16, members.collect(), buckets.collect())))
}

pub(crate) fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        let name = HeaderName::from_bytes(name.as_bytes()).expect("a legal name");
        headers.append(name, HeaderValue::from_str(value).expect("a legal value"));
    }
    headers
}

pub(crate) struct Server {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) ring: Arc<Ring>,
    pub(crate) seals: Seals,
    pub(crate) node: TestNode,
}

impl Server {
    pub(crate) fn new() -> Self {
        let catalog = catalog();
        let buckets = catalog.iter().map(|bucket| Bucket::clone(bucket)).collect();
        let node = TestNode::new(7, 16, buckets);
        Self {
            catalog,
            ring: Arc::clone(node.core.ring()),
            seals: Seals::new("a long and secret text", ""),
            node,
        }
    }

    pub(crate) fn sleep_ms(&mut self, ms: u64) {
        self.node.pass_ms(ms);
    }

    /// The route of a request.
    pub(crate) fn route(&self, method: &Method, target: &str, pairs: &[(&str, &str)], body: &[u8]) -> Route {
        let body = Bytes::copy_from_slice(body);
        let headers = headers(pairs);
        route(
            method,
            target,
            &headers,
            body,
            &self.catalog,
            &self.seals,
            self.node.now.wall,
            &torc_core::access::Rights::Open,
        )
    }

    /// The reply to a request, checked against the route table and the OpenAPI document.
    pub(crate) fn ask(&mut self, method: &str, target: &str, pairs: &[(&str, &str)], body: &[u8]) -> HttpReply {
        let method = Method::from_bytes(method.as_bytes()).expect("a legal method");
        let reply = match self.route(&method, target, pairs, body) {
            Route::Answer(reply) => reply,
            Route::Command(planned) => self.run(planned),
            route @ (Route::Watch(_)
            | Route::Node(_)
            | Route::Redis(_)
            | Route::DynamoDb(..)
            | Route::Buckets
            | Route::Table(_)) => {
                panic!("{method} {target} asks the shell: {route:?}")
            }
        };
        hold(&method, target, &reply);
        reply
    }

    pub(crate) fn get(&mut self, target: &str) -> HttpReply {
        self.ask("GET", target, &[], b"")
    }

    pub(crate) fn put(&mut self, target: &str, body: &[u8]) -> HttpReply {
        self.ask("PUT", target, &[], body)
    }

    /// Routes a request that the server answers itself, without a command for the core.
    pub(crate) fn node_request(&self, method: &str, target: &str, body: &[u8]) -> NodeRequest {
        let method = Method::from_bytes(method.as_bytes()).expect("a legal method");
        match self.route(&method, target, &[], body) {
            Route::Node(request) => request,
            route => panic!("{method} {target} gave {route:?}"),
        }
    }

    pub(crate) fn run(&mut self, planned: Planned) -> HttpReply {
        let outcome = self.node.run(planned.command);
        planned.rendering.reply(outcome, &*self.ring)
    }
}

/// The text of a header.
pub(crate) fn header<'a>(reply: &'a HttpReply, name: &str) -> Option<&'a str> {
    reply.header(name).map(|value| value.to_str().expect("text"))
}

/// The context that an answer gave.
pub(crate) fn context(reply: &HttpReply) -> String {
    header(reply, "torc-context").expect("a context").to_owned()
}

/// The JSON of a body.
pub(crate) fn json(reply: &HttpReply) -> Value {
    serde_json::from_slice(&reply.body).expect("JSON")
}

/// The code of an error.
pub(crate) fn error(reply: &HttpReply) -> (u16, String) {
    let body = json(reply);
    (
        reply.status.as_u16(),
        body["error"].as_str().expect("a code").to_owned(),
    )
}

/// The message of an error.
pub(crate) fn message(reply: &HttpReply) -> String {
    json(reply)["message"].as_str().expect("a message").to_owned()
}
