//! The `torc` program.

mod kubernetes;
mod logging;
mod serve;
mod shell;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use torc_cli::help::{manuals, overview, synonyms};
use torc_cli::{GlobalArgs, dev, doctor, print_line, setup, token};
use torc_host::config::flags::ServeArgs;
use torc_host::escaping;

/// Torc, a distributed key-value store
#[derive(Debug, Parser)]
#[command(name = "torc", version = version(), subcommand_required = true, arg_required_else_help = true)]
struct Torc {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    Dev(dev::DevArgs),
    Serve(ServeArgs),
    Setup(setup::SetupArgs),
    Doctor(doctor::DoctorArgs),
    #[cfg(target_os = "linux")]
    Bench(torc_bench::BenchArgs),
    #[command(flatten)]
    Client(torc_cli::command::Command),
    /// Make the secret by which nodes trust one another
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Print the release, and the formats that it reads and speaks
    Version,
    /// Print the script that completes torc's commands in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    #[command(hide = true)]
    Rollout(kubernetes::rollout::RolloutArgs),
    /// Write the man pages into a directory
    #[command(hide = true)]
    Manpages {
        /// The directory
        dir: PathBuf,
    },
}

fn command() -> clap::Command {
    let command = Torc::command();
    #[cfg(target_os = "linux")]
    let command = command.mut_subcommands(|task| match task.get_name() {
        "bench" => torc_cli::bench::with_usual_values(task),
        _ => task,
    });
    overview::with_overview(command)
}

/// The version text, which tells which directories this program opens and which nodes it works with.
fn version() -> &'static str {
    let release = env!("CARGO_PKG_VERSION");
    let commit = env!("BUILT_FROM_COMMIT");
    let format = torc_store::FORMAT;
    let protocol = torc_core::cluster::handshake::PROTOCOL;
    format!("{release} (commit {commit}, format {format}, protocol {protocol})").leak()
}

fn print_version(as_json: bool) -> ExitCode {
    let parts = serde_json::json!({
        "version": env!("CARGO_PKG_VERSION"),
        "commit": env!("BUILT_FROM_COMMIT"),
        "format": torc_store::FORMAT,
        "protocol": torc_core::cluster::handshake::PROTOCOL,
    });
    print_line(&match as_json {
        true => parts.to_string(),
        false => format!("torc {}", version()),
    });
    ExitCode::SUCCESS
}

/// A usage error quotes the argument, and people paste URLs such as `rediss://:KEY@host`.
fn without_passwords(mut error: clap::Error) -> clap::Error {
    use clap::error::{ContextKind, ContextValue};
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        if let Some(ContextValue::String(text)) = error.get(kind)
            && let Some((scheme, rest)) = text.split_once("://")
            && let Some((_, host)) = rest.rsplit_once('@')
        {
            error.insert(kind, ContextValue::String(format!("{scheme}://...@{host}")));
        }
    }
    error
}

fn main() -> ExitCode {
    let matches = command()
        .try_get_matches()
        .unwrap_or_else(|error| synonyms::suggest(without_passwords(error), &command()).exit());
    let Torc { mut global, task } = Torc::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    global.prefer_flags(&matches);
    let result = match task {
        Task::Dev(args) => dev::run(&args, global.json),
        Task::Serve(args) => serve::run(&args, global.json),
        Task::Setup(args) => setup::run(&args, &matches, global.json),
        Task::Doctor(args) => Ok(doctor::run(&args, &global)),
        #[cfg(target_os = "linux")]
        Task::Bench(args) => torc_cli::bench::run(args, &global),
        Task::Client(command) => torc_cli::command::run(command, &global),
        Task::Token(command) => token::run(&command, global.json),
        Task::Version => Ok(print_version(global.json)),
        Task::Completions { shell } => Ok(manuals::completions(shell, command())),
        Task::Manpages { dir } => manuals::manpages(&dir, command()),
        Task::Rollout(args) => kubernetes::rollout::run(&args),
    };
    logging::flush();
    result.unwrap_or_else(|error| {
        let message = format!("{error:#}");
        if global.json {
            let error = serde_json::json!({"error": "failed", "message": message, "outcome": "not_applied"});
            logging::last_words(error.to_string());
        } else {
            logging::last_words(format!("torc: {}", escaping::plain_lines(&message)));
        }
        ExitCode::FAILURE
    })
}
