//! The control socket by which `torc dev --add` reaches a running `torc dev`: one line of JSON each way, over a Unix
//! socket named after the cluster's base port. Only the same user is served.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, geteuid, test_kill_process};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use super::cluster_file::{self, Entry};
use super::process::last_words;
use super::{DevArgs, plan, ready};
use crate::client::address::socket_name;

/// The timeout for reading a request, and for writing its answer. It is short, because the supervisor watches no node
/// meanwhile.
const TURN_TIME_MAX: Duration = Duration::from_secs(2);
const CHANGE_REQUEST_BYTES_MAX: u64 = 64;

/// How many nodes there are to be; `None`: one more.
type ChangeRequest = Option<u16>;
/// The nodes that were started for it, or why that failed.
type Started = Result<Vec<Entry>, String>;

/// The control socket. Dropping it removes its file.
pub(crate) struct Listener {
    pub socket: UnixListener,
    /// `None` for an abstract socket.
    file: Option<PathBuf>,
}

impl Listener {
    fn bind(name: &str) -> io::Result<Self> {
        let file = (!name.starts_with('\0')).then(|| PathBuf::from(name));
        // A supervisor that was killed has left its file behind.
        if let Some(file) = &file
            && let Err(error) = std::os::unix::net::UnixStream::connect(file)
            && error.kind() == ErrorKind::ConnectionRefused
        {
            std::fs::remove_file(file)?;
        }
        let socket = UnixListener::bind(name)?;
        Ok(Self { socket, file })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Some(file) = &self.file {
            let _ = std::fs::remove_file(file);
        }
    }
}

/// Listens for change requests.
///
/// # Errors
/// Another cluster has this base port, or the socket's file can't be made.
pub(crate) fn listen(base_port: u16) -> anyhow::Result<Listener> {
    let name = socket_name(base_port);
    match Listener::bind(&name) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            bail!("another `torc dev` has the base port {base_port}; choose another --base-port")
        }
        bound => bound.with_context(|| format!("cannot listen on {name:?}")),
    }
}

/// Reads a change request, has it fulfilled, and answers.
///
/// # Errors
/// The caller is another user, or its request is malformed.
pub(crate) async fn answer(
    mut stream: UnixStream,
    fulfil: impl FnOnce(ChangeRequest) -> anyhow::Result<Vec<Entry>>,
) -> anyhow::Result<()> {
    ensure!(
        stream.peer_cred()?.uid() == geteuid().as_raw(),
        "it comes from another user"
    );
    let mut change_request = Vec::new();
    timeout(
        TURN_TIME_MAX,
        (&mut stream)
            .take(CHANGE_REQUEST_BYTES_MAX)
            .read_to_end(&mut change_request),
    )
    .await??;
    let started: Started = fulfil(serde_json::from_slice(&change_request)?).map_err(|error| format!("{error:#}"));
    Ok(timeout(TURN_TIME_MAX, stream.write_all(&serde_json::to_vec(&started)?)).await??)
}

/// `torc dev --add`: has nodes started, and waits until they serve.
///
/// # Errors
/// No such cluster runs, or a node does not come up.
pub(crate) async fn add(args: &DevArgs, as_json: bool) -> anyhow::Result<ExitCode> {
    let base_port = args
        .dir
        .as_deref()
        .map_or(Ok(args.base_port), plan::running_base_port)?;
    let mut stream = UnixStream::connect(socket_name(base_port))
        .await
        .ok()
        .with_context(|| {
            format!(
                "no `torc dev` runs with the base port {base_port}; name the --dir or the --base-port of one that runs"
            )
        })?;
    stream.write_all(&serde_json::to_vec(&args.nodes)?).await?;
    stream.shutdown().await?;
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer).await.ok();
    let started: Option<Started> = read.and_then(|_| serde_json::from_slice(&answer).ok());
    let started = started.context("`torc dev` gave no answer: it is stopping, or belongs to another user")?;
    let started = started.map_err(anyhow::Error::msg)?;
    let give_up = Instant::now() + ready::TIME_MAX;
    while !ready::is_ready(&started, give_up).await? {
        let is_alive =
            |node: &Entry| Pid::from_raw(node.pid.cast_signed()).is_some_and(|pid| test_kill_process(pid).is_ok());
        if let Some(dead) = started.iter().find(|node| !is_alive(node)) {
            bail!(
                "{} ended before it served:\n{}",
                dead.name,
                last_words(Path::new(&dead.dir))
            );
        }
        sleep(ready::POLL).await;
    }
    if as_json {
        println!("{}", serde_json::json!({ "nodes": started }));
        return Ok(ExitCode::SUCCESS);
    }
    if !started.is_empty() {
        cluster_file::print(&started);
    }
    println!("ready");
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_file_is_taken_over_only_from_a_dead_supervisor_and_removed_at_the_end() -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let _entered = runtime.enter();
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("dev.sock");
        let name = file.display().to_string();
        drop(UnixListener::bind(&file)?);
        // A child that another test is just starting may hold the socket for a moment.
        while std::os::unix::net::UnixStream::connect(&file).is_ok() {
            std::thread::sleep(ready::POLL);
        }

        let listener = Listener::bind(&name)?;
        let refusal = Listener::bind(&name).err().map(|error| error.kind());
        assert_eq!(refusal, Some(ErrorKind::AddrInUse));
        assert!(file.exists());
        drop(listener);
        assert!(!file.exists());
        Ok(())
    }
}
