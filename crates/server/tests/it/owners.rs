//! Root runs a node on the directory of a service's account. Only root can set that up, so others skip these tests.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::harness::{Cluster, Settings, TOKEN, TORC, done, err, torc};

const SERVICE: u32 = 65_534;

/// One node that has not started, with an empty directory of the service's account.
fn of_service() -> Option<Cluster> {
    if !rustix::process::geteuid().is_root() {
        crate::harness::not_run("it needs root");
        return None;
    }
    let cluster = Cluster::configure(&Settings {
        nodes: 1,
        top: "log = \"file\"",
        below: &std::env::temp_dir(),
        ..Settings::default()
    });
    std::fs::set_permissions(cluster.dir.path(), PermissionsExt::from_mode(0o755)).expect("our own");
    std::fs::create_dir_all(&cluster[0].dir).expect("made");
    chown(&cluster[0].dir, Some(SERVICE), Some(SERVICE)).expect("root may");
    Some(cluster)
}

fn files_of_others(path: &Path) -> Vec<PathBuf> {
    let is_foreign = path
        .symlink_metadata()
        .is_ok_and(|file| (file.uid(), file.gid()) != (SERVICE, SERVICE));
    let below = path.read_dir().into_iter().flatten().flatten();
    let below = below.flat_map(|entry| files_of_others(&entry.path()));
    below.chain(is_foreign.then(|| path.to_owned())).collect()
}

/// Runs `torc serve` as the service. Its standard input is empty, so a node that starts stops again at once.
fn serve(cluster: &Cluster, flags: &[&str]) -> Output {
    // The service may have no way to the build's folder.
    let program = cluster.dir.path().join("torc");
    if !program.exists() {
        done(&Command::new("cp").arg(TORC).arg(&program).output().expect("cp starts"));
    }
    let mut command = Command::new(program);
    command.args(["serve", "--exit-with-parent", "--config"]);
    command.arg(&cluster[0].config).args(flags).uid(SERVICE).gid(SERVICE);
    command.output().expect("torc starts")
}

/// One run under sudo left files of root, and the service could not start again.
#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn what_root_creates_belongs_to_the_service_and_root_still_reads_its_own_token() {
    let Some(mut cluster) = of_service() else { return };
    cluster[0].give_token(TOKEN);
    for flags in [&[][..], &["--rebuild=salvage"]] {
        cluster[0].start_with(flags);
        let socket = cluster[0].admin_socket();
        cluster[0].await_ready();
        let mut put = Command::new(TORC);
        put.args([
            "put",
            "default",
            "k",
            "v",
            "--addr",
            &format!("unix:{}", socket.display()),
        ]);
        done(&put.output().expect("torc starts"));
        assert_eq!(files_of_others(&cluster[0].dir), [] as [PathBuf; 0]);
        cluster[0].stop();
        assert_eq!(files_of_others(&cluster[0].dir), [] as [PathBuf; 0]);
    }
    let told = err(&serve(&cluster, &[]));
    assert!(
        told.contains("belongs to root") && told.contains("sudo chown 65534 "),
        "{told}"
    );
}

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_service_that_meets_a_file_of_root_names_it_and_the_remedy() {
    let Some(mut cluster) = of_service() else { return };
    cluster.start_all();
    done(&torc(&cluster, &["put", "default", "k", "v"]));
    cluster.stop_all();
    let dir = &cluster[0].dir;
    for name in [
        "lock",
        "log",
        "identity",
        "store",
        "store/log",
        "store/tables/records/current",
    ] {
        let path = dir.join(name);
        chown(&path, Some(0), Some(0)).expect("root may");
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o700)).expect("root may");
        for flags in [&[][..], &["--check"], &["--rebuild"]] {
            let refused = serve(&cluster, flags);
            let told = err(&refused);
            assert_eq!(refused.status.code(), Some(1), "{name} {flags:?}: {told}");
            assert!(told.contains(&format!("{} belongs to root", path.display())), "{told}");
            assert!(
                told.contains(&format!("chown -R 65534:65534 {}", dir.display())),
                "{told}"
            );
        }
        chown(&path, Some(SERVICE), Some(SERVICE)).expect("root may");
    }
    // The operator's own files there are no obstacle.
    crate::harness::write_secret(&dir.join("notes"), "of root");
    done(&serve(&cluster, &["--check"]));
    done(&serve(&cluster, &[]));
    assert!(!dir.join("damaged-1").exists());
}

/// Root created a file for the service wherever a link of the service pointed, and gave a new directory to whoever
/// owned the folder above it.
#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn a_run_as_root_gives_the_service_nothing_beyond_its_directory() {
    let Some(mut cluster) = of_service() else { return };
    let own = cluster[0].dir.clone();
    let outside = cluster.dir.path().join("outside");
    std::os::unix::fs::symlink(&outside, own.join("log")).expect("linked");
    cluster[0].start();
    assert!(!cluster[0].await_end().success() && !outside.exists());

    let new = own.join("new");
    cluster[0].start_with(&["--dir", new.to_str().expect("text")]);
    cluster[0].await_ready();
    assert_eq!(new.join("identity").metadata().expect("made").uid(), 0);
}
