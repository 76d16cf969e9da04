//! The documents about users, certificate authorities and securing a cluster.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A key in a document. It prints nothing.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct SecretText(pub String);

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText")
    }
}

/// `GET /v1/users`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Users {
    pub users: Vec<User>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct User {
    pub name: String,
    pub grants: Vec<String>,
    pub keys: Vec<UserKey>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct UserKey {
    pub id: String,
    /// RFC 3339.
    pub created: String,
    /// It can sign for DynamoDB, with its id as the access key id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sigv4: bool,
}

/// `POST /v1/users`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    pub name: String,
    #[serde(default)]
    pub grants: Vec<String>,
    /// A password that the user has already. Without it the node draws a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<SecretText>,
    /// The cluster keeps the key itself, so that it can sign for DynamoDB.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sigv4: bool,
}

/// `POST /v1/users/{user}/keys`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewKey {
    /// A password that the user has already. Without it the node draws a key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<SecretText>,
    /// The cluster keeps the key itself, so that it can sign for DynamoDB.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sigv4: bool,
}

/// `POST /v1/users/{user}/grants`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct GrantChange {
    pub add: Vec<String>,
    pub remove: Vec<String>,
}

/// The answer to any change of a user.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct UserChanged {
    /// As it is now; absent if it was dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<User>,
    /// The id of the key that was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
    /// The same, if the key can sign for DynamoDB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key_id: Option<String>,
    /// That key, if the node drew it. It is never shown again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<SecretText>,
    /// Members that have not confirmed the change. They act on it once they are reached.
    pub unaware: Vec<String>,
}

/// `POST /v1/tls/rotate`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Rotation {
    /// Ends the rotation, instead of beginning one.
    pub finish: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rotated {
    /// How many authorities the bundle has now.
    pub authorities: usize,
    /// Members that have not confirmed the change.
    pub unaware: Vec<String>,
}

/// `POST /v1/cluster/secure`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SecureRequest {
    /// That of the plan which the operator has seen. The request is refused if the members have changed since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
}

/// The members that get the cluster's secrets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SecurePlan {
    pub epoch: u64,
    pub members: Vec<SecureMember>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SecureMember {
    pub name: String,
    pub address: String,
    /// Why it is not ready, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}

/// `GET /v1/security`: how one node is protected.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeSecurity {
    pub node: String,
    /// It has a token, a peer certificate or a password.
    pub secured: bool,
    /// Its cluster has a certificate authority, and may have users.
    pub cluster_secured: bool,
    /// The setting `allow`.
    pub allow: Vec<String>,
    /// The fingerprints of its tokens. The first one issues.
    pub tokens: Vec<String>,
    /// When `tls.peer_cert_file` expires, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_certificate_expires: Option<String>,
    /// When the certificate that it shows to clients expires, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate_expires: Option<String>,
    /// That one comes from `tls.cert_file`, not from the cluster's authority.
    pub own_certificate: bool,
    /// Clients that were served without a key, or from another machine without TLS.
    pub lacking: Vec<Lacking>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Lacking {
    /// Absent if they had no key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Their IP address.
    pub host: String,
    pub tls: bool,
    /// How many are connected now.
    pub connections: usize,
    /// How long ago the last one left; 0 while any is connected.
    pub idle_seconds: u64,
}
