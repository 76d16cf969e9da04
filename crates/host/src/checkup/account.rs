//! Running checks with the rights of the node's account. Root can read what the service can't, and would find nothing.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::ensure;

#[derive(Debug)]
pub struct Account {
    uid: u32,
    /// The account's groups, its primary group first.
    groups: Vec<u32>,
}

impl Account {
    /// The account of this name or number, if the system knows it.
    pub fn named(name: &str) -> Option<Self> {
        let ids = |flag: &str| -> Option<Vec<u32>> {
            let said = Command::new("id").args([flag, "--", name]).output().ok()?;
            let text = String::from_utf8_lossy(&said.stdout).into_owned();
            let ids: Vec<u32> = text.split_whitespace().filter_map(|id| id.parse().ok()).collect();
            (said.status.success() && !ids.is_empty()).then_some(ids)
        };
        Some(Self {
            uid: ids("-u")?[0],
            groups: ids("-G")?,
        })
    }

    /// The owner of a data directory, if that exists. A volume may belong to root and its data to the service.
    pub fn owning(dir: &Path) -> Option<Self> {
        let top = dir.metadata().ok()?;
        let data = if top.uid() == 0 {
            dir.join("identity").metadata().ok()
        } else {
            None
        };
        let found = data.unwrap_or(top);
        let uid = found.uid();
        let groups = vec![found.gid()];
        Some(Self::named(&uid.to_string()).unwrap_or(Self { uid, groups }))
    }

    /// Does the work on a thread that has this account's rights.
    ///
    /// # Errors
    /// This process is neither root nor the account.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> anyhow::Result<T> {
        let own = rustix::process::geteuid();
        if own.as_raw() == self.uid {
            return Ok(work());
        }
        ensure!(
            own.is_root(),
            "only root can take the rights of the node's account, uid {}",
            self.uid
        );
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| self.take_rights().map(|()| work()));
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Linux keeps ids for each thread, and passes them on to the threads that it starts.
    #[cfg(target_os = "linux")]
    fn take_rights(&self) -> anyhow::Result<()> {
        use rustix::thread::{Gid, Uid, set_thread_groups, set_thread_res_gid, set_thread_res_uid};
        let uid = Uid::from_raw(self.uid);
        let groups = Vec::from_iter(self.groups.iter().map(|it| Gid::from_raw(*it)));
        set_thread_groups(&groups)?;
        set_thread_res_gid(groups[0], groups[0], groups[0])?;
        Ok(set_thread_res_uid(uid, uid, uid)?)
    }

    #[cfg(not(target_os = "linux"))]
    fn take_rights(&self) -> anyhow::Result<()> {
        anyhow::bail!(
            "run the command as the node's account, uid {} in groups {:?}",
            self.uid,
            self.groups
        )
    }
}
