//! Fair scheduling of pipelines: clients that send many operations at once take turns. Otherwise a client with one
//! request would wait for all their pipelines.
//!
//! This evens out bulk loads, and bounds no hostile client: a connection is judged by its last socket read. Gets that
//! are answered at once don't count, and commands that a consistent bucket runs together count as one.
//!
//! Subscribers take turns too, because one message wakes all of them at once. Those that are behind have their own
//! queue, so they delay no others. Their publishers wait in that queue too, or they would outrun them.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local, yield_now};

/// A connection whose last read began this many operations waits for a turn before it is read again.
pub const PIPELINE_OPERATIONS_MIN: usize = 4;
/// Between two polls of the sockets, connections with this many operations in total get their turn. As SETs they take a
/// millisecond or two.
const OPERATIONS_MAX: usize = 128;
/// Copying and writing this many bytes of messages counts as one operation.
const OPERATION_BYTES: usize = 16 << 10;
/// Writing this many bytes of messages costs little more than any reply.
const UNCOUNTED_BYTES_MAX: usize = 4 << 10;
/// A publisher waits once it has queued this many bytes for subscribers that are behind. Each such subscriber takes
/// many times this much in one turn, so it can catch up.
pub const LEAD_BYTES_MAX: usize = 256 << 10;

/// How many operations a subscriber's waiting messages count as. With 0 it needs no turn.
pub fn operations_of_messages(bytes: usize) -> usize {
    if bytes <= UNCOUNTED_BYTES_MAX {
        return 0;
    }
    bytes.div_ceil(OPERATION_BYTES).min(OPERATIONS_MAX)
}

/// A first-in, first-out line of one shard's connections that wait for their turn.
#[derive(Debug)]
pub struct Turns(Semaphore);

impl Default for Turns {
    fn default() -> Self {
        Self(Semaphore::new(OPERATIONS_MAX))
    }
}

impl Turns {
    /// Waits for a turn of about this many operations.
    pub async fn turn(&self, operations: usize) {
        let _share = self.0.acquire_many(operations.min(OPERATIONS_MAX) as u32).await;
        // The runtime polls the sockets before it resumes this task.
        yield_now().await;
    }

    /// Waits until all who are in the line now have had their turn.
    pub async fn let_pass(&self) {
        if self.0.available_permits() < OPERATIONS_MAX {
            self.turn(1).await;
        }
    }
}

/// A connection's wait in a line. That is a task of its own, so a connection that gets stuck holds up no other.
#[derive(Default)]
pub struct Wait(Option<JoinHandle<()>>);

impl Wait {
    /// Begins to wait for a turn, unless the connection waits already.
    pub fn begin(&mut self, turn: impl Future<Output = ()> + 'static) {
        self.0.get_or_insert_with(|| spawn_local(turn));
    }

    /// Ready once the connection is not waiting.
    pub fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(task) = &mut self.0 {
            let _ = ready!(Pin::new(task).poll(context));
            self.0 = None;
        }
        Poll::Ready(())
    }

    /// True if its turn is still to come.
    pub fn is_in_line(&self) -> bool {
        self.0.as_ref().is_some_and(|task| !task.is_finished())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::io::Write;
    use std::os::unix::net::UnixStream;
    use std::rc::Rc;

    use tokio::runtime::LocalRuntime;
    use tokio::task::JoinSet;

    use super::*;

    #[test]
    fn a_request_that_comes_while_fifty_pipelines_wait_overtakes_most_of_them() -> std::io::Result<()> {
        LocalRuntime::new()?.block_on(async {
            let (client, socket) = UnixStream::pair()?;
            socket.set_nonblocking(true)?;
            let socket = tokio::net::UnixStream::from_std(socket)?;
            let shared = Rc::new((Turns::default(), RefCell::new(Vec::new()), client));
            let mut tasks = JoinSet::new();
            for operations in [16; 49].into_iter().chain([100_000]) {
                let shared = Rc::clone(&shared);
                tasks.spawn_local(async move {
                    shared.0.turn(operations).await;
                    shared.1.borrow_mut().push(operations);
                    (&shared.2).write_all(b"x").expect("open");
                });
            }
            socket.readable().await?;
            assert!(shared.1.borrow().iter().sum::<usize>() <= 2 * OPERATIONS_MAX);
            tasks.join_all().await;
            assert_eq!(shared.1.borrow().len(), 50, "even the longest gets its turn");
            Ok(())
        })
    }
}
