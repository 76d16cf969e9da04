//! The start of a client's connection: checks the account of a caller at the admin socket, and at a secured port tells
//! TLS from plain text by the first byte.

use std::rc::Rc;

use torc_core::access::Identity;

use crate::shell::clients::Client;
use crate::shell::net::ports::{self, Protocol};
use crate::shell::net::stream::Stream;
use crate::shell::security::Security;
use crate::shell::security::audit::Refusal;

/// The first byte of a TLS handshake. No request of HTTP or of the Redis protocol begins with it.
const HANDSHAKE: u8 = 0x16;

/// The stream on which the client's protocol is spoken; `None` if the connection ends here.
pub async fn greet(security: &Security, client: &Rc<Client>, stream: Stream, protocol: Protocol) -> Option<Stream> {
    let refuse = |refusal, why: &str| {
        (security.audit).refused(refusal, &security.keyless, client.address(), "connect", why);
    };
    let socket = match stream {
        Stream::Tcp(socket) if security.is_secured() => socket,
        Stream::Unix(socket) => {
            let Some(uid) = ports::administrator(&socket) else {
                refuse(
                    Refusal::Forbidden,
                    "the admin socket is for root and the node's own account",
                );
                return None;
            };
            security.identify(client, Identity::account(uid));
            return Some(Stream::Unix(socket));
        }
        stream => return Some(stream),
    };
    security.identify(client, security.keyless.clone());
    let mut first = [0];
    client.unless_ended(socket.peek(&mut first)).await?.ok()?;
    if first != [HANDSHAKE] {
        return Some(Stream::Tcp(socket));
    }
    client.caller.is_tls.set(true);
    let accepted = client.unless_ended(security.accept_tls(socket, protocol)).await?;
    accepted
        .inspect_err(|error| refuse(Refusal::Tls, &format!("{error:#}")))
        .ok()
}
