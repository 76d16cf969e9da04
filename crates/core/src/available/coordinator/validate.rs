//! Request validation: sizes, bucket, mode and quorums. A command that fails here was certainly not applied.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::id::{BucketId, OpId};
use crate::base::limits::{
    CONTENT_TYPE_BYTES_MAX, PAGE_ITEMS_MAX, PARTITION_KEY_BYTES_MAX, PROGRAM_BYTES_MAX, STEP_RECORDS_MAX,
};
use crate::model::bucket::{Bucket, Conflict, Mode};
use crate::model::causality::Value;
use crate::model::command::{Options, Target};
use crate::model::key::{RecordKey, sort_key_bytes_max};
use crate::model::keyspace::{Update, Want};
use crate::model::outcome::{Cause, Failure};
use crate::model::quorum::{QuorumSize, QuorumTooLarge, Replica, Replicas, Tally, Verdict};
use crate::protocol::message::Attempt;
use crate::site::Site;

/// A checked target: its bucket, its name, its replicas.
#[derive(Clone, Debug)]
pub(crate) struct CheckedTarget {
    pub bucket: Arc<Bucket>,
    pub key: RecordKey,
    /// The replicas in preference order.
    pub replicas: Replicas,
}

impl CheckedTarget {
    /// The failure of a command whose time is up before any replica has answered.
    #[must_use]
    pub(crate) fn deadline(&self, size: QuorumSize, site: &Site) -> Cause {
        Cause::deadline(&Tally::of_read(&self.replicas, size, site.routing.own_dc()))
    }

    /// A request to these replicas.
    #[must_use]
    pub(crate) fn attempt(&self, op: OpId, number: u16) -> Attempt {
        let epoch = self.replicas.epoch;
        Attempt { op, number, epoch }
    }

    /// The request's or the bucket's r.
    ///
    /// # Errors
    /// `BadRequest` if r can never be met.
    pub(crate) fn read_size(&self, options: &Options, site: &Site) -> Result<QuorumSize, Failure> {
        quorum("r", options.read.unwrap_or(self.bucket.r), &self.replicas, site)
    }

    /// The request's or the bucket's w. A write whose quorum is out of reach is refused before anything is sent.
    ///
    /// # Errors
    /// `BadRequest` if w can never be met, or `NotEnoughReplicas`.
    pub(crate) fn write_size(&self, options: &Options, site: &Site) -> Result<QuorumSize, Failure> {
        let size = quorum("w", options.write.unwrap_or(self.bucket.w), &self.replicas, site)?;
        let tally = || Tally::of_write(&self.replicas, size, site.routing.own_dc());
        reachable(self, tally, options.strict, site)?;
        Ok(size)
    }
}

/// The bucket, if data commands may use it.
///
/// # Errors
/// `NoSuchBucket`, or `WrongMode` for a consistent bucket.
pub(crate) fn bucket(id: BucketId, site: &Site) -> Result<Arc<Bucket>, Failure> {
    let bucket = site.bucket(id).ok_or_else(|| Failure::refused(Cause::NoSuchBucket))?;
    match bucket.mode {
        Mode::Available => Ok(bucket),
        Mode::Consistent => Err(Failure::refused(Cause::WrongMode(format!(
            "bucket '{}' is consistent, and has no contexts, siblings or copies that differ; use an available bucket \
             for this",
            bucket.name
        )))),
    }
}

/// Checks a target.
///
/// # Errors
/// As [`bucket`], and `KeyTooLarge`.
pub(crate) fn plan(target: &Target, site: &Site) -> Result<CheckedTarget, Failure> {
    let bucket = bucket(target.bucket, site)?;
    key_fits(&target.key, PARTITION_KEY_BYTES_MAX)?;
    if target.key.is_empty() {
        return Err(bad_request("the key is empty; a key has 1 to 2,048 bytes"));
    }
    key_fits(&target.sort, sort_key_bytes_max(&target.sort))?;
    let key = site.record_key(&bucket, &target.key, &target.sort);
    let replicas = site.routing.replicas_of(&key);
    Ok(CheckedTarget { bucket, key, replicas })
}

/// Checks a quorum against these replicas. `name` names it in the error.
///
/// # Errors
/// `BadRequest` if it can never be met.
pub(crate) fn quorum(name: &str, size: QuorumSize, replicas: &[Replica], site: &Site) -> Result<QuorumSize, Failure> {
    let Err(QuorumTooLarge { asked, n }) = size.need(replicas, site.routing.own_dc()) else {
        return Ok(size);
    };
    let place = if size.is_local() {
        " in the data centre that was asked"
    } else {
        ""
    };
    let size = size.as_text();
    Err(bad_request(format!(
        "{name}={size} asks for {asked} answers, but the bucket has {n} copies{place}"
    )))
}

/// Refuses at once if fewer nodes are reachable than a tally needs. Unless `strict`, fallbacks (non-replicas that keep
/// hints) count for replicas that are down.
///
/// # Errors
/// `NotEnoughReplicas`.
pub(crate) fn reachable(
    plan: &CheckedTarget,
    tally: impl FnOnce() -> Tally,
    strict: bool,
    site: &Site,
) -> Result<(), Failure> {
    let is_away = |replica: &Replica| !site.is_reachable(replica.node);
    if !plan.replicas.is_empty() && !plan.replicas.writers().any(|replica| is_away(&replica)) {
        return Ok(());
    }
    let mut tally = tally();
    let away: SmallVec<Replica, 3> = plan.replicas.writers().filter(is_away).collect();
    let mut reachable = plan.replicas.iter().filter(|replica| !is_away(replica)).count() as u8;
    away.iter().for_each(|replica| tally.fail(replica.node));
    if !strict && !away.is_empty() {
        let pairs = tally.take_fallbacks(&mut site.fallbacks(&plan.key), &away, &site.routing.share_machine());
        reachable += pairs.len() as u8;
    }
    match tally.verdict() {
        Verdict::Unreachable => Err(Failure::refused(Cause::NotEnoughReplicas {
            needed: tally.needed(),
            answered: reachable.min(tally.needed().saturating_sub(1)),
            n: plan.replicas.len() as u8,
        })),
        Verdict::Pending | Verdict::Reached => Ok(()),
    }
}

/// Refuses a command that needs a last-writer-wins bucket if the bucket keeps siblings. `what` names it in the error.
///
/// # Errors
/// `WrongMode`.
pub(crate) fn lww_only(bucket: &Bucket, what: &str) -> Result<(), Failure> {
    match bucket.conflict {
        Conflict::Lww | Conflict::Merge => Ok(()),
        Conflict::Siblings => Err(Failure::refused(Cause::WrongMode(format!(
            "{what} needs a last-writer-wins bucket; bucket '{}' keeps siblings: use GET, SET, DEL, TORC.GET and \
             TORC.PUT",
            bucket.name
        )))),
    }
}

/// Refuses an update that the bucket does not have.
///
/// # Errors
/// `WrongMode`, or `BadRequest` for a chain that no client makes, or a program that is too long.
pub(crate) fn update(update: &Update, bucket: &Bucket) -> Result<(), Failure> {
    if let Update::Chain(steps) = update
        && !(update.fits_chain() && steps.0.iter().all(|step| step.may_chain(update)))
    {
        return Err(bad_request(
            "these updates can't run as one chain; send them one by one",
        ));
    }
    if let Update::Program(program) = update
        && program.code.len() > PROGRAM_BYTES_MAX
    {
        let text = format!("a script with its arguments may have {PROGRAM_BYTES_MAX} bytes; pass less at a time");
        return Err(bad_request(text));
    }
    if update.needs_merging() && bucket.conflict != Conflict::Merge {
        return Err(Failure::refused(Cause::WrongMode(format!(
            "bucket '{}' has no counters or sets; use a consistent bucket, or create one with `--conflict merge`",
            bucket.name
        ))));
    }
    match update {
        Update::Program(_) => Ok(()),
        _ => lww_only(bucket, "this command"),
    }
}

/// Refuses a command that names more hash fields than the node may read or write at once.
///
/// # Errors
/// `BadRequest`.
pub(crate) fn one_step(want: &Want) -> Result<(), Failure> {
    match want {
        Want::Fields(fields) if fields.len() > STEP_RECORDS_MAX as usize => {
            let count = fields.len();
            let limit = STEP_RECORDS_MAX;
            let text = format!("{count} fields are named; {limit} are allowed at a time: name them in parts");
            Err(bad_request(text))
        }
        Want::Fields(_) | Want::Head | Want::AllFields(_) => Ok(()),
    }
}

/// Checks how many items a page is to have.
///
/// # Errors
/// `BadRequest`.
pub(crate) fn page_limit(limit: u32) -> Result<(), Failure> {
    if limit == 0 || limit > PAGE_ITEMS_MAX {
        return Err(bad_request(format!(
            "limit is {limit}; it can be 1 to {PAGE_ITEMS_MAX}"
        )));
    }
    Ok(())
}

pub(crate) fn bad_request(text: impl Into<String>) -> Failure {
    Failure::refused(Cause::BadRequest(text.into()))
}

fn key_fits(bytes: &[u8], limit: usize) -> Result<(), Failure> {
    if bytes.len() > limit {
        return Err(Failure::refused(Cause::KeyTooLarge {
            limit: limit as u64,
            actual: bytes.len() as u64,
        }));
    }
    Ok(())
}

/// Checks a value against its bucket's limits.
///
/// # Errors
/// `ValueTooLarge`, or `BadRequest` for its content type.
pub(crate) fn value(value: &Value, bucket: &Bucket) -> Result<(), Failure> {
    let limit = u64::from(bucket.value_bytes_max);
    let actual = value.data.len() as u64;
    if actual > limit {
        return Err(Failure::refused(Cause::ValueTooLarge { limit, actual }));
    }
    if value.content_type.len() > CONTENT_TYPE_BYTES_MAX {
        let text = format!("the content type is longer than {CONTENT_TYPE_BYTES_MAX} bytes");
        return Err(bad_request(text));
    }
    Ok(())
}
