//! `torc setup`, `torc token`, and the manuals. No test touches this machine's files: each has a root directory of its
//! own, or namespaces of its own with stand-ins for the system's tools.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{Node, PortBlock, TORC, done, err, usual_disk};

const TOKEN: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
const JOIN: &str = "127.0.0.1:7001,127.0.0.1:7011";

fn folder() -> TempDir {
    tempfile::tempdir_in(usual_disk()).expect("a directory")
}

fn torc(dir: &Path, words: &str) -> Output {
    let mut command = Command::new(TORC);
    command.args(words.split(' ')).current_dir(dir).env_clear();
    command.stdin(Stdio::null()).output().expect("torc starts")
}

fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).expect("a file")
}

fn mode(path: impl AsRef<Path>) -> u32 {
    std::fs::metadata(path).expect("a file").permissions().mode() & 0o777
}

/// All that is below a directory, with the time of its last change.
fn tree(dir: &Path) -> BTreeMap<PathBuf, std::time::SystemTime> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        found.extend(tree(&entry.path()));
        found.insert(
            entry.path(),
            entry.metadata().and_then(|it| it.modified()).expect("a time"),
        );
    }
    found
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_token_is_private_and_never_overwritten() {
    let dir = folder();
    let file = dir.path().join("token");
    let dir = dir.path();
    let told = done(&torc(dir, "token new token"));
    let token = read(&file);
    assert!(token.trim().len() == 64 && !told.contains(token.trim()), "{told}");
    assert_eq!(mode(&file), 0o600);
    assert_eq!(torc(dir, "token new token").status.code(), Some(1));
    done(&torc(dir, "token new --if-missing token"));
    assert_eq!(read(&file), token);
    std::fs::write(&file, "").expect("written");
    assert!(err(&torc(dir, "token new --if-missing token")).contains("empty"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn completions_and_man_pages_know_the_commands() {
    let dir = folder();
    for shell in ["bash", "zsh", "fish"] {
        assert!(
            done(&torc(dir.path(), &format!("completions {shell}"))).contains("save-profile"),
            "{shell}"
        );
    }
    done(&torc(dir.path(), "manpages man"));
    for page in ["torc.1", "torc-setup.1", "torc-user-key-add.1"] {
        assert!(
            read(dir.path().join("man").join(page)).contains(".SH OPTIONS"),
            "{page}"
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn nodes_that_were_set_up_with_one_token_found_a_secured_cluster() {
    let port_block = PortBlock::take();
    let dir = folder();
    let dir = dir.path();
    let ports = [port_block.base_port(), port_block.base_port() + 10];
    let join = format!("127.0.0.1:{},127.0.0.1:{}", ports[0] + 1, ports[1] + 1);
    let mut nodes = Vec::new();
    for (name, port, token) in [
        ("a", ports[0], "--new-token"),
        ("b", ports[1], "--token-file a/etc/torc/token"),
    ] {
        let words = format!("setup --root {name} --name {name} --base-port {port} --join {join} {token}");
        let told = done(&torc(dir, &words));
        let root = dir.join(name);
        assert!(
            !told.contains(read(root.join("etc/torc/token")).trim()),
            "a pipe got the token"
        );
        assert_eq!(
            ["etc/torc/token", "etc/torc/torc.toml", "var/lib/torc"].map(|path| mode(root.join(path))),
            [0o600, 0o640, 0o700]
        );
        let mut node = Node::new(name, port, dir);
        node.config = root.join("etc/torc/torc.toml");
        let start = format!(" serve --config {}\n", node.config.display());
        assert!(
            told.contains(&start) && read(root.join("etc/systemd/system/torc.service")).contains(&start),
            "{told}"
        );

        let before = tree(&root);
        done(&torc(dir, &words));
        let refused = torc(dir, &format!("{words} --rack other"));
        assert!(err(&refused).contains("does not say `rack = \"other\"`"), "{refused:?}");
        assert_eq!(tree(&root), before);
        node.start();
        nodes.push(node);
    }
    nodes.iter_mut().for_each(Node::await_ready);
    assert_eq!(nodes[0].get("/v1/buckets").status, 401);
    let mut show = Command::new(TORC);
    show.args(["bucket", "show", "redis", "--json"])
        .env_clear()
        .env("TORC_CONFIG", &nodes[1].config);
    let bucket: Value = serde_json::from_str(&done(&show.output().expect("torc starts"))).expect("JSON");
    assert_eq!(bucket["mode"], "consistent");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_mistake_is_named_before_anything_is_made() {
    let dir = folder();
    std::fs::write(dir.path().join("short"), "hunter2\n").expect("written");
    std::fs::write(dir.path().join("token"), TOKEN).expect("written");
    for (flags, told) in [
        (format!("--join {JOIN}"), "--token-file"),
        (format!("--join {JOIN} --token-file short"), "line 1 is no token"),
        (format!("--token-file {TOKEN}"), "not the secret itself"),
        ("--token-file missing".into(), "missing"),
        ("--password-file short".into(), "fewer than 16"),
        ("--join 10.0.0.1 --new-token".into(), "HOST:PORT"),
        ("--join 10.0.0.1:7001 --new-token".into(), "give --host"),
        ("--name a/b".into(), "no node name"),
        ("--dir /var/tmp/data".into(), "the unit hides"),
        ("--dir /srv/../var/tmp/data".into(), "the unit hides"),
        ("--etcd-client-ca-file short".into(), "BEGIN CERTIFICATE"),
        (
            "--token-file token --password-file token".into(),
            "a password of its own",
        ),
        ("--nodes 2 --etcd-ports 7012=k8s".into(), "both listen on port 7012"),
        ("--rebuild".into(), "only for `torc serve`"),
    ] {
        let name = if flags.contains("--name") { "" } else { " --name n1" };
        let refused = torc(dir.path(), &format!("setup --root root {flags}{name}"));
        let said = err(&refused);
        assert_eq!(refused.status.code(), Some(1), "{flags}: {said}");
        assert!(
            said.contains(told) && !said.contains("hunter2") && !said.contains(TOKEN),
            "{flags}: {said}"
        );
        assert!(!dir.path().join("root").exists(), "{flags}");
    }
}

/// Release 0.4.0 accepted these, and the operator can provide them before the first start.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_is_not_started_may_lack_a_file_and_a_privilege() {
    let dir = folder();
    let words = "setup --root root --etcd-ports 379=k8s --etcd-client-ca-file later.pem";
    let warned = torc(dir.path(), words);
    let said = err(&warned);
    assert!(warned.status.success(), "{said}");
    assert!(said.contains("later.pem is missing"), "{said}");
    assert!(said.contains("only root may listen on port 379"), "{said}");
    assert!(read(dir.path().join("root/etc/torc/torc.toml")).contains("later.pem"));
}

/// The unit hides /home, and a node does not start without a file that its configuration names.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_configuration_is_written_that_needs_a_home_folder() {
    let dir = folder();
    let root = dir.path();
    let home = dir.path().join("home");
    std::fs::create_dir(&home).expect("made");
    std::os::unix::fs::symlink(&home, root.join("link")).expect("linked");
    assert!(err(&torc(root, "setup --root . --dir /link/data")).contains("the unit hides"));

    let authority = rcgen::generate_simple_self_signed(["clients".to_owned()]).expect("a certificate");
    let encoded = BASE64_STANDARD.encode(authority.cert.der());
    let pem = format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n");
    std::fs::write(home.join("ca.crt"), pem).expect("written");
    let words = "setup --root . --etcd-ports 2379=k8s --etcd-client-ca-file home/ca.crt";
    // Under another root, the file is in no home folder.
    done(&torc(root, &words.replace("--root .", "--root other")));
    assert!(read(root.join("other/etc/torc/torc.toml")).contains("home/ca.crt"));
    assert!(done(&torc(root, words)).contains("uses a copy"));
    assert!(done(&torc(root, words)).contains("All files are there"));
    std::fs::rename(home.join("ca.crt"), home.join("moved.crt")).expect("moved");
    done(&torc(root, "serve --check --config etc/torc/torc.toml"));

    let config = root.join("etc/torc/torc.toml");
    let written = read(&config);
    std::fs::write(root.join("etc/empty.crt"), "").expect("written");
    for (file, told) in [("link/moved.crt", "the unit hides"), ("etc/empty.crt", "empty.crt")] {
        std::fs::write(&config, written.replace("etc/torc/etcd-client-ca.pem", file)).expect("written");
        let before = tree(root);
        for flags in ["--nodes 2", "--backup-to /srv/torc-backups"] {
            let refused = torc(root, &format!("setup --root . {flags}"));
            assert!(err(&refused).contains(told), "{refused:?}");
        }
        assert_eq!(tree(root), before);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn another_data_directory_is_opened_to_the_packaged_unit() {
    let dir = folder();
    let root = dir.path().join("root");
    std::fs::create_dir_all(root.join("usr/lib/systemd/system")).expect("made");
    std::fs::write(root.join("usr/lib/systemd/system/torc.service"), "").expect("written");
    done(&torc(dir.path(), "setup --root root --dir /srv/data"));
    let drop_in = read(root.join("etc/systemd/system/torc.service.d/data-directory.conf"));
    assert!(
        drop_in.contains(&format!("ReadWritePaths={}/srv/data\n", root.display())),
        "{drop_in}"
    );
    assert!(!root.join("etc/systemd/system/torc.service").exists());
    assert!(read(root.join("etc/torc/torc.toml")).contains("var/lib/torc/admin.sock"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_with_another_data_directory_starts_by_hand_and_gets_no_new_token_once_it_has_data() {
    let port_block = PortBlock::take();
    let dir = folder();
    let dir = dir.path();
    let port = port_block.base_port();
    let words = format!("setup --root root --name a --base-port {port} --dir /srv/data");
    done(&torc(dir, &words));
    let mut node = Node::new("a", port, dir);
    node.config = dir.join("root/etc/torc/torc.toml");
    node.start();
    node.await_ready();
    done(&torc(dir, "--addr unix:root/var/lib/torc/admin.sock status"));
    node.stop();

    let token = dir.join("root/etc/torc/token");
    std::fs::rename(&token, dir.join("kept")).expect("moved");
    for flag in ["", " --new-token"] {
        let refused = torc(dir, &format!("{words}{flag}"));
        assert!(err(&refused).contains("no new token") && !token.exists(), "{refused:?}");
    }
    done(&torc(dir, &format!("{words} --token-file kept")));
    assert_eq!(read(token), read(dir.join("kept")));
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn on_a_terminal_the_first_node_shows_the_token_and_the_next_takes_it_without_echo() {
    let dir = folder();
    let on_terminal = |flags: &str| {
        let mut script = Command::new("script");
        script.args([
            "-qec",
            &format!("'{TORC}' setup --name n1 --join {JOIN} {flags}"),
            "/dev/null",
        ]);
        script
            .current_dir(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
    };
    let Ok(mut first) = on_terminal("--root a --new-token") else {
        return crate::harness::not_run("script(1) is not installed");
    };
    let _keyboard = first.stdin.take();
    let shown = done(&first.wait_with_output().expect("a child of ours"));
    let token = read(dir.path().join("a/etc/torc/token"));
    assert!(shown.contains(token.trim()), "{shown}");

    let mut next = on_terminal("--root b").expect("script starts");
    let mut screen = BufReader::new(next.stdout.take().expect("a pipe"));
    let mut shown = Vec::new();
    screen.read_until(b':', &mut shown).expect("a prompt");
    let mut keyboard = next.stdin.take().expect("a pipe");
    write!(keyboard, " {token}").expect("typed");
    screen.read_to_end(&mut shown).expect("the rest");
    let shown = String::from_utf8_lossy(&shown);
    assert!(
        next.wait().expect("a child of ours").success() && !shown.contains(token.trim()),
        "{shown}"
    );
    assert_eq!(read(dir.path().join("b/etc/torc/token")), token);
}

/// A machine with empty folders, its own loopback, and tools that act as the real ones do. `$1` is torc.
pub const MACHINE: &str = r#"
set -eu
ip link set lo up
for folder in /etc /run /var/lib /usr/local /usr/lib/systemd; do
    [ ! -d "$folder" ] || mount -t tmpfs -o mode=755 tmpfs "$folder"
done
mkdir -p /run/systemd/system /run/tools
cp "$1" /run/tools/torc
cd /run/tools
tool() { printf '#!/bin/sh\n%s\n' "$2" > "$1"; chmod 755 "$1"; }
tool getent 'grep "^$2:" "/run/$1"'
tool groupadd 'echo torc:x:991: >> /run/group'
tool useradd 'echo torc:x:990:991::/var/lib/torc:/usr/sbin/nologin >> /run/passwd'
tool systemctl 'echo "systemctl $*" >> /run/calls
if [ "$1" = restart ]; then
    kill "$(cat /run/pid)"
    while grep -qs "^State:.[^Z]" /proc/"$(cat /run/pid)"/task/*/status; do sleep 0.1; done
    rm /run/log
fi
if [ "${1#re}" = start ] && [ ! -e /run/log ]; then
    setpriv --reuid 990 --regid 991 --clear-groups $(sed -n "s/^ExecStart=//p" /etc/systemd/system/torc.service) \
        > /run/log 2>&1 &
    echo $! > /run/pid
fi'
export PATH="/run/tools:$PATH"
umask 077
"#;

const FIRST_SETUP: &str = r#"
torc setup --name n1 || { cat /run/log; exit 1; }
torc setup --name n1
cat /run/calls /run/passwd
stat -c "%n %a %u:%g" /etc/torc/torc.toml
torc user create ana --grant admin --save-profile /run/ana.toml
torc --profile /run/ana.toml put default cart bread
echo "root reads $(torc get default cart)"
setpriv --reuid 992 --regid 992 --clear-groups torc get default cart 2>&1 || true
setpriv --reuid 992 --regid 992 --clear-groups torc --addr unix:/var/lib/torc/admin.sock status 2>&1 || true
"#;

/// What a script prints in namespaces of its own; `None` where the test can't have those.
pub fn on_own_machine(script: &str) -> Option<String> {
    let within = |script: &str| {
        let mut unshare = Command::new("unshare");
        unshare.args([
            "--mount",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
            "sh",
            "-c",
            script,
            "sh",
            TORC,
        ]);
        unshare
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .stdin(Stdio::null())
            .output()
    };
    if !within("ip link set lo up && command -v setpriv").is_ok_and(|tried| tried.status.success()) {
        crate::harness::not_run("it takes root, unshare(1), setpriv(1) and ip(8)");
        return None;
    }
    Some(done(&within(script).expect("unshare starts")))
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn on_a_fresh_machine_one_command_makes_a_node_at_which_root_needs_no_key() {
    let Some(told) = on_own_machine(&format!("{MACHINE}{FIRST_SETUP}")) else {
        return;
    };
    for (words, count) in [
        ("n1 is ready", 2),
        ("torc:x:990", 1),
        ("torc.toml 640 0:991", 1),
        ("systemctl enable torc", 2),
        ("All files are there", 1),
        ("root reads bread", 1),
        ("torc: unauthenticated", 1),
        ("is only for root and the node's account", 1),
    ] {
        assert_eq!(told.matches(words).count(), count, "{words}:\n{told}");
    }
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn no_node_is_started_that_lacks_a_file_or_a_privilege() {
    let script = "
torc setup --name n1 --etcd-ports 379=k8s 2>&1 && exit 1
torc setup --name n1 --etcd-client-ca-file /etc/torc/etcd-client-ca.pem 2>&1 && exit 1
test ! -e /etc/torc/torc.toml
torc setup --name n1 --etcd-client-ca-file /etc/torc/etcd-client-ca.pem --no-start 2>&1
";
    let Some(told) = on_own_machine(&format!("{MACHINE}{script}")) else {
        return;
    };
    for words in [
        "service: only root may listen on port 379",
        "service: /etc/torc/etcd-client-ca.pem is missing",
        "service yet: /etc/torc/etcd-client-ca.pem is missing",
    ] {
        assert!(told.contains(words), "{words}:\n{told}");
    }
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_folder_that_only_root_may_enter_is_refused() {
    let script = "
mkdir /var/lib/closed
torc setup --name n1 --no-start --dir /var/lib/closed/data 2>&1 && exit 1
mkdir /etc/torc
torc setup --name n1 --no-start 2>&1 && exit 1
chmod 755 /etc/torc /var/lib/closed
torc setup --name n1 --no-start --dir /var/lib/closed/data
";
    let Some(told) = on_own_machine(&format!("{MACHINE}{script}")) else {
        return;
    };
    for folder in ["/var/lib/closed", "/etc/torc"] {
        assert!(told.contains(&format!("may not use {folder};")), "{told}");
    }
}
