//! `torc admin`: shows and controls a node's background work.

use clap::{Args, ValueEnum};
use http::Method;
use serde_json::json;
use torc_core::site::background::BUDGET_MAX;
use torc_frontends::http::api::{PaceBody, PaceView};
use torc_host::config::ByteSize;

use super::status::backlog_text;
use crate::failure::{Failure, Intent};
use crate::flags::values;
use crate::session::{Session, typed};

const NO_CEILING: &str = "--rate 1GiB lifts the ceiling";

/// A kind of background work.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Work {
    /// Hinted handoff: delivering hints to their replicas
    Hints,
    /// Comparing Merkle trees with the other replicas
    #[value(alias = "anti_entropy")]
    AntiEntropy,
    /// Verifying what is on disk
    Scrub,
    /// Tombstone GC: collecting deleted and expired records
    #[value(name = "reaping")]
    TombstoneGc,
    /// Copying partitions from other nodes, for moves and rebuilds
    Transfers,
}

impl Work {
    fn path(self) -> &'static str {
        match self {
            Self::Hints => "/v1/admin/hints",
            Self::AntiEntropy => "/v1/admin/anti_entropy",
            Self::Scrub => "/v1/admin/scrub",
            Self::TombstoneGc => "/v1/admin/reaping",
            Self::Transfers => "/v1/admin/transfers",
        }
    }
}

/// `torc admin WORK`.
#[derive(Debug, Args)]
pub struct AdminArgs {
    /// Which work of the node
    #[arg(value_enum)]
    work: Work,

    /// Start nothing new
    #[arg(long, conflicts_with = "resume")]
    pause: bool,

    /// Resume after a pause
    #[arg(long)]
    resume: bool,

    /// Start a run at once, even while paused
    #[arg(long)]
    run: bool,

    /// Most bytes a second: 4MiB, 500kB or a number; 1GiB lifts the ceiling
    #[arg(long, value_name = "SIZE", value_parser = ceiling)]
    rate: Option<ByteSize>,

    /// For scrub: remove this node's corrupt records of which no replica has a good copy
    #[arg(long, conflicts_with_all = ["pause", "resume", "run", "rate"])]
    drop_lost: bool,
}

fn ceiling(text: &str) -> Result<ByteSize, String> {
    values::rate(text).map_err(|why| format!("{why}; {NO_CEILING}"))
}

/// Changes what the flags name, and prints the settings in force and the backlog.
pub(crate) fn run(args: &AdminArgs, session: &mut Session) -> Result<(), Failure> {
    if args.rate == Some(ByteSize(0)) {
        let message = format!("--rate can't be 0; --pause stops the work, and {NO_CEILING}");
        return Err(Failure::local("bad_request", message));
    }
    if args.drop_lost {
        return drop_lost(args.work, session);
    }
    let change = PaceBody {
        paused: (args.pause || args.resume).then_some(args.pause),
        bytes_per_second: args.rate.map(|rate| rate.0),
        run_now: args.run,
    };
    let answer = if change == PaceBody::default() {
        session.json_of(args.work.path())?
    } else {
        session.send(Intent::Write, Method::POST, args.work.path(), &[], &json!(change))?
    };
    let pace: PaceView = typed(&answer)?;
    session.tell(&answer, &words(&pace));
    Ok(())
}

fn drop_lost(work: Work, session: &mut Session) -> Result<(), Failure> {
    if work != Work::Scrub {
        return Err(Failure::local("bad_request", "--drop-lost is for `torc admin scrub`"));
    }
    let answer = session.send(Intent::Write, Method::DELETE, "/v1/admin/lost", &[], &json!({}))?;
    session.tell(
        &answer,
        "the lost records of this node are being removed; `torc status` shows what is left",
    );
    Ok(())
}

fn words(pace: &PaceView) -> String {
    let state = if pace.paused { "paused" } else { "running" };
    let rate = ByteSize(pace.bytes_per_second).to_string();
    let mut parts = vec![match pace.bytes_per_second {
        BUDGET_MAX.. => format!("{state}, without a ceiling"),
        _ if rate.ends_with('B') => format!("{state}, at most {rate}/s"),
        _ => format!("{state}, at most {rate} bytes/s"),
    }];
    if pace.run_going {
        parts.push("a run is under way".into());
    }
    if pace.backlog.records > 0 {
        parts.push(format!("backlog: {}", backlog_text(&pace.backlog)));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ceiling_has_a_unit_and_the_backlog_its_outlook() {
        let told = |answer| words(&serde_json::from_value(answer).expect("a pace"));
        let of_old_release = json!({ "paused": true, "bytes_per_second": 500_000, "run_going": false });
        assert_eq!(told(of_old_release), "paused, at most 500000 bytes/s");
        let shrinking = json!({
            "paused": false, "bytes_per_second": 2 << 20, "run_going": false,
            "backlog": 900, "trend_per_second": -30, "eta_seconds": 30,
        });
        assert_eq!(
            told(shrinking),
            "running, at most 2MiB/s; backlog: 900 records, about 30 seconds left"
        );
    }
}
