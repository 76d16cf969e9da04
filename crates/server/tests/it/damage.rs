//! Flipped bits in the files of a stopped node: found, told, repaired from the others, never served, never spread.

mod at_all_nodes;
mod lost_keys;

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use torc_frontends::findings::table;

use crate::harness::{Cluster, TORC, eventually, torc, torc_with};
use crate::health::{come, come_in_time};

const COUNT: usize = 1_500;
const CONSISTENT_COUNT: usize = 50;
const REPAIR_TIME_MAX: Duration = Duration::from_secs(60);

fn value(at: usize) -> Vec<u8> {
    // Not compressible, so that a flipped bit hits a value; every tenth in a blob file.
    let length = if at.is_multiple_of(10) { 8_000 } else { 2_000 };
    let mut value = format!("<value-{at:05}>").into_bytes();
    let mut random = at as u64 + 1;
    while value.len() < length {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        value.push((random >> 56) as u8);
    }
    value
}

/// Three nodes with values on all of them, in tables and in the log.
fn written() -> Cluster {
    let cluster = Cluster::of(3, "memory_max = \"32MiB\"");
    let mut http = cluster[0].http();
    for at in 0..COUNT {
        let target = format!("/v1/kv/default/k{at}?w=3");
        http.send("PUT", &target, &[], &value(at))
            .expect("an answer")
            .expect(204);
    }
    for at in 0..CONSISTENT_COUNT {
        let answer = http.send("PUT", &format!("/v1/kv/strong/k{at}"), &[], &value(at));
        answer.expect("an answer").expect(204);
    }
    // A table is written of each segment of the log that is full. One key fills it, so a rebuild has little filler to
    // copy.
    let filler = vec![0; 500_000];
    for _ in 0..140 {
        http.send("PUT", "/v1/kv/redis/filler?w=3", &[], &filler)
            .expect("an answer")
            .expect(204);
    }
    eventually("tables are written", REPAIR_TIME_MAX, || {
        (0..3).all(|node| metric(&cluster, node, "torc_store_flushes_total") >= 1.0)
    });
    cluster
}

/// Reads every key at one node, with answers of all replicas: each is right or refused, never absent or another.
fn read_all(cluster: &Cluster, node: usize) -> usize {
    let mut http = cluster[node].http();
    let mut right = 0;
    for at in 0..COUNT {
        let answer = http
            .send("GET", &format!("/v1/kv/default/k{at}?r=3"), &[], b"")
            .expect("an answer");
        match answer.status {
            200 => {
                assert_eq!(answer.body, value(at), "k{at}");
                right += 1;
            }
            503 | 504 => {}
            status => panic!("k{at} is answered with {status}: {}", answer.text()),
        }
    }
    right
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("readable") {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            files(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// The files of a node in whose path `part` stands.
fn files_with(dir: &Path, part: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    files(dir, &mut found);
    found.retain(|path| path.to_string_lossy().contains(part));
    found
}

fn newest_segment(dir: &Path) -> PathBuf {
    files_with(dir, "/store/log/0").into_iter().max().expect("a segment")
}

fn flip(path: &Path, at: usize) {
    let mut bytes = std::fs::read(path).expect("readable");
    bytes[at] ^= 0x04;
    std::fs::write(path, bytes).expect("writable");
}

fn metric(cluster: &Cluster, node: usize, name: &str) -> f64 {
    cluster[node].get("/metrics").expect(200).metric(name)
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn flipped_bits_in_tables_and_value_files_are_found_by_a_scrub_and_repaired_from_the_others() {
    let mut cluster = written();
    cluster[1].stop();
    let tables: Vec<PathBuf> = files_with(&cluster[1].dir, "/tables/")
        .into_iter()
        .filter(|path| std::fs::metadata(path).is_ok_and(|metadata| metadata.len() > 10_000))
        .collect();
    let mut values = files_with(&cluster[1].dir, "/long-values/");
    values.retain(|path| path.extension().is_none());
    assert!(!tables.is_empty() && !values.is_empty(), "nothing was flushed");
    flip(&tables[0], 5_000);
    flip(&values[0], 1_000);
    cluster[1].start();
    cluster[1].await_ready();
    // Never served: what the damaged node answers with the others is right or refused.
    read_all(&cluster, 1);
    let settings = torc_with(&cluster, 1, &["admin", "scrub", "--run"], b"");
    assert!(settings.status.success(), "{settings:?}");
    eventually("the scrub finds the damage", REPAIR_TIME_MAX, || {
        cluster[1].json("/v1/status")["scrub"]["damaged"].as_u64() > Some(0)
            || metric(&cluster, 1, "torc_discarded_files_total") > 0.0
    });
    eventually("all of it is repaired", REPAIR_TIME_MAX, || {
        let status = cluster[1].json("/v1/status");
        let is_whole = cluster[1].get("/readyz").status == 200;
        is_whole && status["scrub"]["running"] == false && status["scrub"]["damaged_now"] == 0
    });
    assert!(metric(&cluster, 1, "torc_discarded_files_total") >= 1.0);
    assert!(cluster[1].log().contains("is damaged"), "the log tells which file");
    assert_eq!(read_all(&cluster, 1), COUNT, "at r=3 the repaired replica answers too");
    // Never spread, and nothing comes back after a restart.
    cluster[1].stop();
    cluster[1].start();
    cluster[1].await_ready();
    assert_eq!(read_all(&cluster, 0), COUNT);
    let found = cluster[1].json("/v1/status")["scrub"]["ended_at"].clone();
    assert!(found.is_string(), "when the last pass ended is kept: {found}");
    let again = torc_with(&cluster, 1, &["admin", "scrub", "--run"], b"");
    assert!(again.status.success());
    eventually("another pass", REPAIR_TIME_MAX, || {
        metric(&cluster, 1, "torc_scrubs_total") >= 1.0
    });
    assert_eq!(cluster[1].json("/v1/status")["scrub"]["damaged"], 0);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_node_with_a_damaged_log_names_the_command_that_rebuilds_it_and_the_command_does() {
    let mut cluster = written();
    cluster[1].kill();
    let segment = newest_segment(&cluster[1].dir);
    flip(&segment, 40);
    let config = cluster[1].config.clone();
    let refused = Command::new(TORC)
        .args(["serve", "--config"])
        .arg(&config)
        .output()
        .expect("torc starts");
    assert!(!refused.status.success());
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(why.contains(".log") && why.contains("byte"), "it says where: {why}");
    assert!(why.contains("torc serve --rebuild"), "and what to do: {why}");
    cluster[1].start_with(&["--rebuild"]);
    cluster[1].await_ready();
    assert_eq!(read_all(&cluster, 1), COUNT);
    let aside = files_with(&cluster[1].dir, "/damaged-1/");
    assert!(
        aside.iter().any(|path| path.file_name() == segment.file_name()),
        "nothing is deleted: {aside:?}"
    );
    // The flag may stay: what can be opened is not set aside.
    cluster[1].stop();
    cluster[1].start_with(&["--rebuild"]);
    cluster[1].await_ready();
    assert!(files_with(&cluster[1].dir, "/damaged-2/").is_empty());
    assert_eq!(read_all(&cluster, 0), COUNT);
}

/// The crate that reads the list of tables ends in a panic on some of these bytes, and a panic would end the process.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_whose_list_of_tables_is_damaged_says_so_and_is_rebuilt_by_the_same_command() {
    let mut cluster = Cluster::of_three();
    let keys: Vec<String> = (0..20).map(|at| format!("/v1/kv/default/k{at}")).collect();
    for key in &keys {
        cluster[0].ask("PUT", &format!("{key}?w=3"), &[], b"v").expect(204);
    }
    cluster[1].stop();
    let lists = files_with(&cluster[1].dir, "/tables/records/v");
    for list in &lists {
        let length = std::fs::metadata(list).expect("there").len();
        std::fs::write(list, vec![0xa5; length as usize]).expect("writable");
    }
    assert!(!lists.is_empty());
    let refused = Command::new(TORC)
        .args(["serve", "--config"])
        .arg(&cluster[1].config)
        .output()
        .expect("torc starts");
    assert!(!refused.status.success());
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(why.contains("tables"), "it says what: {why}");
    assert!(why.contains("torc serve --rebuild"), "and what to do: {why}");
    cluster[1].start_with(&["--rebuild"]);
    cluster[1].await_ready();
    for key in &keys {
        cluster[1].get(&format!("{key}?r=3")).expect(200);
    }
    cluster[1].stop();
    cluster[1].start();
    cluster[1].await_ready();
}

/// For a store that fails again and again and has no mark: its data are healthy enough to be opened, and are set aside
/// all the same.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn data_that_can_be_opened_are_set_aside_if_that_is_asked_for() {
    let mut cluster = written();
    cluster[1].stop();
    let mut salvage = Command::new(TORC);
    salvage.args(["serve", "--rebuild=salvage", "--config"]);
    let refused = salvage.arg(&cluster[1].config).output().expect("torc starts");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("is for a cluster of one node"));
    cluster[1].start_with(&["--rebuild=always"]);
    cluster[1].await_ready();
    assert!(!files_with(&cluster[1].dir, "/damaged-1/store/").is_empty());
    // A rebuild is not sent what anti-entropy has brought first.
    let repaired = (0..3).map(|node| metric(&cluster, node, "torc_anti_entropy_keys_repaired_total"));
    let rebuilt = metric(&cluster, 1, "torc_rebuilt_records_total");
    let repaired = repaired.sum::<f64>();
    assert!(
        rebuilt > 0.0 && rebuilt + repaired >= COUNT as f64,
        "{rebuilt} and {repaired}"
    );
    assert_eq!(read_all(&cluster, 1), COUNT);
}

#[test]
fn a_single_node_has_nobody_to_rebuild_from_and_says_so() {
    let mut cluster = Cluster::of_one();
    for at in 0..5 {
        cluster[0]
            .ask("PUT", &format!("/v1/kv/default/k{at}"), &[], b"v")
            .expect(204);
    }
    cluster[0].kill();
    flip(&newest_segment(&cluster[0].dir), 40);
    let refused = Command::new(TORC)
        .args(["serve", "--rebuild", "--config"])
        .arg(&cluster[0].config)
        .output()
        .expect("torc starts");
    assert!(!refused.status.success());
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(why.contains("no other node to rebuild from"), "{why}");
    assert!(files_with(&cluster[0].dir, "/damaged-1/").is_empty());
}

/// The damaged table stayed for ever: exports failed, nothing was merged, and in the end the node took no writes.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_single_node_with_a_damaged_block_salvages_the_rest_and_tells_what_is_lost() {
    let mut cluster = Cluster::of_one();
    let target = |at| format!("/v1/kv/redis/k{at}");
    // Each start writes a table. The second one covers the first, and gets the damage.
    for is_old in [true, false] {
        for at in 0..50 {
            let value = if is_old { b"old".to_vec() } else { value(at) };
            cluster[0].ask("PUT", &target(at), &[], &value).expect(204);
        }
        cluster.stop_all();
        cluster.start_all();
        cluster.await_ready();
        eventually("the log is in tables", REPAIR_TIME_MAX, || {
            // An idle store keeps its segments.
            cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v").expect(204);
            files_with(&cluster[0].dir, ".log").len() == 1
        });
    }
    cluster[0].stop();
    let table = files_with(&cluster[0].dir, "/records/tables/").into_iter().max();
    flip(&table.expect("a table"), 20_000);
    cluster[0].start();
    cluster[0].await_ready();
    let lost: Vec<_> = (0..50)
        .filter(|&at| cluster[0].get(&target(at)).status != 200)
        .collect();
    assert!((1..10).contains(&lost.len()), "{lost:?}");
    assert!(torc(&cluster, &["admin", "scrub", "--run"]).status.success());
    eventually("the log names the way out", REPAIR_TIME_MAX, || {
        cluster[0].log().contains("--rebuild=salvage")
    });
    come(&cluster[0], &[&table::DAMAGE_FOUND]).go_in_time(&cluster[0]);
    let unrepaired = come(&cluster[0], &[&table::DAMAGE_UNREPAIRED]);
    // The second time there is nothing to do.
    for _ in 0..2 {
        cluster[0].stop();
        cluster[0].start_with(&["--rebuild=salvage"]);
        cluster[0].await_ready();
        let log = cluster[0].log();
        for at in 0..50 {
            let answer = cluster[0].get(&target(at));
            if lost.contains(&at) {
                answer.expect(404);
                let key = format!("/k{at}");
                assert!(
                    log.lines()
                        .any(|line| line.contains("is removed") && line.contains(&key)),
                    "{log}"
                );
            } else {
                assert_eq!(answer.expect(200).body, value(at));
            }
        }
    }
    unrepaired.go(&cluster[0]);
    assert!(torc(&cluster, &["export", "redis"]).status.success());
    cluster[0].ask("PUT", &target(lost[0]), &[], b"new").expect(204);
    assert!(files_with(&cluster[0].dir, "/damaged-1/records/tables/").len() >= 2);
    assert!(!cluster[0].dir.join("damaged-2").exists());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn operators_pause_bound_and_start_background_work() {
    let cluster = Cluster::of_three();
    for work in ["hints", "anti_entropy", "scrub"] {
        let path = format!("/v1/admin/{work}");
        let set = |body: &[u8]| cluster[0].ask("POST", &path, &[], body);
        let answer = set(br#"{"paused":true,"bytes_per_second":12345}"#).expect(200).json();
        assert_eq!(
            (&answer["paused"], &answer["bytes_per_second"]),
            (&true.into(), &12_345.into())
        );
        assert_eq!(set(b"{}").expect(200).json(), answer, "what is not named stays");
        assert_eq!(cluster[0].json(&path), answer);
        assert_eq!(cluster[1].json(&path)["paused"], false, "each node by itself");
        set(br#"{"bytes_per_second":0}"#).expect(400);
        set(br#"{"speed":1}"#).expect(400);
        let warnings = cluster[0].json("/v1/status")["warnings"].to_string();
        assert!(warnings.contains(&format!("{work} is paused")), "{warnings}");
        let resumed = torc(&cluster, &["admin", work, "--resume", "--rate", "2MiB"]);
        assert!(resumed.status.success(), "{resumed:?}");
        assert_eq!(String::from_utf8_lossy(&resumed.stdout), "running, at most 2MiB/s\n");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_busiest_keys_are_shown() {
    let cluster = Cluster::of_three();
    let mut http = cluster[0].http();
    for at in 0..300 {
        http.send("GET", &format!("/v1/kv/default/cold{at}"), &[], b"")
            .expect("an answer");
        if at % 3 == 0 {
            http.send("PUT", "/v1/kv/default/hot%3A1", &[], b"v")
                .expect("an answer");
        }
    }
    let hot = cluster[0].json("/v1/status")["hot_keys"].clone();
    assert_eq!(hot[0]["key"], "hot%3A1", "{hot}");
    assert_eq!(hot[0]["bucket"], "default");
    assert_eq!(hot[0]["requests"], 100, "{hot}");
}

/// Makes every read of these files of a node fail with EIO, until it is dropped.
struct FailingReads(Child);

impl FailingReads {
    fn begin(pid: u32, files: &[PathBuf]) -> Self {
        let mut strace = Command::new("strace");
        strace.args("-f -qq -o /dev/null -e trace=read,pread64,preadv2".split(' '));
        strace.args(["-e", "inject=read,pread64,preadv2:error=EIO"]);
        for file in files {
            strace.arg("-P").arg(file);
        }
        Self(strace.arg(format!("-p{pid}")).spawn().expect("strace is installed"))
    }
}

impl Drop for FailingReads {
    fn drop(&mut self) {
        // It has ended already if the node has.
        let _ = kill_process(Pid::from_child(&self.0), Signal::INT);
        let _ = self.0.wait();
    }
}

/// ZFS and Btrfs report a flipped bit so. It was never repaired, and showed nowhere.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn an_io_error_is_shown_at_once_and_its_table_is_replaced_only_if_it_lasts() {
    let cluster = written();
    let tables = files_with(&cluster[1].dir, "/records/tables/");
    let is_long = |path: &PathBuf| path.metadata().is_ok_and(|metadata| metadata.len() > 100_000);
    let tables = Vec::from_iter(tables.into_iter().filter(is_long));
    let fail = || {
        let failing = FailingReads::begin(cluster[1].pid(), &tables);
        // Strace may take hold only after a pass has read the tables.
        eventually("a scrub meets the error", REPAIR_TIME_MAX, || {
            if cluster[1].json("/v1/status")["scrub"]["run_going"] == false {
                let asked = torc_with(&cluster, 1, &["admin", "scrub", "--run", "--rate", "1GiB"], b"");
                assert!(asked.status.success(), "{asked:?}");
            }
            metric(&cluster, 1, "torc_store_unreadable_files") > 0.0
        });
        failing
    };
    drop(fail());
    eventually("the error has passed", REPAIR_TIME_MAX, || {
        metric(&cluster, 1, "torc_store_unreadable_files") == 0.0
    });
    assert!(metric(&cluster, 1, "torc_store_read_errors_total") > 0.0);
    assert_eq!(metric(&cluster, 1, "torc_discarded_files_total"), 0.0);
    let warnings = cluster[1].json("/v1/status")["warnings"].to_string();
    assert!(warnings.contains("failed with an I/O error"), "{warnings}");
    come(&cluster[1], &[&table::DISK_ERRORS]).go_in_time(&cluster[1]);
    let past = come_in_time(&cluster[1], &[&table::DISK_HAD_ERRORS]);

    let _failing = fail();
    past.go(&cluster[1]);
    eventually("the records are rebuilt", REPAIR_TIME_MAX, || {
        metric(&cluster, 1, "torc_rebuilt_records_total") > 0.0 && cluster[1].get("/readyz").status == 200
    });
    eventually("the table is gone", REPAIR_TIME_MAX, || {
        tables.iter().all(|table| !table.exists())
    });
    assert_eq!(read_all(&cluster, 1), COUNT, "at r=3 the repaired replica answers too");
    eventually(
        "it serves the consistent bucket from its own records",
        REPAIR_TIME_MAX,
        || {
            let stale_reads = || metric(&cluster, 1, "torc_stale_reads_total") as usize;
            let before = stale_reads();
            let is_right = |at| cluster[1].get(&format!("/v1/kv/strong/k{at}?stale")).body == value(at);
            (0..CONSISTENT_COUNT).all(is_right)
                && (stale_reads() == before + CONSISTENT_COUNT || cluster.roles("strong")[0] == 1)
        },
    );
}
