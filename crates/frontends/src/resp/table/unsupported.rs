//! Unsupported Redis commands: a client that sends one is told so, and what to use instead. docs/reference/redis.md
//! lists the same.

use crate::resp::wire::refused::Refused;

/// A group of commands that Torc lacks for the same reason.
#[derive(Debug)]
pub(crate) struct Absent {
    /// The Redis feature that the commands belong to.
    pub what: &'static str,
    /// The commands' names, in lower case and sorted.
    pub names: &'static [&'static str],
    /// What to use instead.
    pub instead: &'static str,
}

/// All unsupported commands, as of Redis 7.4.
#[rustfmt::skip]
pub(crate) static ABSENT: &[Absent] = &[
    Absent {
        what: "saving by command",
        names: &["bgrewriteaof", "bgsave", "lastsave", "save", "shutdown"],
        instead: "every acknowledged write on disk, torc export for copies, and SIGTERM to stop a node",
    },
    Absent {
        what: "replication in the way of Redis",
        names: &["failover", "psync", "replconf", "replicaof", "slaveof", "sync"],
        instead: "the ring, on which any node takes any command",
    },
];

/// What to tell a client that sends a command of this name; `None` if Redis has none either.
pub(crate) fn refusal(name: &[u8]) -> Option<Refused> {
    let (absent, name) = ABSENT.iter().find_map(|absent| {
        let mut names = absent.names.iter();
        let name = names.find(|known| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some((absent, name))
    })?;
    let Absent { what, instead, .. } = absent;
    let name = name.to_uppercase();
    Some(Refused::of(format!(
        "ERR {name} is not supported: Torc has no {what}, but {instead}"
    )))
}

#[cfg(test)]
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    ABSENT.iter().flat_map(|absent| absent.names.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_names_what_is_missing() {
        let page = include_str!("../../../../../docs/reference/redis.md");
        for absent in ABSENT {
            assert!(absent.names.is_sorted(), "{}", absent.what);
            let names: Vec<String> = absent
                .names
                .iter()
                .map(|name| format!("`{}`", name.to_uppercase()))
                .collect();
            let row = format!("| {} | {} | {} |", absent.what, names.join(" "), absent.instead);
            assert!(page.contains(&row), "docs/reference/redis.md lacks\n{row}");
        }
    }
}
