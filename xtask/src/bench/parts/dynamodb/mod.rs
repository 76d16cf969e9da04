//! The DynamoDB port: one node against dynalite, conditional updates against `INCR` on three nodes, what tables cost to
//! create and to keep, and a Query in a small table against one in a large table.
//!
//! Torc syncs every write, and dynalite keeps its tables in memory. Each part has fresh servers.

pub mod load;

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use crate::bench::context::Bench;
use crate::bench::measuring::comparison::Side;
use crate::bench::measuring::load::{Disk, Measurement};
use crate::children::cpu_us;
use crate::client::Client;
use crate::dynamodb::Tools;
use crate::server::{Durability, Kind, Server};
use load::{ID, KEY, Target, Template};

const CONNECTIONS: usize = 64;
/// The items of a partition: one BatchWriteItem writes them, and one Query reads them.
const PARTITION_ITEMS: u64 = 25;
/// The table that `get` and `put` name.
pub const SMALL_TABLE: &str = "small";
/// Partitions of the small table.
pub const PARTITIONS: u64 = 1_000;
const TEXT_BYTES: usize = 100;
const TABLES: u64 = 1_000;
const MEMORY_MAX_MIB: u64 = 256;

/// What was measured.
#[derive(Debug, Default, Serialize)]
pub struct Port {
    /// The first side of each case is what the others are compared with.
    cases: Vec<(String, Vec<(String, Side)>)>,
    /// Shares of a core that three idle nodes use together: with one table, and with `TABLES` more.
    idle_cpu: Option<[f64; 2]>,
}

/// One side of a case.
struct Contender {
    name: String,
    target: Target,
    template: Template,
    keys: u64,
}

pub fn measure(
    root: &Path,
    bench: &Bench,
    table_items: u64,
    disks: &mut Vec<Disk>,
    result: &mut Option<Port>,
) -> anyhow::Result<()> {
    let dynalite = Tools::install(root)?.dynalite();
    let start = |kind, name| Server::start(kind, &bench.program, &bench.fresh(name)?, Durability::Always);
    disks.push(bench.generator.fill(&start(Kind::Torc, "tables")?)?);
    let port = result.insert(Port::default());

    let peer = Server::start(Kind::Dynalite, &dynalite, &bench.fresh("dynalite")?, Durability::Always)?;
    port.against_dynalite(bench, peer, start(Kind::Torc, "tables")?)?;
    port.against_incr(bench, start(Kind::TorcDevAsRedis, "tables")?)?;
    port.many_tables(bench, start(Kind::TorcDev, "tables")?)?;
    port.large_table(bench, start(Kind::TorcWithin(MEMORY_MAX_MIB), "tables")?, table_items)
}

impl Port {
    fn against_dynalite(&mut self, bench: &Bench, dynalite: Server, torc: Server) -> anyhow::Result<()> {
        fill(&dynalite, "small", PARTITIONS)?;
        fill(&torc, "small", PARTITIONS)?;
        for (case, template) in [
            ("GetItem", get()),
            ("PutItem", put()),
            ("conditional UpdateItem", update()),
        ] {
            let sides = [("dynalite", &dynalite), ("Torc", &torc)];
            let sides = sides.map(|(name, server)| Contender::new(name, server, template.clone(), PARTITIONS));
            self.compare(bench, &format!("{case}, one node"), sides)?;
        }
        Ok(())
    }

    fn against_incr(&mut self, bench: &Bench, server: Server) -> anyhow::Result<()> {
        fill(&server, "small", PARTITIONS)?;
        let mut incr = Contender::new("INCR", &server, Template::incr(), PARTITIONS);
        incr.target.addresses.clone_from(&server.addresses);
        let updates = Contender::new("conditional UpdateItem", &server, update(), PARTITIONS);
        self.compare(bench, "three nodes", [incr, updates])
    }

    fn many_tables(&mut self, bench: &Bench, server: Server) -> anyhow::Result<()> {
        let idle = || {
            // The kernel counts in hundredths of a second.
            let seconds = bench.generator.seconds * 10.0;
            std::thread::sleep(Duration::from_secs_f64(seconds / 3.0));
            let before = cpu_us(&server.pids)?;
            std::thread::sleep(Duration::from_secs_f64(seconds));
            anyhow::Ok((cpu_us(&server.pids)? - before) / 1e6 / seconds)
        };
        fill(&server, "small", 1)?;
        let with_one = idle()?;
        let mut create = Template::dynamodb("CreateTable", &table(&format!("table-{KEY}")), 0);
        let created = target(&server, 1).run(&mut create, 0..TABLES)?;
        self.add_once(
            "three nodes, one connection",
            &format!("CreateTable, {TABLES} times"),
            created,
        );
        self.idle_cpu = Some([with_one, idle()?]);
        Ok(())
    }

    fn large_table(&mut self, bench: &Bench, server: Server, items: u64) -> anyhow::Result<()> {
        let (large, small) = (items.div_ceil(PARTITION_ITEMS).max(PARTITIONS), PARTITIONS);
        let within = format!("`memory_max` {MEMORY_MAX_MIB} MiB");
        fill(&server, "small", small)?;
        let filled = fill(&server, "large", large)?;
        self.add_once(
            &within,
            &format!("BatchWriteItem of {PARTITION_ITEMS}, {large} times"),
            filled,
        );
        for limit in [1, PARTITION_ITEMS] {
            // The second side reads as much data as the first, so that only the size of the table differs.
            let sides = [
                ("small", small, small),
                ("large", large, small),
                ("large", large, large),
            ];
            let sides = sides.map(|(table, size, read)| {
                let name = format!("table of {}, {} read", size * PARTITION_ITEMS, read * PARTITION_ITEMS);
                Contender::new(&name, &server, query(table, limit), read)
            });
            self.compare(bench, &format!("Query of {limit}, {within}"), sides)?;
        }
        Ok(())
    }

    fn compare<const N: usize>(&mut self, bench: &Bench, case: &str, mut sides: [Contender; N]) -> anyhow::Result<()> {
        println!("DynamoDB port: {case}");
        let mut runs = vec![Vec::new(); N];
        for _ in 0..bench.pairs {
            for (side, runs) in sides.iter_mut().zip(&mut runs) {
                runs.push(
                    side.target
                        .measure(&mut side.template, side.keys, bench.generator.seconds)?,
                );
            }
        }
        let measured = sides
            .into_iter()
            .zip(runs)
            .map(|(side, runs)| (side.name, Side::of(runs)));
        self.cases.push((case.to_owned(), measured.collect()));
        Ok(())
    }

    fn add_once(&mut self, case: &str, name: &str, run: Measurement) {
        self.cases
            .push((case.to_owned(), vec![(name.to_owned(), Side::of(vec![run]))]));
    }

    /// Appends the table of these results to the report.
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## The DynamoDB port\n\n{CONNECTIONS} connections, items with a text of {TEXT_BYTES} bytes, \
             {PARTITIONS} keys unless said otherwise, an SDK's headers. Reads are consistent. Torc syncs, and \
             dynalite keeps its tables in memory. Ratios are over the first row of each case.\n\n| case | side | \
             operations/s | ratio | spread | server CPU, µs/op | client CPU, µs/op | p50 µs | p99 µs | peak MiB |\n\
             |---|---|--:|--:|--:|--:|--:|--:|--:|--:|"
        );
        for (case, sides) in &self.cases {
            for (name, Side { median, spread, .. }) in sides {
                let _ = writeln!(
                    text,
                    "| {case} | {name} | {:.0} | **{:.2}** | {:.0} % | {:.1} | {:.1} | {:.0} | {:.0} | {} |",
                    median.operations_per_second,
                    median.operations_per_second / sides[0].1.median.operations_per_second,
                    spread * 100.0,
                    median.server_cpu_us,
                    median.client_cpu_us,
                    median.p50_us,
                    median.p99_us,
                    median.peak_memory_bytes >> 20,
                );
            }
        }
        if let Some([one, many]) = self.idle_cpu.map(|shares| shares.map(|share| share * 100.0)) {
            let _ = writeln!(
                text,
                "\nThree idle nodes use {one:.2} % of a core with one table, and {many:.2} % with {TABLES} more."
            );
        }
    }
}

impl Contender {
    fn new(name: &str, server: &Server, template: Template, keys: u64) -> Self {
        Self {
            name: name.to_owned(),
            target: target(server, CONNECTIONS),
            template,
            keys,
        }
    }
}

fn target(server: &Server, connections: usize) -> Target {
    Target {
        addresses: server.dynamodb(),
        pids: server.pids.clone(),
        connections,
    }
}

/// Creates a table and writes its partitions.
fn fill(server: &Server, name: &str, partitions: u64) -> anyhow::Result<Measurement> {
    let (client, address) = (Client::new(), &server.dynamodb()[0]);
    client.dynamodb(address, "CreateTable", &table(name))?;
    crate::base::retry::retry_for(Duration::from_secs(10), || {
        client.dynamodb(address, "Scan", &json!({"TableName": name}))
    })?;
    let puts = Vec::from_iter((0..PARTITION_ITEMS).map(|place| json!({"PutRequest": {"Item": item(place)}})));
    let mut batch = Template::dynamodb("BatchWriteItem", &json!({"RequestItems": {name: puts}}), 0);
    target(server, CONNECTIONS / 4).run(&mut batch, 0..partitions)
}

pub fn table(name: &str) -> Value {
    json!({
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [
            {"AttributeName": "pk", "AttributeType": "S"},
            {"AttributeName": "sk", "AttributeType": "N"},
        ],
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
    })
}

fn key() -> Value {
    json!({"pk": {"S": KEY}, "sk": {"N": "0"}})
}

/// The text begins with the key's number, and is otherwise the same in all partitions.
pub fn item(place: u64) -> Value {
    let mut draw = crate::base::draw::Draw::new(place, 0);
    let letters = String::from_iter((KEY.len()..TEXT_BYTES).map(|_| char::from(b'a' + draw.below(26) as u8)));
    json!({"pk": {"S": KEY}, "sk": {"N": place.to_string()}, "n": {"N": "0"}, "text": {"S": format!("{KEY}{letters}")}})
}

pub fn get() -> Template {
    let request = json!({"TableName": SMALL_TABLE, "Key": key(), "ConsistentRead": true});
    Template::dynamodb("GetItem", &request, TEXT_BYTES)
}

/// Each request changes its item, because Torc does not write an item that is unchanged.
fn put() -> Template {
    let mut item = item(0);
    let letters = &item["text"]["S"].as_str().unwrap_or_default()[KEY.len()..];
    item["text"]["S"] = format!("{ID}{letters}").into();
    Template::dynamodb("PutItem", &json!({"TableName": SMALL_TABLE, "Item": item}), 0)
}

fn update() -> Template {
    let request = json!({
        "TableName": "small",
        "Key": key(),
        "UpdateExpression": "SET n = n + :one",
        "ConditionExpression": "n < :most",
        "ExpressionAttributeValues": {":one": {"N": "1"}, ":most": {"N": "1000000000"}},
    });
    Template::dynamodb("UpdateItem", &request, 0)
}

fn query(table: &str, limit: u64) -> Template {
    let request = json!({
        "TableName": table,
        "KeyConditionExpression": "pk = :pk",
        "ExpressionAttributeValues": {":pk": {"S": KEY}},
        "ConsistentRead": true,
        "Limit": limit,
    });
    Template::dynamodb("Query", &request, limit as usize * item(0).to_string().len())
}
