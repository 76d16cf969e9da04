//! The memory of the machine and of the node's cgroup, and the default of `memory_max` that follows from them.

use std::path::Path;

use super::{ByteSize, Config};

/// What the process takes beyond `memory_max`, with some to spare.
const ON_TOP_BYTES: u64 = 192 << 20;
const MEMORY_BYTES_MIN: u64 = 32 << 20;

/// The machine's memory; `None` where the system does not say.
pub fn machine_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

/// The lowest memory limit of this process's cgroup and of those above it; `None` unless it is below the machine's.
pub fn cgroup_limit_bytes() -> Option<u64> {
    let membership = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    limit_in(Path::new("/sys/fs/cgroup"), &membership).filter(|limit| machine_bytes().is_none_or(|all| *limit < all))
}

/// `membership` has a line `ID:CONTROLLERS:PATH` for each hierarchy (cgroups(7)). In a container the path may not exist
/// below `root`, whose own files then hold the limit.
fn limit_in(root: &Path, membership: &str) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group: &Path| {
            std::fs::read_to_string(root.join(group).join(file))
                .ok()?
                .trim()
                .parse()
                .ok()
        };
        Path::new(path.trim_start_matches('/'))
            .ancestors()
            .filter_map(read)
            .min()
    };
    membership.lines().filter_map(limit_of).min()
}

/// The `memory_max` of a node that may use so much: half, since the kernel's page cache counts against a limit too.
/// Where the usual default fits, it is never less than that, or memory buckets might not fit after an upgrade.
pub fn share_of(limit_bytes: u64) -> ByteSize {
    let (fitting, usual) = (limit_bytes.saturating_sub(ON_TOP_BYTES), Config::default().memory_max.0);
    let bytes = if fitting >= usual {
        usual.max(limit_bytes / 2)
    } else {
        fitting.min(limit_bytes / 2).max(MEMORY_BYTES_MIN)
    };
    ByteSize(bytes >> 20 << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_on_the_way_up_counts_in_either_version() {
        let root = tempfile::tempdir().expect("made");
        for (file, text) in [
            ("a/memory.max", "900\n"),
            ("a/b/memory.max", "max\n"),
            ("a/b/c/memory.max", "1000\n"),
            ("memory/memory.limit_in_bytes", "700\n"),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
            std::fs::write(path, text).expect("written");
        }
        assert_eq!(limit_in(root.path(), "0::/a/b/c\n"), Some(900));
        assert_eq!(
            limit_in(root.path(), "3:cpu:/a\n4:memory:/docker/123\n0::/\n"),
            Some(700)
        );
        assert_eq!(limit_in(root.path(), "0::/other\n"), None);
    }

    #[test]
    fn a_node_takes_half_of_its_limit_and_leaves_room_for_the_rest_of_the_process() {
        let mib = [128, 256, 512, 1_024, 1_536, 8_192].map(|limit: u64| share_of(limit << 20).0 >> 20);
        assert_eq!(mib, [32, 64, 256, 512, 1_024, 4_096]);
    }
}
