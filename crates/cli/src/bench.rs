//! `torc bench` with the address, the CA and the key that the other commands use.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use torc_bench::{BenchArgs, Login};
use torc_core::access::Secret;
use torc_host::config::duration::Unit;
use torc_host::config::home;
use torc_host::http_client::{Credentials, Endpoint};

use crate::client::address::is_served;
use crate::client::failover::Nodes;
use crate::client::wrong_port;
use crate::export_import::output::{Output, misleading_name};
use crate::failure::Failure;
use crate::flags::values;
use crate::input::gzip;
use crate::session::global_args::GlobalArgs;
use crate::session::{Session, namesakes};
use crate::terminal::note;

/// Gives the flags of `torc bench` the parsers for paths, times and sizes that the other commands use.
pub fn with_usual_values(command: clap::Command) -> clap::Command {
    let seconds = |text: &str| values::duration(text).map(|time| time.as_secs_f64());
    let milliseconds = |text: &str| Unit::Milliseconds.count(text);
    command
        .mut_arg("svg", |flag| flag.value_parser(home::parser()))
        .mut_arg("fsync_dir", |flag| flag.value_parser(home::parser()))
        .mut_arg("warm_up", |flag| flag.value_parser(seconds))
        .mut_arg("duration", |flag| flag.value_parser(seconds))
        .mut_arg("timeout_ms", |flag| flag.value_parser(milliseconds))
        .mut_arg("value_size", |flag| flag.value_parser(values::bytes::<usize>))
}

/// Without `--resp` and `--http`, the load goes to the first node that takes connections.
///
/// # Errors
/// What kept it from starting.
pub fn run(mut args: BenchArgs, global: &GlobalArgs) -> anyhow::Result<ExitCode> {
    let profile = match global.profile() {
        Ok(profile) => profile,
        Err(failure) => return Ok(failure.report(global.json)),
    };
    let mut is_tls = profile.is_tls;
    let flag = if args.http.is_empty() { "--addr" } else { "--http" };
    if args.resp.is_empty() && args.http.is_empty() {
        let endpoints = global.endpoints(&profile);
        let (last, others) = endpoints.split_last().expect("there is an address");
        let served = others.iter().find(|endpoint| endpoint.address().is_some_and(is_served));
        let endpoint = served.unwrap_or(last);
        let address = endpoint.address().context(
            "torc bench can't load the admin socket; give it a profile, which `torc user create bench --grant \
             write:redis --save-profile FILE` writes",
        )?;
        args.http.push(address.to_owned());
        is_tls = matches!(endpoint, Endpoint::Tls(_));
    }
    if let Err(failure) = preflight(&args, is_tls, &profile.credentials) {
        return Ok(failure.reworded(|why| why.replace("--addr", flag)).report(global.json));
    }
    let login = Login {
        tls: is_tls.then(|| profile.credentials.tls()).transpose()?,
        key: profile.credentials.key().map(Secret::expose),
    };
    if let Some(warning) = args.svg.as_deref().and_then(misleading_name) {
        note(&format!("warning: {warning}"));
    }
    match args.svg.take_if(|path| gzip::has_ending(path)) {
        Some(path) => run_with_gzipped_plot(args, login, &path),
        None => torc_bench::run(args, login),
    }
}

fn run_with_gzipped_plot(mut args: BenchArgs, login: Login<'_>, path: &Path) -> anyhow::Result<ExitCode> {
    let unwritable = || format!("cannot write {}", path.display());
    let mut output = Output::create(path).with_context(unwritable)?;
    let plain = tempfile::NamedTempFile::new().with_context(unwritable)?;
    args.svg = Some(plain.path().to_owned());
    let code = torc_bench::run(args, login)?;
    let plot = std::fs::read(plain.path()).with_context(unwritable)?;
    // A run that was refused has drawn nothing.
    if !plot.is_empty() {
        output.write(&plot).with_context(unwritable)?;
        output.finish().with_context(unwritable)?;
    }
    Ok(code)
}

/// Checks the port and the bucket first. A wrong one would otherwise show only after the whole run, as a count of
/// errors.
fn preflight(args: &BenchArgs, is_tls: bool, credentials: &Credentials) -> Result<(), Failure> {
    let name = args.bucket.as_deref();
    name.map_or(Ok(()), namesakes::refuse_table)?;
    if let Some(address) = args.resp.first() {
        return wrong_port::unless_redis("--resp", address, is_tls);
    }
    let endpoint = if is_tls { Endpoint::Tls } else { Endpoint::Plain };
    let nodes = Nodes::new(args.http.iter().cloned().map(endpoint).collect(), credentials, true);
    let nodes = nodes.map_err(|error| Failure::local("no_connection", error.to_string()))?;
    let mut session = Session::new(nodes, true);
    let checked = session.preflight(name);
    checked.map_err(|failure| namesakes::explain(failure, name, &mut session))
}
