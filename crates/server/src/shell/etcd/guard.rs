//! Who sends a request to an etcd port of a secured node, and whether it may. A client shows a user's key as its
//! password, or a certificate with the user's name.
//!
//! The token that `Authenticate` gives for a key is that key, in base64. So it is good at every node until the key is
//! revoked, and no node keeps any state for it.

use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use torc_core::access::{Denied, Identity, Need, Rights, allows};
use torc_etcd::protocol::messages::cluster::{AuthenticateRequest, AuthenticateResponse};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Code, Error, Result};

use super::connection::Connection;
use crate::shell::security::audit::{self, Refusal};

/// The requests that a client may have under way before it has shown a key.
const KEYLESS_REQUESTS_MAX: usize = 16;

/// What a call has shown. A stream is checked again with each of its requests, and whenever the users change.
#[derive(Clone)]
pub struct Guard {
    connection: Rc<Connection>,
    method: Method,
    token: Option<HeaderValue>,
}

/// A request of a client that may not have shown a key.
pub struct Keyless<'a>(&'a Connection);

/// Lifts the limits on unauthenticated connections from one whose certificate names a user.
pub fn greet(connection: &Connection) {
    let keyring = connection.shard.shared.security.keyring();
    if (connection.certificate.as_ref()).is_some_and(|shown| keyring.certified(&shown.common_name).is_some()) {
        connection.client.caller.stop_authentication_timer();
    }
}

impl Guard {
    pub fn new(connection: &Rc<Connection>, method: Method, headers: &HeaderMap) -> Self {
        connection.client.requests.add_one();
        Self {
            connection: Rc::clone(connection),
            method,
            token: headers.get("token").or(headers.get(AUTHORIZATION)).cloned(),
        }
    }

    pub fn may_read(&self) -> Result<()> {
        self.check(Need::Read(&self.connection.bucket))
    }

    pub fn may_write(&self) -> Result<()> {
        self.check(Need::Write(&self.connection.bucket))
    }

    /// Writes a call that was allowed to the audit log.
    pub fn audit_use(&self) -> Result<()> {
        let Connection { shard, client, .. } = &*self.connection;
        if shard.shared.security.is_secured() {
            audit::write(&self.identify()?, client.address(), &self.action(), "allowed");
        }
        Ok(())
    }

    /// The refusal is in the audit log, with its cause: etcd's clients know only its fixed texts.
    fn check(&self, need: Need<'_>) -> Result<()> {
        let Connection { shard, client, .. } = &*self.connection;
        let security = &shard.shared.security;
        if !security.is_secured() {
            return Ok(());
        }
        self.require_tls()?;
        let who = self.identify()?;
        if who.rights != Rights::Unauthenticated {
            client.caller.stop_authentication_timer();
            security.record_served(client, &who);
        }
        allows(&who.rights, need).map(drop).map_err(|denied| {
            self.audit(Refusal::of(&denied), &who, &denied.to_string());
            match denied {
                Denied::Unauthenticated => Error::NO_USER,
                Denied::Forbidden(_) | Denied::SentinelChannel => Error::PERMISSION_DENIED,
            }
        })
    }

    /// A key that has crossed the network in the clear is not even looked at.
    fn require_tls(&self) -> Result<()> {
        let security = &self.connection.shard.shared.security;
        if !security.lacks_tls(&self.connection.client) {
            return Ok(());
        }
        let text = "this node takes only TLS from other machines: use https:// on the same port, with the certificate \
            that `torc tls ca` prints. If you have sent a key, replace it";
        self.audit(Refusal::PlainText, &security.keyless, text);
        Err(Error::new(Code::PermissionDenied, text))
    }

    fn identify(&self) -> Result<Identity> {
        let Connection { shard, client, .. } = &*self.connection;
        let security = &shard.shared.security;
        if let Some(token) = &self.token {
            let key = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
            let who = security.authenticate(client, None, &key, || self.action());
            return who.ok_or(Error::INVALID_TOKEN);
        }
        let Some(certificate) = &self.connection.certificate else {
            return Ok(security.keyless.clone());
        };
        let name = &certificate.common_name;
        if !(security.client_authorities()).is_some_and(|authorities| certificate.is_trusted_by(authorities)) {
            let why = format!("no authority of `etcd.client_ca_file` vouches for the certificate of {name:?} any more");
            self.audit(Refusal::WrongKey, &security.keyless, &why);
            client.end();
            return Err(Error::new(Code::PermissionDenied, why));
        }
        security.keyring().certified(name).ok_or_else(|| {
            let why = format!("the certificate's common name {name:?} is no user; `torc user create` makes one");
            self.audit(Refusal::WrongKey, &security.keyless, &why);
            Error::new(Code::PermissionDenied, why)
        })
    }

    /// Answers `Authenticate`.
    pub fn authenticate(&self, request: &AuthenticateRequest) -> Result<AuthenticateResponse> {
        let Connection { shard, client, .. } = &*self.connection;
        let security = &shard.shared.security;
        if !security.is_secured() {
            return Err(Error::NOT_SECURED);
        }
        self.require_tls()?;
        let user = request.name.as_bytes();
        let key = request.password.as_bytes();
        let who = security.authenticate(client, Some(user), key, || self.action());
        security.record_served(client, &who.ok_or(Error::WRONG_PASSWORD)?);
        client.caller.stop_authentication_timer();
        Ok(AuthenticateResponse {
            header: None,
            token: URL_SAFE_NO_PAD.encode(key),
        })
    }

    fn action(&self) -> String {
        format!("etcd {} in {}", self.method.name(), self.connection.bucket)
    }

    fn audit(&self, refusal: Refusal, who: &Identity, why: &str) {
        let Connection { shard, client, .. } = &*self.connection;
        (shard.shared.security.audit).refused(refusal, who, client.address(), &self.action(), why);
    }
}

impl<'a> Keyless<'a> {
    pub fn admit(connection: &'a Connection) -> Result<Self> {
        if connection.keyless_requests.get() + connection.cancelled_jobs.get() >= KEYLESS_REQUESTS_MAX {
            return Err(Error::TOO_MANY_REQUESTS);
        }
        connection.keyless_requests.update(|count| count + 1);
        Ok(Self(connection))
    }
}

impl Drop for Keyless<'_> {
    fn drop(&mut self) {
        self.0.keyless_requests.update(|count| count - 1);
    }
}
