//! The services `Lock` and `Election`.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Gateway, Watcher, address, encoded, of_nodes, pair};
use crate::harness::{Http, Node, eventually};

fn with_leases(node: &Node) -> Gateway {
    let mut client = Gateway::at(node, "k8s");
    for id in 1..=4 {
        client.ask("lease/grant", &json!({"ID": id, "TTL": 9_000}));
    }
    client
}

fn asking(lease: i64) -> Value {
    json!({"name": encoded("n"), "lease": lease, "value": encoded(&format!("v{lease}"))})
}

/// Sends a request, and returns the connection on which its answer will come.
fn begin(node: &Node, path: &str, request: &Value) -> Http {
    let mut http = Http::connect(&address(node, "k8s")).expect("the port is open");
    let body = request.to_string();
    let head = format!(
        "POST /v3/{path} HTTP/1.1\r\nhost: test\r\ncontent-length: {}",
        body.len()
    );
    http.write(format!("{head}\r\n\r\n{body}").as_bytes()).expect("sent");
    http
}

fn answer(http: &mut Http) -> Value {
    http.answer(false).expect("an answer").json()
}

#[track_caller]
fn await_pairs(client: &mut Gateway, pairs: &str) {
    eventually(pairs, Duration::from_secs(20), || client.pairs(0) == pairs);
}

#[test]
fn a_lock_passes_in_order_over_those_that_have_given_up_or_expired() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut client = with_leases(node);
    let held = client.ask("lock/lock", &asking(1));
    assert_eq!(client.ask("lock/lock", &asking(1))["key"], held["key"]);
    let mut pairs = "n/1=".to_owned();
    let [gone, mut expired, mut next] = [2, 3, 4].map(|lease| {
        let waiting = begin(node, "lock/lock", &asking(lease));
        pairs += &format!(" n/{lease}=");
        await_pairs(&mut client, &pairs);
        waiting
    });
    drop(gone);
    await_pairs(&mut client, "n/1= n/3= n/4=");
    client.ask("lease/revoke", &json!({"ID": 3}));
    let unlocked = client.ask("lock/unlock", &json!({"key": held["key"]}));
    assert_eq!(answer(&mut expired)["message"], "mutex: session is expired");
    let taken = answer(&mut next);
    assert_eq!(
        (&taken["key"], &taken["header"]),
        (&encoded("n/4").into(), &unlocked["header"])
    );
}

/// A client asks another node when it hears nothing from its first. That one notices only later that it is gone.
#[test]
fn a_wait_that_is_given_up_spares_the_same_clients_later_one() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut client = with_leases(node);
    let held = client.ask("lock/lock", &asking(1));
    let first = begin(node, "lock/lock", &asking(2));
    await_pairs(&mut client, "n/1= n/2=");
    let mut second = begin(node, "lock/lock", &asking(2));
    eventually("it has asked", Duration::from_secs(20), || {
        client.kvs(0)[1]["version"] == "2"
    });
    let third = begin(node, "lock/lock", &asking(3));
    await_pairs(&mut client, "n/1= n/2= n/3=");
    drop((first, third));
    await_pairs(&mut client, "n/1= n/2=");
    client.ask("lock/unlock", &json!({"key": held["key"]}));
    assert_eq!(answer(&mut second)["key"], encoded("n/2"));
}

#[test]
fn an_observer_sees_each_leader_and_each_value_that_it_proclaims() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut client = with_leases(node);
    let name = json!({"name": encoded("n")});
    assert_eq!(client.refusal("election/leader", &name), "election: no leader");
    let mut observer = Watcher(begin(node, "election/observe", &name));
    observer.0.answer(false).expect("an answer").expect(200);
    let leader = client.ask("election/campaign", &asking(1))["leader"].take();
    let mut second = begin(node, "election/campaign", &asking(2));
    await_pairs(&mut client, "n/1=v1 n/2=v2");
    let proclaiming = json!({"leader": leader, "value": encoded("new")});
    client.ask("election/proclaim", &proclaiming);
    assert_eq!(pair(&client.ask("election/leader", &name)["kv"]), "n/1=new");
    client.ask("election/resign", &json!({ "leader": leader }));
    assert_eq!(answer(&mut second)["leader"]["key"], encoded("n/2"));
    assert_eq!(
        client.refusal("election/proclaim", &proclaiming),
        "election: not leader"
    );
    let seen = [(); 3].map(|()| pair(&observer.next()["result"]["kv"]));
    assert_eq!(seen, ["n/1=v1", "n/1=new", "n/2=v2"]);
}
