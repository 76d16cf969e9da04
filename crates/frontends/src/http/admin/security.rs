//! Requests about users, certificate authorities and securing a cluster.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use torc_core::access::{self, Grant, KeyId, Secret};
use torc_core::base::time::Wall;

use crate::http::api::{GrantChange, NewKey, NewUser, Rotation, SecretText, SecureRequest, User, UserKey};
use crate::http::encoding::dates::rfc3339;
use crate::http::encoding::percent;
use crate::http::reply::problem::Problem;
use crate::http::request::object;

/// A request about security. The comments on its variants name the document that answers them.
#[derive(Clone, PartialEq, Debug)]
pub enum SecurityRequest {
    /// `api::Users`.
    ListUsers,
    /// A user with its grants, and with a password or a key that the node generates: `api::UserChanged`.
    CreateUser(Arc<str>, Vec<Grant>, WantedKey),
    /// A further password or generated key for this user: `api::UserChanged`.
    AddKey(Arc<str>, WantedKey),
    /// Any other change of this user: `api::UserChanged`.
    ChangeUser(Arc<str>, access::Change),
    /// The authorities that clients are to trust, as PEM.
    ShowAuthorities,
    /// `api::Rotated`.
    Rotate(Rotation),
    /// `api::SecurePlan`.
    PlanSecure,
    /// `api::SecurePlan`.
    Secure(SecureRequest),
    /// `api::NodeSecurity`.
    ShowNode,
}

/// A user's new key.
#[derive(Clone, PartialEq, Debug)]
pub struct WantedKey {
    /// The key that the client has chosen. Without one, the node generates a key.
    pub password: Option<Secret>,
    /// True if the key is also to sign DynamoDB requests (AWS Signature Version 4).
    pub is_sigv4: bool,
}

impl WantedKey {
    fn new(key: Option<SecretText>, is_sigv4: bool) -> Self {
        let password = key.map(|text| Secret::new(text.0));
        Self { password, is_sigv4 }
    }
}

impl SecurityRequest {
    /// What the audit log adds to method and path: the new user, and the grants that are given and revoked.
    #[must_use]
    pub fn details(&self) -> String {
        let listed = |sign, grants: &[Grant]| grants.iter().map(|grant| format!(" {sign}{grant}")).collect::<String>();
        match self {
            Self::CreateUser(name, grants, _) => format!(" {name}{}", listed('+', grants)),
            Self::ChangeUser(_, access::Change::Grants { add, remove, .. }) => listed('+', add) + &listed('-', remove),
            Self::Rotate(Rotation { finish: true }) => " finish".into(),
            _ => String::new(),
        }
    }

    pub(crate) fn create_user(body: &[u8]) -> Result<Self, Problem> {
        let user: NewUser = with_key(body, r#"{"name":"shop","grants":["write:carts"]}"#)?;
        Ok(Self::CreateUser(
            user.name.into(),
            grants(&user.grants)?,
            WantedKey::new(user.key, user.sigv4),
        ))
    }

    pub(crate) fn add_key(user: &str, body: &[u8]) -> Result<Self, Problem> {
        let new: NewKey = with_key(if body.is_empty() { b"{}" } else { body }, "{}")?;
        Ok(Self::AddKey(name(user)?, WantedKey::new(new.key, new.sigv4)))
    }

    pub(crate) fn drop_user(user: &str) -> Result<Self, Problem> {
        Ok(Self::ChangeUser(name(user)?, access::Change::DropUser(name(user)?)))
    }

    pub(crate) fn revoke_key(user: &str, id: &str) -> Result<Self, Problem> {
        let id = KeyId::parse(id).ok_or(access::Refusal::NoSuchKey)?;
        Ok(Self::ChangeUser(
            name(user)?,
            access::Change::RevokeKey(name(user)?, id),
        ))
    }

    pub(crate) fn change_grants(user: &str, body: &[u8]) -> Result<Self, Problem> {
        let GrantChange { add, remove } = object::read(body, "a change of grants")?;
        let user = name(user)?;
        let add = grants(&add)?;
        let remove = grants(&remove)?;
        if add.iter().any(|grant| remove.contains(grant)) {
            return Err(Problem::bad_request(
                "a grant is both in 'add' and in 'remove'; leave out one",
            ));
        }
        Ok(Self::ChangeUser(
            Arc::clone(&user),
            access::Change::Grants { user, add, remove },
        ))
    }
}

/// Reads a body that may hold a key. The parser's own errors would repeat parts of it.
fn with_key<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, Problem> {
    object::parse(body).map_err(|_| {
        Problem::bad_request(format!(
            "the body is not JSON in UTF-8 like {example}, with \"key\":\"PASSWORD\" if you bring one, \
             \"sigv4\":true for DynamoDB, and no other field"
        ))
    })
}

fn name(encoded: &str) -> Result<Arc<str>, Problem> {
    let decoded = percent::decode(encoded).map_err(|error| Problem::bad_request(format!("the user: {error}")))?;
    Ok(String::from_utf8_lossy(&decoded).into())
}

fn grants(texts: &[String]) -> Result<Vec<Grant>, Problem> {
    let read = |(number, text): (usize, &String)| {
        (text.parse()).map_err(|why| Problem::bad_request(format!("grant {number} can't be read: {why}")))
    };
    (1..).zip(texts).map(read).collect()
}

impl User {
    /// What may be shown of a user.
    #[must_use]
    pub fn of(name: &str, user: &access::User) -> Self {
        let key = |key: &access::Key| UserKey {
            id: key.id.to_string(),
            created: rfc3339(Wall(key.created_ms)),
            sigv4: key.secret.is_some(),
        };
        Self {
            name: name.to_owned(),
            grants: user.grants.iter().map(Grant::to_string).collect(),
            keys: user.keys.iter().map(key).collect(),
        }
    }
}
