//! A search for performance cliffs: the CPU time of many command shapes in a consistent bucket, over that in Valkey.
//! Each shape runs at a usual size and at ten times that, and both servers get the same pipelines from one connection.

mod table;

use std::time::Instant;

use anyhow::{Context, ensure};

use self::table::{Call, SHAPES, Shape};
use crate::base::draw::Draw;
use crate::bench::context::Bench;
use crate::bench::entrants::{self, Entrant, Mode, Role};
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::run::{Pace, Run};
use crate::bench::rival::Rival;
use crate::server::{Durability, Kind};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 0.1,
};
const PIPELINE_OPERATIONS: u64 = 16;
/// Valkey does not rewrite its log, as Torc's flushes and compactions are not counted.
const NO_REWRITES: &str = "--auto-aof-rewrite-percentage 0";

/// The CPU time of one operation.
#[derive(Debug, Clone, Copy)]
struct Cost {
    size: u64,
    torc_us: f64,
    valkey_us: f64,
}

/// The client of one server, for one shape and size.
struct Client {
    shape: &'static Shape,
    connection: Connection,
    call: Call,
    operations: u64,
    /// How many numbers and strings the server has answered.
    reply_items: u64,
}

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    println!(
        "\n## Command shapes\n\n{}. One connection sends pipelines of {PIPELINE_OPERATIONS} operations to one node. \
         Writes are synced. Cells are the mean CPU time of an operation, without flushes and compactions. {pace}\n\n\
         | shape | size | Torc, µs | Valkey, µs | ratio | size | Torc, µs | Valkey, µs | ratio |\n|---|{}",
        bench.versions(&[Rival::Valkey])?,
        "--:|".repeat(8)
    );
    let start = |role| Entrant::start(bench, role, Durability::Always, Kind::Torc, NO_REWRITES);
    let servers = [start(Role::Torc(Mode::Consistent))?, start(Role::Rival(Rival::Valkey))?];
    let mut logarithms = Vec::new();
    for shape in SHAPES {
        let cost = |size| compare(&servers, shape, size, pace).with_context(|| format!("{} of {size}", shape.name));
        let costs = [cost(shape.size)?, cost(10 * shape.size)?];
        println!("| {} | {} |", shape.name, costs.map(Cost::cells).join(" | "));
        logarithms.extend(costs.map(|cost| cost.ratio().ln()));
    }
    let count = logarithms.len();
    let mean = (logarithms.iter().sum::<f64>() / count as f64).exp();
    println!("\nThe geometric mean of all {count} ratios is **{mean:.2}**.");
    Ok(())
}

fn compare(servers: &[Entrant; 2], shape: &'static Shape, size: u64, pace: Pace) -> anyhow::Result<Cost> {
    let mut clients = [
        Client::prepare(&servers[0], shape, size)?,
        Client::prepare(&servers[1], shape, size)?,
    ];
    // The warm-up shows how many pipelines fill a run.
    let started = Instant::now();
    let mut pipelines = 0;
    while started.elapsed().as_secs_f64() < pace.seconds {
        clients[0].send(1)?;
        pipelines += 1;
    }
    clients[1].send(pipelines)?;
    let runs = pace.alternate(&entrants::names(servers), |at| {
        let pids = &servers[at].server.pids;
        let before = Reading::at_rest(pids)?;
        clients[at].send(pipelines)?;
        let spent = Reading::at_rest(pids)?.since(&before);
        Ok(Run {
            cpu_us: (spent.threads_us - spent.upkeep_us) / (pipelines * PIPELINE_OPERATIONS) as f64,
            ..Run::default()
        })
    })?;
    let [torc, valkey] = clients.map(|client| client.reply_items);
    ensure!(
        torc.abs_diff(valkey) <= valkey / 4,
        "Torc has answered {torc} items and Valkey {valkey}, so they did different work"
    );
    Ok(Cost {
        size,
        torc_us: runs[0].cpu_us,
        valkey_us: runs[1].cpu_us,
    })
}

impl Client {
    /// Loads the shape's script, and fills its keys.
    fn prepare(server: &Entrant, shape: &'static Shape, size: u64) -> anyhow::Result<Self> {
        let mut connection = server.connect()?;
        let script = shape.script.map(|text| connection.ask(&["SCRIPT", "LOAD", text]));
        let call = Call {
            key: String::new(),
            size,
            turn: 0,
            script: script.transpose()?.unwrap_or_default(),
            draw: Draw::new(size, 0),
        };
        let mut client = Self {
            shape,
            connection,
            call,
            operations: 0,
            reply_items: 0,
        };
        for number in 0..shape.keys {
            let commands = (shape.fill)(client.call_on(number));
            client.ask(&[commands])?;
        }
        Ok(client)
    }

    fn send(&mut self, pipelines: u64) -> anyhow::Result<()> {
        for _ in 0..pipelines {
            let numbers = self.operations..self.operations + PIPELINE_OPERATIONS;
            self.operations = numbers.end;
            let operations = Vec::from_iter(numbers.map(|number| (self.shape.operation)(self.call_on(number))));
            self.reply_items += self.ask(&operations)?;
        }
        Ok(())
    }

    /// The call for the operation with this number.
    fn call_on(&mut self, number: u64) -> &mut Call {
        let name = self.shape.name.replace(' ', "-");
        self.call.key = format!("{name}:{}:{}", self.call.size, number % self.shape.keys);
        self.call.turn = number / self.shape.keys;
        &mut self.call
    }

    fn ask(&mut self, operations: &[String]) -> anyhow::Result<u64> {
        let commands = operations.iter().flat_map(|operation| operation.split("; "));
        let commands = commands.map(|command| command.split_ascii_whitespace().collect());
        self.connection.count_items(&Vec::from_iter(commands))
    }
}

impl Cost {
    fn ratio(self) -> f64 {
        self.torc_us / self.valkey_us
    }

    fn cells(self) -> String {
        let ratio = self.ratio();
        format!(
            "{} | {:.1} | {:.1} | **{ratio:.1}**",
            self.size, self.torc_us, self.valkey_us
        )
    }
}
