//! `torc lock`: locks with fencing tokens, in a consistent bucket.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};
use torc_host::escaping::shell_word;

use crate::client::percent;
use crate::failure::{Failure, Intent, UNKNOWN, retry};
use crate::flags::values;
use crate::session::Session;
use crate::terminal::print_line;

/// The longest lease that `--ttl` parses. The node has a lower limit of its own, and names it when it refuses.
const LEASE_MS_MAX: u128 = u32::MAX as u128 * 1_000;

/// `torc lock`.
#[derive(Debug, Subcommand)]
pub enum LockCommand {
    /// Take a lock and print its token; each token is greater than all before it
    Acquire {
        #[command(flatten)]
        lock: Lock,
        #[command(flatten)]
        lease: Lease,
        /// Who takes it; the same owner gets it again, with a new token [default: a random name]
        #[arg(long)]
        owner: Option<String>,
        /// Keep trying for this long: seconds, or a time such as 5m
        #[arg(long, value_name = "TIME", default_value = "0", value_parser = values::duration)]
        wait: Duration,
    },
    /// Keep a lock for longer
    Renew {
        #[command(flatten)]
        lock: Lock,
        /// What `acquire` printed
        token: u64,
        #[command(flatten)]
        lease: Lease,
    },
    /// Give a lock back
    Release {
        #[command(flatten)]
        lock: Lock,
        /// What `acquire` printed
        token: u64,
    },
}

/// Which lock.
#[derive(Debug, Args)]
pub struct Lock {
    /// The lock's name, which is a key of the bucket
    name: String,
    /// A consistent bucket
    #[arg(long, default_value = "strong")]
    bucket: String,
}

/// For how long.
#[derive(Debug, Args)]
pub struct Lease {
    /// When the lock frees itself: seconds from now, or a time such as 500ms or 5m
    #[arg(long, value_name = "TIME", default_value = "30", value_parser = lease_time)]
    ttl: Duration,
}

fn lease_time(text: &str) -> Result<Duration, String> {
    let time = Some(values::duration(text)?).filter(|time| (1..=LEASE_MS_MAX).contains(&time.as_millis()));
    time.ok_or_else(|| format!("it can be 1 ms to {} s", u32::MAX))
}

type Pair = (&'static str, Option<String>);

impl LockCommand {
    pub fn bucket(&self) -> &str {
        let (Self::Acquire { lock, .. } | Self::Renew { lock, .. } | Self::Release { lock, .. }) = self;
        &lock.bucket
    }
}

impl Lease {
    fn pair(&self) -> Pair {
        ("ttl_ms", Some(self.ttl.as_millis().to_string()))
    }
}

impl Lock {
    fn ask(&self, method: Method, pairs: &[Pair], session: &mut Session) -> Result<Value, Failure> {
        let [bucket, name] = [&self.bucket, &self.name].map(|part| percent::encode(part.as_bytes()));
        let target = format!("/v1/locks/{bucket}/{name}{}", percent::query(pairs));
        session.send(Intent::Write, method, &target, &[], &Value::Null)
    }
}

pub(crate) fn run(command: &LockCommand, session: &mut Session) -> Result<(), Failure> {
    let named = |token: &u64| ("token", Some(token.to_string()));
    let done = match command {
        LockCommand::Acquire {
            lock,
            lease,
            owner,
            wait,
        } => {
            let random = || format!("torc-{:016x}", RandomState::new().hash_one(std::process::id()));
            let owner = owner.clone().unwrap_or_else(random);
            return acquire(lock, lease, &owner, *wait, session);
        }
        LockCommand::Renew { lock, token, lease } => {
            lock.ask(Method::PUT, &[named(token), lease.pair()], session)?;
            json!({ "renewed": lock.name })
        }
        LockCommand::Release { lock, token } => {
            lock.ask(Method::DELETE, &[named(token)], session)?;
            json!({ "released": lock.name })
        }
    };
    if session.json {
        print_line(&done.to_string());
    }
    Ok(())
}

/// Retrying is safe even after an unknown outcome, because the owner is the same.
fn acquire(lock: &Lock, lease: &Lease, owner: &str, time_max: Duration, session: &mut Session) -> Result<(), Failure> {
    let began = Instant::now();
    let session = RefCell::new(session);
    let may_pass = |why: &Failure| why.error["error"] == "lock_held" || session.borrow_mut().may_come_up(why);
    let pairs = [lease.pair(), ("owner", Some(owner.to_owned()))];
    let granted = retry(
        || lock.ask(Method::POST, &pairs, &mut session.borrow_mut()),
        |failure| {
            let goes_on = began.elapsed() < time_max && may_pass(failure);
            if goes_on {
                session.borrow_mut().announce_wait(failure);
            }
            goes_on
        },
    );
    let granted = granted.map_err(|failure| match failure.code {
        UNKNOWN => failure.with_advice(&format!(
            "you may hold the lock: ask again with --owner {}",
            shell_word(owner)
        )),
        _ => failure,
    })?;
    session.borrow().tell(&granted, &granted["token"].to_string());
    Ok(())
}
