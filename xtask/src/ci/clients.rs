//! What the process tests use: redis-cli, redis-benchmark, curl, openssl, strace, faketime, and redis-py and boto3
//! in a virtual environment.
//!
//! A missing client would fail a test, not skip it, so they are made ready first. Tests find the Python at
//! `target/clients/bin/python3`.

use std::path::Path;

use crate::children;
use crate::packages::{Program, ensure, ensure_all, from_pypi};

/// redis-py; this version speaks RESP3 unless asked for `protocol=2`.
const REDIS_PY: &str = "redis==8.2.1";
const BOTO3: &str = "boto3==1.45.15";

const PROGRAMS: &[Program] = &[
    Program {
        command: "redis-cli",
        package: "redis-tools",
    },
    Program {
        command: "redis-benchmark",
        package: "redis-tools",
    },
    Program {
        command: "curl",
        package: "curl",
    },
    Program {
        command: "strace",
        package: "strace",
    },
    Program {
        command: "openssl",
        package: "openssl",
    },
    Program {
        command: "faketime",
        package: "faketime",
    },
    Program {
        command: "git",
        package: "git",
    },
    Program {
        command: "script",
        package: "bsdutils",
    },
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
    ensure(PROGRAMS)?;
    if rustix::process::geteuid().is_root() {
        ensure_all(FOR_ROOT)?;
    }
    from_pypi(&root.join("target/clients"), &format!("{REDIS_PY}\n{BOTO3}"))?;
    let redis = children::ask("redis-cli", &["--version"]).unwrap_or_default();
    Ok(format!("{redis}, {REDIS_PY}, {BOTO3}"))
}
