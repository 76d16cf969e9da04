//! The memcached port: when it is open, and its users.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::harness::{Cluster, Node, Reply, Settings, eventually};

/// All that the node answers before it closes the connection.
fn talk(node: &Node, commands: &str) -> std::io::Result<String> {
    let (mut stream, mut answers) = (TcpStream::connect(node.memcached_address())?, String::new());
    stream.write_all(commands.replace('|', "\r\n").as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    stream.read_to_string(&mut answers)?;
    Ok(answers.replace("\r\n", "|"))
}

#[test]
fn the_port_opens_by_a_setting_and_serves_users_by_their_grants() {
    let mut cluster = Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    assert!(talk(&cluster[0], "version|").is_err());
    cluster[0].stop();
    cluster[0].set("memcached.bucket", "\"strong\"");
    cluster[0].start();
    cluster[0].await_ready();
    let [writer, reader] = [("writer", "write:strong"), ("reader", "read:strong")].map(|(name, grant)| {
        let key = cluster.create_user(name, &[grant]);
        (
            format!("set auth 0 0 {}|{name} {key}|", name.len() + 1 + key.len()),
            key,
        )
    });
    let said = |commands: &str| talk(&cluster[0], commands).expect("an answer");
    eventually("it is stored", Duration::from_secs(20), || {
        said(&format!("{}set k 7 0 1|v|", writer.0)) == "STORED|STORED|"
    });
    assert!(said("get k|").starts_with("CLIENT_ERROR unauthenticated"));
    assert_eq!(
        said("set auth 0 0 8|writer x|get k|"),
        "CLIENT_ERROR authentication failure|"
    );
    let answers = said(&format!("{}get k|flush_all|stats|", reader.0));
    assert!(
        answers.starts_with("STORED|VALUE k 7 1|v|END|CLIENT_ERROR NOPERM ")
            && answers.ends_with("STAT curr_items 1|END|"),
        "{answers}"
    );
    let mut redis = cluster[0].resp_as(&reader.1);
    assert_eq!(
        [redis.call("SELECT 1"), redis.call("GET k")],
        [Reply::ok(), Reply::bulk("v")]
    );
}
