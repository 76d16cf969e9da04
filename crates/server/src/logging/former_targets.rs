//! Keeps a `log_level` working that names a module which has moved. A log line's target is the path of its module.

use tracing_subscriber::filter::Targets;

/// The former and the present paths of modules below `torc::shell`.
const OF_SHELL: &[(&str, &str)] = &[
    ("admin::backups", "backups"),
    ("admin::faults", "node_api::faults"),
    ("admin::salvage", "lifecycle::salvage"),
    ("admin::scaling", "autoscaler"),
    ("admin::scaling::pods", "autoscaler::pods"),
    ("admin::status", "node_api"),
    ("huge_pages", "system::huge_pages"),
    ("net::clients", "clients"),
    ("net::clients::files", "clients::open_files"),
    ("net::http", "http"),
    ("net::listeners", "listeners"),
    ("net::presence", "engine::subscriptions"),
    ("net::published", "engine::pubsub"),
    ("net::resp", "resp"),
    ("net::resp::read_ahead", "resp::read_ahead"),
    ("net::shards", "shards"),
    ("net::shards", "listeners::shard_threads"),
    ("net::shards::channel", "shards::channel"),
    ("net::shards::shard", "shards"),
    ("peers::links", "links"),
    ("peers::membership", "peers"),
    ("peers::membership::bootstrap", "peers::bootstrap"),
    ("peers::membership::call", "peers::handshake"),
    ("peers::membership::departure", "lifecycle::stop"),
    ("peers::membership::dial", "peers::dial"),
    ("peers::membership::remembered", "peers::remembered"),
    ("peers::membership::transport", "peers::transport"),
    ("ports", "net::ports"),
    ("security::files", "lifecycle::open_store"),
    ("stop", "lifecycle::stop"),
    ("stream", "net::stream"),
    ("systemd", "system::systemd"),
];
/// The same below `torc_store`.
const OF_STORE: &[(&str, &str)] = &[
    ("flusher", "maintenance::flush"),
    ("flusher", "maintenance::compaction"),
    ("health", "maintenance::health"),
    ("prober", "damage::prober"),
    ("raft_logs", "commit::raft_logs"),
    ("salvage", "damage::salvage"),
    ("scrub", "damage::scrub"),
    ("unflushed", "wal::unflushed"),
    ("wal::writer", "commit::writer"),
];

/// Gives each moved module the level that the filter has for its former path, unless it names the present path too.
pub fn follow(filter: &Targets) -> Targets {
    let level_of = |path: &str| {
        filter
            .iter()
            .find(|(target, _)| *target == path)
            .map(|(_, level)| level)
    };
    let mut followed = filter.clone();
    for (parent, moves) in [("torc::shell", OF_SHELL), ("torc_store", OF_STORE)] {
        for (former, present) in moves {
            let present = format!("{parent}::{present}");
            if let Some(level) = level_of(&format!("{parent}::{former}"))
                && level_of(&present).is_none()
            {
                followed = followed.with_target(present, level);
            }
        }
    }
    followed
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn a_former_path_sets_the_level_of_its_module_unless_the_present_path_does() {
        let debugs = |filter: &str, target| follow(&filter.parse().unwrap()).would_enable(target, &Level::DEBUG);
        let former = "info,torc::shell::peers::links=debug";
        assert!(debugs(former, "torc::shell::links"));
        assert!(!debugs(former, "torc::shell::peers"));
        assert!(!debugs(
            &format!("{former},torc::shell::links=warn"),
            "torc::shell::links"
        ));
    }
}
