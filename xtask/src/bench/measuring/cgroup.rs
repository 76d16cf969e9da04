//! A cgroup that limits the memory of one server together with the page cache that it fills.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// A cgroup with a memory limit. It is removed when dropped, which has to be after its processes have ended.
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// Makes a cgroup below `parent`, or else below this task's own, whose limits then still hold.
    pub fn make(parent: Option<&Path>, name: &str, limit_bytes: u64) -> anyhow::Result<Self> {
        let parent = match parent {
            Some(parent) => parent.to_owned(),
            None => own(&std::fs::read_to_string("/proc/self/cgroup")?).context("this task is in no cgroup")?,
        };
        let folder = parent.join(format!("torc-bench-{}-{name}", std::process::id()));
        std::fs::create_dir(&folder).with_context(|| format!("cannot make a cgroup in {}", parent.display()))?;
        let cgroup = Self(folder);
        // The first name is that of cgroup v2, the second that of v1.
        let set = |names: [&str; 2], value| cgroup.set(names[0], value).or_else(|_| cgroup.set(names[1], value));
        set(["memory.max", "memory.limit_in_bytes"], limit_bytes)
            .with_context(|| format!("cannot limit the memory of a cgroup in {}", parent.display()))?;
        // A kernel without swap has neither file.
        let _ = set(["memory.swap.max", "memory.swappiness"], 0);
        Ok(cgroup)
    }

    /// Moves a process into the cgroup. Only the memory that it touches from now on counts towards the limit.
    pub fn add(&self, pid: u32) -> anyhow::Result<()> {
        let moved = self.set("cgroup.procs", pid.into());
        moved.with_context(|| format!("cannot move a server into {}", self.0.display()))
    }

    fn set(&self, name: &str, value: u64) -> std::io::Result<()> {
        let mut file = File::options().write(true).open(self.0.join(name))?;
        file.write_all(value.to_string().as_bytes())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.0);
    }
}

/// The folder of the cgroup that accounts for memory, from the text of `/proc/PID/cgroup`.
fn own(memberships: &str) -> Option<PathBuf> {
    let below = |controller: &str| {
        let mut lines = memberships
            .lines()
            .filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (_, path) = lines.find(|(controllers, _)| *controllers == controller)?;
        Some(
            Path::new("/sys/fs/cgroup")
                .join(controller)
                .join(path.trim_start_matches('/')),
        )
    };
    below("memory").or_else(|| below(""))
}

#[cfg(test)]
mod tests {
    use super::own;

    #[test]
    fn the_memory_controller_is_found_in_both_versions_of_cgroups() {
        assert_eq!(own("0::/a/b\n"), Some("/sys/fs/cgroup/a/b".into()));
        assert_eq!(
            own("5:cpu:/\n4:memory:/a\n0::/\n"),
            Some("/sys/fs/cgroup/memory/a".into())
        );
        assert_eq!(own(""), None);
    }
}
