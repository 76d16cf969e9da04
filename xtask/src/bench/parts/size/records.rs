//! The check of every key. It reads pages of records from all replicas, in the order in which they are stored: a `GET`
//! of each key would take longer than all that is measured.

use anyhow::{Context, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use torc_testkit::client::Client;

use super::keys::{RETRY_TIME_MAX, VALUE_BYTES, Version, value};
use super::node::Node;
use crate::base::retry::retry_for;

#[derive(Deserialize)]
struct Page {
    items: Vec<Item>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Item {
    key: String,
    record: String,
}

/// A key that is missing, is listed twice or has another value is an error.
pub fn check_all(node: &Node, count: u64) -> anyhow::Result<()> {
    let client = Client::new();
    let first = node.url("/v1/records/redis?limit=1000&r=all");
    let mut is_seen = vec![false; count as usize];
    let mut next = Some(first.clone());
    while let Some(url) = next {
        let page: Page = retry_for(RETRY_TIME_MAX, || {
            let answer = client.get(&url).map_err(anyhow::Error::msg)?;
            serde_json::from_slice(&answer.body).with_context(|| answer.text())
        })?;
        page.items.iter().try_for_each(|item| check(item, &mut is_seen))?;
        next = page.next.map(|cursor| format!("{first}&start={cursor}"));
    }
    let missing = is_seen.iter().filter(|is_seen| !**is_seen).count();
    ensure!(missing == 0, "{missing} of {count} keys are missing");
    Ok(())
}

fn check(Item { key, record }: &Item, is_seen: &mut [bool]) -> anyhow::Result<()> {
    let number = key.strip_prefix("key%3A").and_then(|number| number.parse().ok());
    let number = number.filter(|number| *number < is_seen.len());
    let number: usize = number.with_context(|| format!("{key} was never written"))?;
    ensure!(!std::mem::replace(&mut is_seen[number], true), "{key} is listed twice");
    let stored = STANDARD.decode(record)?;
    let written = value(number as u64, Version::First);
    let has_value = stored.windows(VALUE_BYTES).any(|part| part == written.as_bytes());
    ensure!(has_value, "the record of {key}, {record}, lacks {written}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_passes_once_and_only_with_the_first_value_of_its_key() {
        let mut is_seen = [false; 9];
        let mut passes = |key: u64, number, version| {
            let item = Item {
                key: format!("key%3A{key:012}"),
                record: STANDARD.encode(format!("head{}sum", value(number, version))),
            };
            check(&item, &mut is_seen).is_ok()
        };
        assert!(passes(1, 1, Version::First));
        assert!(!passes(1, 1, Version::First), "again");
        assert!(!passes(2, 2, Version::Second) && !passes(3, 4, Version::First) && !passes(9, 9, Version::First));
    }
}
