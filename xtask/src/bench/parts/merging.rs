//! What `INCR` and `SADD` cost in a merging bucket, against `HSET` in an `lww` bucket. All three read a key and then
//! write it. Each has servers of its own, and their runs alternate.

use std::time::Duration;

use serde_json::json;

use crate::base::retry::retry_for;
use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::Entrant;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::Pace;
use crate::bench::standing;
use crate::bench::valkey_benchmark::{CONNECTIONS, ValkeyBenchmark};
use crate::server::{Durability, Kind, Server};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 1.0,
};
/// Each command, with the `conflict` of its bucket.
const COMMANDS: [(&str, &str); 3] = [("HSET", "lww"), ("INCR", "merge"), ("SADD", "merge")];
/// What follows each command. A field's value has one byte, so that `HSET` has no more to copy than the others.
const SHAPES: [(&str, [&str; 3]); 2] = [
    (
        "many",
        [
            "hash:__rand_int__ field 1",
            "counter:__rand_int__",
            "set:__rand_int__ member",
        ],
    ),
    (
        "one",
        ["hash element:__rand_int__ 1", "counter", "set element:__rand_int__"],
    ),
];
const FILL_PIPELINE: u64 = 16;
const BUCKET_TIME_MAX: Duration = Duration::from_secs(30);

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let keys = bench.options.scaled(KEYS);
    let generator = ValkeyBenchmark::install(bench, keys)?;
    println!(
        "\n## Counters and sets that merge\n\n`valkey-benchmark`, {CONNECTIONS} connections to one node, {} keys or \
         elements. Writes are synced. {pace} A cell has operations a second, their spread between runs, and the CPU \
         time of all nodes for one.\n\n| nodes | keys | pipeline | `HSET` | `INCR` | `SADD` |\n\
         |--:|---|--:|--:|--:|--:|",
        grouped(keys as f64),
    );
    for kind in [Kind::Torc, Kind::TorcDev] {
        for (shape, arguments) in SHAPES {
            let mut entrants = Vec::new();
            let mut commands = Vec::new();
            for ((name, conflict), arguments) in COMMANDS.into_iter().zip(arguments) {
                let entrant = start(bench, kind, name, conflict)?;
                let command = format!("{name} {arguments}");
                let count = keys.next_multiple_of(FILL_PIPELINE);
                generator.run(&entrant, &format!("--sequential {command}"), FILL_PIPELINE, count)?;
                Reading::at_rest(&entrant.server.pids)?;
                entrants.push(entrant);
                commands.push(command);
            }
            for &pipeline in &bench.options.pipelines {
                let runs = generator.compare(&entrants, &commands, pipeline, pace)?;
                let cells = Vec::from_iter(runs.iter().map(standing::cell));
                let nodes = entrants[0].server.pids.len();
                println!("| {nodes} | {shape} | {pipeline} | {} |", cells.join(" | "));
            }
        }
    }
    Ok(())
}

fn start(bench: &Bench, kind: Kind, name: &str, conflict: &str) -> anyhow::Result<Entrant> {
    let folder = bench.fresh(&name.to_lowercase())?;
    let server = Server::start(kind, &bench.program, &folder, Durability::Always)?;
    server.make_bucket_anew(&json!({"conflict": conflict}))?;
    let entrant = Entrant {
        name: name.to_owned(),
        server,
        database: 0,
    };
    retry_for(BUCKET_TIME_MAX, || entrant.connect()?.ask(&["EXISTS", "key"]))?;
    Ok(entrant)
}
