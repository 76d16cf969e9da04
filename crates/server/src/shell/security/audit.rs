//! The audit log: a line with the target `audit` for each administrative request, export, flush and refusal.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use torc_core::access::{Credential, Denied, Identity};

use crate::logging::AUDIT;
use crate::shell::security::lock;

/// The most refusals that are logged in a second. Anybody can cause one, and must not be able to fill the disk or crowd
/// out other lines.
const REFUSALS_PER_SECOND: u32 = 10;
/// The longest action that is logged. An action names a path and perhaps grants.
const ACTION_CHARS_MAX: usize = 2_000;

/// Why a client or a node was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    NoKey,
    WrongKey,
    Forbidden,
    /// Plain text from another machine.
    PlainText,
    /// A client's TLS handshake has failed.
    Tls,
    /// A caller at the peer port is not trusted.
    Peer,
}

impl Refusal {
    const ALL: [Self; 6] = [
        Self::NoKey,
        Self::WrongKey,
        Self::Forbidden,
        Self::PlainText,
        Self::Tls,
        Self::Peer,
    ];

    pub fn of(denied: &Denied) -> Self {
        match denied {
            Denied::Unauthenticated => Self::NoKey,
            Denied::Forbidden(_) | Denied::SentinelChannel => Self::Forbidden,
        }
    }

    fn name(self) -> &'static str {
        ["no_key", "wrong_key", "forbidden", "plain_text", "tls", "peer"][self as usize]
    }
}

#[derive(Debug, Default)]
pub struct Audit {
    refusals: [AtomicU64; Refusal::ALL.len()],
    /// When the current second began, and how many refusals were logged in it.
    logged: Mutex<Option<(Instant, u32)>>,
}

/// An action that has begun. Its line is written when this is dropped, even if the client has hung up.
pub struct AuditedAction<'a> {
    who: &'a Identity,
    address: SocketAddr,
    /// An empty action gets no line.
    pub action: String,
    /// The HTTP status, once there is one.
    pub status: Option<u16>,
}

impl Audit {
    pub fn count(&self, refusal: Refusal) {
        self.refusals[refusal as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a refusal, and logs it unless there were too many just now.
    pub fn refused(&self, refusal: Refusal, who: &Identity, address: SocketAddr, action: &str, why: &str) {
        self.count(refusal);
        let mut logged = lock(&self.logged);
        let current = logged.filter(|(began, _)| began.elapsed() < Duration::from_secs(1));
        let (began, count) = current.unwrap_or((Instant::now(), 0));
        if count < REFUSALS_PER_SECOND {
            *logged = Some((began, count + 1));
            drop(logged);
            write(who, address, action, &format!("refused ({}): {why}", refusal.name()));
        }
    }

    /// Refusals so far, by their label in metrics.
    pub fn refusals(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        let counts = self.refusals.iter().map(|count| count.load(Ordering::Relaxed));
        Refusal::ALL.into_iter().map(Refusal::name).zip(counts)
    }
}

impl<'a> AuditedAction<'a> {
    pub fn new(who: &'a Identity, address: SocketAddr, action: String) -> Self {
        let status = None;
        Self {
            who,
            address,
            action,
            status,
        }
    }
}

impl Drop for AuditedAction<'_> {
    fn drop(&mut self) {
        let outcome = self.status.map_or("unknown".into(), |status| status.to_string());
        if !self.action.is_empty() {
            write(self.who, self.address, &self.action, &outcome);
        }
    }
}

/// Writes one line of the audit log.
pub fn write(who: &Identity, address: SocketAddr, action: &str, outcome: &str) {
    let (user, key, uid) = match who.credential {
        Credential::None => (None, None, None),
        Credential::Key(id, _) => (Some(&*who.user), Some(id.to_string()), None),
        Credential::Password(_) => (Some(&*who.user), Some("password_file".into()), None),
        Credential::Certificate => (Some(&*who.user), Some("certificate".into()), None),
        Credential::Account(uid) => (Some(&*who.user), None, Some(uid)),
    };
    let address = uid.is_none().then(|| address.to_string());
    let action: String = action.chars().take(ACTION_CHARS_MAX).collect();
    tracing::info!(target: AUDIT, user, key, address, uid, action, outcome, "audit");
}
