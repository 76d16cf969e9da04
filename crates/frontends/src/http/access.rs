//! Access control at the HTTP port: reads the client's *key* (its secret) from the headers, and says which *grant* (a
//! right such as `write:carts`) each route needs.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Method};
use torc_core::access::{Denied, KeyId, Need, Permit, Rights, Secret, allows};
use torc_core::base::short_key::ShortKey;
use torc_core::cluster::UPGRADE_MARKER;
use torc_core::model::bucket::TABLES_BUCKET;

use crate::http::encoding::percent;
use crate::http::reply::problem::{Code, Problem};
use crate::http::request::query::Parameter;
use crate::http::table::{Endpoint, PathMatch, Tail, find};

/// What a client has sent to say who it is.
#[derive(Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The user name of Basic authentication. It is kept secret too, because people put keys there.
    pub user: Option<Secret>,
    pub key: Secret,
}

/// What kind of request was let in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admitted {
    /// `/healthz` or `/readyz` of this node, which anybody may ask.
    Probe,
    /// An administrative request or an export, which goes into the audit log.
    Audited,
    Ordinary,
}

/// The credentials of a request; `None` if it has none.
///
/// # Errors
/// 401 if the header can't be read. That never counts as having no credentials.
pub fn credentials(headers: &HeaderMap) -> Result<Option<Credentials>, Problem> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let read = values.next().is_none().then(|| read_authorization(value.as_bytes()));
    read.flatten().map(Some).ok_or_else(|| {
        let text = if value.as_bytes().starts_with(b"AWS4-") {
            "this is the HTTP port; DynamoDB's clients connect to the base port + 4, which is two above this one"
        } else {
            "the Authorization header can't be read; send one, as 'Authorization: Bearer KEY' or as Basic"
        };
        Problem::new(Code::Unauthenticated, text)
    })
}

fn read_authorization(value: &[u8]) -> Option<Credentials> {
    let (scheme, rest) = value.split_at(memchr::memchr(b' ', value)?);
    if scheme.eq_ignore_ascii_case(b"bearer") {
        let key = Secret::new(rest.trim_ascii());
        return Some(Credentials { user: None, key });
    }
    let pair = scheme
        .eq_ignore_ascii_case(b"basic")
        .then(|| STANDARD.decode(rest.trim_ascii()));
    let pair = Secret::new(pair?.ok()?);
    let (user, key) = pair.expose().split_at(memchr::memchr(b':', pair.expose())?);
    let user = Some(Secret::new(user));
    let key = Secret::new(&key[1..]);
    Some(Credentials { user, key })
}

/// Checks the client's grants from the request line alone, so that no body is read for a client that may not send it.
///
/// # Errors
/// 401 or 403. A path that leads nowhere needs a key too.
pub fn admit(method: &Method, target: &str, rights: &Rights) -> Result<Admitted, Problem> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let found =
        find(path).and_then(|PathMatch { resource, bucket, .. }| Some((resource.operation(method)?.endpoint, bucket)));
    let Some((endpoint, bucket)) = found else {
        let _: Permit = allows(rights, Need::Key)?;
        return Ok(Admitted::Ordinary);
    };
    let _: Permit = permit(endpoint, bucket, query, rights)?;
    Ok(match (endpoint, need(endpoint, "", query, rights)) {
        (_, Need::Nothing) => Admitted::Probe,
        // Imports are not audited, because one import is a request for every few records.
        (Endpoint::ImportRecord | Endpoint::ImportRecords | Endpoint::LoadEtcd, _) => Admitted::Ordinary,
        (Endpoint::ExportRecords | Endpoint::ExportRecord | Endpoint::DumpEtcd | Endpoint::ReadSnapshot, _)
        | (_, Need::Manage(_) | Need::Admin | Need::Security) => Admitted::Audited,
        _ => Admitted::Ordinary,
    })
}

/// True for a path and query whose GET is about one node, and can be relayed to it. False if the query has `node=`,
/// since the request would then be relayed again.
#[must_use]
pub fn is_about_one_node(target: &str) -> bool {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let operation = find(path).and_then(|PathMatch { resource, .. }| resource.operation(&Method::GET));
    operation.is_some_and(|operation| operation.parameters.contains(&Parameter::Node)) && !names_node(query)
}

/// True if a request reads or writes keys, locks or items.
#[must_use]
pub fn is_about_data(method: &Method, path: &str) -> bool {
    let endpoint = find(path).and_then(|PathMatch { resource, .. }| Some(resource.operation(method)?.endpoint));
    endpoint.is_some_and(|endpoint| match endpoint {
        Endpoint::Batch | Endpoint::DynamoDb | Endpoint::ImportRecord | Endpoint::ImportRecords => true,
        Endpoint::LoadEtcd => true,
        Endpoint::ShowBucket => false,
        _ => matches!(need(endpoint, "", "", &Rights::Open), Need::Read(_) | Need::Write(_)),
    })
}

/// A path as the log shows it. A record's key is shortened, and so is a path that leads nowhere, which may have one
/// anywhere. A malformed key id is left out, since somebody may have put a user's key there.
#[must_use]
pub fn path_for_log(path: &str) -> String {
    let Some(PathMatch { resource, key, .. }) = find(path) else {
        return ShortKey(path.as_bytes()).to_string();
    };
    let before_key = &path[..path.len() - key.len()];
    match resource.tail {
        Tail::BucketAndKey => format!("{before_key}{}", ShortKey(key.as_bytes())),
        Tail::UserAndKey if KeyId::parse(key).is_none() => format!("{before_key}…"),
        Tail::Nothing | Tail::Bucket | Tail::User(_) | Tail::UserAndKey | Tail::Operation => path.to_owned(),
    }
}

fn names_node(query: &str) -> bool {
    query.split('&').any(|pair| pair.starts_with("node"))
}

/// Checks the client's grants for an endpoint. `bucket` is percent-encoded, and is not looked up: a forbidden one
/// answers the same whether it exists or not.
pub(crate) fn permit(endpoint: Endpoint, bucket: &str, query: &str, rights: &Rights) -> Result<Permit, Denied> {
    let bucket = match bucket.contains('%').then(|| percent::decode(bucket)) {
        Some(Ok(decoded)) => Cow::Owned(String::from_utf8_lossy(&decoded).into_owned()),
        Some(Err(_)) | None => Cow::Borrowed(bucket),
    };
    allows(rights, need(endpoint, &bucket, query, rights))
}

/// What a client needs for an endpoint; `Need::Key` admits any authenticated client. The match has no default, so a new
/// endpoint does not compile without its row.
fn need<'a>(endpoint: Endpoint, bucket: &'a str, query: &str, rights: &Rights) -> Need<'a> {
    use Endpoint as E;
    match endpoint {
        E::Healthz | E::Readyz if !names_node(query) => Need::Nothing,
        // A batch is checked operation by operation, and the list shows only what is granted.
        E::Batch | E::ListBuckets | E::InspectContext | E::OpenApi | E::ShowAuthorities => Need::Key,
        // The body names the tables, and is checked as at the DynamoDB port.
        E::DynamoDb => Need::Key,
        E::ShowBucket if allows(rights, Need::Monitor).is_ok() => Need::Monitor,
        // An index has the grants of its table.
        E::ShowBucket => Need::Read(bucket.split_once('/').map_or(bucket, |(table, _)| table)),
        E::GetValue | E::ListSortKeys | E::ListKeys | E::Inspect | E::Watch => Need::Read(bucket),
        // The snapshot has only the tables that the client may read.
        E::ReadSnapshot if bucket == TABLES_BUCKET && !rights.readable_tables().is_empty() => Need::Key,
        E::ExportRecords | E::ExportRecord | E::DumpEtcd | E::ReadSnapshot => Need::Read(bucket),
        // Each command is checked too, as at the Redis port.
        E::Redis => Need::Read(bucket),
        E::PutValue | E::DeleteValue | E::AcquireLock | E::RenewLock | E::ReleaseLock => Need::Write(bucket),
        // `from` sets the revision clock forward for good, and all buckets share that clock.
        E::PutBucket if query.split('&').any(|pair| pair.starts_with("from")) => Need::Admin,
        // A change of this bucket sets or ends the hold on an upgrade.
        E::PutBucket | E::DropBucket if bucket == UPGRADE_MARKER => Need::Admin,
        E::HoldUpgrade | E::FinalizeUpgrade => Need::Admin,
        E::ImportRecord | E::ImportRecords | E::LoadEtcd | E::PutBucket | E::DropBucket => Need::Manage(bucket),
        E::RaiseRevision => Need::Manage(bucket),
        // A follower reads deleted values in the feed, and writes records that no command has checked.
        E::Follow => Need::Admin,
        E::Healthz | E::Readyz | E::Metrics | E::Status | E::ShowSecurity | E::ShowPace(_) => Need::Monitor,
        E::Cluster
        | E::MayStop
        | E::MachineMayStop
        | E::Ring
        | E::Partitions
        | E::Stats
        | E::Slow
        | E::Accounts
        | E::Top
        | E::ShowBackup => Need::Monitor,
        E::SetDatabases | E::Plan | E::Change | E::Abort | E::PlanRescue | E::Rescue => Need::Admin,
        // Whether a restore may also add users is checked later, once its body is read.
        E::BeginBackup | E::CancelBackup | E::ListBackups | E::VerifyBackup | E::PlanRestore | E::Restore => {
            Need::Admin
        }
        // A checkup (a node's check of its machine) needs `admin` because it writes to where backups are stored.
        E::Checkup => Need::Admin,
        E::SetPace(_) | E::DropLost | E::ShowFaults | E::SetFaults => Need::Admin,
        E::ListUsers | E::CreateUser | E::DropUser | E::AddKey | E::RevokeKey | E::ChangeGrants => Need::Security,
        E::Rotate | E::PlanSecure | E::Secure => Need::Security,
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Unauthenticated => Self::new(
                Code::Unauthenticated,
                "this needs a key: send 'Authorization: Bearer KEY'; `torc user create` makes one",
            ),
            Denied::Forbidden(_) | Denied::SentinelChannel => Self::new(Code::Forbidden, denied.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_comes_as_bearer_or_basic_and_anything_else_is_a_wrong_one() {
        let read = |values: &[&'static str]| {
            let headers = values
                .iter()
                .map(|value| (AUTHORIZATION, value.parse().expect("legal")));
            let mut all = HeaderMap::new();
            all.extend(headers);
            credentials(&all).map_err(|problem| problem.code)
        };
        let some = |user: Option<&str>, key: &str| {
            let user = user.map(Secret::new);
            let key = Secret::new(key);
            Ok(Some(Credentials { user, key }))
        };
        assert_eq!(read(&[]), Ok(None));
        assert_eq!(read(&["bearer  a b "]), some(None, "a b"));
        assert_eq!(read(&["Basic YW5hOmE6Yg=="]), some(Some("ana"), "a:b"));
        for values in [
            &[""][..],
            &["key"],
            &["Basic YW5h"],
            &["Basic !"],
            &["Digest x"],
            &["Bearer a", "Bearer a"],
        ] {
            assert_eq!(read(values), Err(Code::Unauthenticated), "{values:?}");
        }
    }
}
