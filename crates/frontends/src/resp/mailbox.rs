//! A connection's mailbox: what other connections and nodes tell it, apart from published messages. That is CLIENT
//! KILL, CLIENT UNBLOCK, and the keys that its client must no longer cache.
//!
//! An order for clients of another node travels as one line: `kill`, `timeout` or `error`, then the clients' ids.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;

use bytes::Bytes;

use crate::resp::mutex::lock;

/// If a mailbox's pending invalidations take more bytes, they are replaced by one that invalidates all keys.
const INVALID_BYTES_MAX: usize = 256 << 10;
/// The memory of an invalidated key beyond its name.
const KEY_BYTES: usize = 64;

/// An *order*: what CLIENT KILL or CLIENT UNBLOCK tells another connection to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClientOrder {
    Kill,
    /// Ends the client's blocking command as if it had timed out.
    Timeout,
    /// Ends the client's blocking command with an error.
    Error,
}

impl ClientOrder {
    const ALL: [(Self, &str); 3] = [(Self::Kill, "kill"), (Self::Timeout, "timeout"), (Self::Error, "error")];

    /// The message that tells other nodes to apply this order to these clients.
    pub(crate) fn message(self, ids: &[u64]) -> String {
        ids.iter()
            .fold(Self::ALL[self as usize].1.to_owned(), |text, id| format!("{text} {id}"))
    }
}

/// The mailboxes of all connections of a node, by client id.
#[derive(Debug, Default)]
pub struct Mailboxes(Mutex<BTreeMap<u64, Arc<Mailbox>>>);

impl Mailboxes {
    pub(crate) fn open(&self, id: u64) -> Arc<Mailbox> {
        Arc::clone(lock(&self.0).entry(id).or_default())
    }

    pub(crate) fn close(&self, id: u64) {
        lock(&self.0).remove(&id);
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Mailbox>> {
        lock(&self.0).get(&id).cloned()
    }

    /// Applies an order from another node. Unknown orders and ids are ignored.
    pub fn on_message(&self, message: &[u8]) {
        let mut words = std::str::from_utf8(message).unwrap_or_default().split(' ');
        let name = words.next();
        let Some((order, _)) = ClientOrder::ALL.into_iter().find(|known| Some(known.1) == name) else {
            return;
        };
        for mailbox in words.filter_map(|id| self.find(id.parse().ok()?)) {
            mailbox.order(order);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Mailbox {
    /// True while the connection waits in a blocking command.
    pub is_blocked: AtomicBool,
    /// This flag and the next let the connection check for mail without taking the lock.
    has_order: AtomicBool,
    has_invalid: AtomicBool,
    mail: Mutex<Mail>,
}

#[derive(Debug, Default)]
struct Mail {
    waker: Option<Waker>,
    order: Option<ClientOrder>,
    /// Pending invalidations: the keys of each one, or `None` for all keys.
    invalid: Vec<Option<Vec<Bytes>>>,
    invalid_bytes: usize,
    /// Another connection has redirected its invalidations here.
    is_redirected_to: bool,
    /// Each invalidation is one of all keys, and so names none: it may come from a connection of another user.
    hides_keys: bool,
}

impl Mailbox {
    pub(crate) fn wake_with(&self, waker: &Waker) {
        lock(&self.mail).waker = Some(waker.clone());
    }

    /// Leaves an order for the connection. Returns false, and leaves nothing, if the order unblocks and the connection
    /// is not blocked.
    pub(crate) fn order(&self, order: ClientOrder) -> bool {
        let is_due = order == ClientOrder::Kill || self.is_blocked.swap(false, Ordering::Relaxed);
        if is_due {
            self.put(&self.has_order, |mail| {
                mail.order = mail.order.filter(|first| *first == ClientOrder::Kill).or(Some(order))
            });
        }
        is_due
    }

    pub(crate) fn invalidate(&self, keys: Option<Vec<Bytes>>) {
        self.put(&self.has_invalid, |mail| {
            mail.invalid_bytes += keys.iter().flatten().map(|key| KEY_BYTES + key.len()).sum::<usize>();
            if keys.is_none() || mail.hides_keys || mail.invalid_bytes > INVALID_BYTES_MAX {
                mail.invalid = vec![None];
                mail.invalid_bytes = 0;
            } else {
                mail.invalid.push(keys);
            }
        });
    }

    /// Notes that another connection sends its invalidations here.
    pub(crate) fn accept_redirection(&self) {
        lock(&self.mail).is_redirected_to = true;
    }

    /// This mailbox's connection, or one that may send invalidations here, has a new user.
    pub(crate) fn on_new_user(&self) {
        let mut mail = lock(&self.mail);
        mail.hides_keys = mail.is_redirected_to;
        if !mail.invalid.is_empty() {
            mail.invalid = vec![None];
        }
    }

    fn put(&self, flag: &AtomicBool, change: impl FnOnce(&mut Mail)) {
        let mut mail = lock(&self.mail);
        change(&mut mail);
        flag.store(true, Ordering::Release);
        mail.waker.as_ref().inspect(|waker| waker.wake_by_ref());
    }

    #[inline]
    fn take<T: Default>(&self, flag: &AtomicBool, take: impl FnOnce(&mut Mail) -> T) -> T {
        if !flag.load(Ordering::Acquire) {
            return T::default();
        }
        let mut mail = lock(&self.mail);
        flag.store(false, Ordering::Relaxed);
        take(&mut mail)
    }

    pub(crate) fn take_order(&self) -> Option<ClientOrder> {
        self.take(&self.has_order, |mail| mail.order.take())
    }

    pub(crate) fn take_invalid(&self) -> Vec<Option<Vec<Bytes>>> {
        self.take(&self.has_invalid, |mail| {
            mail.invalid_bytes = 0;
            std::mem::take(&mut mail.invalid)
        })
    }
}
