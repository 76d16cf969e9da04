//! What is decided before a put begins: its record, its replicas, and whether its value and context suit the bucket.

use crate::available::coordinator::validate::{self, CheckedTarget, bad_request};
use crate::base::id::PartitionId;
use crate::cluster::ring::placement_hash;
use crate::model::bucket::{Bucket, Conflict};
use crate::model::causality::ClientContext;
use crate::model::command::{self, PutAction, PutContext};
use crate::model::outcome::{Cause, Failure};
use crate::model::quorum::Replica;
use crate::site::Site;

/// The replicas of a put's key, if it has any, for choosing the coordinator. Cheaper than `plan_of`, which the
/// coordinator then calls.
#[must_use]
pub(crate) fn replicas_of<'a>(command: &command::Put, site: &'a Site) -> Option<&'a [Replica]> {
    let bucket = site.catalog.bucket(command.target.bucket)?;
    let hash = if command.action == PutAction::ClearPartition {
        plan_of(command, site).ok()?.key.hash64()
    } else {
        placement_hash(&bucket.name, &command.target.key)
    };
    Some(
        site.routing
            .ring()
            .replica_slice((site.routing.partitions().of_hash(hash), bucket.id)),
    )
}

/// Checks a put's target, which for the clear (FLUSHDB) of a partition is the partition's number.
///
/// # Errors
/// As `validate::plan`.
pub(crate) fn plan_of(command: &command::Put, site: &Site) -> Result<CheckedTarget, Failure> {
    if command.action != PutAction::ClearPartition {
        return validate::plan(&command.target, site);
    }
    let bucket = validate::bucket(command.target.bucket, site)?;
    let Ok(number) = <[u8; 2]>::try_from(&command.target.key[..]) else {
        return Err(bad_request("a partition is named by two bytes"));
    };
    let partition = PartitionId(u16::from_be_bytes(number));
    let partitions = site.routing.partitions();
    if !partitions.has(partition) {
        return Err(bad_request(format!("there is no partition {}", partition.0)));
    }
    let place = (partition, bucket.id);
    Ok(CheckedTarget {
        key: partitions.head(place),
        bucket,
        replicas: site.routing.replicas(place),
    })
}

/// Checks what a put writes.
///
/// # Errors
/// `ValueTooLarge`, `BadRequest`, or `BadContext` for a context of the other kind of bucket.
pub(crate) fn check(command: &command::Put, bucket: &Bucket) -> Result<(), Failure> {
    if let PutAction::Value(value, _) = &command.action {
        validate::value(value, bucket)?;
    }
    match (&command.context, bucket.conflict) {
        (PutContext::Seen(ClientContext::Dots(_)), Conflict::Lww | Conflict::Merge) => Err(Failure::refused(
            Cause::BadContext("the context is of a bucket that keeps siblings; this bucket is last-writer-wins".into()),
        )),
        (PutContext::Seen(ClientContext::Clock(_)), Conflict::Siblings) => Err(Failure::refused(Cause::BadContext(
            "the context is of a last-writer-wins bucket; this bucket keeps siblings".into(),
        ))),
        (PutContext::Seen(_) | PutContext::Blind | PutContext::ReadFirst, _) => Ok(()),
    }
}
