//! Several nodes on each machine: where their replicas lie, and the commands that take a machine.

use std::process::Output;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Cluster, Node, Settings, done, err, eventually, torc};

const SOON: Duration = Duration::from_secs(120);

/// A node for each of these, on the machine of that name; for an empty one, on its own.
fn start(machines: &[&str]) -> Cluster {
    let mut cluster = Cluster::configure(&Settings {
        nodes: machines.len() as u16,
        top: "partitions = 16\nshards = 1",
        ..Settings::default()
    });
    for (node, machine) in cluster.nodes.iter_mut().zip(machines) {
        start_on(node, machine);
    }
    cluster.await_ready();
    done(&run(&cluster, "cluster wait --timeout 120"));
    cluster
}

fn start_on(node: &mut Node, machine: &str) {
    match machine {
        "" => node.start(),
        machine => node.start_with(&["--machine", machine]),
    }
}

fn run(cluster: &Cluster, line: &str) -> Output {
    torc(cluster, &Vec::from_iter(line.split(' ')))
}

#[track_caller]
fn refused(cluster: &Cluster, line: &str, words: &str) {
    let output = run(cluster, line);
    assert!(
        output.status.code() == Some(1) && err(&output).contains(words),
        "{output:?}"
    );
}

fn finds_shared_machine(cluster: &Cluster) -> bool {
    cluster[0].get("/v1/status").text().contains("replicas_share_machine")
}

/// The replicas that each node holds, by name.
fn holdings(cluster: &Cluster) -> Vec<Value> {
    cluster[0].members("virtual_nodes")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_machine_may_stop_and_leaves_as_a_whole() {
    // The first node names no machine, and the second shares it by the node's name.
    let cluster = start(&["", "n1", "b", "b", "c"]);
    assert_eq!(cluster[0].members("machine"), ["n1", "n1", "b", "b", "c"]);
    assert_eq!(holdings(&cluster), [8, 8, 8, 8, 16]);
    assert!(!finds_shared_machine(&cluster));
    let status = done(&run(&cluster, "cluster status"));
    let last_words = Vec::from_iter(status.lines().filter_map(|line| line.split_whitespace().last()));
    assert!(
        last_words
            .windows(6)
            .any(|column| column == ["machine", "n1", "n1", "b", "b", "c"]),
        "{status}"
    );
    done(&run(&cluster, "cluster may-stop --machine b --timeout 120"));
    refused(
        &cluster,
        "cluster may-stop --machine n2",
        "no member is on a machine named 'n2'",
    );
    refused(
        &cluster,
        "cluster leave --machine d --yes",
        "no member is on a machine named 'd'",
    );

    let [of_machine, of_names] = ["--machine b", "--leave n3,n4"].map(|flags| {
        let plan = done(&run(&cluster, &format!("cluster plan {flags} --json")));
        serde_json::from_str::<Value>(&plan).expect("JSON")
    });
    assert!(
        of_machine["copies"] != 0 && of_machine["nodes"] == of_names["nodes"],
        "{of_machine}"
    );

    let told = done(&run(&cluster, "cluster leave --machine b --yes"));
    assert!(
        told.contains("will share a machine (n1)") && told.contains("n3, n4 left"),
        "{told}"
    );
    eventually("the finding", SOON, || finds_shared_machine(&cluster));
    done(&run(&cluster, "cluster wait --timeout 120"));
    done(&run(&cluster, "cluster may-stop n2 --timeout 120"));
    refused(
        &cluster,
        "cluster may-stop --machine n1 --timeout 120",
        "three copies on three machines",
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_member_that_is_given_a_machine_hands_over_what_its_neighbour_holds_too() {
    let mut cluster = start(&[""; 4]);
    assert_eq!(holdings(&cluster), [12; 4]);
    assert!(!done(&run(&cluster, "cluster status")).contains("machine"));
    cluster[3].stop();
    start_on(&mut cluster[3], "n3");
    eventually("the replicas move apart", SOON, || holdings(&cluster) == [16, 16, 8, 8]);
    eventually("no finding is left", SOON, || !finds_shared_machine(&cluster));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_others_stay_ready_without_the_machine_that_has_half_of_the_nodes() {
    let mut cluster = start(&["a", "b", "c", "c"]);
    done(&run(&cluster, "cluster may-stop --machine c --timeout 120"));
    (2..4).for_each(|at| cluster[at].kill());
    eventually("both are dead", SOON, || {
        cluster[0].members("liveness")[2..].iter().all(|it| it == "dead")
    });
    cluster[0].await_ready();
    cluster[1].kill();
    eventually("one machine is too few", SOON, || {
        cluster[0].get("/readyz").text().contains("1 of 3 machines")
    });
}
