//! Reads the address of a source: `torc://[HOST:PORT,...]/BUCKET`.

use std::path::Path;

use crate::client::address;
use crate::client::failover::Nodes;
use crate::client::profile::Profile;
use crate::failure::{Failure, USAGE};
use crate::session::Session;
use crate::session::global_args::read_profile;

const SCHEME: &str = "torc://";

/// True if the value of `--from` names a bucket of Torc.
pub(crate) fn is_named(url: &str) -> bool {
    url.starts_with(SCHEME)
}

/// A session with the source's cluster, and the name of its bucket. Without hosts and a profile, the source is in the
/// cluster of `target`. Without a bucket, it has the target's name.
pub(super) fn open(
    url: &str,
    profile: Option<&Path>,
    target: &Session,
    name: &str,
) -> Result<(Session, String), Failure> {
    let misused = |why: &str| Failure {
        code: USAGE,
        ..Failure::local("usage", format!("--from: {why}"))
    };
    let rest = url.strip_prefix(SCHEME).filter(|rest| !rest.contains('@'));
    let rest = rest.ok_or_else(|| misused("write torc://HOST:PORT,.../BUCKET, and give a key with --from-profile"))?;
    let (hosts, bucket) = rest.split_once('/').unwrap_or((rest, ""));
    let bucket = if bucket.is_empty() { name } else { bucket }.to_owned();
    if hosts.is_empty() && profile.is_none() {
        return Ok((target.another()?, bucket));
    }
    let profile = profile.map_or_else(|| Ok(Profile::default()), |path| read_profile(path, target.json))?;
    let endpoints = match hosts {
        "" => profile.endpoints,
        _ => Result::from_iter(hosts.split(',').map(address::parse)).map_err(|why: String| misused(&why))?,
    };
    if endpoints.is_empty() {
        return Err(misused("the profile has no `addr`; write torc://HOST:PORT/BUCKET"));
    }
    let secured = (endpoints.into_iter()).map(|endpoint| address::secured(endpoint, profile.is_tls));
    let nodes = Nodes::new(secured.collect(), &profile.credentials, target.json);
    let nodes = nodes.map_err(|error| Failure::local("no_connection", error.to_string()))?;
    Ok((Session::new(nodes, target.json), bucket))
}
