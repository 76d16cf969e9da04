//! Logging: text on stderr for people, JSON lines in the data directory for machines. No thread of the node waits for
//! it.

mod queue;

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError, mpsc};
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::Signal;
use torc_host::config::LogTarget;
use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use queue::Queue;

/// How long a process that ends waits for the reader of its log.
const LAST_WORDS_TIME_MAX: Duration = Duration::from_secs(2);

/// The target of the audit log's lines, which no `log_level` turns off.
pub const AUDIT: &str = "audit";

static QUEUE: LazyLock<Queue> = LazyLock::new(Queue::default);
/// The log file that was just reopened, until the writer thread switches to it.
static REOPENED: Mutex<Option<File>> = Mutex::new(None);

/// The path of the log file; `None` for stderr. For log rotation, another program may move the file and signal the node
/// to reopen it.
pub struct Log(Option<PathBuf>);

impl Log {
    /// Opens the file anew whenever the signal comes, which is SIGHUP by custom.
    pub async fn reopen_at(self, mut signal: Signal) {
        while signal.recv().await.is_some() {
            let Some(path) = &self.0 else {
                tracing::info!("asked to open the log anew: it goes to stderr, and stays there");
                continue;
            };
            match open(path) {
                Ok(file) => {
                    *REOPENED.lock().unwrap_or_else(PoisonError::into_inner) = Some(file);
                    tracing::info!("the log is opened anew");
                }
                Err(error) => tracing::error!(error = format!("{error:#}"), "the log stays in the file that it was in"),
            }
        }
    }
}

fn open(path: &Path) -> anyhow::Result<File> {
    // A copy of hard links keeps its log as it is. If the disk has no room for that, the start matters more.
    let _ = torc_store::unshare(path);
    let file = OpenOptions::new().create(true).append(true).open(path);
    file.with_context(|| format!("cannot open the log {}", path.display()))
}

/// Starts the log. What it can't take, because its disk is full or its reader is gone or stalls, is lost, and the node
/// goes on. A panic is a bug: it is logged and ends the process, so that no half-dead node goes on answering.
///
/// # Errors
/// The filter can't be read or the file can't be opened.
pub fn start(target: LogTarget, level: &str, dir: &Path) -> anyhow::Result<Log> {
    // The store explains the errors of `lsm-tree` itself, so that crate's lines are off unless `level` is a detailed
    // filter.
    let filter = if level.contains(',') || level.contains('=') {
        level.to_owned()
    } else {
        format!("{level},lsm_tree=off")
    };
    let filter: Targets = filter.parse().with_context(|| format!("log_level is {level}"))?;
    let filter = filter.with_target(AUDIT, LevelFilter::INFO);
    let format = tracing_subscriber::fmt()
        .with_max_level(LevelFilter::TRACE)
        .log_internal_errors(false)
        .with_writer(|| &*QUEUE);
    let log = match target {
        LogTarget::Stderr => {
            start_writer(std::io::stderr().as_fd().try_clone_to_owned()?.into())?;
            let text = format
                .fmt_fields(debug_fn(write_field).delimited(" "))
                .with_ansi(std::io::stderr().is_terminal())
                .with_target(false);
            text.finish().with(filter).init();
            Log(None)
        }
        LogTarget::File => {
            let path = dir.join("log");
            start_writer(open(&path)?)?;
            format.json().finish().with(filter).init();
            Log(Some(path))
        }
    };
    std::panic::set_hook(Box::new(|panic| {
        // The store and the script interpreter catch some panics and report them as errors. Those don't end the node.
        if torc_store::is_guarded() || torc_scripts::is_guarded() {
            return;
        }
        let text = panic.payload_as_str().unwrap_or("a panic without a message");
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let backtrace = std::backtrace::Backtrace::force_capture();
        tracing::error!(%text, %place, %backtrace, "panic: this is a bug; the node stops");
        last_words(format!("torc: panic at {place}: {text}\n{backtrace}"));
        std::process::abort();
    }));
    Ok(log)
}

fn start_writer(mut file: File) -> anyhow::Result<()> {
    let write = move |line: &[u8]| {
        if let Some(reopened) = REOPENED.lock().unwrap_or_else(PoisonError::into_inner).take() {
            file = reopened;
        }
        let _ = file.write_all(line);
    };
    let on_dropped = |lines| {
        tracing::warn!(
            lines,
            "lines are missing here: the log's reader or disk did not keep up"
        )
    };
    let thread = std::thread::Builder::new().name("torc-logger".into());
    let started = thread.spawn(move || QUEUE.drain(write, on_dropped));
    started.map(drop).context("cannot start the thread that writes the log")
}

/// Keys and names come from clients and peers. Whatever they contain, an event stays on one line and can't control a
/// terminal.
fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    match field.name() {
        "message" => {}
        // Of a library that uses the crate `log`: its file and line.
        name if name.starts_with("log.") => return Ok(()),
        name => write!(line, "{name}=")?,
    }
    for character in format!("{value:?}").chars() {
        if character.is_control() {
            write!(line, "{}", character.escape_default())?;
        } else {
            line.write_char(character)?;
        }
    }
    Ok(())
}

/// How many lines were dropped because the log did not keep up.
pub fn dropped_lines() -> u64 {
    QUEUE.dropped()
}

/// Before the process ends: waits a moment for the lines that are not written yet.
pub fn flush() {
    if let Some(queue) = LazyLock::get(&QUEUE) {
        queue.await_empty(LAST_WORDS_TIME_MAX);
    }
}

/// Tells on stderr why the process ends. A reader that stalls does not keep a node alive.
pub fn last_words(words: String) {
    let tell = move || drop(writeln!(std::io::stderr(), "{words}"));
    if LazyLock::get(&QUEUE).is_none() {
        return tell();
    }
    flush();
    let (done, is_done) = mpsc::channel::<()>();
    let teller = std::thread::Builder::new().spawn({
        let tell = tell.clone();
        move || {
            tell();
            drop(done);
        }
    });
    match teller {
        Ok(_) => drop(is_done.recv_timeout(LAST_WORDS_TIME_MAX)),
        Err(_) => tell(),
    }
}
