//! A search for performance cliffs in every interface but Redis's: the CPU time of three nodes for many shapes of
//! requests, over that of Valkey with two replicas for an `MGET` or `MSET` of as many values. Valkey's writes wait for
//! `WAITAOF 1 1`, so both stores have synced them on two of three servers.

mod client;
mod commands;
mod dynamodb;
mod etcd;
mod http;
mod memcached;
mod shape;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use self::client::Client;
use self::shape::{Call, Request, Shape};
use crate::base::retry::retry_for;
use crate::bench::context::Bench;
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::run::{Pace, Run};
use crate::bench::rival::Rival;
use crate::server::{Durability, Kind, Server};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 0.15,
};
const SET_UP_TIME_MAX: Duration = Duration::from_secs(30);
const INTERFACES: [(&str, &[Shape]); 5] = [
    ("HTTP", http::SHAPES),
    ("DynamoDB", dynamodb::SHAPES),
    ("etcd", etcd::SHAPES),
    ("memcached", memcached::SHAPES),
    ("command line", commands::SHAPES),
];

/// The clients of one store, for one shape and size. In a *wave* each sends a request, and then each reads its answer.
struct Load<'a> {
    clients: Vec<(Client<'a>, Call)>,
    pids: Vec<u32>,
}

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    println!(
        "\n## Interfaces\n\n{}. Cells are the mean CPU time of three servers for one request, without flushes and \
         compactions. {pace}\n\n\
         | shape | size | Torc, µs | Valkey, µs | ratio | size | Torc, µs | Valkey, µs | ratio |\n\
         |---|{}",
        bench.versions(&[Rival::Valkey])?,
        "--:|".repeat(8)
    );
    let folder = bench.fresh("interfaces")?;
    let torc = Server::start(Kind::TorcDevWithAllPorts, &bench.program, &folder, Durability::Always)?;
    let valkeys = start_valkeys(bench)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    for table in dynamodb::tables() {
        Client::new(&torc, 0, &runtime).ask(table)?;
    }
    let mut logarithms = Vec::new();
    for (interface, shapes) in INTERFACES {
        for shape in shapes {
            let name = format!("{interface}: {}", shape.name);
            if !name.contains(bench.options.shapes.as_deref().unwrap_or_default()) {
                continue;
            }
            let mut cells = Vec::new();
            for size in [shape.size, 10 * shape.size] {
                let mut loads =
                    [&torc, &valkeys[0], &valkeys[0]].map(|server| Load::new(server, shape, size, &runtime));
                loads[1].pids = valkeys.iter().map(|server| server.pids[0]).collect();
                let costs = compare(loads, shape, pace).with_context(|| format!("{name}, of {size}"))?;
                let [ours, theirs] = costs;
                logarithms.push((ours / theirs).ln());
                cells.push(format!("{size} | {ours:.1} | {theirs:.1} | **{:.1}**", ours / theirs));
            }
            println!("| {name} | {} |", cells.join(" | "));
        }
    }
    let count = logarithms.len();
    ensure!(count > 0, "no shape has the text of --shapes in its name");
    let mean = (logarithms.iter().sum::<f64>() / count as f64).exp();
    println!("\nThe geometric mean of all {count} ratios is **{mean:.2}**.");
    Ok(())
}

/// A primary, and then its two replicas.
fn start_valkeys(bench: &Bench) -> anyhow::Result<Vec<Server>> {
    let program = Rival::Valkey.program(&bench.root)?;
    let mut servers = Vec::<Server>::new();
    for number in 0..3 {
        let mut more = "--auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0".to_owned();
        if let Some(primary) = servers.first() {
            more += &format!(" --replicaof {}", primary.addresses[0].replace(':', " "));
        }
        let mut settings = Rival::Valkey.settings(Durability::Always);
        settings.extend(more.split(' ').map(str::to_owned));
        let folder = bench.fresh(&format!("valkey-{number}"))?;
        servers.push(Server::start_with(Kind::Redis, &program, &folder, settings)?);
    }
    let mut primary = Connection::open(&servers[0].addresses[0], 0)?;
    retry_for(SET_UP_TIME_MAX, || {
        let online = primary.ask(&["INFO", "replication"])?.matches("state=online").count();
        ensure!(online == 2, "Valkey has {online} replicas");
        Ok(())
    })?;
    Ok(servers)
}

/// The CPU time of one request in Torc and in Valkey, in microseconds. The last two loads are Valkey's.
fn compare(mut loads: [Load<'_>; 3], shape: &Shape, pace: Pace) -> anyhow::Result<[f64; 2]> {
    let [torc, valkey, _] = &mut loads;
    for (client, call) in &mut torc.clients {
        for request in (shape.fill)(call) {
            call.version = client.ask(request)?.version;
        }
    }
    valkey.wave(&|call| shape.work.write_to_valkey(call))?;
    // The warm-up shows how many waves fill a run.
    let started = Instant::now();
    let mut waves = 0;
    while started.elapsed().as_secs_f64() < pace.seconds {
        let bytes = torc.wave(&shape.request)?;
        let due = shape.work.bytes_read(torc.clients[0].1.size);
        ensure!(
            bytes >= due,
            "an answer has {bytes} bytes, but its values alone have {due}"
        );
        waves += 1;
    }
    Reading::at_rest(&torc.pids)?;
    let runs = pace.alternate(&["Torc", "Valkey"], |at| {
        let before = Reading::now(&loads[at].pids)?;
        match &mut loads {
            [torc, ..] if at == 0 => (0..waves).try_for_each(|_| torc.wave(&shape.request).map(drop))?,
            [_, one, other] => overlap([one, other], waves, &|call| shape.work.of_valkey(call))?,
        }
        let spent = Reading::at_rest(&loads[at].pids)?.since(&before);
        Ok(Run {
            cpu_us: (spent.threads_us - spent.upkeep_us) / (waves * shape.connections) as f64,
            ..Run::default()
        })
    })?;
    for (client, call) in &mut loads[0].clients {
        client.await_watchers(call.turn)?;
    }
    Ok([runs[0].cpu_us, runs[1].cpu_us])
}

/// Runs waves on two loads in turn, and reads each one's answers once the next is sent. A replica of Valkey reports a
/// sync only when it is next asked, or after a second, so lone waves would mostly measure an idle server.
fn overlap(mut loads: [&mut Load<'_>; 2], waves: usize, request: &dyn Fn(&mut Call) -> Request) -> anyhow::Result<()> {
    loads[0].send(request)?;
    for _ in 1..waves {
        loads[1].send(request)?;
        loads[0].receive()?;
        loads.swap(0, 1);
    }
    loads[0].receive().map(drop)
}

impl<'a> Load<'a> {
    fn new(server: &'a Server, shape: &Shape, size: u64, runtime: &'a tokio::runtime::Runtime) -> Self {
        let client = |number| {
            let node = number % server.addresses.len();
            (Client::new(server, node, runtime), Call::new(shape, size, number))
        };
        Self {
            clients: (0..shape.connections).map(client).collect(),
            pids: server.pids.clone(),
        }
    }

    fn wave(&mut self, request: &dyn Fn(&mut Call) -> Request) -> anyhow::Result<u64> {
        self.send(request)?;
        self.receive()
    }

    fn send(&mut self, request: &dyn Fn(&mut Call) -> Request) -> anyhow::Result<()> {
        // The requests are made first, so that they reach the servers together.
        let make = |(_, call): &mut (Client<'_>, Call)| {
            call.turn += 1;
            request(call)
        };
        let requests = Vec::from_iter(self.clients.iter_mut().map(make));
        for ((client, _), request) in self.clients.iter_mut().zip(requests) {
            client.send(request)?;
        }
        Ok(())
    }

    /// Returns the length of the shortest answer.
    fn receive(&mut self) -> anyhow::Result<u64> {
        let mut bytes = u64::MAX;
        for (client, call) in &mut self.clients {
            let answer = client.receive()?;
            call.version = answer.version;
            bytes = bytes.min(answer.bytes as u64);
        }
        Ok(bytes)
    }
}
