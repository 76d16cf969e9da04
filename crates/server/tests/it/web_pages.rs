//! What a page in somebody's browser can do to a node on the same machine or network: nothing.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::harness::{Cluster, Reply, eventually};

/// A page may send any text to any port: browsers put a head before it, and what follows the head used to be run.
#[test]
fn a_page_that_posts_commands_to_the_redis_port_runs_none_of_them() {
    let cluster = Cluster::of_one();
    let mut resp = cluster[0].resp();
    assert_eq!(resp.call("SET k v"), Reply::ok());
    let address = cluster[0].resp_address();
    for head in [
        "POST / HTTP/1.1\r\n",
        "GET /x HTTP/1.1\r\n",
        "OPTIONS / HTTP/1.1\r\n",
        "Host: 127.0.0.1\r\n",
    ] {
        let mut page = TcpStream::connect(&address).expect("the node takes clients");
        page.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
        let request = format!("{head}content-type: text/plain\r\n\r\nFLUSHALL\r\n*1\r\n$8\r\nFLUSHALL\r\n");
        page.write_all(request.as_bytes()).expect("it is taken");
        let mut told = String::new();
        page.read_to_string(&mut told).expect("an end without a reset");
        assert_eq!(told.lines().count(), 1, "{told}");
        assert!(told.starts_with("-ERR") && told.contains("HTTP"), "{told}");
        assert_eq!(resp.call("GET k"), Reply::bulk("v"), "after {head}");
    }
    eventually("it is logged", Duration::from_secs(20), || {
        cluster[0].log().contains("HTTP")
    });
}

#[test]
fn a_page_of_another_origin_is_refused_and_everybody_else_is_not() {
    let cluster = Cluster::of_one();
    let put = br#"{"operations":[{"op":"put","bucket":"default","key":"k","value":"aGk="}]}"#;
    let batch = |headers: &[(&str, &str)]| cluster[0].ask("POST", "/v1/batch", headers, put).status;
    assert_eq!(
        batch(&[("origin", "https://evil.example"), ("content-type", "text/plain")]),
        403
    );
    assert_eq!(batch(&[("origin", "null")]), 403);
    assert_eq!(
        batch(&[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "no-cors")]),
        403
    );
    cluster[0].get("/v1/kv/default/k").expect(404);
    // curl, a proxy in front of a page of the same origin.
    assert_eq!(batch(&[("content-type", "application/x-www-form-urlencoded")]), 200);
    assert_eq!(
        batch(&[("origin", "https://shop.example"), ("sec-fetch-site", "same-origin")]),
        200
    );
}

/// A page's own name may be made to lead to this machine: then the browser takes the node for the page's own server.
#[test]
fn a_name_that_anybody_could_own_does_not_lead_to_a_node_that_serves_its_machine_alone() {
    let cluster = Cluster::of_one();
    let port = cluster[0].base_port + 2;
    let ask = |host: &str| {
        let mut stream = TcpStream::connect(cluster[0].http_address()).expect("the node takes clients");
        let request = format!("GET /v1/buckets HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it is taken");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer
    };
    let refused = ask(&format!("rebound.example:{port}"));
    assert!(
        refused.starts_with("HTTP/1.1 403 ") && refused.contains("Host: localhost"),
        "{refused}"
    );
    for host in ["localhost", "127.0.0.1", "[::1]", "torc", "host.docker.internal"] {
        let answer = ask(&format!("{host}:{port}"));
        assert!(answer.starts_with("HTTP/1.1 200 "), "{host}: {answer}");
    }
}
