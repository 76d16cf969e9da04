//! What a connection has asked for, and when: for `CLIENT LIST` and for the list of the busiest clients.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torc_core::base::time::Time;
use torc_frontends::resp::Activity;

/// All threads may read a connection's counts.
#[derive(Debug)]
pub struct Requests {
    connected: Time,
    counts: Mutex<Counts>,
}

#[derive(Debug)]
struct Counts {
    requests: u64,
    last_command: &'static str,
    /// The user of the last request; `None` if that has shown no key.
    user: Option<Arc<str>>,
    /// The value of `requests` at the last [`Requests::take_new`].
    taken: u64,
    /// When a Redis connection sent its last command.
    active_at: Time,
}

impl Requests {
    pub fn new(connected: Time) -> Self {
        let counts = Mutex::new(Counts {
            requests: 0,
            last_command: "NULL",
            user: None,
            taken: 0,
            active_at: connected,
        });
        Self { connected, counts }
    }

    /// Counts one request of a protocol other than Redis's.
    pub fn add_one(&self) {
        self.counts().requests += 1;
    }

    /// Takes the number of a Redis connection's commands, and the name of the last.
    pub fn set(&self, (requests, last_command): (u64, &'static str), now: Time) {
        let mut counts = self.counts();
        counts.active_at = now;
        counts.requests = requests;
        counts.last_command = last_command;
    }

    pub fn set_user(&self, user: Option<Arc<str>>) {
        self.counts().user = user;
    }

    /// The requests since the last call, if there are any, and their user.
    pub fn take_new(&self) -> Option<(u64, Option<Arc<str>>)> {
        let counts = &mut *self.counts();
        let new = counts.requests - std::mem::replace(&mut counts.taken, counts.requests);
        (new > 0).then(|| (new, counts.user.clone()))
    }

    pub fn activity(&self, now: Time) -> Activity {
        let counts = self.counts();
        Activity {
            age_seconds: self.connected.ms_until(now) / 1_000,
            idle_seconds: counts.active_at.ms_until(now) / 1_000,
            commands: counts.requests,
            last_command: counts.last_command,
        }
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
