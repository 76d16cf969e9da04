//! Operators' requests about users and the certificate authority for clients.

use std::sync::Arc;

use http::StatusCode;
use tokio::sync::Semaphore;
use torc_core::access::{self, Access, Change, Key, KeyId, Rights};
use torc_core::orders::ChangeOrder;
use torc_frontends::http::api::{Rotated, SecretText, User, UserChanged, Users};
use torc_frontends::http::{Code, HttpReply, Problem, SecurityRequest, WantedKey};
use torc_host::files::secrets;
use torc_host::security::certificate::now_seconds;
use torc_host::tls;

use crate::shell::admin::decisions::drive_change;
use crate::shell::admin::securing;
use crate::shell::security::drawn_keys;
use crate::shell::state::Shell;
use crate::shell::system::random::seed;

/// Makes this node's changes of users go one at a time, since a change is refused if another was decided after it was
/// built.
static CHANGER: Semaphore = Semaphore::const_new(1);

pub async fn answer(shell: &Shell, request: SecurityRequest, rights: &Rights) -> Result<HttpReply, Problem> {
    match request {
        SecurityRequest::ListUsers => {
            let access = access(shell)?;
            let users = access.users().iter().map(|(name, user)| User::of(name, user)).collect();
            Ok(HttpReply::document(&Users { users }))
        }
        SecurityRequest::CreateUser(name, grants, wanted) => {
            with_new_key(shell, &name, wanted, |key| {
                Change::CreateUser(Arc::clone(&name), grants, key)
            })
            .await
        }
        SecurityRequest::AddKey(name, wanted) => {
            with_new_key(shell, &name, wanted, |key| Change::AddKey(Arc::clone(&name), key)).await
        }
        SecurityRequest::ChangeUser(name, change) => Ok(HttpReply::document(&change_user(shell, &name, change).await?)),
        SecurityRequest::ShowAuthorities => {
            let access = access(shell)?;
            let bundle = access
                .authorities()
                .iter()
                .map(|authority| tls::pem::encode(&authority.certificate));
            Ok(HttpReply::text("text/plain; charset=utf-8", bundle.collect::<String>()))
        }
        SecurityRequest::Rotate(rotation) => {
            let change = match rotation.finish {
                true => Change::FinishRotation,
                false => Change::AddAuthority(tls::clients::new_authority(now_seconds()).map_err(no_randomness)?),
            };
            let unaware = make(shell, change).await?;
            let authorities = access(shell)?.authorities().len();
            Ok(HttpReply::document(&Rotated { authorities, unaware }))
        }
        SecurityRequest::PlanSecure => securing::plan(shell).map(|plan| HttpReply::document(&plan)),
        SecurityRequest::Secure(request) => securing::secure(shell, request).await,
        SecurityRequest::ShowNode => Ok(HttpReply::document(&securing::of_node(shell, rights))),
    }
}

pub(super) fn no_randomness(error: anyhow::Error) -> Problem {
    Problem::new(Code::Unavailable, format!("no key could be made: {error:#}"))
}

fn access(shell: &Shell) -> Result<Arc<Access>, access::Refusal> {
    let engine = shell.engine.borrow();
    let access = engine.node().group().cluster().access();
    access.cloned().ok_or(access::Refusal::NotSecured)
}

/// Makes a change that adds a key, the secret by which a user authenticates: the given password, or else a random one,
/// which only this reply ever shows.
async fn with_new_key(
    shell: &Shell,
    name: &str,
    WantedKey { password, is_sigv4 }: WantedKey,
    change: impl FnOnce(Key) -> Change,
) -> Result<HttpReply, Problem> {
    let is_drawn = password.is_none();
    let secret = password.map_or_else(secrets::draw, Ok).map_err(no_randomness)?;
    secrets::check_key(secret.expose()).map_err(|why| Problem::bad_request(format!("the key is refused: {why}")))?;
    if shell.shared.security.peer_trust().has_token(&secret) {
        let text = "the key is refused: it is the cluster's token, with which its user could join the cluster";
        return Err(Problem::bad_request(text));
    }
    let hash = secrets::hash(secret.expose());
    let key = Key {
        id: if is_drawn {
            drawn_keys::id_of(hash)
        } else {
            KeyId(seed())
        },
        hash,
        created_ms: shell.shared.clock.now().wall.0,
        secret: is_sigv4.then(|| secret.clone()),
    };
    // The cluster state lacks the keys of `password_file`, so a clash with those is checked here.
    if shell.shared.security.keyring().authenticate(None, key.hash).is_some() {
        return Err(access::Refusal::KeyTaken.into());
    }
    let changed = UserChanged {
        key_id: Some(key.id.to_string()),
        access_key_id: is_sigv4.then(|| key.id.to_string()),
        key: is_drawn.then(|| SecretText(String::from_utf8_lossy(secret.expose()).into_owned())),
        ..change_user(shell, name, change(key)).await?
    };
    let mut reply = HttpReply::document(&changed);
    reply.status = StatusCode::CREATED;
    Ok(reply)
}

async fn change_user(shell: &Shell, name: &str, change: Change) -> Result<UserChanged, Problem> {
    let unaware = make(shell, change).await?;
    Ok(UserChanged {
        user: access(shell)?.users().get(name).map(|user| User::of(name, user)),
        key_id: None,
        access_key_id: None,
        key: None,
        unaware,
    })
}

/// Has the cluster group (the Raft group that holds the cluster's state) decide a change. Returns the names of the
/// members that are not known to have applied it yet.
pub async fn make(shell: &Shell, change: Change) -> Result<Vec<String>, Problem> {
    let command = || shell.engine.borrow().node().group().cluster().changing(change.clone());
    access(shell)?;
    let mut order = ChangeOrder::of_users(change.clone());
    drive_change(shell, &mut order).await?;
    let _alone = CHANGER.acquire().await;
    loop {
        order.on_built(command()?, shell.shared.clock.time());
        if drive_change(shell, &mut order).await?.is_some() {
            return Ok(unaware(shell, access(shell)?.revision()));
        }
    }
}

/// The names of the other members that are not known to have applied this revision of the users.
fn unaware(shell: &Shell, revision: u64) -> Vec<String> {
    let engine = shell.engine.borrow();
    let node = engine.node();
    let others = node.ring().members().iter().filter(|member| member.id != node.id());
    let behind = others.filter(|member| node.ring_number_of(member.id) < revision);
    behind.map(|member| member.name.to_string()).collect()
}
