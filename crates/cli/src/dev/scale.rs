//! `torc dev --scale MIN..MAX`: turns on the nodes' autoscaler, and has it start nodes by running `torc dev --add`.

use std::str::FromStr;

use toml::{Table, Value};

use super::plan::NODES_MAX;
use super::program;

/// The autoscaler's delays, short enough for a person to watch it work.
const SECONDS: [(&str, i64); 3] = [
    ("grow_after_seconds", 5),
    ("rest_seconds", 10),
    ("shrink_after_seconds", 20),
];
/// The threshold is low, because the nodes share one machine's processors with one another and with the load.
const BUSY_PERCENT_MAX: i64 = 30;
/// The part of `scaling.command` by which a later run knows that `--scale` has set it.
const ADD: &str = "dev --add";

/// Fewest and most nodes.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    pub min: u16,
    max: u16,
}

impl FromStr for Scale {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ends = text
            .split_once("..")
            .and_then(|(min, max)| min.parse().ok().zip(max.parse().ok()));
        let ends = ends.filter(|&(min, max)| [1, min, max, NODES_MAX].is_sorted());
        let (min, max) =
            ends.ok_or_else(|| format!("write the fewest and the most nodes as in 3..9, from 1 to {NODES_MAX}"))?;
        Ok(Self { min, max })
    }
}

/// Sets `[scaling]` in a node's file, keeping the times and thresholds that are there. Without `scale` it turns off
/// what an earlier `--scale` turned on.
pub(crate) fn configure(file: &mut Table, scale: Option<Scale>, base_port: u16) -> anyhow::Result<()> {
    let mut table = file
        .get("scaling")
        .and_then(Value::as_table)
        .cloned()
        .unwrap_or_default();
    let command = table.get("command").and_then(Value::as_str).unwrap_or_default();
    if let Some(Scale { min, max }) = scale {
        let program = program::path()?.display().to_string().replace('\'', r"'\''");
        let command = format!("'{program}' {ADD} --base-port {base_port} --nodes \"$SCALE_NODES\"");
        table.insert("mode".into(), "apply".into());
        table.insert("command".into(), command.into());
        table.insert("min".into(), i64::from(min).into());
        table.insert("max".into(), i64::from(max).into());
        for (field, value) in SECONDS.into_iter().chain([("busy_percent_max", BUSY_PERCENT_MAX)]) {
            table.entry(field).or_insert(value.into());
        }
    } else if command.contains(ADD) {
        table.insert("mode".into(), "off".into());
    } else {
        return Ok(());
    }
    file.insert("scaling".into(), table.into());
    Ok(())
}
