//! Where a server listens, and whether it is spoken to by TLS.

use std::fmt;
use std::path::PathBuf;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Endpoint {
    /// `HOST:PORT`.
    Plain(String),
    /// `HOST:PORT`; the server's certificate must name that host.
    Tls(String),
    Unix(PathBuf),
}

impl Endpoint {
    /// `HOST:PORT`; `None` for a Unix socket.
    pub fn address(&self) -> Option<&str> {
        match self {
            Self::Plain(address) | Self::Tls(address) => Some(address),
            Self::Unix(_) => None,
        }
    }

    /// Another address that is spoken to in the same way; `None` for a Unix socket.
    pub fn at(&self, address: String) -> Option<Self> {
        match self {
            Self::Plain(_) => Some(Self::Plain(address)),
            Self::Tls(_) => Some(Self::Tls(address)),
            Self::Unix(_) => None,
        }
    }
}

/// As `--addr` takes it.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(address) => f.write_str(address),
            Self::Tls(address) => write!(f, "https://{address}"),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}
