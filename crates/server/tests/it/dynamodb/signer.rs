//! A client that signs, and shares no code with the server. `boto3.rs` shows that both agree with a real one.

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde_json::{Value, json};

use super::{connect, target};
use crate::harness::{Answer, Cluster, Node};

#[derive(Clone)]
pub(super) struct Signer {
    pub id: String,
    pub secret: String,
    pub minutes_ahead: i64,
}

impl Signer {
    pub fn new(id: &str, secret: &str) -> Self {
        Self {
            id: id.into(),
            secret: secret.into(),
            minutes_ahead: 0,
        }
    }

    /// A new user of a cluster of one node.
    pub fn of_user(cluster: &Cluster, name: &str, grants: &[&str]) -> Self {
        let body = json!({ "name": name, "grants": grants, "sigv4": true });
        let created = cluster[0].at_socket("POST", "/v1/users", &body).expect(201).json();
        let text = |field: &str| created[field].as_str().expect("a text");
        Self::new(text("access_key_id"), text("key"))
    }

    /// All of a request that comes before its body.
    pub fn head(&self, operation: &str, body: &[u8]) -> String {
        let now = time::OffsetDateTime::now_utc() + time::Duration::minutes(self.minutes_ahead);
        let day = format!("{}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
        let date = format!("{day}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
        let headers = format!("host:test\nx-amz-date:{date}\nx-amz-target:{}\n", target(operation));
        let names = "host;x-amz-date;x-amz-target";
        let scope = format!("{day}/eu-west-1/dynamodb/aws4_request");
        let request = format!(
            "POST\n/\n\n{headers}\n{names}\n{}",
            HEXLOWER.encode(digest(&SHA256, body).as_ref())
        );
        let request_hash = HEXLOWER.encode(digest(&SHA256, request.as_bytes()).as_ref());
        let signed = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{request_hash}");
        let mut mac = format!("AWS4{}", self.secret).into_bytes();
        for part in scope.split('/').chain([&*signed]) {
            let key = hmac::Key::new(hmac::HMAC_SHA256, &mac);
            mac = hmac::sign(&key, part.as_bytes()).as_ref().to_vec();
        }
        let id = &self.id;
        let mac = HEXLOWER.encode(mac.as_ref());
        let length = body.len();
        let signature = format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={mac}");
        format!("POST / HTTP/1.1\n{headers}authorization: {signature}\ncontent-length: {length}\n\n")
            .replace('\n', "\r\n")
    }

    pub fn call(&self, node: &Node, operation: &str, body: &Value) -> Answer {
        let body = body.to_string();
        exchange(node, &(self.head(operation, body.as_bytes()) + &body))
    }
}

pub(super) fn exchange(node: &Node, request: &str) -> Answer {
    let mut http = connect(node);
    http.write(request.as_bytes()).expect("it reads");
    http.answer(false).expect("an answer")
}
