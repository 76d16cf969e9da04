//! What the process tests use: redis-cli, redis-benchmark, curl, openssl, strace, faketime, and redis-py and boto3
//! in a virtual environment.
//!
//! A missing client would fail a test, not skip it, so they are made ready first. Tests find the Python at
//! `target/clients/bin/python3`.

use std::path::Path;

use crate::children;
use crate::packages::{ensure_all, from_pypi};

/// redis-py; this version speaks RESP3 unless asked for `protocol=2`.
const REDIS_PY: &str = "redis==8.2.1";
const BOTO3: &str = "boto3==1.45.15";

/// Commands, and the Debian packages that have them.
const PROGRAMS: &[(&str, &str)] = &[
    ("redis-cli", "redis-tools"),
    ("redis-benchmark", "redis-tools"),
    ("curl", "curl"),
    ("strace", "strace"),
    ("openssl", "openssl"),
    ("faketime", "faketime"),
    ("git", "git"),
    ("script", "bsdutils"),
];

/// Commands and their packages for the tests that mount disks, make namespaces or change accounts, which only root can.
const FOR_ROOT: &[(&str, &str)] = &[
    ("ip", "iproute2"),
    ("mount", "mount"),
    ("setpriv", "util-linux"),
    ("unshare", "util-linux"),
];

/// Makes the clients ready and says which they are.
pub fn prepare(root: &Path) -> anyhow::Result<String> {
    ensure_all(PROGRAMS)?;
    if rustix::process::geteuid().is_root() {
        ensure_all(FOR_ROOT)?;
    }
    from_pypi(&root.join("target/clients"), &format!("{REDIS_PY}\n{BOTO3}"))?;
    let redis = children::ask("redis-cli", &["--version"]).unwrap_or_default();
    Ok(format!("{redis}, {REDIS_PY}, {BOTO3}"))
}
