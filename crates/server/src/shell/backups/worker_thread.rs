//! Runs work on the backup target (a folder or S3) on a low-priority thread. The work's reads and writes of records
//! come back to the node's thread, and are passed to the core like those of clients.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use torc_backup::{Ask, Clock, Error, Result, Worker};
use torc_core::cluster::backups::TaskProgress;
use torc_host::archive;

use crate::shell::engine::bursts::TURN_INPUTS_MAX;
use crate::shell::engine::waiters::Waiter;
use crate::shell::state::Shell;

/// Runs `work`, which is cancelled when the returned future is dropped. `time_max` bounds each of its waits for the
/// target or for a bucket.
pub(super) async fn run<T: Send + 'static>(
    shell: &Shell,
    time_max: Duration,
    bytes_per_second: u64,
    progress: Arc<Mutex<TaskProgress>>,
    work: impl AsyncFnOnce(&Worker) -> Result<T> + Send + 'static,
) -> Result<T> {
    let config = shell.shared.config.backup.clone();
    let (asks, asked) = mpsc::unbounded_channel();
    let (mut sender, result) = oneshot::channel();
    let clock = Clock::new(super::now_ms(shell));
    let on_thread = move || {
        torc_store::give_way();
        let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("torc-backup")
            .build()
        else {
            return;
        };
        let done = runtime.block_on(async {
            let hangs = format!("{} gives no answer", config.to);
            let opening = tokio::task::spawn_blocking(move || archive::open(&config, time_max));
            let Ok(Ok(archive)) = tokio::time::timeout(3 * time_max, opening).await else {
                return Err(Error::Target(hangs));
            };
            let mut worker = Worker::new(archive?, bytes_per_second, progress, asks);
            worker.clock = clock;
            tokio::select! {
                done = work(&worker) => done,
                () = sender.closed() => Err(Error::Refused("it was called off".into())),
            }
        });
        drop(sender.send(done));
        // Don't wait for blocking tasks: one may be stuck on a network folder.
        runtime.shutdown_background();
    };
    let lost = || Error::Refused("the node has no thread for the task; see its log".into());
    let thread = std::thread::Builder::new().name("torc-backup".into());
    thread.spawn(on_thread).map_err(|_| lost())?;
    forward(shell, asked).await;
    result.await.map_err(|_| lost())?
}

/// Passes the worker's commands to the core until the worker ends.
async fn forward(shell: &Shell, mut asked: mpsc::UnboundedReceiver<Ask>) {
    let mut asks = Vec::new();
    while asked.recv_many(&mut asks, TURN_INPUTS_MAX / 4).await > 0 {
        shell.engine.borrow_mut().begin_turn();
        for (command, sender) in asks.drain(..) {
            shell.engine.borrow_mut().request(command, Waiter::Task(sender));
        }
        tokio::task::yield_now().await;
    }
}
