//! Authentication of one client connection. It begins unauthenticated, with ten seconds to show a key (a user's
//! secret). It then acts as that user until the key or one of the user's grants (rights such as `write:carts`) is
//! revoked.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::{AbortHandle, spawn_local};
use tokio::time::timeout;
use torc_core::access::{Credential, Identity, Keyring, Rights};
use torc_host::config::Allow;

use crate::shell::clients::Client;
use crate::shell::security::Security;
use crate::shell::security::audit::Refusal;
use crate::shell::security::insecure_clients::{Connected, Kind};

pub const AUTHENTICATION_TIME_MAX: Duration = Duration::from_secs(10);
/// The most connections that may wait to show a key. A further one closes an older one.
const UNAUTHENTICATED_MAX: usize = 1_024;

/// The part of a [`Client`] that says who it is.
#[derive(Debug)]
pub struct Caller {
    identity: RefCell<Rc<Identity>>,
    pub is_tls: Cell<bool>,
    /// The task that closes the connection unless it shows a key.
    authentication_timer: RefCell<Option<AbortHandle>>,
    /// The credential with which the connection was last served, and its entry in the list of insecure clients if it
    /// lacks a key or TLS.
    served: RefCell<Option<(Credential, Option<Connected>)>>,
}

impl Caller {
    pub fn new(identity: Identity) -> Self {
        Self {
            identity: RefCell::new(Rc::new(identity)),
            is_tls: Cell::new(false),
            authentication_timer: RefCell::default(),
            served: RefCell::default(),
        }
    }

    /// The connection's identity. A Redis client changes it by `AUTH`. An HTTP client sends its key with each request,
    /// so for HTTP this is the identity of a request that has no key.
    pub fn identity(&self) -> Rc<Identity> {
        Rc::clone(&self.identity.borrow())
    }

    /// Lifts the limits on unauthenticated connections, because this one has shown a key or has ended.
    pub fn stop_authentication_timer(&self) {
        if let Some(task) = self.authentication_timer.take() {
            task.abort();
        }
    }

    /// True while the connection has yet to show a key.
    pub fn is_unauthenticated(&self) -> bool {
        self.authentication_timer.borrow().is_some()
    }

    /// Updates the connection's identity after a change of users or keys.
    ///
    /// # Errors
    /// The former identity, if its key or a grant was revoked. The connection must then be closed.
    pub fn follow(&self, keyring: &Keyring) -> Result<(), Rc<Identity>> {
        let new = keyring.renew(&self.identity()).cloned();
        let stays = new.is_some();
        let old = self
            .identity
            .replace(Rc::new(new.unwrap_or(Identity::keyless(Rights::Unauthenticated))));
        if stays { Ok(()) } else { Err(old) }
    }
}

fn is_of_this_machine(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

impl Security {
    /// Gives a connection this identity. If that is unauthenticated, starts the timer for showing a key, unless it runs
    /// already.
    pub fn identify(&self, client: &Rc<Client>, identity: Identity) {
        let caller = &client.caller;
        let is_unauthenticated = identity.rights == Rights::Unauthenticated;
        caller.identity.replace(Rc::new(identity));
        if !is_unauthenticated {
            return caller.stop_authentication_timer();
        } else if caller.authentication_timer.borrow().is_some() {
            return;
        }
        // Half of the connections are always left for users.
        let seats_max = (client.connections_max() / 2).clamp(1, UNAUTHENTICATED_MAX);
        let mut seat = self.unauthenticated.seat(client.address().ip(), seats_max);
        let client = Rc::clone(client);
        let task = spawn_local(async move {
            let _ = timeout(AUTHENTICATION_TIME_MAX, &mut seat.replaced).await;
            drop(seat);
            client.cut();
        });
        caller.authentication_timer.replace(Some(task.abort_handle()));
    }

    /// The identity that a key belongs to. A wrong key is audited, but without the key and without the user name, which
    /// may be a key by mistake.
    pub fn authenticate(
        &self,
        client: &Client,
        user: Option<&[u8]>,
        key: &[u8],
        action: impl FnOnce() -> String,
    ) -> Option<Identity> {
        let identity = self.owner_of_key(user, key);
        if identity.is_none() {
            let why = "the key is unknown or revoked, or belongs to another user than the one named";
            self.audit
                .refused(Refusal::WrongKey, &self.keyless, client.address(), &action(), why);
        }
        identity
    }

    /// True if the connection speaks plain text where this node takes none.
    pub fn lacks_tls(&self, client: &Client) -> bool {
        self.is_secured() && is_exposed(client) && !self.allows(Allow::PlainClients)
    }

    /// Records a connection among the insecure clients, if it is served without a key or without TLS.
    pub fn record_served(&self, client: &Client, who: &Identity) {
        let served = &mut *client.caller.served.borrow_mut();
        if served
            .as_ref()
            .is_some_and(|(credential, _)| *credential == who.credential)
        {
            return;
        }
        let user = match who.rights {
            Rights::Open | Rights::Unauthenticated => return,
            Rights::Anonymous => None,
            Rights::Granted(_) => Some(who.user.clone()),
        };
        client.requests.set_user(user.clone());
        let is_lacking = user.is_none() || is_exposed(client);
        let kind = Kind {
            user,
            host: client.address().ip().to_canonical(),
            is_tls: client.caller.is_tls.get(),
        };
        *served = Some((
            who.credential,
            is_lacking.then(|| self.insecure_clients.record(kind)).flatten(),
        ));
    }
}

/// True if what the client sends crosses a network unencrypted.
fn is_exposed(client: &Client) -> bool {
    !client.caller.is_tls.get() && !is_of_this_machine(client.address())
}
