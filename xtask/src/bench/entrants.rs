//! The servers of a comparison on one node: Torc, and its rivals from conda-forge.

use std::time::Duration;

use super::context::Bench;
use super::measuring::connection::Connection;
use super::rival::Rival;
use crate::base::retry::retry_for;
use crate::server::{Durability, Kind, Server};

/// A consistent bucket serves once it has elected its leader.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(30);

/// The kind of Torc's bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Available,
    Consistent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Torc(Mode),
    Rival(Rival),
}

/// A server that runs.
pub struct Entrant {
    pub name: String,
    pub server: Server,
    /// The Redis database in which the server is measured.
    pub database: u8,
}

impl Mode {
    pub fn name(self) -> &'static str {
        match self {
            Self::Available => "available",
            Self::Consistent => "consistent",
        }
    }

    /// The database of a new cluster that has such a bucket.
    pub fn database(self) -> u8 {
        match self {
            Self::Available => 0,
            Self::Consistent => 1,
        }
    }
}

impl Role {
    /// A Torc for each mode, and then the rivals.
    pub fn all(modes: &[Mode], rivals: &[Rival]) -> Vec<Self> {
        let torcs = modes.iter().copied().map(Self::Torc);
        torcs.chain(rivals.iter().copied().map(Self::Rival)).collect()
    }
}

impl Entrant {
    /// Starts it on an empty folder. `torc` is the kind of a Torc; `more` are further arguments of a rival.
    pub fn start(bench: &Bench, role: Role, durability: Durability, torc: Kind, more: &str) -> anyhow::Result<Self> {
        let name = match role {
            Role::Torc(mode) => format!("Torc-{}", mode.name()),
            Role::Rival(rival) => format!("{rival:?}"),
        };
        let folder = bench.fresh(&name.to_lowercase())?;
        let (server, database) = match role {
            Role::Torc(mode) => (
                Server::start(torc, &bench.program, &folder, durability)?,
                mode.database(),
            ),
            Role::Rival(rival) => {
                let mut settings = rival.settings(durability);
                settings.extend(more.split_whitespace().map(str::to_owned));
                let program = rival.program(&bench.root)?;
                (Server::start_with(Kind::Redis, &program, &folder, settings)?, 0)
            }
        };
        let entrant = Self { name, server, database };
        retry_for(ELECTION_TIME_MAX, || entrant.connect()?.ask(&["EXISTS", "key"]))?;
        Ok(entrant)
    }

    pub fn connect(&self) -> anyhow::Result<Connection> {
        Connection::open(&self.server.addresses[0], self.database)
    }
}

/// For [`crate::bench::measuring::run::Pace::alternate`].
pub fn names(entrants: &[Entrant]) -> Vec<&str> {
    entrants.iter().map(|entrant| entrant.name.as_str()).collect()
}
