//! `expected.json` of a fixture: what its release answered, and what its clients kept. Bytes stand there as one
//! character each.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::harness::{Answer, Http, Reply, Resp};

#[derive(Deserialize)]
pub struct Expected {
    buckets: Vec<BTreeMap<String, Value>>,
    pub databases: Value,
    /// Of each bucket: keys with their sort keys.
    keys: BTreeMap<String, BTreeSet<(String, String)>>,
    pub asks: Vec<Question>,
}

#[derive(Deserialize)]
pub struct Question {
    bucket: String,
    /// An export keeps what is asked for.
    #[serde(default)]
    pub in_export: bool,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Kind {
    Redis {
        redis: Vec<Value>,
        is: Value,
        how: Comparison,
    },
    Get {
        get: String,
        is: Vec<(String, String)>,
        expires_at: Value,
    },
    Context {
        key: String,
        context: String,
        leaves: Vec<String>,
    },
    Etag {
        key: String,
        etag: String,
    },
    Lock {
        lock: String,
        token: i64,
    },
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Comparison {
    Same,
    Set,
    Pairs,
    Between,
    Refused,
}

/// Both protocols at one node.
pub struct Client {
    pub http: Http,
    pub resp: Resp,
}

impl Client {
    pub fn get(&mut self, path: &str) -> Answer {
        let accept = [("accept", "application/json")];
        self.http.send("GET", path, &accept, b"").expect("an answer")
    }

    pub fn redis(&mut self, bucket: &str, words: &[Value]) -> Value {
        assert_eq!(self.resp.call(&format!("TORC.USE {bucket}")), Reply::ok());
        let words = Vec::from_iter(words.iter().map(|word| match word {
            Value::String(text) => text.chars().map(|byte| byte as u8).collect(),
            number => number.to_string().into_bytes(),
        }));
        let words = Vec::from_iter(words.iter().map(Vec::as_slice));
        as_json(self.resp.try_call(&words).expect("a reply"))
    }

    fn put(&mut self, path: &str, header: (&str, &str)) -> u16 {
        self.http
            .send("PUT", path, &[header], b"new")
            .expect("an answer")
            .status
    }

    /// Values with their types, sorted, and when they expire.
    fn siblings(&mut self, path: &str) -> (Vec<(String, String)>, Vec<Value>) {
        let answer = self.get(path);
        if answer.status == 404 {
            return Default::default();
        }
        let answer = answer.expect(200).json();
        let siblings = answer["siblings"].as_array().expect("siblings");
        let mut values = Vec::from_iter(siblings.iter().map(|sibling| {
            let value = STANDARD.decode(text(&sibling["value"])).expect("base64");
            (characters(&value), text(&sibling["content_type"]))
        }));
        values.sort();
        (
            values,
            siblings.iter().map(|sibling| sibling["expires_at"].clone()).collect(),
        )
    }

    fn keys(&mut self, bucket: &str) -> BTreeSet<(String, String)> {
        let mut keys = BTreeSet::new();
        let mut start = String::new();
        loop {
            let page = self
                .get(&format!("/v1/keys/{bucket}?limit=1000{start}"))
                .expect(200)
                .json();
            let items = page["items"].as_array().expect("items");
            keys.extend(items.iter().map(|item| (text(&item["key"]), text(&item["sort"]))));
            match page["next"].as_str() {
                Some(next) => start = format!("&start={next}"),
                None => return keys,
            }
        }
    }
}

impl Expected {
    /// The same buckets with the same keys, and the same settings but for those that are named.
    pub fn check_buckets(&self, client: &mut Client, but_for: &[&str]) {
        let listed = client.get("/v1/buckets").json();
        assert_eq!(
            listed["buckets"].as_array().map(Vec::len),
            Some(self.buckets.len()),
            "{listed}"
        );
        for bucket in &self.buckets {
            let name = text(&bucket["name"]);
            let found = client.get(&format!("/v1/buckets/{name}")).expect(200).json();
            for (setting, value) in bucket
                .iter()
                .filter(|(setting, _)| !but_for.contains(&setting.as_str()))
            {
                assert_eq!(found[setting], *value, "{setting} of {name}");
            }
            let odd = &client.keys(&name) ^ &self.keys[&name];
            assert!(odd.is_empty(), "{name} lists too many or too few: {odd:?}");
        }
    }

    /// Every replica holds its copy. Asking this way repairs nothing.
    pub fn check_copies(&self, client: &mut Client) {
        for Question { bucket, kind, .. } in &self.asks {
            let is_of = |other: &&BTreeMap<String, Value>| other["name"] == *bucket;
            if let Kind::Get { get, is, .. } = kind
                && !is.is_empty()
                && self.buckets.iter().find(is_of).expect("its bucket")["mode"] == "available"
            {
                let found = client
                    .get(&get.replacen("/v1/kv/", "/v1/inspect/", 1))
                    .expect(200)
                    .json();
                let replicas = found["homes"].as_array().expect("homes");
                let is_whole = !replicas.is_empty() && replicas.iter().all(|replica| replica["state"] == "record");
                assert!(is_whole, "{get}: {found}");
            }
        }
    }
}

impl Question {
    /// Asks it, if it changes nothing.
    pub fn ask(&self, client: &mut Client) {
        match &self.kind {
            Kind::Redis { redis, is, how } => {
                let got = client.redis(&self.bucket, redis);
                let got_text = got.to_string();
                let is_text = is.to_string();
                assert!(
                    how.holds(&got, is),
                    "{} {redis:?} is {got_text:.300}, not {is_text:.300}",
                    self.bucket
                );
            }
            Kind::Get { get, is, expires_at } => {
                let (values, dates) = client.siblings(get);
                assert_eq!(values, *is, "{get}");
                assert!(dates.iter().all(|date| date == expires_at), "{get} expires {dates:?}");
            }
            Kind::Context { .. } | Kind::Etag { .. } | Kind::Lock { .. } => {}
        }
    }

    /// Writes with what a client has kept, if that is what it is about.
    pub fn write_on(&self, client: &mut Client) {
        let bucket = &self.bucket;
        match &self.kind {
            Kind::Context { key, context, leaves } => {
                let path = format!("/v1/kv/{bucket}/{key}");
                assert_eq!(client.put(&path, ("torc-context", context)), 204, "{path}");
                let (values, _) = client.siblings(&format!("{path}?r=all"));
                let values = BTreeSet::from_iter(values.into_iter().map(|(value, _)| value));
                assert_eq!(values, leaves.iter().cloned().chain(["new".into()]).collect(), "{path}");
            }
            Kind::Etag { key, etag } => {
                let path = format!("/v1/kv/{bucket}/{key}");
                let statuses = [(); 2].map(|()| client.put(&path, ("if-match", etag)));
                assert_eq!(statuses, [204, 412], "{path}");
            }
            Kind::Lock { lock, token } => {
                assert_eq!(
                    client.redis(bucket, &[json!("TORC.UNLOCK"), json!(lock), json!(token)]),
                    1,
                    "{lock}"
                );
                let next = client.redis(bucket, &[json!("TORC.LOCK"), json!(lock), json!(1_000), json!("next")]);
                assert!(next.as_i64() > Some(*token), "{lock}: {next} follows {token}");
            }
            Kind::Redis { .. } | Kind::Get { .. } => {}
        }
    }
}

impl Comparison {
    fn holds(self, got: &Value, expected: &Value) -> bool {
        let sorted = |list: &Value, width: usize| {
            let mut groups = Vec::from_iter(list.as_array()?.chunks(width).map(|group| json!(group).to_string()));
            groups.sort();
            Some(groups)
        };
        match self {
            Self::Same => got == expected,
            Self::Set => sorted(got, 1) == sorted(expected, 1),
            Self::Pairs => sorted(got, 2) == sorted(expected, 2),
            Self::Between => (expected[0].as_i64()..=expected[1].as_i64()).contains(&got.as_i64()),
            Self::Refused => got["error"]
                .as_str()
                .is_some_and(|error| error.starts_with(&text(expected))),
        }
    }
}

fn as_json(reply: Reply) -> Value {
    match reply {
        Reply::Simple(text) => text.into(),
        Reply::Error(text) => json!({ "error": text }),
        Reply::Integer(number) => number.into(),
        Reply::Bulk(bytes) => characters(&bytes).into(),
        Reply::Nil => Value::Null,
        Reply::Array(items) => items.into_iter().map(as_json).collect(),
    }
}

fn characters(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is no text"))
        .to_owned()
}
