//! A user's new key: where it comes from, and where it goes. A profile (a file with the key, the nodes' addresses and
//! their CA) is on disk before the cluster hears of its key, so no key that works is ever lost.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use http::Method;
use serde_json::Value;
use torc_core::access::Secret;
use torc_frontends::http::api::{NodeSecurity, SecretText, UserChanged};
use torc_host::config::home;
use torc_host::escaping::shell_word;
use torc_host::files::secrets;

use super::{grants_of, warn_of_unaware};
use crate::client::profile::Profile;
use crate::failure::{Failure, Intent, UNKNOWN};
use crate::security::tls;
use crate::session::{Session, members, typed};
use crate::terminal::{note, print_line};

#[derive(Debug, Args)]
pub struct KeyArgs {
    /// Take the key from this file: a random password of 16 characters or more, which your clients have already
    #[arg(long, value_name = "FILE", value_parser = home::parser())]
    key_file: Option<PathBuf>,

    /// Instead of printing the key, write it into a new file for --profile, with the nodes' addresses and their CA
    #[arg(long, value_name = "FILE", value_parser = home::parser())]
    save_profile: Option<PathBuf>,

    /// Let the key sign for DynamoDB too: its id is the access key id. The cluster then keeps the key, not only its
    /// hash
    #[arg(long)]
    sigv4: bool,
}

/// Posts the request that gives `user` a key. Standard output gets the key alone, so that a script can take it.
pub(super) fn add(
    args: &KeyArgs,
    user: &str,
    target: &str,
    request: impl FnOnce(Option<SecretText>, bool) -> Value,
    session: &mut Session,
) -> Result<(), Failure> {
    let mut key = args.key_file.as_deref().map(read).transpose()?;
    if let Some(path) = &args.save_profile {
        let own = key.take().map_or_else(secrets::draw, Ok);
        let own = own.map_err(|error| Failure::local("failed", format!("{error:#}")))?;
        save(path, key.insert(own), session)?;
    }
    let key = key.map(|key| SecretText(String::from_utf8_lossy(key.expose()).into_owned()));
    let answer = session.send(Intent::Change, Method::POST, target, &[], &request(key, args.sigv4));
    let mut answer = answer.map_err(|failure| match &args.save_profile {
        Some(path) if failure.code == UNKNOWN => failure.with_advice(&format!("{} is kept", path.display())),
        Some(path) => {
            let _ = std::fs::remove_file(path);
            failure
        }
        None => failure,
    })?;
    let changed: UserChanged = typed(&answer)?;
    if session.json {
        if let Some(path) = &args.save_profile {
            answer["profile"] = path.display().to_string().into();
        }
        print_line(&answer.to_string());
        return Ok(());
    }
    let grants = grants_of(&changed);
    let id = changed.key_id.as_deref().unwrap_or_default();
    let mut done = format!("User '{user}' has {grants}, and a new key with the id {id}.");
    if args.sigv4 {
        done += &format!(" For DynamoDB, set AWS_ACCESS_KEY_ID={id}, and AWS_SECRET_ACCESS_KEY to the key.");
    }
    if let Some(SecretText(key)) = &changed.key {
        note(&format!("{done} The key is shown only now:"));
        print_line(key);
    } else if let Some(path) = &args.save_profile {
        let path = shell_word(&path.display().to_string());
        print_line(&format!("{done} To use it: torc --profile {path} bucket list"));
    } else {
        print_line(&done);
    }
    warn_of_unaware(&changed, session);
    Ok(())
}

fn read(path: &Path) -> Result<Secret, Failure> {
    let unusable = |why: String| Failure::local("unreadable", format!("--key-file {}: {why}", secrets::shown(path)));
    let keys = secrets::read_keys(path).map_err(|error| unusable(format!("{error:#}")))?;
    let [key] =
        <[Secret; 1]>::try_from(keys).map_err(|keys| unusable(format!("it has {} keys; keep one", keys.len())))?;
    Ok(key)
}

fn save(path: &Path, key: &Secret, session: &mut Session) -> Result<(), Failure> {
    let cluster = session.cluster()?;
    let addresses = Vec::from_iter(members::listed(&cluster).map(members::http_address));
    let has_own_certificate = session.read::<NodeSecurity>("/v1/security")?.own_certificate;
    let ca = (!has_own_certificate).then(|| tls::bundle(session)).transpose()?;
    secrets::create(path, Profile::text(&addresses, ca.as_deref(), key).expose()).map_err(|error| {
        let why = match error.kind() {
            ErrorKind::AlreadyExists => "it exists, and may hold the only copy of a key; name another file".to_owned(),
            _ => error.to_string(),
        };
        Failure::local(
            "unwritable",
            format!("nothing was changed: --save-profile {}: {why}", path.display()),
        )
    })?;
    if has_own_certificate && !session.json {
        note(
            "note: the nodes show your own certificate, so the profile trusts the system's CAs; add `ca_file` for \
             another one, and see that the certificate names the hosts of `addr`",
        );
    }
    Ok(())
}
