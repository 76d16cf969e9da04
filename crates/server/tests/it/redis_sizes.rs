//! What Redis applications send without a thought: whole pipelines before the first read, bulk work in a transaction, a
//! value too many.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, command, eventually};

/// Sends so many GETs before it reads. Commands and replies both exceed what the sockets hold.
fn get_in_one_pipeline(client: &mut Resp, count: usize) -> Vec<Reply> {
    let key = [b'k'; 2_000];
    assert_eq!(client.try_call(&[b"SET", &key, &key]).expect("a reply"), Reply::ok());
    let pipeline = command(&[b"GET", &key]).repeat(count);
    client.send_raw(&pipeline).expect("the node reads on");
    let mut replies: Vec<Reply> = (0..count).map(|_| client.reply().expect("a reply")).collect();
    assert_eq!(replies[0], Reply::bulk(key));
    replies.dedup();
    replies
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_pipeline_that_is_sent_whole_is_answered_whole() {
    let cluster = Cluster::of(1, "memory_max = \"1GiB\"");
    for number in [0, 1] {
        let mut client = cluster[0].database(number);
        assert_eq!(get_in_one_pipeline(&mut client, 25_000).len(), 1);
        assert_eq!(client.call("PING").text(), "PONG");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_pipeline_beyond_the_memory_ends_in_errors_that_name_the_limit() {
    let cluster = Cluster::of(1, "memory_max = \"32MiB\"");
    let replies = get_in_one_pipeline(&mut cluster[0].resp(), 75_000);
    let last = replies[replies.len() - 1].text();
    assert!(
        replies.len() == 2 && last.starts_with("TOOLARGE") && last.contains("memory_max"),
        "{last}"
    );
    assert_eq!(cluster[0].resp().call("DBSIZE"), Reply::Integer(1));
}

/// The reply to EXEC. On a busy machine so much may miss the deadline, and is then sent again.
fn transact(client: &mut Resp, commands: &[Vec<u8>]) -> Reply {
    let whole = [command(&[b"MULTI"]), commands.concat(), command(&[b"EXEC"])].concat();
    let mut last = Reply::Nil;
    eventually("the transaction ends in time", Duration::from_secs(180), || {
        client.send_raw(&whole).expect("sent");
        (0..commands.len() + 2).for_each(|_| last = client.reply().expect("a reply"));
        !matches!(&last, Reply::Error(told) if told.starts_with("UNKNOWN") || told.starts_with("NOREPLICAS"))
    });
    last
}

#[test]
#[ignore = "needs the processors to itself: cargo xtask ci large-commands"]
fn a_transaction_takes_32_mib_of_commands_and_gives_64_mib_of_replies() {
    let mut cluster = Cluster::of(3, "memory_max = \"1GiB\"");
    let value = vec![b'v'; 1 << 20];
    let set = |at: usize| command(&[b"SET", format!("k{at}").as_bytes(), &value]);
    let sets: Vec<Vec<u8>> = (0..41).map(set).collect();
    let mut client = cluster[0].database(1);
    assert!(transact(&mut client, &sets).text().starts_with("EXECABORT"));
    assert_eq!(client.call("DBSIZE"), Reply::Integer(0));
    let done = transact(&mut client, &sets[..32]);
    assert_eq!(done, Reply::Array(vec![Reply::ok(); 32]));

    cluster.kill_all();
    cluster.start_all();
    // One of two nodes is not the leader.
    for node in &cluster.nodes[1..] {
        let mut client = node.database(1);
        let found = transact(&mut client, &vec![command(&[b"GET", b"k31"]); 64]);
        assert!(
            found == Reply::Array(vec![Reply::bulk(&value); 64]),
            "{:.200}",
            found.text()
        );
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_value_above_the_limit_is_refused_by_its_name_and_the_connection_stays() {
    let cluster = Cluster::of_one();
    for (number, limit) in [(0, 1 << 20), (1, 1 << 20), (2, 8 << 20)] {
        let mut client = cluster[0].database(number);
        for length in [limit + 1, 20 << 20, 70 << 20] {
            let refused = client
                .try_call(&[b"SET", b"k", &vec![0; length]])
                .expect("a reply")
                .text();
            assert!(refused.contains(&limit.to_string()), "{refused}");
        }
        assert_eq!(client.call("EXISTS k"), Reply::Integer(0));
    }
}
