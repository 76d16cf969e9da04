//! All that decided where a record was stored, and under which settings: partitions, members and buckets. The directory
//! keeps a hash of it, so a conversion under another configuration than the node's own is refused.
//!
//! ```text
//! hashed: | 01 01 | 1 u64 | partitions u32 | members u32 | member … | buckets u32 | bucket … |         all big-endian
//! member: | id u32 | name | dc | rack | capacity u32 |                            text: | bytes u32 | UTF-8 |
//! bucket: | id u32 | name | mode u8 | n u8 | r | w | conflict, durability, storage u8 | ttl u64 | two limits u32 |
//! ```

use anyhow::{Context, ensure};
use torc_core::model::bucket::{Bucket, Conflict, Durability, Mode, StorageClass};
use twox_hash::XxHash3_64;

use super::{Config, Identity, Member};

#[derive(Debug)]
pub struct Layout {
    pub partitions: u32,
    /// By their old ids. The directory's node is among them.
    pub members: Vec<Member>,
    /// By id.
    pub buckets: Vec<Bucket>,
}

impl Layout {
    /// What flags and variables could set is taken from the directory. `[[members]]` and `[[buckets]]` stood only in
    /// files.
    pub fn of(config: &Config, identity: &Identity) -> anyhow::Result<Self> {
        let (partitions, alone) = described(config, identity).with_context(|| super::damaged("the identity's ring"))?;
        let mut members = config.members.clone();
        if members.is_empty() {
            members.push(alone);
        }
        members.sort_by_key(Member::id);
        let layout = Self {
            partitions,
            members,
            buckets: config.buckets()?,
        };
        ensure!(
            layout.hash() == identity.ring_hash && layout.members.iter().any(|member| member.name == identity.node),
            "they were written under other [[members]] or [[buckets]]; name with --config the file that the node last \
             ran with. It had these, and the buckets' other settings must be the same too:\n{}",
            identity.ring.trim_end()
        );
        Ok(layout)
    }

    fn hash(&self) -> u64 {
        let number = |number: usize| (number as u32).to_be_bytes();
        let text = |text: &str| [&number(text.len()), text.as_bytes()].concat();
        let mut bytes = [&[1, 1][..], &1_u64.to_be_bytes(), &self.partitions.to_be_bytes()].concat();
        bytes.extend(number(self.members.len()));
        for member in &self.members {
            bytes.extend(member.id().to_be_bytes());
            bytes.extend([text(&member.name), text(&member.dc), text(&member.rack)].concat());
            bytes.extend(member.capacity.to_be_bytes());
        }
        bytes.extend(number(self.buckets.len()));
        for bucket in &self.buckets {
            bytes.extend(bucket.id.0.to_be_bytes());
            bytes.extend(text(&bucket.name));
            bytes.extend([u8::from(bucket.mode == Mode::Consistent), bucket.n]);
            bytes.extend([text(&bucket.r.as_text()), text(&bucket.w.as_text())].concat());
            bytes.push(u8::from(bucket.conflict == Conflict::Lww));
            bytes.push(u8::from(bucket.durability == Durability::Buffered));
            bytes.push(u8::from(bucket.storage == StorageClass::Memory));
            bytes.extend(bucket.ttl_seconds.unwrap_or(0).to_be_bytes());
            bytes.extend(bucket.value_bytes_max.to_be_bytes());
            bytes.extend(bucket.siblings_max.to_be_bytes());
        }
        XxHash3_64::oneshot(&bytes)
    }
}

/// The number of partitions and the directory's own node, as its identity describes them. The address may be another
/// one by now: a node tells its cluster where it is when it starts.
fn described(config: &Config, identity: &Identity) -> Option<(u32, Member)> {
    let (partitions, _) = identity.ring.strip_prefix("partitions ")?.split_once('\n')?;
    let (_, own) = identity.ring.split_once(&format!("\nmember {} dc ", identity.node))?;
    let (dc, own) = own.split_once(" rack ")?;
    let (rack, own) = own.split_once(" capacity ")?;
    let member = Member {
        name: identity.node.clone(),
        host: config.host.clone(),
        base_port: config.base_port,
        dc: dc.to_owned(),
        rack: rack.to_owned(),
        capacity: own.lines().next()?.parse().ok()?,
    };
    Some((partitions.parse().ok()?, member))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::proptest;

    use super::*;

    proptest! {
        #[test]
        fn a_single_node_is_found_in_its_description_or_refused(
            dc in "[a-z é]{1,4}",
            partitions: u32,
            capacity: u32,
            cut in 0..80_usize,
        ) {
            let ring = format!("partitions {partitions}\nmember n1 dc {dc}. rack r 1 capacity {capacity}\nbucket 1\n");
            let mut identity = Identity { cluster: "torc".into(), node: "n1".into(), ring_hash: 0, ring };
            let (found, own) = described(&Config::default(), &identity).expect("described");
            assert_eq!((found, own.dc, &*own.rack, own.capacity), (partitions, format!("{dc}."), "r 1", capacity));
            identity.ring = identity.ring.chars().take(cut).collect();
            assert!(Layout::of(&Config::default(), &identity).is_err());
        }
    }
}
