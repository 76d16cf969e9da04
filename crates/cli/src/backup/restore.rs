//! `torc restore`: shows what a restore would do, asks, and follows it.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use clap::{ArgGroup, Args};
use http::Method;
use indicatif::HumanBytes;
use serde_json::json;
use torc_core::access::TABLE_PREFIX;
use torc_core::base::limits::REPLICAS_MAX;
use torc_frontends::http::api::{BackupJob, PlacementView, Restore, RestorePlan};
use torc_host::escaping::one_line;

use super::keys::{Choice, KeyCopy};
use super::{Pace, begin, following};
use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::flags::values::placement;
use crate::session::{Session, typed};
use crate::terminal::{note, print_line};

const RESTORE: &str = "/v1/restore";

/// `torc restore`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).multiple(true).args(["bucket", "all", "users"])))]
#[command(group(ArgGroup::new("data").args(["bucket", "all"])))]
#[command(group(
    ArgGroup::new("chosen").multiple(true).args(["key", "prefix"]).requires("bucket")
        .conflicts_with_all(["all", "new_name", "users", "no_wait"])
))]
pub struct RestoreArgs {
    /// The backup's ID, or `latest` for this cluster's last good one
    id: String,
    /// One bucket; ddb.NAME for a table, ddb. for all tables
    #[arg(long)]
    bucket: Option<String>,
    /// All buckets and tables, and which Redis database is which; users need --users
    #[arg(long)]
    all: bool,
    /// Bring only this key back, as a new write to the live bucket; may be repeated
    #[arg(long)]
    key: Vec<OsString>,
    /// The same for all keys that begin so
    #[arg(long)]
    prefix: Vec<OsString>,
    /// Give the bucket or table another name, beside the one that is there
    #[arg(long = "as", value_name = "NAME", conflicts_with = "all", requires = "data")]
    new_name: Option<String>,
    /// Drop the buckets and tables that have the names, with all later writes, once the backup is loaded. With --key
    /// or --prefix, replace only those keys
    #[arg(long, requires = "data")]
    replace: bool,
    /// Consistent buckets and tables come back as of this moment, such as 2026-12-24T09:30:00Z
    #[arg(long, value_name = "TIME", requires = "data")]
    until: Option<String>,
    /// Add the backup's users that the cluster lacks, with the keys that they had; alone, it loads no bucket
    #[arg(long)]
    users: bool,
    /// Take a backup that is not encrypted, though `backup.key_file` is set
    #[arg(long)]
    unencrypted: bool,
    /// Copies of each record [default: as in the backup]
    #[arg(long, requires = "data", value_parser = clap::value_parser!(u8).range(1..=i64::from(REPLICAS_MAX)))]
    n: Option<u8>,
    /// Copies by data centre, such as dc1=2,dc2=1 [default: as in the backup]
    #[arg(long, value_name = "DC=N,...|spread", value_parser = placement, requires = "data")]
    placement: Option<PlacementView>,
    #[command(flatten)]
    pace: Pace,
    #[command(flatten)]
    consent: Consent,
}

pub(crate) fn run(args: RestoreArgs, session: &mut Session) -> Result<(), Failure> {
    let mut request = Restore {
        backup: args.id,
        bucket: args.bucket,
        all: args.all,
        new_name: args.new_name,
        replace: args.replace,
        users: args.users,
        unencrypted: args.unencrypted,
        until: args.until,
        n: args.n,
        placement: args.placement,
        bytes_per_second: args.pace.bytes_per_second(),
    };
    let choice = Choice {
        keys: args.key.into_iter().map(OsString::into_vec).collect(),
        prefixes: args.prefix.into_iter().map(OsString::into_vec).collect(),
    };
    let key_copy = match &request.bucket {
        Some(live) if !choice.keys.is_empty() || !choice.prefixes.is_empty() => {
            Some(KeyCopy::new(live, choice, args.replace, session)?)
        }
        _ => None,
    };
    if let Some(key_copy) = &key_copy {
        request.new_name = Some(key_copy.temporary.clone());
        request.replace = false;
    }
    let plan: RestorePlan =
        typed(&session.send(Intent::Read, Method::POST, "/v1/restore/plan", &[], &json!(request))?)?;
    if !session.json {
        let mut lines = describe(&plan, &request);
        lines.extend(key_copy.as_ref().map(KeyCopy::describe));
        lines.iter().for_each(|line| print_line(&one_line(line)));
    }
    args.consent.ask("Restore?", session.json)?;
    let notes = notes(&plan, &request);
    // A later backup may finish while the prompt is open, so the one that was shown is named. With `--until`, a later
    // backup changes nothing.
    if request.backup == "latest" && request.until.is_none() {
        request.backup = plan.backup;
    }
    if let Some(key_copy) = key_copy {
        let job: BackupJob = typed(&begin(session, RESTORE, &request)?)?;
        let restored = following::wait_for(session, job.number).map(drop);
        return key_copy.finish(restored, &notes, session);
    }
    args.pace.run(session, RESTORE, &request, &notes)?;
    if request.all && !session.json {
        note("Once it is done, run `torc backup now`: this cluster's last backup is from before the restore.");
    }
    Ok(())
}

fn describe(plan: &RestorePlan, request: &Restore) -> Vec<String> {
    let content = &plan.content;
    let id = &plan.backup;
    let mut lines = vec![format!(
        "The backup {id} of cluster '{}' began at {}.",
        content.cluster, content.began_at
    )];
    lines.extend((request.until.iter()).map(|until| format!("Consistent buckets and tables come back as of {until}.")));
    for (former, name) in &plan.names {
        let fate = match plan.replaced.contains(name) {
            true => ": REPLACES the bucket that is there, with its settings and all its later writes",
            false if request.replace && name.starts_with(TABLE_PREFIX) => {
                ": REPLACES an unprotected table of that name"
            }
            false => "",
        };
        let renamed = if former == name {
            String::new()
        } else {
            format!(" as {name}")
        };
        lines.push(format!("  {former}{renamed}{fate}"));
    }
    if !plan.users.is_empty() {
        lines.push(format!(
            "Users that return, with keys that may have been revoked since: {}.",
            plan.users.join(", ")
        ));
    } else if request.users {
        lines.push("The cluster lacks none of the backup's users.".into());
    }
    lines.extend(notes(plan, request));
    if request.is_users_only() {
        return lines;
    }
    let bytes = HumanBytes(plan.bytes);
    let free = HumanBytes(plan.free_bytes);
    lines.push(format!("The copies take up to {bytes}; the nodes have {free} free."));
    lines
}

/// What the restore leaves out, or makes other than the backup has it.
fn notes(plan: &RestorePlan, request: &Restore) -> Vec<String> {
    let missing = if request.all {
        plan.content.missing.iter()
    } else {
        Default::default()
    };
    let missing = missing.filter(|(name, _)| !plan.content.buckets.contains(name));
    let missing = missing.map(|(name, why)| format!("{name} is NOT in the backup: {why}"));
    missing.chain(plan.notes.iter().cloned()).collect()
}
