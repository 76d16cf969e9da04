//! `torc tls`: the certificate authority by which clients trust the nodes.

use bytes::Bytes;
use clap::Subcommand;
use http::Method;
use serde_json::json;
use torc_frontends::http::api::{Rotated, Rotation};

use crate::failure::{Failure, Intent};
use crate::session::{Session, typed};
use crate::terminal::note;

#[derive(Debug, Subcommand)]
pub enum TlsCommand {
    /// Print the cluster's CA as PEM. It is for clients of Torc, never for a system's or a browser's trust store
    Ca,
    /// Add a second CA to the bundle; nodes go on with the first until --finish
    Rotate {
        /// Issue with the second CA and drop the first: clients without the new bundle can't connect any more
        #[arg(long)]
        finish: bool,
    },
}

pub(crate) fn run(command: &TlsCommand, session: &mut Session) -> Result<(), Failure> {
    match command {
        TlsCommand::Ca => {
            let bundle = bundle(session)?;
            session.tell(&json!({ "ca": bundle }), bundle.trim_end());
            Ok(())
        }
        TlsCommand::Rotate { finish } => rotate(*finish, session),
    }
}

/// The cluster's authorities, as PEM.
pub(crate) fn bundle(session: &mut Session) -> Result<String, Failure> {
    let answer = session.call(Intent::Read, Method::GET, "/v1/tls/ca", &[], Bytes::new(), &[200])?;
    Ok(String::from_utf8_lossy(&answer.body).into_owned())
}

fn rotate(finish: bool, session: &mut Session) -> Result<(), Failure> {
    let request = json!(Rotation { finish });
    let answer = session.send(Intent::Change, Method::POST, "/v1/tls/rotate", &[], &request)?;
    let Rotated { unaware, .. } = typed(&answer)?;
    if finish {
        session.tell(&answer, "The nodes issue with the new CA, and the old one is dropped.");
        return Failure::unless_all_know(&unaware, "show a certificate of the old CA");
    }
    let words = "The bundle has a second CA. Give all clients and profiles what `torc tls ca` prints now; then run \
                 `torc tls rotate --finish`.";
    session.tell(&answer, words);
    if !unaware.is_empty() && !session.json {
        note(&format!(
            "warning: don't fetch the bundle from {}: the change is not known there yet",
            unaware.join(", ")
        ));
    }
    Ok(())
}
