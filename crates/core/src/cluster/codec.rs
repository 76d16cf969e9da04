//! Encoding of commands and of the cluster state: the entries of the metadata log (the Raft log of that state), and its
//! snapshot. Older releases must go on reading what uses no newer feature. So a cluster is written in the oldest
//! version that holds it, and a bucket's newer settings are announced by flags in the high bits of its id.

use std::sync::Arc;

use bytes::Bytes;
use torc_txn::slots::SlotRange;

use crate::base::cursor::{Cursor, Malformed, push_bytes};
use crate::base::id::{BucketId, GroupId, NodeId, PartitionId};
use crate::base::packed::{Packed, enums, from_bytes, structs, to_bytes};
use crate::cluster::ring::Wanted;
use crate::cluster::{
    Change, Cluster, Command, Copies, Course, GroupDescriptor, Member, NextHold, Obstacle, Part, PartId, Phase,
    Placement, PlacementId, SlotGroup, Stage, Step,
};
use crate::model::bucket::{
    Api, Bucket, Conflict, Durability, Eviction, Mode, PipelineOrder, Quota, Size, Splitting, Standing, StorageClass,
    TtlFor, WriteFence,
};
use crate::model::quorum::QuorumSize;
use crate::raft::MemberId;

const COMMAND_VERSION: u8 = 1;
const CLUSTER_VERSION: u8 = 7;
/// The bytes of the fields that versions 2 to 7 have added at the end of a cluster. An empty field is one zero.
const ADDED_BYTES: [usize; 6] = [2, 1, 1, 1, 1, 1];
/// Added to the id of a bucket with a size limit or an eviction policy. Both follow its other settings.
const WITH_SIZE: u64 = 1 << 32;
/// Added to the id of a bucket that is restored from a backup. Its `restore` and `is_hidden` follow the size.
const RESTORED: u64 = 1 << 33;
/// Added to the id of a split bucket. Its number of groups follows those.
const SPLIT: u64 = 1 << 34;
/// Added to the id of a bucket with [`PipelineOrder::Key`].
const ORDERED_BY_KEY: u64 = 1 << 35;
/// Added to the id of a bucket with [`Api::Etcd`].
const OF_ETCD: u64 = 1 << 36;
/// Added to the id of a bucket with [`TtlFor::All`].
const TTL_FOR_ALL: u64 = 1 << 37;
/// Added to the id of a bucket with a quota of requests, or with quotas of tables. Both follow the groups.
const WITH_QUOTAS: u64 = 1 << 38;
/// Added to the id of a bucket with `history_seconds`, which follow the quotas.
const WITH_HISTORY: u64 = 1 << 39;
/// Added to the id of a bucket with `script_seconds_max`, which follows those.
const WITH_SCRIPT_TIME: u64 = 1 << 40;
/// Added to the id of a strict bucket.
const STRICT: u64 = 1 << 41;
/// Added to the id of a bucket with [`Splitting::Auto`].
const SPLITS_UNASKED: u64 = 1 << 42;
/// Added to the id of a bucket with [`Splitting::Never`].
const NEVER_SPLITS: u64 = 1 << 43;
/// Added to the id of a bucket that has been read-only. Its fence follows `script_seconds_max`.
const WITH_FENCE: u64 = 1 << 44;
/// Added to the id of a bucket as often as the number of its [`Standing`] says.
const STANDING: u64 = 1 << 45;
/// A member's flag: it was removed. The flags share the byte that every release has for `is_gone`.
const GONE: u8 = 1;
/// A member's flag: the name of its machine follows.
const WITH_MACHINE: u8 = 1 << 1;

impl Command {
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        to_bytes(COMMAND_VERSION, self)
    }

    /// Reads what [`Command::to_bytes`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        from_bytes(COMMAND_VERSION, bytes)
    }
}

impl Cluster {
    /// Encodes the state in the oldest version that can hold it.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let version = match (self.events, self.is_secured()) {
            _ if self.next_hold.is_some() => CLUSTER_VERSION,
            _ if !self.slot_groups.is_empty() => 6,
            _ if self.backups.is_some() => 5,
            (0, false) => 2,
            (0, true) => 3,
            _ => 4,
        };
        let bytes = to_bytes(version, self);
        bytes.slice(..bytes.len() - added_after(version))
    }

    /// Reads what [`Cluster::to_bytes`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let version = *bytes
            .first()
            .filter(|version| (1..=CLUSTER_VERSION).contains(version))?;
        from_bytes(version, &[bytes, &vec![0; added_after(version)]].concat())
    }
}

impl Bucket {
    /// Encodes the bucket's settings and replication, as a backup holds them. A restored bucket is never read-only.
    #[must_use]
    pub fn to_saved(&self, wanted: &Wanted) -> Bytes {
        let open = Self {
            fence: WriteFence::default(),
            standing: Standing::Original,
            ..self.clone()
        };
        to_bytes(COMMAND_VERSION, &(open, wanted.clone()))
    }

    /// Reads what [`Bucket::to_saved`] gave; `None` if it is malformed, or of a later release.
    #[must_use]
    pub fn from_saved(bytes: &[u8]) -> Option<(Self, Wanted)> {
        from_bytes(COMMAND_VERSION, bytes)
    }
}

/// The bytes of the empty fields that the encoding of this version lacks at its end.
fn added_after(version: u8) -> usize {
    ADDED_BYTES[usize::from(version) - 1..].iter().sum()
}

/// A bucket that needs none of the flags in its id is encoded as every release encodes it.
impl Packed for Bucket {
    fn pack(&self, out: &mut Vec<u8>) {
        let has_size = self.size != Size::default();
        let is_restored = self.restore != 0 || self.is_hidden;
        let has_quotas = self.requests_max > 0 || !self.table_quotas.is_empty();
        let flags = WITH_QUOTAS * u64::from(has_quotas)
            + WITH_HISTORY * u64::from(self.history_seconds.is_some())
            + WITH_SCRIPT_TIME * u64::from(self.script_seconds_max.is_some())
            + WITH_FENCE * u64::from(self.fence.0 > 0)
            + STANDING * self.standing as u64
            + WITH_SIZE * u64::from(has_size)
            + RESTORED * u64::from(is_restored)
            + SPLIT * u64::from(self.groups > 0)
            + ORDERED_BY_KEY * u64::from(self.pipeline_order == PipelineOrder::Key)
            + OF_ETCD * u64::from(self.api == Api::Etcd)
            + STRICT * u64::from(self.strict)
            + SPLITS_UNASKED * u64::from(self.splitting == Splitting::Auto)
            + NEVER_SPLITS * u64::from(self.splitting == Splitting::Never)
            + TTL_FOR_ALL * u64::from(self.ttl_for == TtlFor::All);
        (u64::from(self.id.0) + flags).pack(out);
        (self.name.clone(), self.mode, self.n).pack(out);
        (self.r, self.w, self.conflict).pack(out);
        (self.durability, self.storage, self.ttl_seconds).pack(out);
        (self.value_bytes_max, self.siblings_max).pack(out);
        if has_size {
            (self.size.bytes_max, self.size.eviction as u8).pack(out);
        }
        if is_restored {
            (self.restore, self.is_hidden).pack(out);
        }
        if self.groups > 0 {
            self.groups.pack(out);
        }
        if has_quotas {
            self.requests_max.pack(out);
            self.table_quotas.pack(out);
        }
        if let Some(seconds) = self.history_seconds {
            seconds.pack(out);
        }
        if let Some(seconds) = self.script_seconds_max {
            seconds.pack(out);
        }
        if self.fence.0 > 0 {
            self.fence.0.pack(out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let first = u64::unpack(from)?;
        let id = BucketId(
            (first
                & !(WITH_SIZE
                    | RESTORED
                    | SPLIT
                    | ORDERED_BY_KEY
                    | OF_ETCD
                    | TTL_FOR_ALL
                    | STRICT
                    | SPLITS_UNASKED
                    | NEVER_SPLITS
                    | WITH_QUOTAS
                    | WITH_HISTORY
                    | WITH_SCRIPT_TIME
                    | WITH_FENCE
                    | (3 * STANDING)))
                .try_into()
                .map_err(|_| Malformed)?,
        );
        let (name, mode, n) = Packed::unpack(from)?;
        let (r, w, conflict) = Packed::unpack(from)?;
        let (durability, storage, ttl_seconds) = Packed::unpack(from)?;
        let (value_bytes_max, siblings_max) = Packed::unpack(from)?;
        let (bytes_max, policy): (u64, u8) = if first & WITH_SIZE == 0 {
            (0, 0)
        } else {
            Packed::unpack(from)?
        };
        let eviction = *Eviction::ALL.get(usize::from(policy)).ok_or(Malformed)?;
        let size = Size { bytes_max, eviction };
        let (restore, is_hidden) = if first & RESTORED == 0 {
            (0, false)
        } else {
            Packed::unpack(from)?
        };
        let groups = if first & SPLIT == 0 { 0 } else { Packed::unpack(from)? };
        let (requests_max, table_quotas) = match first & WITH_QUOTAS {
            0 => Default::default(),
            _ => Packed::unpack(from)?,
        };
        let history_seconds = match first & WITH_HISTORY {
            0 => None,
            _ => Some(Packed::unpack(from)?),
        };
        let script_seconds_max = match first & WITH_SCRIPT_TIME {
            0 => None,
            _ => Some(Packed::unpack(from)?),
        };
        let fence = WriteFence(if first & WITH_FENCE == 0 {
            0
        } else {
            Packed::unpack(from)?
        });
        let pipeline_order = match first & ORDERED_BY_KEY {
            0 => PipelineOrder::Connection,
            _ => PipelineOrder::Key,
        };
        let splitting = match first & (SPLITS_UNASKED | NEVER_SPLITS) {
            0 => Splitting::AsSet,
            SPLITS_UNASKED => Splitting::Auto,
            NEVER_SPLITS => Splitting::Never,
            _ => return Err(Malformed),
        };
        let ttl_for = match first & TTL_FOR_ALL {
            0 => TtlFor::Values,
            _ => TtlFor::All,
        };
        Ok(Self {
            id,
            name,
            mode,
            api: if first & OF_ETCD == 0 { Api::Keys } else { Api::Etcd },
            n,
            r,
            w,
            strict: first & STRICT != 0,
            conflict,
            durability,
            storage,
            ttl_seconds,
            ttl_for,
            history_seconds,
            script_seconds_max,
            value_bytes_max,
            siblings_max,
            size,
            requests_max,
            table_quotas,
            groups,
            splitting,
            pipeline_order,
            fence,
            restore,
            is_hidden,
            standing: [
                Standing::Original,
                Standing::Copy,
                Standing::Published,
                Standing::Retired,
            ][(first / STANDING % 4) as usize],
        })
    }
}

/// A member without a machine is encoded as every release encodes it.
impl Packed for Member {
    fn pack(&self, out: &mut Vec<u8>) {
        for text in [&self.name, &self.address, &self.dc, &self.rack] {
            text.pack(out);
        }
        let flags = GONE * u8::from(self.is_gone) + WITH_MACHINE * u8::from(self.machine.is_some());
        (self.capacity, self.features).pack(out);
        out.push(flags);
        if let Some(machine) = &self.machine {
            machine.pack(out);
        }
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        let (name, address) = Packed::unpack(from)?;
        let (dc, rack) = Packed::unpack(from)?;
        let (capacity, features) = Packed::unpack(from)?;
        let flags = from.u8()?;
        if flags & !(GONE | WITH_MACHINE) != 0 {
            return Err(Malformed);
        }
        let machine = (flags & WITH_MACHINE != 0).then(|| Packed::unpack(from)).transpose()?;
        Ok(Self {
            name,
            address,
            dc,
            rack,
            machine,
            capacity,
            features,
            is_gone: flags & GONE != 0,
        })
    }
}

structs! {
    Quota { bytes_max requests_max }
    NodeId { 0 }
    BucketId { 0 }
    GroupId { 0 }
    PartitionId { 0 }
    PlacementId { 0 }
    Copies { replicas fallbacks }
    PartId { placement partition }
    Change { source target stage }
    Part { replicas fallbacks epoch first_since goal change ready former }
    Placement { wanted parts }
    MemberId { node number }
    GroupDescriptor { era rescues voters }
    SlotRange { first end }
    SlotGroup { bucket slots partition is_serving }
    Course { phase last_settled_node capacities_before }
    Cluster {
        id epoch decided partitions members last_node dcs features buckets last_bucket placements last_placement course
        databases descriptors access events backups slot_groups next_hold
    }
    NextHold { feature since_ms is_ended }
}

enums! {
    Command {
        1 Join { 0 id 1 member }
        2 Describe { expected expected id id member member }
        3 Remove { 0 id }
        4 Create { expected expected bucket bucket wanted wanted replicas replicas }
        5 Drop { 0 id }
        6 Adjust { expected expected bucket bucket wanted wanted }
        7 Plan { expected expected goals goals }
        8 CallOff { expected expected }
        9 Steps { 0 steps }
        10 ChangeRequest { expected expected capacities capacities removed removed awaited awaited }
        11 Spare { expected expected node node }
        12 Conclude { expected expected obstacle obstacle }
        14 SetDatabases { expected expected databases databases }
        13 Found { group group after after voters voters }
        15 Secure { expected expected authority authority }
        16 Access { expected expected change change }
        17 SetEvents { expected expected events events }
        18 Job { number number change change }
        19 Split { group group first first }
        20 SplitDone { 0 group }
        21 ReassignSplit { child child avoided avoided }
        22 Reconcile { after after state state }
        23 SetNextHold { expected expected hold hold }
        24 Publish { expected expected copy copy keeps_replaced keeps_replaced }
        25 Discard { 0 copy }
    }
    Step {
        1 Join { source source target target }
        2 Switch { }
        3 Finish { }
        4 Clear { 0 node }
        5 Ready { 0 node }
    }
    Phase { 1 Settled { } 2 Requested { awaited awaited } 3 Planned { } 4 Blocked { 0 obstacle } 5 Aborted { } }
    Obstacle {
        1 TooFewNodes { wanted wanted left left }
        2 Full { node node bytes bytes free free }
        3 Away { node node }
    }
    Stage { 1 Joining { } 2 Leaving { } }
    Wanted { 1 Copies { 0 copies } 2 ByDc { 0 by_dc } }
    Mode { 1 Available { } 2 Consistent { } }
    Conflict { 1 Siblings { } 2 Lww { } 3 Merge { } }
    Durability { 1 Synced { } 2 Buffered { } }
    StorageClass { 1 Disk { } 2 Memory { } }
}

impl Packed for QuorumSize {
    fn pack(&self, out: &mut Vec<u8>) {
        push_bytes(out, self.as_text().as_bytes());
    }

    fn unpack(from: &mut Cursor<'_>) -> Result<Self, Malformed> {
        Self::parse(&Arc::<str>::unpack(from)?).ok_or(Malformed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_have_these_bytes_for_ever() {
        let place = PartId {
            placement: PlacementId(1),
            partition: PartitionId(300),
        };
        let step = Step::Join {
            source: None,
            target: Some(NodeId(5)),
        };
        let expected = 7;
        let command = Command::Steps(vec![(place, expected, step)]);
        let bytes = command.to_bytes();
        assert_eq!(bytes[..], [1, 9, 1, 1, 0xac, 2, 7, 1, 0, 1, 5]);
        assert_eq!(Command::from_bytes(&bytes), Some(command));
        let child = GroupId(6);
        let avoided = vec![NodeId(5)];
        assert_eq!(
            Command::ReassignSplit { child, avoided }.to_bytes()[..],
            [1, 21, 6, 1, 5]
        );
        let after = 7;
        let state = Bytes::from_static(b"s");
        assert_eq!(Command::Reconcile { after, state }.to_bytes()[..], [1, 22, 7, 1, b's']);
    }

    #[test]
    fn the_hold_of_a_later_upgrade_has_these_bytes_for_ever() {
        let hold = Some(NextHold {
            feature: 4,
            since_ms: 5,
            is_ended: true,
        });
        let command = Command::SetNextHold { expected: 0, hold };
        assert_eq!(command.to_bytes()[..], [1, 23, 0, 1, 4, 5, 1]);
        let mut cluster = Cluster::new(16);
        assert!(
            cluster.apply(1, command.clone()).is_err(),
            "the previous release would drop it"
        );
        cluster.features = crate::base::features::ALL;
        cluster.apply(1, command).expect("it is stored");
        let bytes = cluster.to_bytes();
        assert!(bytes.starts_with(&[7]) && bytes.ends_with(&[1, 4, 5, 1]));
        assert_eq!(Cluster::from_bytes(&bytes), Some(cluster));
    }

    #[test]
    fn a_size_and_keyspace_events_have_these_bytes_for_ever() {
        let size = Size {
            bytes_max: 300,
            eviction: Eviction::VolatileTtl,
        };
        let bucket = Bucket {
            size,
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes =
            b"\x01\x85\x80\x80\x80\x10\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64\xac\x02\x07";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
        let cluster = Cluster {
            events: 9,
            ..Cluster::new(16)
        };
        let bytes = [4, 0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 9];
        assert_eq!(
            (&cluster.to_bytes()[..], Cluster::from_bytes(&bytes)),
            (&bytes[..], Some(cluster))
        );
    }

    #[test]
    fn the_pipeline_order_has_these_bytes_for_ever() {
        let bucket = Bucket {
            pipeline_order: PipelineOrder::Key,
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x01\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn a_fence_has_these_bytes_for_ever_and_none_in_a_backup() {
        let open = Bucket::consistent(BucketId(5), "c");
        let bucket = Bucket {
            fence: WriteFence(3),
            ..open.clone()
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x80\x04\x01c\x02\x03\x06quorum\x06quorum\
            \x02\x01\x01\x00\x80\x80\x40\x64\x03";
        assert_eq!(to_bytes(1, &bucket), bytes[..]);
        assert_eq!(bucket.to_saved(&Wanted::Copies(3)), open.to_saved(&Wanted::Copies(3)));
        assert_eq!(from_bytes(1, bytes), Some(bucket));
    }

    #[test]
    fn a_standing_and_a_publication_have_these_bytes_for_ever() {
        let bucket = Bucket {
            standing: Standing::Retired,
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x80\x18\x01c\x02\x03\x06quorum\x06quorum\
            \x02\x01\x01\x00\x80\x80\x40\x64";
        assert_eq!(to_bytes(1, &bucket), bytes[..]);
        assert_eq!(from_bytes(1, bytes), Some(bucket));
        let command = Command::Publish {
            expected: 7,
            copy: BucketId(5),
            keeps_replaced: true,
        };
        assert_eq!(to_bytes(1, &command), b"\x01\x18\x07\x05\x01"[..]);
    }

    #[test]
    fn a_ttl_for_all_keys_has_these_bytes_for_ever() {
        let bucket = Bucket {
            ttl_for: TtlFor::All,
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x04\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn a_strict_bucket_has_these_bytes_for_ever() {
        let bucket = Bucket {
            strict: true,
            ..Bucket::available(BucketId(5), "c", Conflict::Lww)
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x40\x01c\x01\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn a_time_of_history_has_these_bytes_for_ever() {
        let bucket = Bucket {
            api: Api::Etcd,
            history_seconds: Some(60),
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes =
            b"\x01\x85\x80\x80\x80\x80\x12\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64\x3c";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn a_time_for_scripts_has_these_bytes_for_ever() {
        let bucket = Bucket {
            script_seconds_max: Some(30),
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes =
            b"\x01\x85\x80\x80\x80\x80\x20\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64\x1e";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn quotas_have_these_bytes_for_ever() {
        let quota = Quota {
            bytes_max: 8,
            requests_max: 9,
        };
        let bucket = Bucket {
            requests_max: 7,
            table_quotas: [("T".into(), quota)].into(),
            ..Bucket::consistent(BucketId(5), "c")
        };
        let bytes = b"\x01\x85\x80\x80\x80\x80\x08\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64\
            \x07\x01\x01T\x08\x09";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn an_etcd_bucket_has_these_bytes_for_ever() {
        let bucket = Bucket::etcd(BucketId(5), "c");
        let bytes =
            b"\x01\x85\x80\x80\x80\x80\x02\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x80\x01\x64";
        assert_eq!(
            (&to_bytes(1, &bucket)[..], from_bytes(1, bytes)),
            (&bytes[..], Some(bucket))
        );
    }

    #[test]
    fn a_member_has_these_bytes_for_ever_with_and_without_a_machine() {
        for (machine, is_gone, end) in [
            (None, false, &b"\x00"[..]),
            (None, true, b"\x01"),
            (Some("m"), false, b"\x02\x01m"),
            (Some("m"), true, b"\x03\x01m"),
        ] {
            let member = Member {
                machine: machine.map(Arc::from),
                is_gone,
                ..Member::named("n")
            };
            let bytes = [&b"\x01\x01n\x01n\x03dc1\x05rack1\x01\x00"[..], end].concat();
            assert_eq!(to_bytes(1, &member), bytes);
            assert_eq!(from_bytes(1, &bytes), Some(member));
        }
    }

    #[test]
    fn a_cluster_of_version_1_is_still_read() {
        let bytes = [1, 0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0];
        assert_eq!(Cluster::from_bytes(&bytes), Some(Cluster::new(16)));
    }

    #[test]
    fn what_is_cut_or_too_long_or_newer_is_no_command() {
        let bucket = Bucket::initial().swap_remove(0);
        let replicas = vec![Copies::default(); 3];
        let expected = 4;
        let command = Command::Create {
            expected,
            wanted: Wanted::Copies(bucket.n),
            bucket,
            replicas,
        };
        let bytes = command.to_bytes();
        assert_eq!(Command::from_bytes(&bytes), Some(command));
        for end in 0..bytes.len() {
            assert_eq!(Command::from_bytes(&bytes[..end]), None, "{end}");
        }
        assert_eq!(Command::from_bytes(&[&bytes[..], &[0]].concat()), None);
        assert_eq!(Command::from_bytes(&[&[2], &bytes[1..]].concat()), None);
    }
}
