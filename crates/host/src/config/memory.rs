//! The memory of the machine and of the node's cgroup, and the default of `memory_max` that follows from them.

use std::path::{Path, PathBuf};

use super::{ByteSize, Config};

/// The memory that the process takes beyond `memory_max`, with some to spare.
const ON_TOP_BYTES: u64 = 192 << 20;
const MEMORY_BYTES_MIN: u64 = 32 << 20;
/// Above `memory.high` the kernel throttles a process almost to a halt, so that binds as `memory.max` does.
const LIMITS_V2: &[&str] = &["memory.max", "memory.high"];
/// Of cgroup v1 only the hard limit counts: the soft limit binds only while the whole machine is short of memory, and
/// the limit that includes swap is never the lower one.
const LIMITS_V1: &[&str] = &["memory.limit_in_bytes"];

/// The machine's memory; `None` where the system does not say.
pub fn machine_bytes() -> Option<u64> {
    // Some containers show their own share in /proc/meminfo.
    meminfo_bytes().or_else(kernel_bytes)
}

fn meminfo_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

#[cfg(target_os = "linux")]
fn kernel_bytes() -> Option<u64> {
    let system = rustix::system::sysinfo();
    u64::try_from(u128::from(system.totalram) * u128::from(system.mem_unit)).ok()
}

#[cfg(not(target_os = "linux"))]
fn kernel_bytes() -> Option<u64> {
    let mut sysctl = std::process::Command::new("/usr/sbin/sysctl");
    let output = sysctl.args(["-n", "hw.memsize"]).output().ok()?;
    String::from_utf8_lossy(&output.stdout).trim().parse().ok()
}

/// The memory limits of a process, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Limits {
    /// The lowest limit of the process's cgroup and of those above it.
    lowest: u64,
    /// True if the process's own cgroup has a limit. Otherwise it shares the limit with others.
    has_own: bool,
}

fn limits() -> Option<Limits> {
    let membership = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    limits_in(
        Path::new("/sys/fs/cgroup"),
        &membership,
        machine_bytes().unwrap_or(u64::MAX),
    )
}

/// The lowest memory limit of this process's cgroup and of those above it; `None` unless it is below the machine's.
pub fn cgroup_limit_bytes() -> Option<u64> {
    limits().map(|limits| limits.lowest)
}

/// The default of `memory_max` under a cgroup's limit. A limit that is shared, such as a systemd slice's, can only
/// lower the default.
pub(super) fn default_max() -> Option<ByteSize> {
    let limits = limits()?;
    Some(share_of(limits.lowest)).filter(|share| limits.has_own || share.0 < Config::default().memory_max.0)
}

/// The warning for a `memory_max` that the cgroup would not let the node reach.
pub fn limit_warning(config: &Config) -> Option<String> {
    let limit = cgroup_limit_bytes().filter(|limit| config.memory_max.0 > *limit)?;
    Some(format!(
        "`memory_max` is {} MiB, but the node's cgroup is throttled or killed at {} MiB; raise that limit, or set \
         `memory_max` to {}",
        config.memory_max.0 >> 20,
        limit >> 20,
        share_of(limit)
    ))
}

/// `membership` has a line `ID:CONTROLLERS:PATH` for each hierarchy (cgroups(7)). In a container the path may not exist
/// below `root`, whose own files then hold the limit.
fn limits_in(root: &Path, membership: &str, machine_bytes: u64) -> Option<Limits> {
    membership.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, files) = match controllers {
            "" => (root.to_owned(), LIMITS_V2),
            _ if controllers.split(',').any(|name| name == "memory") => (root.join("memory"), LIMITS_V1),
            _ => return None,
        };
        let has_files = |group: &PathBuf| files.iter().any(|file| group.join(file).exists());
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        let groups = Vec::from_iter(groups.map(|group| root.join(group)).filter(has_files));
        let limit_of = |group: &PathBuf| {
            let texts = files
                .iter()
                .filter_map(|file| std::fs::read_to_string(group.join(file)).ok());
            let limits = texts.filter_map(|text| text.trim().parse().ok());
            limits.filter(|bytes| *bytes < machine_bytes).min()
        };
        let own = groups.first()?;
        let inherited = inherited_limit(own).filter(|bytes| *bytes < machine_bytes);
        Some(Limits {
            lowest: groups.iter().filter_map(limit_of).chain(inherited).min()?,
            has_own: limit_of(own).is_some(),
        })
    })
}

/// The lowest limit above a cgroup. cgroup v1 reports it, including the limits of cgroups that a container can't see.
fn inherited_limit(group: &Path) -> Option<u64> {
    let text = std::fs::read_to_string(group.join("memory.stat")).ok()?;
    text.lines()
        .find_map(|line| line.strip_prefix("hierarchical_memory_limit ")?.parse().ok())
}

/// The `memory_max` of a node that may use `limit_bytes`: half, since the kernel's page cache counts against a limit
/// too. Where the usual default fits, it is never less than that, or memory buckets might not fit after an upgrade.
pub fn share_of(limit_bytes: u64) -> ByteSize {
    let fitting = limit_bytes.saturating_sub(ON_TOP_BYTES);
    let usual = Config::default().memory_max.0;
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
    fn the_size_of_the_memory_is_known_without_proc() {
        let bytes = kernel_bytes().expect("known");
        assert!((256 << 20..1 << 47).contains(&bytes), "{bytes}");
    }

    #[test]
    fn the_lowest_limit_on_the_way_up_counts_in_either_version() {
        let root = tempfile::tempdir().expect("made");
        for (file, text) in [
            ("a/memory.max", "900\n"),
            ("a/b/memory.max", "max\n"),
            ("a/b/c/memory.max", "1000\n"),
            ("memory/memory.limit_in_bytes", "700\n"),
            ("high/memory.max", "max\n"),
            ("high/memory.high", "600\n"),
            ("high/below/memory.max", "800\n"),
            ("high/below/memory.high", "max\n"),
            ("high/both/memory.max", "500\n"),
            ("high/both/memory.high", "400\n"),
            ("memory/pod/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/pod/memory.soft_limit_in_bytes", "100\n"),
            ("memory/pod/memory.stat", "cache 0\nhierarchical_memory_limit 300\n"),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
            std::fs::write(path, text).expect("written");
        }
        let found = |membership| limits_in(root.path(), membership, 5_000).map(|found| (found.lowest, found.has_own));
        assert_eq!(found("0::/a/b/c\n"), Some((900, true)));
        assert_eq!(found("0::/a/b\n"), Some((900, false)));
        assert_eq!(found("3:cpu:/a\n4:memory:/docker/123\n0::/\n"), Some((700, true)));
        assert_eq!(found("0::/high\n"), Some((600, true)));
        assert_eq!(found("0::/high/below\n"), Some((600, true)));
        assert_eq!(found("0::/high/both\n"), Some((400, true)));
        assert_eq!(found("4:memory:/pod\n"), Some((300, false)));
        assert_eq!(found("0::/other\n"), None);
        assert_eq!(limits_in(root.path(), "0::/a\n", 800), None);
    }

    #[test]
    fn a_node_takes_half_of_its_limit_and_leaves_room_for_the_rest_of_the_process() {
        let mib = [128, 256, 512, 1_024, 1_536, 8_192].map(|limit: u64| share_of(limit << 20).0 >> 20);
        assert_eq!(mib, [32, 64, 256, 512, 1_024, 4_096]);
    }
}
