//! What a configuration file sets in motion: lists of members and buckets, a limit of output, and `~`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Cluster, Node, Reply, Settings, TORC, done, err, eventually, torc};

const SOON: Duration = Duration::from_secs(30);
const CARTS: &str = "[[buckets]]\nname = 'carts'\nn = 2\nw = 'all'\n";

/// Gives the node a file that says nothing of its address but in a list, which begins with its own entry.
fn list_members(cluster: &Cluster, at: usize, more: &str) {
    let node = &cluster[at];
    let mut text = format!("name = '{}'\ndir = {:?}\nmemory_max = '64MiB'\n", node.name, node.dir);
    for member in cluster.nodes.iter().cycle().skip(at).take(cluster.nodes.len()) {
        let name = &member.name;
        let base_port = member.base_port;
        text += &format!("[[members]]\nname = '{name}'\nbase_port = {base_port}\nrack = 'of-{name}'\n");
    }
    std::fs::write(&node.config, text + more).expect("a file");
}

fn bucket(node: &Node, name: &str) -> Option<Value> {
    let answer = node.get(&format!("/v1/buckets/{name}"));
    (answer.status != 404).then(|| answer.expect(200).json())
}

fn restart(cluster: &mut Cluster, at: usize, buckets: &str) {
    cluster[at].stop();
    list_members(cluster, at, buckets);
    cluster[at].start();
    cluster[at].await_ready();
}

fn await_log(node: &Node, words: &str) {
    eventually(words, SOON, || node.log().contains(words));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn listed_members_form_one_cluster_and_listed_buckets_are_created_once() {
    let mut cluster = Cluster::configure(&Settings::default());
    (0..3).for_each(|at| list_members(&cluster, at, CARTS));
    cluster.start_all();
    for node in &cluster.nodes {
        assert_eq!(node.members("rack"), ["of-n1", "of-n2", "of-n3"]);
        let carts = bucket(node, "carts").expect("the cluster was founded with it");
        assert_eq!((&carts["n"], &carts["w"]), (&2.into(), &"all".into()));
    }
    cluster[0].ask("PUT", "/v1/kv/default/k?w=all", &[], b"v").expect(204);
    eventually("the group has its voters", SOON, || {
        cluster[0].members("voter") == [true; 3]
    });
    done(&torc(&cluster, &["bucket", "drop", "carts", "--yes"]));
    done(&torc(&cluster, &["bucket", "create", "brief"]));
    done(&torc(&cluster, &["bucket", "drop", "brief", "--yes"]));

    // Entries are created in their order, so `jobs` shows that the two before it were passed over.
    let longer = format!("{CARTS}[[buckets]]\nname = 'brief'\n[[buckets]]\nname = 'jobs'\nmode = 'consistent'\n");
    restart(&mut cluster, 1, &longer);
    eventually("the new entry is created", SOON, || {
        bucket(&cluster[2], "jobs").is_some()
    });
    cluster[2].ask("PUT", "/v1/kv/jobs/k", &[], b"v").expect(204);
    assert_eq!(bucket(&cluster[2], "jobs").expect("it is there")["mode"], "consistent");

    cluster[0].kill();
    std::fs::remove_dir_all(&cluster[0].dir).expect("it is there");
    cluster[0].start();
    cluster[0].await_ready();
    await_log(&cluster[0], "can't tell whether that was dropped");
    assert_eq!(cluster[0].log().matches("founds a cluster").count(), 1);
    assert_eq!(cluster[0].get("/v1/kv/default/k").expect(200).text(), "v");
    for node in &cluster.nodes {
        assert_eq!((bucket(node, "carts"), bucket(node, "brief")), (None, None));
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_that_lets_more_than_output_bytes_max_pile_up_is_closed() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[limits]\noutput_bytes_max = '1MiB'",
        ..Settings::default()
    });
    let mut client = cluster[0].resp();
    let value = vec![b'x'; 500_000];
    assert_eq!(client.try_call(&[b"SET", b"k", &value]).expect("a reply"), Reply::ok());
    assert_eq!(client.call("GET k"), Reply::Bulk(value));
    let line = format!("MGET{}\r\n", " k".repeat(40));
    client.send_raw(line.as_bytes()).expect("it is open");
    await_log(&cluster[0], "limits.output_bytes_max");
    assert!(client.reply().is_err(), "the answer is cut off");
}

#[test]
fn a_tilde_is_the_home_directory_unless_the_data_lie_in_a_folder_of_that_name() {
    let mut cluster = Cluster::of_one();
    cluster[0].stop();
    let root = cluster.dir.path();
    let place = |dir: &Path| {
        std::fs::create_dir_all(dir).expect("a directory");
        dir.join("data")
    };
    let in_home = place(&root.join("home"));
    let in_folder = place(&root.join("~"));
    std::fs::write(root.join("home/torc.toml"), "name = 'other'\ndir = '~/data'").expect("a file");
    // The directory is refused for its node's name wherever it is found.
    let check = || {
        let mut command = Command::new(TORC);
        command.args(["serve", "--check"]).current_dir(root);
        command.env("HOME", root.join("home")).env("TORC_CONFIG", "~/torc.toml");
        command.output().expect("torc starts")
    };
    done(&check());
    std::fs::rename(&cluster[0].dir, &in_home).expect("a rename");
    let told = err(&check());
    assert!(told.contains("can't be opened") && !told.contains("warning"), "{told}");
    std::fs::rename(&in_home, &in_folder).expect("a rename");
    let told = err(&check());
    assert!(
        told.contains("can't be opened") && told.contains("a folder named `~`"),
        "{told}"
    );
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn bench_keeps_its_label_and_draws_a_picture() {
    let cluster = Cluster::of_one();
    let file = cluster.dir.path().join("run.svg");
    let mut words = Vec::from_iter("bench --json -n 50 -c 2 --warm-up 0 --label <b>& --svg".split(' '));
    words.push(file.to_str().expect("UTF-8"));
    let report: Value = serde_json::from_str(&done(&torc(&cluster, &words))).expect("JSON");
    assert_eq!(report["setup"]["label"], "<b>&");
    let picture = std::fs::read_to_string(file).expect("a picture");
    assert!(picture.contains("&lt;b&gt;&amp;") && picture.contains("<polyline"));
}
