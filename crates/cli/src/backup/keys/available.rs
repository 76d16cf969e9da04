//! Copies keys between available buckets. Their stored records would lose against every later write, so the values are
//! written anew: by HTTP, which keeps content types and siblings, and hashes and sets by Redis commands.

use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use torc_core::model::key::FIELD_PREFIX;

use super::copy::{Counts, KeyCopy, decoded, run, word};
use crate::client::percent;
use crate::failure::{Failure, Intent, malformed};
use crate::keys::put::header;
use crate::session::Session;
use crate::session::pages::each_page;
use crate::session::workers::WorkerPool;

/// The fields of a page and their values must fit into one command of `/v1/redis`, which has 1,000 words.
const PAGE_RECORDS: usize = 400;

#[derive(Deserialize)]
struct Listed {
    key: String,
}

#[derive(Deserialize)]
struct Record {
    sort: String,
    siblings: Vec<Sibling>,
}

#[derive(Deserialize)]
struct Sibling {
    /// In base64.
    value: String,
    content_type: String,
    expires_at: Option<String>,
}

/// What Redis clients see of a key.
struct RedisKey {
    type_name: String,
    expires_ms: Option<u64>,
}

/// The copy of one key with all its sort keys.
struct OneKey<'a> {
    copy: &'a KeyCopy,
    key: &'a [u8],
    /// Whether each of its sort keys so far is restored. A hash or a set counts once.
    outcomes: Vec<bool>,
}

pub(crate) fn copy(copy: &KeyCopy, has_siblings: bool, session: &mut Session) -> Result<Counts, Failure> {
    let shared = copy.clone();
    let mut pool = WorkerPool::start(session, move |session, key: Bytes| {
        let mut one = OneKey {
            copy: &shared,
            key: &key,
            outcomes: Vec::new(),
        };
        one.copy(has_siblings, session)?;
        Ok((key.clone(), one.outcomes))
    })?;
    let mut counts = Counts::default();
    let mut count = |(key, outcomes): (Bytes, Vec<bool>)| {
        for is_restored in outcomes {
            counts.add(&copy.choice, &key, is_restored);
        }
        Ok(())
    };
    let mut ask = |key: Bytes| pool.ask(key)?.map_or(Ok(()), &mut count);
    if copy.choice.prefixes.is_empty() {
        (copy.choice.keys.iter()).try_for_each(|key| ask(Bytes::copy_from_slice(key)))?;
    } else {
        let mut last = None;
        let path = format!("/v1/keys/{}?limit=1000&consistency=strong", copy.temporary);
        each_page(&path, session, |listed: Vec<Listed>, _| {
            for Listed { key } in listed {
                // A key is listed with each of its sort keys.
                let key = decoded(&key)?;
                if copy.choice.has(&key) && last.replace(key.clone()).as_ref() != Some(&key) {
                    ask(key)?;
                }
            }
            Ok(())
        })?;
    }
    pool.take_all(count)?;
    Ok(counts)
}

impl RedisKey {
    /// The command that gives a key this expiry. Without PERSIST it would keep the bucket's default ttl.
    fn expiry_of(&self, key: &[u8]) -> Value {
        match self.expires_ms {
            Some(ms) => json!(["PEXPIREAT", word(key), ms]),
            None => json!(["PERSIST", word(key)]),
        }
    }
}

impl OneKey<'_> {
    fn copy(&mut self, has_siblings: bool, session: &mut Session) -> Result<(), Failure> {
        let path = format!(
            "/v1/kv/{}?key={}&limit={PAGE_RECORDS}&consistency=strong",
            self.copy.temporary,
            percent::encode(self.key)
        );
        if has_siblings {
            return each_page(&path, session, |records: Vec<Record>, session| {
                records.iter().try_for_each(|record| self.copy_record(record, session))
            });
        }
        let saved = self.redis_key(&self.copy.temporary, session)?;
        let is_wanted = self.copy.replaces || self.redis_key(&self.copy.live, session)?.type_name == "none";
        self.outcomes.extend((saved.type_name != "none").then_some(is_wanted));
        let mut is_first = true;
        each_page(&path, session, |records: Vec<Record>, session| {
            let mut elements = Vec::new();
            for record in &records {
                match decoded(&record.sort)?.first() {
                    Some(&FIELD_PREFIX) => elements.push(record),
                    Some(_) => self.copy_record(record, session)?,
                    None if is_wanted => {
                        self.put(record, true, session)?;
                        run(&self.copy.live, &[saved.expiry_of(self.key)], session)?;
                    }
                    None => {}
                }
            }
            if elements.is_empty() || !is_wanted || saved.type_name == "string" {
                return Ok(());
            }
            self.add_elements(&saved, &elements, std::mem::take(&mut is_first), session)
        })
    }

    fn redis_key(&self, bucket: &str, session: &mut Session) -> Result<RedisKey, Failure> {
        let commands = [
            json!(["TORC.QUORUM", "quorum", "default"]),
            json!(["TYPE", word(self.key)]),
            json!(["PEXPIRETIME", word(self.key)]),
        ];
        let replies = run(bucket, &commands, session)?;
        Ok(RedisKey {
            type_name: replies[1]["status"].as_str().ok_or_else(malformed)?.to_owned(),
            expires_ms: replies[2].as_u64(),
        })
    }

    /// Writes fields of a hash or members of a set. The first ones replace what the key holds.
    fn add_elements(
        &self,
        saved: &RedisKey,
        elements: &[&Record],
        are_first: bool,
        session: &mut Session,
    ) -> Result<(), Failure> {
        let is_set = saved.type_name == "set";
        let key = word(self.key);
        let mut add = vec![json!(if is_set { "SADD" } else { "HSET" }), key.clone()];
        let mut expiring = Vec::new();
        for element in elements {
            let only = element.siblings.first().ok_or_else(malformed)?;
            add.push(word(&decoded(&element.sort)?[1..]));
            add.extend((!is_set).then(|| json!({ "base64": only.value })));
            expiring.extend((!is_set && only.expires_at.is_some()).then_some(element));
        }
        let mut commands = vec![json!(["MULTI"])];
        commands.extend(are_first.then(|| json!(["DEL", key])));
        commands.push(Value::Array(add));
        commands.push(saved.expiry_of(self.key));
        commands.push(json!(["EXEC"]));
        run(&self.copy.live, &commands, session)?;
        // Only HTTP gives a field an expiry of its own.
        (expiring.into_iter()).try_for_each(|field| self.put(field, true, session).map(drop))
    }

    fn copy_record(&mut self, record: &Record, session: &mut Session) -> Result<(), Failure> {
        let is_restored = self.put(record, self.copy.replaces, session)?;
        self.outcomes.push(is_restored);
        Ok(())
    }

    /// Writes a record's values. Returns false if the live bucket has one that is not to be replaced.
    fn put(&self, record: &Record, replaces: bool, session: &mut Session) -> Result<bool, Failure> {
        let path = format!(
            "/v1/kv/{}/{}?sort={}",
            self.copy.live,
            percent::encode(self.key),
            record.sort
        );
        let read = format!("{path}&consistency=strong");
        let found = session.with_retries(|session| {
            session.call(Intent::Read, Method::HEAD, &read, &[], Bytes::new(), &[200, 300, 404])
        })?;
        if found.status != 404 && !replaces {
            return Ok(false);
        }
        // Writes with the same context replace what it has seen, and become siblings of one another.
        let context = header(&found, "torc-context");
        for sibling in &record.siblings {
            let request_id = format!("{}-{:x}", self.copy.temporary, RandomState::new().hash_one(&path));
            let mut headers = vec![
                ("content-type", &*sibling.content_type),
                ("torc-request-id", &*request_id),
            ];
            headers.extend(context.as_deref().map(|context| ("torc-context", context)));
            let ttl = sibling.expires_at.as_deref().map(seconds_until).transpose()?;
            let write = ttl.map_or(path.clone(), |ttl| format!("{path}&ttl={ttl}"));
            let value = Bytes::from(STANDARD.decode(&sibling.value).map_err(|_| malformed())?);
            session.with_retries(|session| {
                session.call(Intent::Write, Method::PUT, &write, &headers, value.clone(), &[204])
            })?;
        }
        Ok(true)
    }
}

/// The ttl that ends at a date, or less than a second before it. HTTP takes no ttl below a second.
fn seconds_until(date: &str) -> Result<u64, Failure> {
    let end = humantime::parse_rfc3339(date).map_err(|_| malformed())?;
    Ok(end
        .duration_since(SystemTime::now())
        .unwrap_or_default()
        .as_secs()
        .max(1))
}
