//! The results as Markdown.

use std::fmt::Write as _;

use super::Results;
use super::repair::Repair;

/// All tables, with what they stand on.
pub fn markdown(results: &Results) -> String {
    let mut text = String::from("# Benchmarks\n\n");
    if results.self_check {
        text.push_str("**A check of the harness: Redis stands on both sides. No number here is Torc's.**\n\n");
    }
    if let Some(reason) = &results.ended_early {
        let _ = writeln!(text, "**Incomplete: {reason}**\n");
    }
    let _ = writeln!(
        text,
        "Servers and load generators share {} processors.\n",
        results.processors
    );
    for disk in &results.disks {
        let _ = writeln!(
            text,
            "Disk: {}, {:.0} fdatasync/s of one thread (p50 {:.0} µs, p99 {:.0} µs).",
            disk.file_system, disk.fdatasync_per_second, disk.fdatasync_p50_us, disk.fdatasync_p99_us
        );
    }
    if let Some(single) = &results.single {
        single.append(&mut text);
    }
    if let Some(ycsb) = &results.ycsb {
        ycsb.append(&mut text);
    }
    if let Some(shards) = &results.shards {
        shards.append(&mut text);
    }
    if let Some(expiry) = &results.expiry {
        expiry.append(&mut text);
    }
    if let Some(level) = &results.level {
        level.append(&mut text);
    }
    if let Some(etcd) = &results.etcd {
        etcd.append(&mut text);
    }
    if let Some(watches) = &results.watches {
        watches.append(&mut text);
    }
    if let Some(loading) = &results.loading {
        loading.append(&mut text);
    }
    if let Some(repair) = &results.repair {
        append_repair(&mut text, repair);
    }
    if let Some(upkeep) = &results.upkeep {
        upkeep.append(&mut text);
    }
    if let Some(failover) = &results.failover {
        let _ = writeln!(text, "\n## A node is killed and returns\n\n{}", failover.sentence());
    }
    if let Some(security) = &results.security {
        security.append(&mut text);
    }
    if let Some(port) = &results.dynamodb {
        port.append(&mut text);
    }
    if let Some(size) = &results.size {
        size.append(&mut text);
    }
    text
}

/// A whole number, with commas between its thousands.
pub fn grouped(number: f64) -> String {
    let mut digits = format!("{number:.0}");
    for at in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

fn append_repair(text: &mut String, repair: &Repair) {
    let Repair { keys, idle, .. } = repair;
    let _ = writeln!(
        text,
        "\n## Anti-entropy, three nodes with {keys} keys each\n\nNothing differs, a node: {:.2} % of a core and {:.0} \
         bytes/s; with anti-entropy paused {:.2} % and {:.0} bytes/s.\n",
        idle.cpu * 100.0,
        idle.bytes_per_second,
        idle.cpu_paused * 100.0,
        idle.bytes_per_second_paused
    );
    text.push_str(
        "| keys that differ | repaired in s | bytes between the nodes | of them as when idle | the rest, per \
        key |\n|--:|--:|--:|--:|--:|\n",
    );
    for row in &repair.repaired {
        let rest = row.bytes.saturating_sub(row.bytes_idle);
        let _ = writeln!(
            text,
            "| {} | {:.1} | {} | {} | {} |",
            row.differing,
            row.seconds,
            row.bytes,
            row.bytes_idle,
            rest / row.differing
        );
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn thousands_are_set_apart() {
        let texts = [0.0, 999.4, 999.6, 123_456.0, 1_234_567.0].map(super::grouped);
        assert_eq!(texts, ["0", "999", "1,000", "123,456", "1,234,567"]);
    }
}
