//! A worker pool with one connection per thread: each takes the next job, and all results go to one channel.

use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};

use super::Session;
use crate::failure::Failure;

/// The default number of workers: enough that the node always has a request to answer while others are in transit.
const WORKERS: usize = 8;
/// The most bytes of the jobs under way. A larger job runs alone.
const BYTES_MAX: usize = 32 << 20;

/// A job or its result, with the size of the job.
struct Weighed<T> {
    item: T,
    bytes: usize,
}

/// Its threads end with the program, or when nobody waits for their results.
pub(crate) struct WorkerPool<J, R> {
    jobs: Sender<Weighed<J>>,
    results: Receiver<Result<Weighed<R>, Failure>>,
    sender: SyncSender<Result<Weighed<R>, Failure>>,
    under_way: usize,
    bytes_under_way: usize,
    /// The most jobs under way at a time. The channel of results has room for as many.
    jobs_max: usize,
}

impl<J: Send + 'static, R: Send + 'static> WorkerPool<J, R> {
    /// Starts the default number of workers, each with its own connection to the nodes of `session`. `work` does one
    /// job.
    pub(crate) fn start<W>(session: &Session, work: W) -> Result<Self, Failure>
    where
        W: Fn(&mut Session, J) -> Result<R, Failure> + Send + Sync + 'static,
    {
        Self::with_workers(WORKERS, session, work)
    }

    /// Starts this many workers.
    pub(crate) fn with_workers<W>(workers: usize, session: &Session, work: W) -> Result<Self, Failure>
    where
        W: Fn(&mut Session, J) -> Result<R, Failure> + Send + Sync + 'static,
    {
        let jobs_max = 2 * workers;
        let (jobs, waiting) = channel::<Weighed<J>>();
        let (sender, results) = sync_channel(jobs_max);
        let waiting = Arc::new(Mutex::new(waiting));
        let work = Arc::new(work);
        for _ in 0..workers {
            let mut session = session.another()?;
            let waiting = Arc::clone(&waiting);
            let work = Arc::clone(&work);
            let sender = sender.clone();
            std::thread::spawn(move || {
                loop {
                    let job = waiting.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok(Weighed { item, bytes }) = job else { return };
                    let result = work(&mut session, item).map(|item| Weighed { item, bytes });
                    let has_failed = result.is_err();
                    // Nobody listens if another one failed before.
                    if sender.send(result).is_err() || has_failed {
                        return;
                    }
                }
            });
        }
        Ok(Self {
            jobs,
            results,
            sender,
            under_way: 0,
            bytes_under_way: 0,
            jobs_max,
        })
    }

    /// Submits a small job. If too many are in flight, first waits for an earlier one's result.
    pub(crate) fn ask(&mut self, job: J) -> Result<Option<R>, Failure> {
        let result = if self.under_way == self.jobs_max {
            self.take()?
        } else {
            None
        };
        self.submit(job, 0);
        Ok(result)
    }

    /// Submits a job that holds this many bytes. Returns the results of the earlier jobs that it had to wait for.
    pub(crate) fn ask_sized(&mut self, job: J, bytes: usize) -> Result<Vec<R>, Failure> {
        let mut results = Vec::new();
        while (self.under_way == self.jobs_max || self.bytes_under_way + bytes > BYTES_MAX)
            && let Some(result) = self.take()?
        {
            results.push(result);
        }
        self.submit(job, bytes);
        Ok(results)
    }

    fn submit(&mut self, item: J, bytes: usize) {
        // The threads live as long as this does, or have failed, which the next result says.
        let _ = self.jobs.send(Weighed { item, bytes });
        self.under_way += 1;
        self.bytes_under_way += bytes;
    }

    /// The next result, or the first failure; `None` once there is nothing to wait for.
    pub(crate) fn take(&mut self) -> Result<Option<R>, Failure> {
        if self.under_way == 0 {
            return Ok(None);
        }
        self.under_way -= 1;
        let Weighed { item, bytes } = self.results.recv().expect("this holds a sender itself")?;
        self.bytes_under_way -= bytes;
        Ok(Some(item))
    }

    /// Waits for all that is under way.
    pub(crate) fn take_all(&mut self, mut each: impl FnMut(R) -> Result<(), Failure>) -> Result<(), Failure> {
        while let Some(result) = self.take()? {
            each(result)?;
        }
        Ok(())
    }

    /// Waits for the jobs under way, and drops their results. Fails if one has failed, or if a signal has come (see
    /// `fail_on_signals`), even while no job was under way.
    pub(crate) fn discard(&mut self) -> Result<(), Failure> {
        self.take_all(|_| Ok(()))?;
        self.results.try_recv().map_or(Ok(()), |result| result.map(drop))
    }

    /// From now on a signal that asks this program to end is a failure, so that it can clean up.
    pub(crate) fn fail_on_signals(&self) -> std::io::Result<()> {
        use tokio::signal::unix::{SignalKind, signal};
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (mut interrupt, mut terminate) = {
            let _guard = runtime.enter();
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
        };
        let sender = self.sender.clone();
        std::thread::spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
            });
            let _ = sender.send(Err(Failure::local(
                "interrupted",
                "ended by a signal before all was done",
            )));
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::failover::Nodes;
    use torc_host::http_client::{Credentials, Endpoint};

    #[test]
    fn a_job_waits_for_room_and_one_beyond_the_limit_runs_alone() {
        // No job sends a request.
        let nodes = Nodes::new(vec![Endpoint::Unix("unused".into())], &Credentials::default(), true);
        let session = Session::new(nodes.unwrap(), true);
        let mut pool = WorkerPool::start(&session, |_, (): ()| Ok(())).unwrap();
        let sizes = [BYTES_MAX / 2, BYTES_MAX / 2, 1, BYTES_MAX + 1, 1];
        let awaited = sizes.map(|bytes| pool.ask_sized((), bytes).unwrap().len());
        assert_eq!(awaited, [0, 0, 1, 2, 1]);
    }
}
