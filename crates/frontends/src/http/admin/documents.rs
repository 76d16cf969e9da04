//! Builds the JSON documents about buckets and about the ring, which says on which nodes each partition lies.

use torc_core::base::id::{NodeId, Place};
use torc_core::cluster::ring::{Ring, placement_hash};
use torc_core::cluster::{self, Stage};
use torc_core::consistent::places_of;
use torc_core::model::bucket::{
    Api, Bucket, Catalog, Conflict, Durability, Mode, PipelineOrder, Splitting, StorageClass, TABLES_BUCKET, TtlFor,
};

use crate::http::api::{
    BucketApi, BucketMode, BucketView, BucketsView, ConflictRule, DurabilityLevel, MoveStage, MoveView, OrderScope,
    PartitionRow, PartitionsView, PlacementView, RingView, StorageKind, TtlScope,
};
use crate::http::encoding::names;

impl BucketsView {
    /// All visible buckets. DynamoDB's tables are left for the caller to add, since the catalog does not list them.
    #[must_use]
    pub fn of(catalog: &Catalog, ring: &Ring) -> Self {
        let shown = catalog.iter().filter(|bucket| bucket.has_its_name());
        let shown = shown.filter(|bucket| !ring.cluster().is_upgrade_marker(bucket));
        let mut buckets = Vec::from_iter(shown.map(|bucket| BucketView::of(bucket, ring)));
        let tables_bucket = buckets.extract_if(.., |bucket| bucket.name == TABLES_BUCKET).next();
        Self {
            buckets,
            pool: tables_bucket,
            tables: None,
            tables_error: None,
        }
    }
}

impl BucketView {
    /// One bucket on this ring.
    #[must_use]
    pub fn of(bucket: &Bucket, ring: &Ring) -> Self {
        Self {
            name: bucket.name.to_string(),
            mode: match bucket.mode {
                Mode::Available => BucketMode::Available,
                Mode::Consistent => BucketMode::Consistent,
            },
            n: ring.copies(bucket.id),
            n_wanted: bucket.n,
            r: bucket.r.as_text(),
            w: bucket.w.as_text(),
            strict: bucket.strict.then_some(true),
            conflict: match bucket.conflict {
                Conflict::Siblings => ConflictRule::Siblings,
                Conflict::Lww => ConflictRule::Lww,
                Conflict::Merge => ConflictRule::Merge,
            },
            durability: match bucket.durability {
                Durability::Synced => DurabilityLevel::Synced,
                Durability::Buffered => DurabilityLevel::Buffered,
            },
            storage: match bucket.storage {
                StorageClass::Disk => StorageKind::Disk,
                StorageClass::Memory => StorageKind::Memory,
            },
            ttl: bucket.ttl_seconds,
            ttl_for: (bucket.ttl_for == TtlFor::All).then_some(TtlScope::All),
            history: bucket.history_seconds,
            script_seconds_max: bucket.script_seconds_max,
            value_bytes_max: bucket.value_bytes_max,
            siblings_max: bucket.siblings_max,
            api: (bucket.api == Api::Etcd).then_some(BucketApi::Etcd),
            bytes_max: Some(bucket.size.bytes_max).filter(|bytes| *bytes > 0),
            requests_max: Some(bucket.requests_max).filter(|requests| *requests > 0),
            eviction: (bucket.size != Default::default()).then(|| bucket.size.eviction.name().to_owned()),
            groups: match bucket.splitting {
                Splitting::AsSet => Some(bucket.groups).filter(|groups| *groups > 0),
                Splitting::Auto => None,
                Splitting::Never => Some(0),
            },
            split: (bucket.splitting != Splitting::AsSet).then_some(bucket.groups > 0),
            pipeline_order: (bucket.pipeline_order == PipelineOrder::Key).then_some(OrderScope::Key),
            read_only: bucket.fence.is_closed().then_some(true),
            placement: PlacementView::of(ring.cluster().wanted_by(bucket.id)),
            items: None,
            bytes: None,
        }
    }

    /// A table or a global index, with the copies and the storage of the tables' bucket. An index has no quota.
    #[must_use]
    pub fn of_table(name: String, mode: BucketMode, tables_bucket: &Bucket, ring: &Ring) -> Self {
        let table = name.strip_prefix(torc_core::access::TABLE_PREFIX);
        let quota = table.and_then(|table| tables_bucket.table_quotas.get(table));
        Self {
            mode,
            value_bytes_max: torc_dynamodb::limits::ITEM_BYTES_MAX as u32,
            bytes_max: quota.map(|quota| quota.bytes_max).filter(|bytes| *bytes > 0),
            requests_max: quota.map(|quota| quota.requests_max).filter(|requests| *requests > 0),
            name,
            ..Self::of(tables_bucket, ring)
        }
    }
}

impl MoveView {
    /// The moves of one partition's replicas: the one that is switching over, those still to be copied, and former
    /// replicas that have yet to delete their records.
    fn all((partition, bucket): Place, ring: &Ring) -> Option<Vec<Self>> {
        let part = ring.part((partition, bucket))?;
        let placement = ring.placement_of(bucket)?;
        let name = |node: Option<NodeId>| node.map(|node| names::node(node, ring));
        let view = |stage, source, target| Self {
            stage,
            source: name(source),
            target: name(target),
        };
        let changing = part.change.map(|change| match change.stage {
            Stage::Joining => view(MoveStage::Joining, change.source, change.target),
            Stage::Leaving => view(MoveStage::Leaving, change.source, change.target),
        });
        let planned = ring.cluster().moves(cluster::PartId { placement, partition });
        let planned = planned
            .iter()
            .map(|next| view(MoveStage::Copying, next.source, next.target));
        let former = part
            .former
            .iter()
            .map(|node| view(MoveStage::Clearing, Some(*node), None));
        Some(changing.into_iter().chain(planned).chain(former).collect())
    }
}

impl RingView {
    /// The nodes of a key: its replicas, and the fallbacks that stand in for those that are down. A consistent bucket's
    /// key is on its group's nodes, and has no fallbacks.
    #[must_use]
    pub fn of(bucket: &Bucket, key: &[u8], ring: &Ring) -> Self {
        let of_key = ring.partitions().of_hash(placement_hash(&bucket.name, key));
        let partition = places_of(ring, bucket.id, Some(key))
            .first()
            .map_or(of_key, |place| place.0);
        let preference = ring.preference_list((partition, bucket.id));
        Self {
            partition: partition.0,
            moves: MoveView::all((partition, bucket.id), ring).unwrap_or_default(),
            ring_epoch: ring.epoch().number,
            replicas: preference
                .replicas
                .iter()
                .map(|replica| names::node(replica.node, ring))
                .collect(),
            fallbacks: if bucket.mode == Mode::Available {
                preference
                    .fallbacks
                    .iter()
                    .map(|&node| names::node(node, ring))
                    .collect()
            } else {
                Vec::new()
            },
        }
    }
}

impl PartitionsView {
    /// Where a bucket's partitions are on this ring.
    #[must_use]
    pub fn of(bucket: &Bucket, ring: &Ring) -> Self {
        let places = match bucket.mode {
            Mode::Consistent => places_of(ring, bucket.id, None),
            Mode::Available => Vec::from_iter(ring.partitions().all().map(|partition| (partition, bucket.id))),
        };
        let row = |place: Place| PartitionRow {
            partition: place.0.0,
            replicas: Vec::from_iter(
                ring.replica_slice(place)
                    .iter()
                    .map(|replica| names::node(replica.node, ring)),
            ),
            moves: MoveView::all(place, ring).unwrap_or_default(),
        };
        Self {
            bucket: bucket.name.to_string(),
            ring_epoch: ring.epoch().number,
            partitions: places.into_iter().map(row).collect(),
        }
    }
}
