//! What a newcomer meets first: the examples of the help, the names of files, and a mistyped address.

use std::process::{Command, Output};

use flate2::read::GzDecoder;

use crate::harness::{Cluster, Settings, TORC, done, err};

/// Runs `torc` in the cluster's directory.
fn run(cluster: &Cluster, words: &str) -> Output {
    let mut command = Command::new(TORC);
    command.env_clear().env("TORC_ADDR", cluster[0].http_address());
    command.args(words.split_whitespace()).current_dir(cluster.dir.path());
    command.output().expect("torc starts")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_examples_of_the_help_work_twice() {
    let cluster = Cluster::of_one();
    let help = done(&run(&cluster, "--help"));
    let (_, examples) = help.split_once("\nExamples:\n  torc dev ").expect("examples");
    for _ in 0..2 {
        for line in examples.lines().skip(1) {
            let (command, _) = line.split_once('#').expect("a comment");
            done(&run(&cluster, command.strip_prefix("  torc ").expect("a command")));
        }
    }
    assert_eq!(done(&run(&cluster, "get default greeting")), "hello");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_name_in_gz_gets_gzip_and_an_import_goes_by_the_content() {
    let cluster = Cluster::of_one();
    let unpacked = |name: &str| {
        let file = std::fs::File::open(cluster.dir.path().join(name)).expect("a file");
        std::io::read_to_string(GzDecoder::new(file)).expect("gzip")
    };
    done(&run(&cluster, "export default -o empty.GZ"));
    assert_eq!(unpacked("empty.GZ"), done(&run(&cluster, "export default")));

    done(&run(&cluster, "put strong k v"));
    done(&run(&cluster, "export strong -o packed.gz"));
    std::fs::write(cluster.dir.path().join("plain.gz"), unpacked("packed.gz")).expect("written");
    assert!(err(&run(&cluster, "export strong -o plain.zst")).contains("plain.zst gets plain text"));
    assert!(done(&run(&cluster, "export strong -o plain.xz --json")).contains("plain.xz gets plain text"));
    assert!(err(&run(&cluster, "export --all all.tar.gz")).contains("all.tar.gz is a directory of plain files"));
    for name in ["packed.gz", "plain.gz", "plain.zst"] {
        done(&run(&cluster, "delete strong k"));
        done(&run(&cluster, &format!("import strong {name}")));
        assert_eq!(done(&run(&cluster, "get strong k")), "v");
    }
    if cfg!(target_os = "linux") {
        done(&run(&cluster, "bench -c 1 -n 10 --warm-up 0 --svg plot.svg.gz"));
        assert!(unpacked("plot.svg.gz").ends_with("</svg>\n"));
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn only_a_development_build_says_that_it_is_no_measure_of_speed() {
    let mut cluster = Cluster::of_one();
    let notices = |text: String| text.matches("no measure of speed").count();
    let expected = usize::from(cfg!(debug_assertions));
    if cfg!(target_os = "linux") {
        assert_eq!(notices(err(&run(&cluster, "bench -c 1 -n 10 --warm-up 0"))), expected);
    }
    cluster[0].stop();
    assert_eq!(notices(cluster[0].log()), expected);
}

/// The waits end before the first periodic line is due, which is after five seconds.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn commands_that_wait_name_a_missing_socket_at_once() {
    let cluster = Cluster::configure(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    for words in [
        "cluster wait --timeout",
        "cluster may-stop n1 --timeout",
        "lock acquire a --wait",
    ] {
        let told = err(&run(&cluster, &format!("{words} 3 --addr unix:missing.sock")));
        let first = told.lines().next().unwrap_or_default();
        assert!(
            first.starts_with("waiting: ") && first.contains("missing.sock"),
            "{words}: {told}"
        );
        assert!(told.contains("\ntorc: unreachable: "), "{words}: {told}");
    }
}
