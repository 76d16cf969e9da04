//! Which accounts can read what `torc` writes.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use torc_testkit::process;

use super::small;
use crate::harness::{Cluster, TORC, done};

/// `torc` under a umask that hides nothing.
fn careless_torc() -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", "umask 0 && exec \"$0\" \"$@\"", TORC]);
    shell
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("our own");
}

fn mode_of(path: &Path) -> u32 {
    path.metadata().expect("there").mode() & 0o777
}

/// What the group or others may use in a folder that they can enter. A running node deletes files meanwhile.
fn open_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").flatten();
    let open = entries.filter(|entry| entry.metadata().is_ok_and(|found| found.mode() & 0o077 != 0));
    open.map(|entry| entry.path()).collect()
}

/// Under the usual umask, every account could read a node's store and log, its backups and the exports.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn data_logs_backups_and_exports_are_closed_to_others_even_if_they_were_open() {
    let mut cluster = Cluster::configure(&small(1));
    let [backups, exports] = ["backups", "exports"].map(|name| cluster.dir.path().join(name));
    for folder in [&backups, &exports] {
        fs::create_dir(folder).expect("made");
        set_mode(folder, 0o755);
    }
    let node = &mut cluster[0];
    node.set("log", "\"file\"");
    node.set("backup.to", &format!("{backups:?}"));
    let dir = node.dir.clone();
    let folders = [&dir, &backups, &exports];
    let mut write_all = || {
        let mut serve = process::serve(careless_torc(), &node.config).expect("a log file");
        node.spawn(serve.stdout(Stdio::null())).expect("torc starts");
        node.await_ready();
        for line in [
            "put strong card 4111",
            "backup now",
            "export strong -o one.jsonl",
            "export --all all",
        ] {
            let mut torc = careless_torc();
            torc.current_dir(&exports).args(["--addr", &node.http_address()]);
            done(&torc.args(line.split(' ')).output().expect("torc starts"));
        }
        node.stop();
        Vec::from_iter(folders.into_iter().flat_map(|folder| open_in(folder)))
    };
    assert_eq!(write_all(), [] as [PathBuf; 0]);
    assert_eq!((mode_of(&dir), open_in(&exports.join("all"))), (0o700, vec![]));

    // As release 0.5.0 leaves them. The operator has a file in the data directory, and shares one export with a group.
    let [notes, all] = [dir.join("notes"), exports.join("all")];
    fs::write(&notes, "").expect("written");
    fs::create_dir(dir.join("damaged-1")).expect("made");
    for folder in [&dir, &backups, &all] {
        set_mode(folder, 0o755);
        for entry in fs::read_dir(folder).expect("a folder").flatten() {
            set_mode(&entry.path(), mode_of(&entry.path()) | 0o055);
        }
    }
    let shared = exports.join("one.jsonl");
    set_mode(&shared, 0o640);
    let mut open = write_all();
    open.sort();
    let mut chosen = [notes, all.clone(), shared];
    chosen.sort();
    assert_eq!(open, chosen);
    assert_eq!(open_in(&all), [] as [PathBuf; 0]);
}
