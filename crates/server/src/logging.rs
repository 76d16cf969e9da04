//! The log: text on stderr for people, JSON lines in the data directory for machines.

use std::fs::{File, OpenOptions};
use std::io::{IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use tokio::signal::unix::Signal;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::config::LogTarget;

/// The file that the log goes to, if it does: other programs may move it away, and have it opened anew.
#[derive(Clone)]
pub struct Log(Option<LogFile>);

#[derive(Clone)]
struct LogFile {
    path: PathBuf,
    file: Arc<Mutex<File>>,
}

impl Log {
    /// Opens the file anew whenever the signal comes, which is SIGHUP by custom.
    pub async fn reopen_at(self, mut signal: Signal) {
        while signal.recv().await.is_some() {
            let Some(log) = &self.0 else {
                tracing::info!("asked to open the log anew: it goes to stderr, and stays there");
                continue;
            };
            match open(&log.path) {
                Ok(file) => {
                    *log.lock() = file;
                    tracing::info!("the log is opened anew");
                }
                Err(error) => tracing::error!(error = format!("{error:#}"), "the log stays in the file that it was in"),
            }
        }
    }
}

impl LogFile {
    fn lock(&self) -> MutexGuard<'_, File> {
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Write for LogFile {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.lock().write(line)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.lock().flush()
    }
}

fn open(path: &Path) -> anyhow::Result<File> {
    let file = OpenOptions::new().create(true).append(true).open(path);
    file.with_context(|| format!("cannot open the log {}", path.display()))
}

/// Starts the log. What it can't take, because its disk is full or its reader is gone, is lost, and the node goes on. A panic is a
/// bug: it is logged and ends the process, so that no half-dead node goes on answering.
///
/// # Errors
/// The filter can't be read or the file can't be opened.
pub fn start(target: LogTarget, level: &str, dir: &Path) -> anyhow::Result<Log> {
    // The store says itself what the errors of `lsm-tree` mean, unless somebody asks.
    let filter = if level.contains(',') || level.contains('=') {
        level.to_owned()
    } else {
        format!("{level},lsm_tree=off")
    };
    let filter: Targets = filter.parse().with_context(|| format!("log_level is {level}"))?;
    let log = match target {
        LogTarget::Stderr => {
            tracing_subscriber::fmt()
                .with_max_level(LevelFilter::TRACE)
                .log_internal_errors(false)
                .with_writer(std::io::stderr)
                .with_ansi(std::io::stderr().is_terminal())
                .with_target(false)
                .finish()
                .with(filter)
                .init();
            Log(None)
        }
        LogTarget::File => {
            let path = dir.join("log");
            let file = Arc::new(Mutex::new(open(&path)?));
            let log = LogFile { path, file };
            let writer = log.clone();
            tracing_subscriber::fmt()
                .json()
                .with_max_level(LevelFilter::TRACE)
                .log_internal_errors(false)
                .with_writer(move || writer.clone())
                .finish()
                .with(filter)
                .init();
            Log(Some(log))
        }
    };
    std::panic::set_hook(Box::new(|panic| {
        // The store or the interpreter makes an error of it, and says so.
        if torc_store::is_guarded() || torc_scripts::is_guarded() {
            return;
        }
        let text = panic.payload_as_str().unwrap_or("a panic without words");
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let backtrace = std::backtrace::Backtrace::force_capture();
        tracing::error!(%text, %place, %backtrace, "panic: this is a bug; the node stops");
        eprintln!("torc: panic at {place}: {text}\n{backtrace}");
        std::process::abort();
    }));
    Ok(log)
}
