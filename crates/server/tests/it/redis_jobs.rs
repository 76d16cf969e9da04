//! The jobs of a consistent bucket on three nodes: transactions that share one, and scripts that run for long.

use std::time::{Duration, Instant};

use crate::harness::{Cluster, Reply, command, done, eventually, torc};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn pipelined_transactions_share_syncs_and_keep_their_order_through_a_killed_leader() {
    const COUNT: usize = 500;
    let mut cluster = Cluster::of_three();
    cluster[0].database(1).insist(&[b"DEL", b"log"]);
    let [leader, follower, _] = cluster.roles("strong");
    let mut client = cluster[follower].database(1);
    let syncs = |cluster: &Cluster| cluster[follower].json("/v1/status")["store"]["syncs"].as_u64();
    let mut acknowledged = Vec::new();
    for round in 0..4 {
        let numbers = round * COUNT..(round + 1) * COUNT;
        let transaction = |number| format!("MULTI\r\nRPUSH log {number}\r\nINCR n\r\nEXEC\r\nPING\r\n");
        let before = syncs(&cluster).expect("a count");
        let pipeline = String::from_iter(numbers.clone().map(transaction));
        client.send_raw(pipeline.as_bytes()).expect("it is sent");
        if round == 1 {
            cluster[leader].kill();
        }
        for number in numbers {
            let [.., exec, pong] = [(); 5].map(|()| client.reply().expect("a reply"));
            assert_eq!(pong.text(), "PONG");
            if let Reply::Array(counts) = exec {
                assert_eq!(counts[0], counts[1]);
                acknowledged.push(number);
            }
        }
        let taken = syncs(&cluster).expect("a count") - before;
        assert!(taken < COUNT as u64 / 5, "{taken} syncs in round {round}");
    }
    let log = client.call("LRANGE log 0 -1").text();
    let log = Vec::from_iter(log.split(' ').map(|number| number.parse::<usize>().expect("a number")));
    assert!(log.is_sorted_by(|earlier, later| earlier < later));
    assert!(acknowledged.len() >= 3 * COUNT && acknowledged.iter().all(|number| log.binary_search(number).is_ok()));
    assert_eq!(client.call("GET n").text(), log.len().to_string());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_messages_between_a_clients_writes_go_out_although_it_is_killed() {
    let cluster = Cluster::of_three();
    cluster[0].database(1).insist(&[b"DEL", b"n"]);
    let [leader, follower, _] = cluster.roles("strong");
    let mut subscriber = cluster[follower].resp();
    subscriber.call("SUBSCRIBE news");
    let mut publisher = cluster[follower].database(1);
    let id = publisher.call("CLIENT ID").text();
    // The script keeps the job under way until the client is gone.
    let mut pipeline = b"INCR n\r\nPUBLISH news x\r\n".to_vec();
    pipeline.extend(command(&[b"EVAL", b"while os.clock() < 0.05 do end", b"0"]));
    publisher.send_raw(&pipeline).expect("it is sent");
    let mut operator = cluster[follower].resp();
    eventually("the node has read the pipeline", Duration::from_secs(20), || {
        operator.call("CLIENT LIST").text().contains("cmd=eval")
    });
    operator.call(&format!("CLIENT KILL ID {id}"));
    assert_eq!(subscriber.reply().expect("a message").text(), "message news x");
    assert_eq!(cluster[leader].database(1).call("GET n").text(), "1");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_bucket_can_allow_its_scripts_more_time() {
    let cluster = Cluster::of_three();
    cluster[0].database(1).insist(&[b"SET", b"k", b"old"]);
    let [leader, follower, _] = cluster.roles("strong");
    let set = |bucket, seconds| torc(&cluster, &["bucket", "set", bucket, "--script-seconds-max", seconds]);
    for (bucket, seconds) in [("strong", "3"), ("strong", "56"), ("redis", "10")] {
        assert!(String::from_utf8_lossy(&set(bucket, seconds).stderr).contains("can be 4 to 55"));
    }
    done(&set("strong", "12"));
    cluster.await_settled();
    assert_eq!(cluster[follower].json("/v1/buckets/strong")["script_seconds_max"], 12);

    let mut client = cluster[follower].database(1);
    let began = Instant::now();
    let endless = b"redis.call('SET', KEYS[1], 'new') while true do end";
    let request = command(&[b"EVAL", endless, b"1", b"k"]);
    client.send_raw(&request).expect("it is sent");
    let stopped = client.reply().expect("a reply").text();
    assert!(
        stopped.contains("after 12000 ms") && stopped.contains("script_seconds_max"),
        "{stopped}"
    );
    assert!(began.elapsed() >= Duration::from_secs(12));
    assert_eq!(client.call("GET k").text(), "old");
    assert_eq!(cluster.roles("strong")[0], leader);

    done(&set("strong", "4"));
    assert!(cluster[0].json("/v1/buckets/strong")["script_seconds_max"].is_null());
}
