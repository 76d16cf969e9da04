//! A disk that can lose power: ext4 in an image file, mounted through a loop device.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};
use rustix::ioctl::{Opcode, Setter, ioctl, opcode};

use crate::children::said;

/// The image is sparse. It is so large that the node's reserve of free space plays no part.
const IMAGE_BYTES: u64 = 4 << 30;
const EXT4_IOC_SHUTDOWN: Opcode = opcode::read::<u32>(b'X', 125);
const EXT4_GOING_FLAGS_NOLOGFLUSH: u32 = 2;

/// Gives this thread, and all that it starts, a private mount namespace. Its mounts then end with the task, and no
/// other namespace can copy one, which would keep its page cache alive through a cut.
#[allow(unsafe_code)]
pub fn isolate_mounts() -> anyhow::Result<()> {
    if !cfg!(target_os = "linux") {
        bail!("only Linux has them");
    }
    // SAFETY: the table of file descriptors stays shared.
    #[cfg(target_os = "linux")]
    unsafe {
        rustix::thread::unshare_unsafe(rustix::thread::UnshareFlags::NEWNS)?;
    }
    said(Command::new("mount").args(["--make-rprivate", "/"])).map(drop)
}

pub struct Disk {
    pub mount_point: PathBuf,
    image: PathBuf,
}

impl Disk {
    /// Mounts a new file system at a new folder. The image lies beside that until the disk is dropped.
    pub fn create(mount_point: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir(mount_point)?;
        let mount_point = mount_point.canonicalize()?;
        let image = mount_point.with_extension("img");
        File::create_new(&image)?.set_len(IMAGE_BYTES)?;
        let disk = Self { mount_point, image };
        said(Command::new("mkfs.ext4").arg("-q").arg(&disk.image))?;
        disk.mount()?;
        Ok(disk)
    }

    /// Stops the file system at once. It writes neither its journal nor any dirty page.
    #[allow(unsafe_code)]
    pub fn cut_power(&self) -> anyhow::Result<()> {
        let root = open_within(&self.mount_point, &self.image)?;
        // SAFETY: this request only reads one `u32` of flags.
        let result = unsafe { ioctl(root, Setter::<EXT4_IOC_SHUTDOWN, u32>::new(EXT4_GOING_FLAGS_NOLOGFLUSH)) };
        result.context("cannot shut the file system down")
    }

    /// Drops the page cache, and replays the journal. No process may have a file open.
    pub fn restore_power(&self) -> anyhow::Result<()> {
        self.unmount()?;
        self.mount()
    }

    fn mount(&self) -> anyhow::Result<()> {
        let mut mount = Command::new("mount");
        said(mount.args(["-o", "loop"]).args([&self.image, &self.mount_point])).map(drop)
    }

    fn unmount(&self) -> anyhow::Result<()> {
        said(Command::new("umount").arg(&self.mount_point)).map(drop)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = self.unmount();
        let _ = std::fs::remove_file(&self.image);
    }
}

/// Opens a folder, and proves by the open handle that it lies in this image. Where nothing is mounted, a shutdown would
/// hit the machine's own file system.
fn open_within(folder: &Path, image: &Path) -> anyhow::Result<File> {
    let handle = File::open(folder)?;
    let device = rustix::fs::fstat(&handle)?.st_dev;
    let major = rustix::fs::major(device);
    let minor = rustix::fs::minor(device);
    let backing_file = std::fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/loop/backing_file"));
    let is_of_image = backing_file.is_ok_and(|path| Path::new(path.trim_end()) == image);
    ensure!(
        is_of_image && device != rustix::fs::stat(image)?.st_dev,
        "{} is not the mount of {}",
        folder.display(),
        image.display()
    );
    Ok(handle)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_folder_at_which_nothing_is_mounted_gives_no_handle() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let image = tempfile::NamedTempFile::new_in(&folder)?;
        let refusal = super::open_within(folder.path(), image.path()).expect_err("it is a plain folder");
        assert!(refusal.to_string().contains("is not the mount of"), "{refusal}");
        Ok(())
    }
}
