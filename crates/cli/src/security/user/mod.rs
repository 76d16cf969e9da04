//! `torc user`: the users of a secured cluster, their keys and their grants.

mod list;
mod new_key;

use clap::Subcommand;
use http::Method;
use serde_json::{Value, json};
use torc_core::access::{Grant, KeyId};
use torc_frontends::http::api::{GrantChange, NewKey, NewUser, UserChanged};

use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::session::{Session, typed};
use crate::terminal::note;
use new_key::KeyArgs;

const USERS: &str = "/v1/users";
const GRANTS: &str = "read:BUCKET, write:BUCKET, admin:BUCKET, channels:NAME, monitor or admin; a name that ends in * \
                      is a prefix";

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user, and print its key: the only time that it is shown
    Create {
        /// The user
        name: String,
        #[arg(long = "grant", value_name = "GRANT", help = format!("What it may do; may be repeated: {GRANTS}"))]
        grants: Vec<Grant>,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Show the users, and the clients that are still served without a key or without TLS
    List,
    /// Let a user do more
    Grant {
        /// The user
        name: String,
        #[arg(required = true, value_name = "GRANT", help = GRANTS)]
        grants: Vec<Grant>,
    },
    /// Take grants from a user, and close the connections that had them
    Revoke {
        /// The user
        name: String,
        /// Grants, as `torc user list` shows them
        #[arg(required = true, value_name = "GRANT")]
        grants: Vec<Grant>,
    },
    /// Delete a user with its keys, and close its connections
    Drop {
        /// The user
        name: String,
    },
    /// Add and revoke a user's keys
    #[command(subcommand)]
    Key(KeyCommand),
}

#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Give a user one more key, and print it: the only time that it is shown
    Add {
        /// The user
        name: String,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Revoke a key, and close the connections that had it
    Revoke {
        /// The user
        name: String,
        /// The key's id, as `torc user list` shows it; not the key
        id: String,
    },
}

pub(crate) fn run(command: &UserCommand, session: &mut Session) -> Result<(), Failure> {
    match command {
        UserCommand::Create { name, grants, key } => {
            let user = name.clone();
            let grants = texts(grants);
            let request = |key, sigv4| {
                json!(NewUser {
                    name: user,
                    grants,
                    key,
                    sigv4
                })
            };
            new_key::add(key, name, USERS, request, session)
        }
        UserCommand::Key(KeyCommand::Add { name, key }) => {
            let request = |key, sigv4| json!(NewKey { key, sigv4 });
            new_key::add(key, name, &path(name, "/keys"), request, session)
        }
        UserCommand::List => list::run(session),
        UserCommand::Grant { name, grants } => {
            let add = texts(grants);
            let remove = Vec::new();
            let changed = change_grants(name, &GrantChange { add, remove }, session)?;
            warn_of_unaware(&changed, session);
            Ok(())
        }
        UserCommand::Revoke { name, grants } => {
            let add = Vec::new();
            let remove = texts(grants);
            let changed = change_grants(name, &GrantChange { add, remove }, session)?;
            Failure::unless_all_know(&changed.unaware, "honour what was revoked")
        }
        UserCommand::Drop { name } => delete(&path(name, ""), &format!("User '{name}' is dropped."), session),
        UserCommand::Key(KeyCommand::Revoke { name, id }) => {
            // The id is checked here and not repeated, so that a secret key given in its place reaches no log.
            let id = KeyId::parse(id).ok_or_else(|| {
                Failure::local(
                    "bad_request",
                    "a key's id has 16 hex digits; `torc user list` shows them",
                )
            })?;
            let words = format!("Key {id} of user '{name}' is revoked.");
            delete(&path(name, &format!("/keys/{id}")), &words, session)
        }
    }
}

fn path(user: &str, rest: &str) -> String {
    format!("{USERS}/{}{rest}", percent::encode(user.as_bytes()))
}

fn texts(grants: &[Grant]) -> Vec<String> {
    grants.iter().map(Grant::to_string).collect()
}

fn change_grants(name: &str, change: &GrantChange, session: &mut Session) -> Result<UserChanged, Failure> {
    let answer = session.send(
        Intent::Change,
        Method::POST,
        &path(name, "/grants"),
        &[],
        &json!(change),
    )?;
    let changed = typed(&answer)?;
    session.tell(&answer, &format!("User '{name}' has {}.", grants_of(&changed)));
    Ok(changed)
}

fn grants_of(changed: &UserChanged) -> String {
    match &changed.user {
        Some(user) if !user.grants.is_empty() => user.grants.join(", "),
        Some(_) | None => "no grants".to_owned(),
    }
}

fn delete(target: &str, words: &str, session: &mut Session) -> Result<(), Failure> {
    let answer = session.send(Intent::Change, Method::DELETE, target, &[], &Value::Null)?;
    let changed: UserChanged = typed(&answer)?;
    session.tell(&answer, words);
    Failure::unless_all_know(&changed.unaware, "accept what was revoked")
}

/// Warns of nodes that have not heard of a change. A warning is enough for a change that only permits more.
fn warn_of_unaware(changed: &UserChanged, session: &Session) {
    if !changed.unaware.is_empty() && !session.json {
        let nodes = changed.unaware.join(", ");
        note(&format!(
            "warning: the change is not known at {nodes} yet, and counts there once it is"
        ));
    }
}
