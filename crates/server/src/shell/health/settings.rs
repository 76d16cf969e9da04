//! Compares the settings with which the node runs to those that its next start would read.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_host::config::flags::ServeArgs;
use torc_host::config::{Config, Problems};

/// The settings that count when a node founds or joins its cluster. A restart would not apply them.
const OF_FIRST_START: [&str; 8] = [
    "capacity",
    "dc",
    "join",
    "members",
    "partitions",
    "rack",
    "redis",
    "storage",
];

/// Reads the node's file again, under its own flags and variables. Findings show no values, since some are secrets.
pub(super) fn check(running: &Config, args: &ServeArgs) -> Vec<Finding> {
    // A pipe, such as /dev/stdin, can be read only once.
    let Some(path) = args.config.as_deref().filter(|path| path.is_file() || !path.exists()) else {
        return Vec::new();
    };
    let next = match Config::load(Some(path), |layers| args.lay_over(layers)) {
        Ok(next) => by_name(&next),
        Err(Problems(problems)) => {
            return problems
                .iter()
                .map(|problem| table::CONFIG_INVALID.found(problem.to_string()))
                .collect();
        }
    };
    let running = by_name(running);
    let mut names = BTreeSet::from_iter(running.keys().chain(next.keys()).map(String::as_str));
    names.retain(|name| running.get(*name) != next.get(*name) && !OF_FIRST_START.contains(name));
    let pending = |name| table::RESTART_PENDING.found(format!("`{name}` has changed, and waits for a restart"));
    names.into_iter().map(pending).collect()
}

/// All settings, under names such as `backup.to`.
pub(super) fn by_name(config: &Config) -> BTreeMap<String, Value> {
    let mut settings = BTreeMap::new();
    let all = serde_json::to_value(config).unwrap_or_default();
    for (name, value) in all.as_object().into_iter().flatten() {
        if let Value::Object(section) = value {
            settings.extend(
                section
                    .iter()
                    .map(|(field, value)| (format!("{name}.{field}"), value.clone())),
            );
        } else {
            settings.insert(name.clone(), value.clone());
        }
    }
    settings
}
