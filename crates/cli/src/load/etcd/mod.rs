//! `torc load` of a running etcd, or of its snapshot, into a new etcd bucket.

mod address;
mod source;

use serde_json::{Value, json};

use super::{LoadArgs, before_anything};
use crate::etcd_copy::snapshot::Snapshot;
use crate::etcd_copy::{Copy, settings_of};
use crate::failure::Failure;
use crate::input::rereadable::Rereadable;
use crate::session::Session;
use crate::terminal::note;
use crate::terminal::progress::ProgressMeter;
pub(super) use address::is_named;
use source::Server;

pub(super) fn load_from_server(args: &LoadArgs, bucket: &str, session: &mut Session) -> Result<(), Failure> {
    settings_of(bucket, session).map_err(before_anything)?;
    let mut source = Server::open(args).map_err(before_anything)?;
    let (revision, count) = source.begin().map_err(before_anything)?;
    let copy = Copy::new(bucket, revision, args.check, session).map_err(before_anything)?;
    let mut progress = meter(args, count);
    let leases = copy.send_all(
        &mut source,
        &mut |is_added| progress.add(is_added.into(), 1),
        before_anything,
    )?;
    let records = progress.finish(true);
    // The copy is whole, so a source that fails now only leaves this number unknown.
    let later = source.revision_and_count().ok().map(|(now, _)| now - revision);
    let summary = json!({"records": records, "leases": leases, "revision": revision, "later_revisions": later});
    report(&summary, args, session);
    if let Some(later) = later.filter(|later| *later > 0 && !args.check && !session.json) {
        note(&format!(
            "note: the source has reached revision {} meanwhile, and the bucket lacks those changes; to move its \
             clients here, stop them before the load",
            revision + later
        ));
    }
    Ok(())
}

pub(super) fn load_snapshot(
    file: &Rereadable,
    args: &LoadArgs,
    bucket: &str,
    session: &mut Session,
) -> Result<(), Failure> {
    settings_of(bucket, session).map_err(before_anything)?;
    let mut snapshot = Snapshot::open(file).map_err(before_anything)?;
    if snapshot.checksum().is_none() && !session.json {
        note("note: the file has no checksum, so it is a copy of etcd's own; it lacks what only etcd's log has");
    }
    if !args.check {
        snapshot.copy(bucket, true, session, &mut drop, before_anything)?;
    }
    let mut progress = meter(args, snapshot.keys);
    let added = &mut |is_added: bool| progress.add(is_added.into(), 1);
    let leases = snapshot.copy(bucket, args.check, session, added, before_anything)?;
    let summary = json!({"records": progress.finish(true), "leases": leases, "revision": snapshot.revision()});
    report(&summary, args, session);
    Ok(())
}

fn meter(args: &LoadArgs, keys: u64) -> ProgressMeter {
    ProgressMeter::new(if args.check { "checked" } else { "loaded" }, Some(keys))
}

fn report(summary: &Value, args: &LoadArgs, session: &Session) {
    let outcome = if args.check {
        "can be loaded; nothing was written"
    } else {
        "were loaded"
    };
    let [records, leases, revision] = ["records", "leases", "revision"].map(|name| &summary[name]);
    let words = format!("keys: {records}, leases: {leases}; as of revision {revision} they {outcome}");
    session.tell(summary, &words);
}
