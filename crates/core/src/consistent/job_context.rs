//! What the state machine is told of the node and the cluster: its bucket's language, and the context of each job, such
//! as the time, a random seed, limits and enabled features. A *job* is a batch of commands, and a *language* is the
//! command set in which it is written, such as Redis's or DynamoDB's. The context also says whether the disk is full.

use std::ops::Range;

use torc_txn::slots::SlotRange;
use torc_txn::{Asker, Database, JobContext, JobLimits, Languages, Split};

use crate::base::features;
use crate::base::id::{BucketId, GroupId};
use crate::base::mutants::{Mutant, active};
use crate::consistent::full_disk;
use crate::consistent::raft_log::RaftLog;
use crate::model::bucket::{Standing, TABLES_BUCKET_ID, language_of};
use crate::site::Site;
use crate::site::background::page_at;

/// With these tags, a cursor of `SCAN` is still exact as a number of Lua and JavaScript. Those of available buckets
/// look like tag 1.
const CURSOR_TAGS: Range<u64> = 2..1 << 13;

/// A state machine for a group. It knows only the language of its bucket, since jobs in any other would misread the
/// records.
pub(crate) fn database_of(raft_log: &RaftLog, languages: &Languages, site: &Site) -> Database {
    let bucket = site.routing.ring().cluster().bucket_of(raft_log.group);
    let id = bucket.unwrap_or(raft_log.bucket());
    let language = site.catalog.bucket(id).map(|bucket| bucket.language());
    // The later groups of a split bucket inherit their revisions, and a hidden bucket gets them from its restore.
    let is_first = raft_log.group == GroupId::of(id);
    let created = site.catalog.bucket(id).filter(|bucket| is_first && !bucket.is_hidden);
    let base_revision = created.map_or(0, |bucket| bucket.base_revision());
    let cluster = site.routing.ring().cluster();
    let may_have_slot_names = is_first && id != TABLES_BUCKET_ID && cluster.has_feature(features::RELEASE_0_6);
    let slotted = site
        .catalog
        .bucket(id)
        .filter(|bucket| may_have_slot_names && bucket.has_slots());
    Database::new(languages.only(language.unwrap_or(language_of(id))))
        .with_base_revision(base_revision)
        .with_slot_names(slotted.map(|_| cluster.salt_of(id)))
}

/// The context of a job that begins now in a group; `None` if the bucket is gone.
pub(crate) fn job_context(raft_log: &RaftLog, site: &mut Site) -> Option<JobContext> {
    let cluster = site.routing.ring().cluster();
    let revision_min = cluster.descriptor(raft_log.group)?.revision_min();
    let limits = raft_log.share.budget.job_limits();
    let mapped = cluster.slot_group(raft_log.group).copied();
    let mut context = bucket_context(mapped.map_or(raft_log.bucket(), |group| group.bucket), limits, site)?;
    context.revision_min = revision_min;
    let time = raft_log.time(site.now.time);
    context.time_ms = if active(Mutant::ByCalendar) {
        site.now.wall.0
    } else {
        time.ms()
    };
    context.outage_ms = if active(Mutant::FeedAgesInOutage) {
        0
    } else {
        time.outage_ms
    };
    if let Some((split, group)) = context.split.as_mut().zip(mapped.filter(|group| group.is_serving)) {
        split.slots = group.slots;
    }
    Some(context)
}

/// The part of a job's context that all groups of a bucket share.
#[inline]
pub(crate) fn bucket_context(bucket: BucketId, limits: JobLimits, site: &mut Site) -> Option<JobContext> {
    let bucket = site.catalog.bucket(bucket)?;
    let cluster = site.routing.ring().cluster();
    let databases = if site.catalog.events() == 0 {
        0
    } else {
        site.catalog.databases_of(bucket)
    };
    Some(JobContext {
        size: bucket.size,
        events: if databases == 0 { 0 } else { site.catalog.events() },
        databases,
        time_ms: 0,
        outage_ms: 0,
        wall_ms: site.cluster_wall().0,
        is_wall_clock_skewed: site.is_cluster_wall_disputed(),
        seed: site.random.next_u64(),
        revision_min: 0,
        value_bytes_max: bucket.value_bytes_max,
        limits,
        default_ttl_ms: bucket.ttl_seconds.map(|seconds| seconds * 1_000),
        history_ms: bucket.history_seconds.map(|seconds| seconds * 1_000),
        extra_job_ms: bucket.extra_job_ms(),
        fence: bucket.fence,
        is_full: full_disk::refuses_new_data(site),
        majority_has_room: true,
        may_wait: false,
        asker: Asker::default(),
        is_unlogged: false,
        background_records_max: Some(page_at(site.background.transfers.share(), u32::MAX, usize::MAX).0),
        may_split: bucket.begins_whole(),
        has_tables: bucket.id == TABLES_BUCKET_ID,
        cursor_tag: match bucket.standing {
            Standing::Original => 0,
            _ if active(Mutant::OldCursorTaken) => 0,
            _ => (CURSOR_TAGS.start + cluster.salt_of(bucket.id) % (CURSOR_TAGS.end - CURSOR_TAGS.start)) as u16,
        },
        split: (bucket.groups > 0).then(|| Split {
            salt: cluster.salt_of(bucket.id),
            slots: SlotRange::default(),
        }),
        has_release_0_6: cluster.has_feature(features::RELEASE_0_6),
    })
}
