//! Clients' TLS handshakes, on a thread of their own. Each costs far more than a request, and anybody who reaches a
//! port can ask for one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail};
use rustls::Error;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use torc_host::tls::{self, client_certificates};

use crate::shell::net::ports::Protocol;
use crate::shell::net::stream::Stream;
use crate::shell::security::Security;

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Handshakes(Handle);

impl Handshakes {
    pub(super) fn start() -> anyhow::Result<Self> {
        // A socket stays registered with the runtime of the thread that serves the client, and that runtime wakes the
        // handshake's task. So this one needs no IO driver.
        let runtime = Builder::new_current_thread().build()?;
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new().name("torc-handshakes".into());
        let started = thread.spawn(move || runtime.block_on(std::future::pending::<()>()));
        started.context("cannot start the thread for TLS handshakes")?;
        Ok(Self(handle))
    }
}

impl Security {
    /// Answers a client that has begun a TLS handshake. Dropping the future ends the handshake.
    ///
    /// # Errors
    /// Why it has failed, and what to do.
    pub async fn accept_tls(&self, socket: TcpStream, protocol: Protocol) -> anyhow::Result<Stream> {
        let (Some(Handshakes(thread)), Some(certificate)) = (&self.handshakes, self.client_certificate()) else {
            bail!("this node has no certificate for clients yet; run `torc cluster secure`, or set `tls.cert_file`");
        };
        let config = match protocol {
            Protocol::Etcd(_) => client_certificates::for_grpc(&certificate.config, self.client_authorities())?,
            _ => certificate.config,
        };
        let (mut done, result) = oneshot::channel();
        thread.spawn(async move {
            tokio::select! {
                biased;
                () = done.closed() => {}
                accepted = TlsAcceptor::from(config).accept(socket) => drop(done.send(accepted)),
            }
        });
        match timeout(HANDSHAKE_TIME_MAX, result)
            .await
            .context("the handshake took too long")??
        {
            Ok(accepted) => {
                self.refusals_in_a_row.store(0, Ordering::Relaxed);
                Ok(Stream::of_tls(accepted.into()))
            }
            Err(error) => {
                // OpenSSL's clients send their alert unencrypted, which under TLS 1.3 fails to decrypt.
                let is_refusal = matches!(
                    tls::tls_error(&error),
                    Some(Error::AlertReceived(_) | Error::DecryptError)
                );
                self.refusals_in_a_row.fetch_add(is_refusal.into(), Ordering::Relaxed);
                bail!("{}", tls::why_client_failed(&error))
            }
        }
    }

    /// How many clients have refused this node's certificate since the last successful handshake.
    pub fn refusals_in_a_row(&self) -> u64 {
        self.refusals_in_a_row.load(Ordering::Relaxed)
    }
}
