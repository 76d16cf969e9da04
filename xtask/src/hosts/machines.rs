//! Three machines of three nodes each, made by `torc setup --nodes`. One loses its cable and its processes while a
//! client writes. The other two must have every acknowledged write, and serve every kind of bucket.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::clients::{CA, Clients};
use super::network::{Host, Network};
use super::{RESP_PORT, USER, WAIT_TIME_MAX, await_rest, set_up};
use crate::base::retry::retry_for;

const SERVICES: [&str; 3] = ["torc", "torc@2", "torc@3"];
/// An available, a consistent and a split bucket.
const BUCKETS: [&str; 3] = ["default", "strong", "split"];
const BATCH_KEYS: usize = 50;
/// Batches that must succeed whole, before the loss and after it. They reach every bucket at every node of a host.
const BATCHES: usize = 2 * BUCKETS.len() * SERVICES.len();

/// The keys whose writes were acknowledged, for each bucket. Each has its own name for a value.
type Acknowledged = [Vec<String>; BUCKETS.len()];

pub fn run(network: &Network) -> anyhow::Result<()> {
    let [lost, survivor, grown] = &network.nodes;
    // A second `torc setup` accepts only the name that the files say.
    set_up(
        network,
        "torc",
        "--nodes 3 --new-token",
        "--nodes 2 --token-file token",
        || retry_for(WAIT_TIME_MAX, || lost.run("cp /etc/torc/token token")).map(drop),
    )?;
    for host in [survivor, grown] {
        let told = host.run("torc setup --nodes 3")?;
        ensure!(
            told.contains("systemctl restart torc@2"),
            "its memory has shrunk: {told}"
        );
    }
    retry_for(WAIT_TIME_MAX, || check_placement(survivor))?;
    println!("machines: nine nodes are a cluster, with a third of the replicas and of the voters on each host");
    survivor.run("torc bucket create split --mode consistent --groups 8")?;
    let key = survivor.run(&format!("torc user create {USER} --grant admin"))?;
    network.share(CA, &survivor.run("torc tls ca")?)?;
    await_rest(survivor)?;
    let clients = Clients {
        network,
        is_tls: true,
        key: Some(&key),
    };
    let may_stop = |host: &Host, seconds: u64| {
        survivor.run(&format!(
            "torc cluster may-stop --machine {} --timeout {seconds}",
            host.name
        ))
    };
    may_stop(lost, WAIT_TIME_MAX.as_secs())?;

    let acknowledged = write_during(clients, survivor, || {
        network.clients.run(&format!("ip link set {} down", lost.name))?;
        SERVICES
            .iter()
            .try_for_each(|service| lost.run(&format!("systemctl kill {service} --signal=KILL")).map(drop))
    })?;
    read_all(clients, grown, &acknowledged)?;
    let count: usize = acknowledged.iter().map(Vec::len).sum();
    println!(
        "machines: without {}, all {count} acknowledged writes are there",
        lost.name
    );
    retry_for(WAIT_TIME_MAX, || survivor.run("torc bucket create meanwhile"))?;
    let refusal = may_stop(grown, 0).err().context("a second machine may stop")?;
    ensure!(
        format!("{refusal:#}").contains("would fail without machine"),
        "{refusal:#}"
    );
    println!("machines: the cluster group decides, and no second machine may stop");

    network.clients.run(&format!("ip link set {} up", lost.name))?;
    SERVICES
        .iter()
        .try_for_each(|service| lost.run(&format!("systemctl start {service}")).map(drop))?;
    await_rest(survivor)?;
    read_all(clients, lost, &acknowledged)?;
    println!("machines: {} is back, and serves them too", lost.name);
    Ok(())
}

fn check_placement(host: &Host) -> anyhow::Result<()> {
    await_rest(host)?;
    let status: Value = serde_json::from_str(&host.run("torc cluster status --json")?)?;
    let nodes = status["nodes"].as_array().context("a cluster has nodes")?;
    ensure!(nodes.len() == 9, "{} nodes have joined", nodes.len());
    for machine in BTreeSet::from_iter(nodes.iter().map(|node| node["machine"].as_str())) {
        let on_it = || nodes.iter().filter(|node| node["machine"].as_str() == machine);
        let replicas: u64 = on_it().filter_map(|node| node["virtual_nodes"].as_u64()).sum();
        let voters = on_it().filter(|node| node["voter"] == true).count();
        ensure!(
            status["partitions"] == replicas && voters == 1,
            "{machine:?} has {replicas} replicas and {voters} voters"
        );
    }
    Ok(())
}

/// Writes at a host before `loss`, during it, and until all buckets serve again.
fn write_during(
    clients: Clients<'_>,
    host: &Host,
    loss: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<Acknowledged> {
    // Batches in a row of which every write has succeeded.
    let is_over = AtomicBool::new(false);
    let streak = AtomicUsize::new(0);
    let await_service = || {
        retry_for(WAIT_TIME_MAX, || {
            ensure!(streak.load(Ordering::Relaxed) >= BATCHES, "writes fail");
            Ok(())
        })
    };
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut acknowledged = Acknowledged::default();
            let mut failed = 0;
            for batch in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let keys = write(clients, host, batch)?;
                failed += BATCH_KEYS - keys.len();
                if keys.len() == BATCH_KEYS {
                    streak.fetch_add(1, Ordering::Relaxed);
                } else {
                    streak.store(0, Ordering::Relaxed);
                }
                acknowledged[batch % BUCKETS.len()].extend(keys);
            }
            anyhow::Ok((acknowledged, failed))
        });
        let served = await_service().and_then(|()| loss()).and_then(|()| {
            let lost_at = Instant::now();
            streak.store(0, Ordering::Relaxed);
            await_service().map(|()| lost_at.elapsed())
        });
        is_over.store(true, Ordering::Relaxed);
        let (acknowledged, failed) = writer.join().expect("the writer does not panic")?;
        println!(
            "machines: {:.1} s after a host was killed, {} writes in a row had succeeded; {failed} failed in all",
            served?.as_secs_f64(),
            BATCHES * BATCH_KEYS
        );
        Ok(acknowledged)
    })
}

/// Gives the keys that were acknowledged. The batch's number chooses the bucket and the node.
fn write(clients: Clients<'_>, host: &Host, batch: usize) -> anyhow::Result<Vec<String>> {
    let keys = Vec::from_iter((0..BATCH_KEYS).map(|at| format!("key-{batch}-{at}")));
    let commands = Vec::from_iter(keys.iter().map(|key| format!("SET {key} {key}")));
    let bucket = BUCKETS[batch % BUCKETS.len()];
    let node = batch / BUCKETS.len() % SERVICES.len();
    let answers = ask(clients, host, node, bucket, &commands)?;
    let written = keys.into_iter().zip(answers).filter(|(_, answer)| answer == "\"OK\"");
    Ok(written.map(|(key, _)| key).collect())
}

fn read_all(clients: Clients<'_>, host: &Host, acknowledged: &Acknowledged) -> anyhow::Result<()> {
    for (node, (bucket, keys)) in BUCKETS.into_iter().zip(acknowledged).enumerate() {
        let mut unread = keys.clone();
        // A read may fail, and that of an available bucket may be answered by a fallback that lacks the key.
        retry_for(WAIT_TIME_MAX, || {
            let commands = Vec::from_iter(unread.iter().map(|key| format!("GET {key}")));
            let mut answers = ask(clients, host, node, bucket, &commands)?.into_iter();
            unread.retain(|key| answers.next() != Some(format!("\"{key}\"")));
            ensure!(
                unread.is_empty(),
                "{bucket} has lost {} writes, such as {}",
                unread.len(),
                unread[0]
            );
            Ok(())
        })?;
    }
    Ok(())
}

/// The answer to each command, at one of a host's nodes, counted from 0.
fn ask(
    clients: Clients<'_>,
    host: &Host,
    node: usize,
    bucket: &str,
    commands: &[String],
) -> anyhow::Result<Vec<String>> {
    // In this format every answer is one line.
    let flags = format!("-p {} --csv", usize::from(RESP_PORT) + 10 * node);
    let said = clients.redis_with(host, &flags, &format!("TORC.USE {bucket}\n{}", commands.join("\n")))?;
    let mut answers = said.lines().map(str::to_owned);
    ensure!(
        answers.next().as_deref() == Some("\"OK\""),
        "{bucket} can't be used: {said}"
    );
    let answers = Vec::from_iter(answers);
    ensure!(
        answers.len() == commands.len(),
        "not one answer for each command: {said}"
    );
    Ok(answers)
}
