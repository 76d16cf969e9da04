//! `torc bucket convert`: replaces a bucket by a copy that is consistent and can split. A consistent bucket is
//! followed. An available one has no change feed, so it is read-only while it is exported and imported.

use clap::Args;
use http::Method;
use indicatif::HumanBytes;
use serde_json::json;
use torc_frontends::http::api::{AccountsView, BucketApi, BucketMode, BucketView, ConflictRule, TtlScope};
use torc_txn::follow::{Follower, Found, Link, NewCopy, Outcome, Publication, Step, Stop};

use super::http_link::HttpLink;
use super::standby::conclude;
use crate::client::paths::bucket_path;
use crate::export_import::export::{self, ExportArgs};
use crate::export_import::import::{self, ImportArgs};
use crate::failure::{self, Failure, Intent};
use crate::flags::consent::Consent;
use crate::input::rereadable::no_space;
use crate::session::{Session, buckets};
use crate::terminal::note;
use crate::top;

const STAYS_READ_ONLY: &str = "the bucket stays read-only until `torc bucket set --read-only no`";

/// `torc bucket convert`.
#[derive(Debug, Args)]
pub struct ConvertArgs {
    /// The bucket
    pub name: String,
    /// Make an available bucket consistent [default: make a consistent bucket one that can split]
    #[arg(long, value_parser = ["consistent"])]
    mode: Option<String>,
    /// Take back a conversion that has broken off, so that the bucket serves again
    #[arg(long)]
    abort: bool,
    #[command(flatten)]
    consent: Consent,
}

pub(crate) fn run(args: &ConvertArgs, session: &mut Session) -> Result<(), Failure> {
    let name = &args.name;
    let bucket = buckets::read(name, session)?;
    let is_available = bucket.mode == BucketMode::Available;
    check_kind(args, &bucket)?;
    if !is_available && bucket.has_slots() && !args.abort {
        // An earlier command may have died after it has given the copy its name.
        HttpLink::within(session, name)?.found(&Step::EndConversion)?;
        let words = format!("'{name}' is consistent, and can split: there is nothing to convert");
        session.tell(&json!({ "bucket": name }), &words);
        return Ok(());
    } else if !args.abort {
        tell_plan(&bucket, session);
        args.consent.ask(&format!("Convert '{name}'?"), session.json)?;
    }
    let mut link = HttpLink::within(session, name)?;
    let outcome = match (is_available, args.abort) {
        (false, false) => Follower::new(&mut link).convert(),
        (false, true) => Follower::new(&mut link).abort(),
        (true, false) => convert_available(&bucket, &mut link).map_err(Stop::Link),
        (true, true) => abort_available(&bucket, &mut link).map_err(Stop::Link),
    };
    conclude(outcome, &mut link)?;
    if !args.abort && !session.json {
        note(&format!(
            "`torc bucket drop {name}.retired` frees the space of the old bucket. The new one has no backup yet."
        ));
    }
    Ok(())
}

fn check_kind(args: &ConvertArgs, bucket: &BucketView) -> Result<(), Failure> {
    let name = &bucket.name;
    let why = match bucket.mode {
        _ if bucket.api == Some(BucketApi::Etcd) => "serves etcd's API, and stays one Raft group",
        BucketMode::Consistent => return Ok(()),
        BucketMode::Available if bucket.conflict == ConflictRule::Siblings => {
            "keeps siblings, and a consistent bucket has one value for a key"
        }
        BucketMode::Available if args.mode.is_none() && !args.abort => "is available; give --mode consistent",
        BucketMode::Available if bucket.ttl.is_some() && bucket.ttl_for != Some(TtlScope::All) && !args.abort => {
            "gives its ttl only to some keys, and a consistent bucket gives it to all; first set --ttl-for all, or \
             --ttl none"
        }
        BucketMode::Available => return Ok(()),
        _ => "belongs to DynamoDB's tables, which split by themselves",
    };
    Err(Failure::local("wrong_mode", format!("bucket '{name}' {why}")))
}

fn tell_plan(bucket: &BucketView, session: &mut Session) {
    if session.json {
        return;
    }
    let accounts = session.read::<AccountsView>(top::PATH).ok();
    let account = accounts.and_then(|all| all.buckets.into_iter().find(|account| account.name == bucket.name));
    let size = account.and_then(|account| account.bytes).map(HumanBytes);
    let size = size.map_or_default(|size| format!(", about {size}"));
    note(&format!(
        "Each of the bucket's {} replicas needs room for a copy{size}, until you drop the old bucket.",
        bucket.n
    ));
    note(if bucket.mode == BucketMode::Available {
        "Writes are refused until the copy is complete, and reads go on. All nodes must be up, and TMPDIR needs room \
         for an export. Afterwards the bucket takes writes, and every request needs a majority of its replicas, \
         on disk."
    } else {
        "Requests wait for about a second at the end. Then watches must list again, a WATCH fails its EXEC, and a SCAN \
         starts again."
    });
}

fn convert_available(bucket: &BucketView, link: &mut HttpLink) -> Result<Outcome, Failure> {
    let began_ms = link.now_ms();
    let published = copy_available(link).and_then(|publication| link.found(&Step::Publish(publication)));
    if let Err(why) = published {
        return Err(match take_back(bucket.read_only != Some(true), link) {
            Ok(()) if bucket.read_only == Some(true) => why.with_advice(STAYS_READ_ONLY),
            Ok(()) => why.with_advice("the bucket is as it was"),
            Err(_) => why.with_advice("the bucket may be read-only now: run the command again, or give --abort"),
        });
    }
    let ended = link.found(&Step::EndConversion);
    ended.map_err(|why| why.with_advice("the bucket is converted, but read-only until you run the command again"))?;
    let closed_ms = Some(link.now_ms() - began_ms);
    Ok(Outcome::Switched { closed_ms })
}

/// Closes the bucket, and fills a new copy from all its replicas: a quorum would miss a write with w = 1.
fn copy_available(link: &mut HttpLink) -> Result<Publication, Failure> {
    let Found { named, settings, .. } = discard_copy(link)?;
    let new = NewCopy {
        named,
        settings,
        groups: 1,
        revision: 0,
        is_conversion: true,
    };
    let copy = link.found(&Step::Create(new))?.copy.ok_or_else(failure::malformed)?;
    set_read_only(true, link)?;
    let fence = link.found(&Step::Find)?.fence;
    let name = link.target.bucket.clone();
    let folder = tempfile::tempdir().map_err(no_space)?;
    let file = folder.path().join("export.jsonl");
    let mut session = link.target.session.another()?;
    // Standard output is for the conversion's result.
    session.json = false;
    export::run(&ExportArgs::of_all_replicas(&name, &file), &mut session)?;
    // With the id, no record reaches the copy of a later command.
    import::run(
        &ImportArgs::of_file(&format!("{name}.copy.{copy}"), &file),
        &mut session,
    )?;
    if link.is_cancelled() {
        return Err(Failure::local("interrupted", "ended by a signal"));
    }
    Ok(Publication {
        copy,
        replaced: named,
        keeps_replaced: true,
        fence,
    })
}

/// A read-only bucket without a copy may have been closed on purpose.
fn abort_available(bucket: &BucketView, link: &mut HttpLink) -> Result<Outcome, Failure> {
    if link.found(&Step::Find)?.copy.is_some() {
        take_back(true, link)?;
    } else if bucket.read_only == Some(true) {
        return Err(Failure::local("change_refused", "no conversion is unfinished").with_advice(STAYS_READ_ONLY));
    }
    Ok(Outcome::Aborted)
}

/// Once the copy is gone, no late publication can succeed.
fn take_back(opens: bool, link: &mut HttpLink) -> Result<(), Failure> {
    discard_copy(link)?;
    let name = link.target.bucket.clone();
    if buckets::read(&name, &mut link.target.session)?.mode != BucketMode::Available {
        return Err(Failure::local("change_refused", format!("'{name}' has been converted")));
    }
    if opens { set_read_only(false, link) } else { Ok(()) }
}

fn discard_copy(link: &mut HttpLink) -> Result<Found, Failure> {
    let found = link.found(&Step::Find)?;
    found.copy.map_or(Ok(found), |copy| link.found(&Step::Discard(copy)))
}

fn set_read_only(is_read_only: bool, link: &mut HttpLink) -> Result<(), Failure> {
    let path = bucket_path(&link.target.bucket);
    let body = json!({ "read_only": is_read_only });
    let put = |session: &mut Session| session.send(Intent::Change, Method::PUT, &path, &[("if-match", "*")], &body);
    link.target.session.with_retries(put).map(drop)
}
