//! The users of a secured cluster: the operator, and the clients, who may only write. From the moment that they exist,
//! every request and every new connection shows a key.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::ensure;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::node::Node;
use crate::base::retry::retry_for;

/// How long a cluster may take to have a leader, and its members to hear of a user.
const NEWS_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Access(OnceLock<Users>);

pub struct Users {
    operator_key: String,
    pub client_key: String,
    tls: Arc<ClientConfig>,
}

impl Access {
    /// Creates the users at a node's admin socket. Nobody uses a key before all of `members` accept it.
    pub fn create_users(&self, members: &[&Node]) -> anyhow::Result<()> {
        let node = members[0];
        node.at_socket(&format!("cluster wait --timeout {}", NEWS_TIME_MAX.as_secs()))?;
        let operator_key = node.at_socket("user create operator --grant admin")?;
        let client_key = node.at_socket("user create clients --grant write:*")?;
        for member in members {
            let client = member.client().with_key(Some(&client_key));
            retry_for(NEWS_TIME_MAX, || client.json("GET", &member.url("/v1/tls/ca"), None))?;
        }
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(node.at_socket("tls ca")?.as_bytes()) {
            roots.add(certificate?)?;
        }
        #[expect(deprecated, reason = "the nodes use ring too")]
        let provider = rustls::crypto::ring::default_provider();
        let tls = ClientConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let users = Users {
            operator_key,
            client_key,
            tls: Arc::new(tls),
        };
        ensure!(self.0.set(users).is_ok(), "the users exist already");
        Ok(())
    }

    pub fn users(&self) -> Option<&Users> {
        self.0.get()
    }

    pub fn operator_key(&self) -> Option<&str> {
        Some(&self.users()?.operator_key)
    }

    pub fn client_key(&self) -> Option<&str> {
        Some(&self.users()?.client_key)
    }
}

impl Users {
    /// The node must show a certificate of the cluster's CA for the loopback address.
    pub fn encrypt(&self, stream: TcpStream) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
        stream.set_nodelay(true)?;
        let connection = ClientConnection::new(Arc::clone(&self.tls), ServerName::from(Ipv4Addr::LOCALHOST));
        Ok(StreamOwned::new(connection.map_err(io::Error::other)?, stream))
    }
}
