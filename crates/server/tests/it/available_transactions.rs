//! Transactions in available buckets, from clients at all nodes.

use std::thread;
use std::time::Duration;

use crate::harness::{Cluster, Reply, Settings, eventually};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn each_code_is_redeemed_once_and_a_refusal_applies_nothing() {
    const CODES: usize = 15;
    let cluster = Cluster::start(&Settings {
        buckets: &[("lww", r#"{"conflict":"lww"}"#), ("siblings", "{}")],
        ..Settings::default()
    });
    for bucket in ["lww", "siblings"] {
        let mut clients = Vec::from_iter(cluster.nodes.iter().map(|node| node.database(0)));
        for client in &mut clients {
            eventually("the node has the bucket", Duration::from_secs(20), || {
                client.call(&format!("TORC.USE {bucket}")) == Reply::ok()
            });
        }
        for code in 0..CODES {
            assert_eq!(clients[0].call(&format!("SET {code} valid")), Reply::ok());
            for client in &mut clients {
                for line in ["MULTI".into(), format!("GET {code}"), format!("DEL {code} other")] {
                    client.call(&line);
                }
            }
            let replies = thread::scope(|scope| {
                let threads = Vec::from_iter(clients.iter_mut().map(|client| scope.spawn(|| client.call("EXEC"))));
                Vec::from_iter(threads.into_iter().map(|thread| thread.join().expect("it has a reply")))
            });
            let has_code = |reply: &&Reply| matches!(reply, Reply::Array(both) if matches!(both[0], Reply::Bulk(_)));
            assert_eq!(replies.iter().filter(has_code).count(), 1, "{bucket}: {replies:?}");
        }
        for lines in [["WATCH k", "MULTI", "SET k 1"], ["MULTI", "SET k 1", "INCR n"]] {
            lines.iter().for_each(|line| _ = clients[0].call(line));
            assert!(matches!(clients[0].call("EXEC"), Reply::Error(why) if why.starts_with("EXECABORT")));
            assert_eq!(clients[1].call("GET k"), Reply::Nil);
        }
    }
}
