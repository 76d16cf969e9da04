//! `torc serve`: one node, configured by a file, the environment and these flags.

use std::process::ExitCode;

use anyhow::Context;
use serde_json::json;
use torc_host::config::flags::{Rebuild, ServeArgs};
use torc_host::config::{Config, Problem, Problems, ignored_variables, memory};
use torc_host::data_dir::{owners, privacy};
use torc_host::security::files;
use torc_host::{archive, checkup};

use crate::{logging, shell};

/// Runs a node until it is told to stop.
///
/// # Errors
/// What keeps it from starting.
pub fn run(args: &ServeArgs, as_json: bool) -> anyhow::Result<ExitCode> {
    let config = Config::load(args.config.as_deref(), |layers| args.lay_over(layers));
    let migration = |config: &Config| config.migration_problem(args.config.as_deref(), args.dir.as_deref());
    if args.check {
        let mut warnings = Vec::from_iter(ignored_variables());
        let problems = match config {
            Ok(config) => {
                warnings.extend(config.tilde_warning().into_iter().chain(config.directory_warning()));
                warnings.extend(memory::limit_warning(&config));
                warnings.extend(files::Files::warnings(&config));
                warnings.extend(archive::why_unusable(&config.backup).map(|why| checkup::backup_unusable(why).cause));
                let files = files::Files::read(&config, &files::PeerTrust::default())
                    .errors
                    .into_iter();
                let files = files.map(|why| Problem::new("a file can't be used", why, "correct it"));
                let mut directory = migration(&config).or_else(|| config.directory_problem());
                match owners::barred_file(&config) {
                    // Root itself could start the node.
                    Some(barred) if rustix::process::geteuid().is_root() => warnings.push(barred.to_string()),
                    barred => directory = barred.or(directory),
                }
                files.chain(directory).collect()
            }
            Err(Problems(problems)) => problems,
        };
        return Ok(report(&problems, &warnings, as_json));
    }
    let config = config?;
    // A directory in an old format is refused before the log is opened, which may lie in it. Only `--rebuild=always`
    // overrides this: plain `--rebuild` is for damage, and an old format is none.
    if let Some(problem) = migration(&config)
        && args.rebuild != Some(Rebuild::Always)
    {
        anyhow::bail!("{problem}");
    }
    privacy::create_private_files();
    let mut warnings = Vec::from_iter(owners::create_files_as_owner(&config.dir, Some(&config)));
    let barred = owners::barred_file(&config);
    warnings.extend(barred.as_ref().map(ToString::to_string));
    // A barred file is one that this account may not use. Whatever error it causes deep in the store, the operator
    // needs to know who owns it.
    start(config, args, warnings).map_err(|error| match barred {
        Some(barred) if !rustix::process::geteuid().is_root() => anyhow::anyhow!("{error:#}\n{barred}"),
        Some(_) | None => error,
    })
}

fn start(config: Config, args: &ServeArgs, mut warnings: Vec<String>) -> anyhow::Result<ExitCode> {
    std::fs::create_dir_all(&config.dir)
        .with_context(|| format!("cannot make the data directory {}", config.dir.display()))?;
    let log = logging::start(config.log, &config.log_level, &config.dir)?;
    warnings.extend(ignored_variables().into_iter().chain(config.tilde_warning()));
    warnings.extend(memory::limit_warning(&config));
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    shell::serve(config, log, args)
}

/// What `--check` found: all of it at once.
fn report(problems: &[Problem], warnings: &[String], as_json: bool) -> ExitCode {
    let told: Vec<String> = problems.iter().map(ToString::to_string).collect();
    match (told.is_empty(), as_json) {
        (_, false) => {
            warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            told.iter().for_each(|problem| eprintln!("{problem}"));
            if told.is_empty() {
                println!("the configuration is sound, and the data directory fits it");
            }
        }
        (true, true) => println!("{}", json!({ "problems": [], "warnings": warnings })),
        (false, true) => {
            let message = format!("the configuration has {} problems", told.len());
            let error = json!({
                "error": "bad_configuration", "message": message, "outcome": "not_applied", "problems": told,
                "warnings": warnings,
            });
            eprintln!("{error}");
        }
    }
    if told.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
