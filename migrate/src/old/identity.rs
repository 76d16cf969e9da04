//! `DIR/identity` of format 1: whose data these are, and under which ring they were written. Texts are escaped as in
//! Rust.
//!
//! ```text
//! torc-store / format 1 / cluster NAME / node NAME / epoch 1 HASH / ring DESCRIPTION / crc32c SUM of all lines before
//! ```

use std::path::Path;

use anyhow::Context;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    pub cluster: String,
    pub node: String,
    /// Of partitions, members and all settings of buckets.
    pub ring_hash: u64,
    /// Most of that for people, a line for each member and bucket.
    pub ring: String,
}

impl Identity {
    /// That of a data directory.
    pub fn read(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.join("identity");
        let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Self::parse(&text).with_context(|| super::damaged(path.display()))
    }

    fn parse(text: &str) -> Option<Self> {
        let (summed, sum) = text.rsplit_once("crc32c ")?;
        if sum != format!("{:08x}\n", crc_fast::crc32_iscsi(summed.as_bytes())) {
            return None;
        }
        let mut lines = summed.strip_prefix("torc-store\nformat 1\n")?.lines();
        let mut field = |name: &str| unescaped(lines.next()?.strip_prefix(name)?);
        Some(Self {
            cluster: field("cluster ")?,
            node: field("node ")?,
            ring_hash: u64::from_str_radix(&field("epoch 1 ")?, 16).ok()?,
            ring: field("ring ")?,
        })
    }
}

/// The reverse of [`str::escape_default`].
fn unescaped(text: &str) -> Option<String> {
    let mut plain = String::new();
    let mut rest = text.chars();
    while let Some(next) = rest.next() {
        if next != '\\' {
            plain.push(next);
            continue;
        }
        plain.push(match rest.next()? {
            't' => '\t',
            'r' => '\r',
            'n' => '\n',
            'u' => {
                let code: String = rest.by_ref().skip(1).take_while(|&digit| digit != '}').collect();
                char::from_u32(u32::from_str_radix(&code, 16).ok()?)?
            }
            same => same,
        });
    }
    Some(plain)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::proptest;

    use super::*;

    fn summed(lines: &str) -> String {
        let text = format!("torc-store\nformat 1\n{lines}\n");
        format!("{text}crc32c {:08x}\n", crc_fast::crc32_iscsi(text.as_bytes()))
    }

    proptest! {
        #[test]
        fn any_names_are_read_as_they_were_written(cluster in "(?s).{0,20}", ring in "(?s).{0,40}", ring_hash: u64) {
            let escaped = cluster.escape_default();
            let description = ring.escape_default();
            let text = summed(&format!("cluster {escaped}\nnode n1\nepoch 1 {ring_hash:016x}\nring {description}"));
            let node = "n1".to_owned();
            assert_eq!(Identity::parse(&text), Some(Identity { cluster, node, ring_hash, ring }));
            assert_eq!(Identity::parse(&text.replace("\nnode n1", "\nnode n2")), None);
        }

        #[test]
        fn an_identity_without_a_ring_is_none_whatever_its_escapes(name in r"[\\u{}0-9dfné]{0,12}") {
            assert_eq!(Identity::parse(&summed(&format!("cluster {name}\nnode {name}"))), None);
        }
    }
}
