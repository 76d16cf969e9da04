//! Who serves the console's pages, and to whom a gateway and the lab listen.

use rustix::process::Signal;
use serde_json::json;

use super::{Gateway, Lab, WAIT, small};
use crate::harness::{Cluster, Http, Settings, eventually};

#[test]
fn a_node_serves_the_pages_without_a_key_and_every_other_answer_in_a_sandbox() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let without_key = |target: &str| node.ask_as("", "GET", target, b"");
    assert_eq!(without_key("/").expect(302).header("location"), Some("console/"));
    let page = without_key("/console/").expect(200);
    let policy = page.header("content-security-policy").unwrap_or_default();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';") && page.text().contains("main.js"));
    assert_eq!(page.header("connection"), Some("close"));
    for target in ["/v1/stats", "/console/../v1/status", "/console/nothing.js"] {
        without_key(target).expect(401);
    }
    for target in [
        "/v1/status",
        "/v1/status?node=n1",
        "/metrics",
        "/v1/kv/default/none",
        "/lab/state",
    ] {
        let answer = node.get(target);
        assert!(
            answer
                .header("content-security-policy")
                .is_some_and(|policy| policy.starts_with("sandbox"))
        );
        assert_eq!(answer.header("x-content-type-options"), Some("nosniff"), "{target}");
    }
    node.ask("POST", "/lab/nodes/n1/kill", &[], b"").expect(404);
}

#[test]
fn a_setting_turns_the_pages_off() {
    let cluster = Cluster::start(&Settings {
        top: "console = false",
        ..small(1)
    });
    for target in ["/", "/console/", "/console/main.js"] {
        cluster[0].get(target).expect(404);
    }
    cluster[0].get("/v1/stats").expect(200);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_gateway_acts_as_its_user_only_for_who_has_its_key_and_outlives_a_node() {
    let mut cluster = Cluster::secured(&small(3));
    let user_key = cluster.create_user("ana", &["write:redis"]);
    let gateway = Gateway::of_user(&cluster, &user_key);
    let url = &gateway.url;
    let put = "/v1/kv/redis/k";
    url.ask_as(None, "GET", "/console/", &[]).expect(200);
    for key in [None, Some("0123"), Some(&*user_key)] {
        url.ask_as(key, "PUT", put, &[]).expect(401);
    }
    url.ask_as(Some(url.key()), "PUT", put, &[("origin", "https://other.example")])
        .expect(403);
    let mut rebound = Http::connect(url.address()).expect("it listens");
    rebound
        .write(b"GET /console/ HTTP/1.1\r\nhost: other.example\r\n\r\n")
        .expect("it is taken");
    rebound.answer(false).expect("an answer").expect(403);
    cluster[0].get(put).expect(404);

    url.ask("PUT", put).expect(204).context();
    url.ask("GET", "/v1/status").expect(403);
    url.ask("GET", "/metrics").expect(404);
    cluster[0].kill();
    let value = url.ask("GET", put).expect(200);
    assert!(
        value
            .header("content-security-policy")
            .is_some_and(|policy| policy.starts_with("sandbox"))
    );

    cluster[0].start();
    cluster.await_ready();
    cluster[1].ask("DELETE", "/v1/users/ana", &[], b"").expect(200);
    eventually("the key is revoked", WAIT, || {
        url.ask("GET", put).text().contains("--profile")
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_lab_needs_its_key_and_ends_its_nodes_in_any_state() {
    let lab = Lab::start(&["--secure", "--restart"]);
    let url = &lab.url;
    url.ask_as(None, "POST", "/lab/nodes/n1/kill", &[]).expect(401);
    url.ask("GET", "/lab/nodes/n1/kill").expect(404);
    url.ask("POST", "/lab/nodes/n9/kill").expect(409);
    url.ask("PUT", "/v1/kv/default/k?w=3").expect(204);

    url.ask("POST", "/lab/nodes/n3/wipe").expect(200);
    eventually("n3 has its copy back", WAIT, || {
        url.ask("GET", "/lab/nodes/n3/v1/inspect/default/k")
            .text()
            .matches("\"state\":\"record\"")
            .count()
            == 3
    });
    let log = std::fs::read_to_string(lab.dir.path().join("lab/n3/log")).expect("its log");
    assert!(log.contains("rebuil"), "{log}");

    for change in ["n1/pause", "n2/cut", "n2/slow", "n3/kill"] {
        url.ask("POST", &format!("/lab/nodes/{change}")).expect(200);
    }
    let node = |name, state, has_faults| {
        json!({
            "name": name, "dc": "dc1", "state": state, "cut": has_faults, "apart": false, "slow": has_faults
        })
    };
    let expected = [
        node("n1", "paused", false),
        node("n2", "running", true),
        node("n3", "stopped", false),
    ];
    assert_eq!(url.ask("GET", "/lab/state").json()["nodes"], json!(expected));
    assert_eq!(url.ask("GET", "/v1/faults").json()["cut"], json!(["n1", "n3"]));
    url.ask("GET", "/lab/nodes/n1/v1/status").expect(503);
    url.ask("POST", "/lab/nodes").expect(409);
    url.ask("POST", "/lab/dcs/dc1/cut").expect(503);
    url.ask("POST", "/lab/dcs/dc9/cut").expect(404);
    url.ask("POST", "/lab/nodes/n2/fast").expect(200);
    assert_eq!(lab.dev.end(Signal::TERM), Some(0));
    let told = std::fs::read_to_string(lab.dir.path().join("lab.stderr")).expect("its errors");
    assert!(!told.contains("did not stop") && !told.contains("comes back"), "{told}");
}
