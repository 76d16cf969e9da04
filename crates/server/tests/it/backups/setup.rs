//! `torc setup` with the flags of backups, below a root directory or in namespaces of the test's own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

use super::mock::{CREDENTIALS, S3};
use super::*;
use crate::harness::{PortBlock, TORC, write_secret};
use crate::setup::{MACHINE, on_own_machine};

fn setup(dir: &Path, words: &str) -> Output {
    let mut command = Command::new(TORC);
    command.arg("setup").args(words.split(' ')).current_dir(dir).env_clear();
    command.stdin(Stdio::null()).output().expect("torc starts")
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).expect("a file")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn one_command_makes_a_node_whose_encrypted_backups_begin_by_themselves() {
    let port_block = PortBlock::take();
    let dir = Target::new();
    let s3 = S3::start();
    let dir = dir.0.path();
    let port = port_block.base_port();
    write_secret(&dir.join("credentials"), CREDENTIALS);
    fs::write(dir.join("ca.pem"), &s3.ca).expect("written");
    let flags = format!(
        "--name a --base-port {port} --backup-to s3://backups/torc --backup-endpoint https://127.0.0.1:{} \
         --backup-region here --backup-credentials-file credentials --backup-ca-file ca.pem --backup-key-file key",
        s3.port
    );
    let told = done(&setup(dir, &format!("--root a {flags}")));
    assert_has(&told, "every 6 hours, and none is ever deleted");
    assert!(told.contains("Copy it to the other nodes") && !told.contains(read(dir.join("key")).trim()));
    assert_has(&done(&setup(dir, &format!("--root a {flags}"))), "All files are there");
    assert_has(
        &done(&setup(dir, &format!("--root b {flags}"))),
        "which all nodes must share",
    );
    assert_eq!(read(dir.join("b/etc/torc/backup.key")), read(dir.join("key")));
    for file in ["key", "a/etc/torc/backup.key", "a/etc/torc/s3"] {
        assert_eq!(
            dir.join(file).metadata().expect("a file").permissions().mode() & 0o777,
            0o600
        );
    }
    (["credentials", "ca.pem", "key"].iter()).for_each(|file| fs::remove_file(dir.join(file)).expect("our file"));

    let mut node = Node::new("a", port, dir);
    node.config = dir.join("a/etc/torc/torc.toml");
    node.start();
    eventually("a backup is verified", SOON, || !s3.keys(".verified").is_empty());
    let manifest = s3.keys(".manifest").remove(0);
    assert!(s3.state().objects[&manifest].0.starts_with(b"TORCBAK\x01\x01"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_machine_that_is_set_up_keeps_its_comments_its_settings_and_its_key() {
    let dir = Target::new();
    let dir = dir.0.path();
    let config = dir.join("r/etc/torc/torc.toml");
    let key = dir.join("r/etc/torc/backup.key");
    done(&setup(dir, "--root r --name a"));
    let before = format!(
        "{}\n# Ours.\n[backup]\nto = '/old' # NFS\n\n[limits]\n# Later.\n",
        read(&config)
    );
    fs::write(&config, &before).expect("written");
    let told = done(&setup(
        dir,
        "--root r --backup-to /mnt/backups/ --backup-key-file /etc/torc/backup.key",
    ));
    assert!(
        told.contains("none is ever deleted") && told.contains("with a restart"),
        "{told}"
    );
    let folder = dir.join("r/mnt/backups");
    let section = format!("to = {folder:?} # NFS\nevery_hours = 6\nkey_file = {key:?}\n");
    assert_eq!(read(&config), before.replace("to = '/old' # NFS\n", &section));
    assert_eq!(config.metadata().expect("a file").permissions().mode() & 0o777, 0o640);
    let drop_in = dir.join("r/etc/systemd/system/torc.service.d/backup-folder.conf");
    assert_has(&read(&drop_in), &format!("ReadWritePaths=-{}\n", folder.display()));
    done(&setup(dir, "--root r --backup-to /mnt/other"));
    assert_has(&read(&drop_in), "/mnt/other\n");

    let old = read(&key);
    let new = "a new key, of enough letters\n";
    write_secret(&dir.join("new"), new);
    assert_has(&err(&setup(dir, "--root r --backup-key-file new")), "has another key");
    done(&setup(dir, "--root r --backup-key-file missing"));
    assert_eq!(read(&key), old);
    write_secret(&dir.join("new"), &format!("{new}{old}"));
    done(&setup(dir, "--root r --backup-key-file new"));
    assert_eq!(read(&key), format!("{new}{old}"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_mistake_in_the_flags_of_backups_is_named_before_anything_is_made() {
    let dir = Target::new();
    let secret = "0123456789abcdef".repeat(4);
    let dir = dir.0.path();
    fs::write(dir.join("short"), "hunter2\n").expect("written");
    for (flags, told) in [
        ("key-file key", "give --backup-to"),
        ("to s3://b", "S3 needs --backup-credentials-file"),
        ("to s3://b --backup-credentials-file short", "line 1 has no `=`"),
        (
            "to s3://b --backup-credentials role --backup-ca-file short",
            "BEGIN CERTIFICATE",
        ),
        ("to s3://b --backup-credentials role --backup-endpoint host", "no URL"),
        (
            "to s3://b --backup-credentials role --backup-credentials-file s3",
            "either",
        ),
        ("to ftp://ana:hunter2@host --backup-credentials role", "names no target"),
        ("to /b --backup-region here", "the target is a folder"),
        ("to short", "is a file"),
        ("to /var/lib/torc/store/log/b", "a rebuild of the node moves away"),
        ("to /dev/torc-has-no-such-folder", "the unit hides"),
        ("to /b --backup-key-file key --backup-every-hours 9000", "0 to 8760"),
        ("to /b --backup-key-file short", "fewer than 16"),
        (&format!("to /b --backup-key-file {secret}"), "not the secret itself"),
    ] {
        let refused = setup(dir, &format!("--root r --name a --backup-{flags}"));
        let said = err(&refused);
        assert_eq!(refused.status.code(), Some(1), "{flags}: {said}");
        assert!(
            said.contains(told) && !said.contains("hunter2") && !said.contains(&secret),
            "{flags}: {said}"
        );
        assert_eq!(fs::read_dir(dir).expect("a folder").count(), 1, "{flags}");
    }
}

const ADD_BACKUPS: &str = r#"
torc setup --name n1
torc backup key /etc/torc/own.key
mkdir /run/private
torc backup key /run/private/key
mkdir /var/lib/unmounted
torc setup --backup-to /var/lib/unmounted/torc 2>&1 && exit 1
torc setup --backup-to /var/lib/backups --backup-key-file /run/private/key || { cat /run/log; exit 1; }
torc setup --backup-to /var/lib/backups --backup-key-file /run/private/key
for _ in $(seq 300); do torc backup verify --config /etc/torc/torc.toml 2> /dev/null && break; sleep 0.2; done
stat -c "%n %a %u:%g" /etc/torc/* /var/lib/backups
cat /run/calls
"#;

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn on_a_running_machine_one_command_restarts_the_node_once_and_its_account_can_back_up() {
    let Some(told) = on_own_machine(&format!("{MACHINE}{ADD_BACKUPS}")) else {
        return;
    };
    for words in [
        "It belongs to the account torc",
        "own.key 600 990:991",
        "nothing is mounted there",
        "The service can't read it there",
        "backup.key 600 990:991",
        "torc.toml 640 0:991",
        "/var/lib/backups 700 990:991",
        "systemctl restart torc",
        "All files are there",
        "is sound",
    ] {
        assert_eq!(told.matches(words).count(), 1, "{words}:\n{told}");
    }
}

/// The other two nodes are started by hand.
const ADD_BACKUPS_IN_A_CLUSTER: &str = r#"
all=127.0.0.1:7001,127.0.0.1:7011,127.0.0.1:7021
other() {
    torc serve --name "n$1" --dir "/run/n$1" --base-port "70${1}0" --join $all --token-file /etc/torc/token \
        2> "/run/n$1.log" &
}
settle() { for _ in $(seq 100); do torc cluster wait > /dev/null 2>&1 && break; sleep 0.2; done; }
torc token new /etc/token
torc setup --name n0 --join $all --token-file /etc/token --no-start
other 1
other 2
torc setup
settle
kill -9 $!
while torc cluster may-stop n0 > /dev/null 2>&1; do sleep 0.2; done
torc setup --backup-to /var/lib/backups --backup-every-hours 0
echo "restarts while one is down: $(grep -c restart /run/calls)"
other 2
settle
torc cluster may-stop n0 --timeout 60
torc setup --backup-to /var/lib/backups --backup-every-hours 0
echo "restarts in the end: $(grep -c restart /run/calls)"
"#;

#[test]
#[ignore = "needs root, and an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_its_cluster_needs_is_restarted_only_when_the_command_is_repeated_later() {
    let Some(told) = on_own_machine(&format!("{MACHINE}{ADD_BACKUPS_IN_A_CLUSTER}")) else {
        return;
    };
    for words in ["which it can't have now", "while one is down: 0", "in the end: 1"] {
        assert_has(&told, words);
    }
}
