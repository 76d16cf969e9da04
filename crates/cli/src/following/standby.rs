//! `torc load --from torc://…` and `torc bucket switch`: a bucket as the standby of another, and the switch to it.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde_json::json;
use torc_core::base::time::Wall;
use torc_frontends::http::rfc3339;
use torc_host::config::home;
use torc_txn::follow::{Denial, Follower, Link, Outcome, Step, Stop};

use super::http_link::{End, HttpLink};
use super::source;
use crate::failure::Failure;
use crate::flags::consent::Consent;
use crate::session::Session;

/// `torc bucket switch`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").args(["from", "force"]).required(true))]
pub struct SwitchArgs {
    /// The bucket that is to take the writes
    pub name: String,
    /// The bucket that takes them now, as for `torc load`: torc://HOST:PORT,.../BUCKET
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// The profile of the cluster of --from
    #[arg(long, value_name = "FILE", value_parser = home::parser(), requires = "from")]
    from_profile: Option<PathBuf>,
    /// Take back a switch that has broken off, so that the source serves again
    #[arg(long, requires = "from")]
    abort: bool,
    /// Open a standby or a retired bucket although the other one can't be reached, and may take writes too
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    consent: Consent,
}

fn link(name: &str, url: &str, profile: Option<&Path>, session: &Session) -> Result<HttpLink, Failure> {
    let (source, bucket) = source::open(url, profile, session, name)?;
    let source = End {
        session: source,
        bucket,
    };
    let target = End {
        session: session.another()?,
        bucket: name.to_owned(),
    };
    Ok(HttpLink::new(source, target))
}

/// `torc load --from torc://…`.
pub(crate) fn load(
    name: &str,
    url: &str,
    profile: Option<&Path>,
    follows: bool,
    session: &Session,
) -> Result<(), Failure> {
    let mut link = link(name, url, profile, session)?;
    if !follows {
        let outcome = Follower::new(&mut link).copy();
        return conclude(outcome, &mut link);
    }
    link.is_patient = true;
    // A supervisor that restarts failed commands must not fence the command that has taken over.
    let ended = match Follower::new(&mut link).follow() {
        Stop::Denied(Denial::Fenced) => "another command has taken over",
        _ if link.is_cancelled() => "ended by a signal; the same command goes on from here",
        stop => return Err(link.failure(stop)),
    };
    link.end_progress();
    session.tell(&json!({ "standby": name, "ended": ended }), ended);
    Ok(())
}

pub(crate) fn switch(args: &SwitchArgs, session: &Session) -> Result<(), Failure> {
    let name = &args.name;
    let Some(url) = &args.from else {
        let question = format!("Let '{name}' take writes, although the other bucket may have later ones?");
        args.consent.ask(&question, session.json)?;
        let mut link = HttpLink::within(session, name)?;
        let outcome = Follower::new(&mut link).force();
        return conclude(outcome, &mut link);
    };
    let mut link = link(name, url, args.from_profile.as_deref(), session)?;
    let outcome = if args.abort {
        Follower::new(&mut link).abort()
    } else {
        let is_new = link.found(&Step::Find)?.named.is_none();
        let copy = if is_new { "a new copy named " } else { "" };
        let source = &link.source.bucket;
        let question =
            format!("Retire '{source}' at {url}, so that it refuses all requests, and open {copy}'{name}' here?");
        args.consent.ask(&question, session.json)?;
        Follower::new(&mut link).switch()
    };
    conclude(outcome, &mut link)
}

pub(super) fn conclude(outcome: Result<Outcome, Stop<Failure>>, link: &mut HttpLink) -> Result<(), Failure> {
    link.end_progress();
    let name = &link.target.bucket;
    let (mut json, words) = match outcome.map_err(|stop| link.failure(stop))? {
        Outcome::Switched { closed_ms } => {
            let pause = closed_ms.map_or_default(|ms| format!("; requests were held or refused for {ms} ms"));
            let words = format!("'{name}' takes writes, and has all of the retired bucket's{pause}");
            (json!({ "closed_ms": closed_ms }), words)
        }
        Outcome::Opened { complete_ms } => {
            let date = rfc3339(Wall(complete_ms));
            let words = format!("'{name}' takes writes, and has all that its source had acknowledged by {date}");
            (json!({ "complete_until": date }), words)
        }
        Outcome::Open => (json!({}), format!("'{name}' takes writes")),
        Outcome::Aborted => {
            let words = format!("'{}' serves, and nothing is left to take back", link.source.bucket);
            (json!({ "aborted": true }), words)
        }
    };
    json["bucket"] = name.as_str().into();
    link.target.session.tell(&json, &words);
    Ok(())
}
