//! Real clients in their default settings reach three nodes through HAProxy, while the leader of the tables is killed.
//!
//! Each program in `xtask/dynamodb/clients` kills the leader in the middle of its work, and checks its own results
//! exactly. Its SDK must retry writes whose outcome it does not know: those that were at the leader, and those whose
//! answers the balancer loses on purpose.

use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;
use torc_testkit::client::Client;

use super::Tools;
use crate::base::retry::retry_for;
use crate::children::{self, Running};
use crate::leader::Leader;
use crate::packages::{ensure_all, from_conda_forge};
use crate::server::{self, Server};

type Prepare = fn(&Tools) -> anyhow::Result<Command>;

const PROGRAMS: &[(&str, Prepare)] = &[
    ("boto3", |tools| Ok(tools.python("clients/with_boto3.py"))),
    ("boto3-streams", |tools| {
        Ok(tools.python("clients/with_boto3_streams.py"))
    }),
    ("aws-cli", aws_cli),
    ("pynamodb", |tools| Ok(tools.python("clients/with_pynamodb.py"))),
    ("python-lock", |tools| Ok(tools.python("clients/with_python_lock.py"))),
    ("javascript", javascript),
    ("go", Tools::go),
    ("java", |tools| tools.java("WithJava")),
    ("java-lock", |tools| tools.java("WithJavaLock")),
    ("java-streams", |tools| tools.java("WithJavaStreams")),
    ("opentofu", opentofu),
];
const AWS_CLI: &str = "awscli=2.36.47";
const OPENTOFU: &str = "opentofu=1.11.5";
const PROVIDER: &str = "terraform-provider-aws=6.46.0";

/// The bucket that holds all tables.
const TABLES_BUCKET: &str = "ddb.";
const PROGRAM_TIME_MAX: Duration = Duration::from_secs(15 * 60);
const PROXY_TIME_MAX: Duration = Duration::from_secs(30);

/// Installs and builds the programs whose names contain `only`.
pub fn prepare(tools: &Tools, only: &str) -> anyhow::Result<Vec<(&'static str, Command)>> {
    let chosen = Vec::from_iter(PROGRAMS.iter().filter(|(name, _)| name.contains(only)));
    let names = Vec::from_iter(PROGRAMS.iter().map(|(name, _)| *name)).join(", ");
    ensure!(!chosen.is_empty(), "no such program; there are {names}");
    ensure_all(&[("haproxy", "haproxy")])?;
    chosen
        .into_iter()
        .map(|(name, prepare)| Ok((*name, prepare(tools)?)))
        .collect()
}

pub fn run(tools: &Tools, programs: Vec<(&str, Command)>, server: &mut Server) -> anyhow::Result<()> {
    // The tables' bucket has no leader before its first table.
    let first = json!({
        "TableName": "first",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
    });
    Client::new().dynamodb(&server.dynamodb()[0], "CreateTable", &first)?;
    for (name, command) in programs {
        let started = Instant::now();
        let leader = take_turn(tools, command, server)
            .with_context(|| format!("{name} failed; the logs are below {}", tools.folder.display()))?;
        let seconds = started.elapsed().as_secs_f32();
        println!("{name}: ok in {seconds:.1} s; it killed n{}", leader + 1);
    }
    Ok(())
}

/// Runs one program, and returns which node it has killed.
fn take_turn(tools: &Tools, mut command: Command, server: &mut Server) -> anyhow::Result<usize> {
    let leader = Leader::settled(server, TABLES_BUCKET)?;
    let folder = tools.emptied("program")?;
    // Each turn gets a new load balancer: the last one may still take the node that has returned for dead.
    let address = format!("127.0.0.1:{}", server.spare_port());
    let mut configuration = std::fs::read_to_string(tools.sources.join("clients/haproxy.cfg"))?;
    configuration = configuration.replace("127.0.0.1:8000", &address);
    for (node, real) in (1..).zip(server.dynamodb()) {
        configuration = configuration.replace(&format!("10.0.0.{node}:7004"), &real);
    }
    ensure!(
        !configuration.contains("10.0.0."),
        "the addresses in haproxy.cfg have changed"
    );
    std::fs::write(folder.join("haproxy.cfg"), configuration)?;
    let mut haproxy = Command::new("haproxy");
    haproxy.current_dir(&folder).args(["-db", "-f", "haproxy.cfg"]);
    let _proxy = Running(children::start(
        server::logged(&mut haproxy, &folder.join("haproxy.txt"))?,
        "haproxy",
    )?);
    retry_for(PROXY_TIME_MAX, || Ok(TcpStream::connect(&address)?)).context("HAProxy does not listen")?;

    command
        .current_dir(&folder)
        .env("LEADER_PID", server.pids[leader.node].to_string());
    children::run_aside(
        tools.aim(&mut command, &address),
        &folder.join("output.txt"),
        PROGRAM_TIME_MAX,
    )?;
    leader.revive(server).map(|()| leader.node)
}

fn javascript(tools: &Tools) -> anyhow::Result<Command> {
    let mut command = Command::new("node");
    command.arg(tools.sources.join("clients/with_javascript.js"));
    Ok(command)
}

fn aws_cli(tools: &Tools) -> anyhow::Result<Command> {
    let mut command = tools.python("clients/with_aws_cli.py");
    command.env(
        "CLI",
        from_conda_forge(&tools.root, AWS_CLI, "bin/aws")?.join("bin/aws"),
    );
    Ok(command)
}

fn opentofu(tools: &Tools) -> anyhow::Result<Command> {
    let mut command = tools.python("clients/with_opentofu.py");
    command.env(
        "TOFU",
        from_conda_forge(&tools.root, OPENTOFU, "bin/tofu")?.join("bin/tofu"),
    );
    command.env(
        "PROVIDERS",
        from_conda_forge(&tools.root, PROVIDER, "plugins")?.join("plugins"),
    );
    Ok(command)
}
