//! How the command line finds a node, and what it does when that one is down or the port is another.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Output};

use rustix::process::Signal;

use crate::exports::moments::relayed;
use crate::harness::{Cluster, TORC, done, err, torc_with};

fn torc_at(variables: &[(&str, &str)], words: &[&str]) -> Output {
    let mut command = Command::new(TORC);
    command.env_clear().envs(variables.iter().copied()).args(words);
    command.output().expect("torc starts")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_is_dead_or_frozen_is_passed_over_also_in_the_midst_of_an_export() {
    let cluster = Cluster::with_quick_syncs();
    let rows = String::from_iter((0..3_000).map(|at| format!("k{at},v\n")));
    done(&torc_with(
        &cluster,
        0,
        &["load", "strong", "-", "--columns", "key,value"],
        rows.as_bytes(),
    ));
    let both = format!("{}, {}", cluster[0].http_address(), cluster[1].http_address());
    let variables = [("TORC_ADDR", both.as_str())];

    cluster[0].signal(Signal::STOP);
    let put = torc_at(
        &variables,
        &["put", "default", "k", "v", "--blind", "--timeout-ms", "30000"],
    );
    cluster[0].signal(Signal::CONT);
    done(&put);
    assert_eq!(
        done(&torc_with(&cluster, 1, &["get", "default", "k"], b"")),
        "v",
        "it was written once"
    );

    let export = relayed(&cluster, &["export", "strong"], |part| {
        if part == 4 {
            cluster[0].signal(Signal::KILL);
        }
    });
    assert!(
        export.status.success() && err(&export).contains("going on with"),
        "{export:?}"
    );
    assert_eq!(done(&export).lines().count(), 3_000);

    let status = done(&torc_at(&variables, &["cluster", "status"]));
    let row = status.lines().find(|line| line.starts_with(" n1 ")).expect("its row");
    assert!(!row.contains("alive"), "{status}");
}

#[test]
fn a_write_whose_outcome_is_unknown_goes_to_no_other_node() {
    let cluster = Cluster::of_one();
    let dying = TcpListener::bind("127.0.0.1:0").expect("a port");
    let both = format!(
        "{},{}",
        dying.local_addr().expect("an address"),
        cluster[0].http_address()
    );
    let buckets = cluster[0].get("/v1/buckets/redis").text();
    std::thread::spawn(move || {
        for mut stream in dying.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = String::from_iter(lines.take_while(|line| !line.is_empty()));
            if head.starts_with("GET /healthz") {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
            } else if head.starts_with("GET /v1/buckets/redis") {
                let length = buckets.len();
                let _ = write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{buckets}"
                );
            }
        }
    });
    let put = torc_at(&[], &["--addr", &both, "put", "default", "k", "v", "--blind"]);
    assert_eq!(put.status.code(), Some(3), "{put:?}");
    let file = cluster.dir.path().join("rows.csv");
    std::fs::write(&file, "key,value\nk,v\n").expect("writable");
    let load = torc_at(&[], &["--addr", &both, "load", "redis", file.to_str().expect("text")]);
    assert_eq!(load.status.code(), Some(3), "{load:?}");
    let get = torc_at(&[], &["--addr", &both, "get", "default", "k"]);
    assert!(err(&get).contains("not_found"), "a read goes on: {get:?}");
}

#[test]
fn another_port_of_the_node_is_named_and_torc_config_finds_the_right_one() {
    let cluster = Cluster::of_one();
    let node = &cluster[0];
    let http = cluster[0].http_address();
    let base_port = http
        .rsplit_once(':')
        .and_then(|parts| parts.1.parse::<u16>().ok())
        .expect("a port")
        - 2;
    for (address, name) in [
        (node.resp_address(), "Redis port"),
        (node.peer_address(), "peer port"),
        (format!("127.0.0.1:{base_port}"), "base port"),
    ] {
        let told = err(&torc_at(&[("TORC_ADDR", &address)], &["status"]));
        assert!(
            told.contains(name) && told.contains(&format!("--addr {http}")),
            "{told}"
        );
    }
    let home = cluster.dir.path().to_str().expect("text");
    std::fs::write(cluster.dir.path().join("own.toml"), format!("base_port = {base_port}")).expect("writable");
    let variables = [("HOME", home), ("TORC_CONFIG", "~/own.toml")];
    done(&torc_at(&variables, &["export", "--all=~/backup"]));
    assert!(cluster.dir.path().join("backup/settings.json").exists());
    done(&torc_at(&variables, &["import", "--all=~/backup"]));
}
