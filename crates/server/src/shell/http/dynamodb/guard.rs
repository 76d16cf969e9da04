//! Authentication at the DynamoDB port. A signature covers the body, so there are two steps: TLS, form, date and access
//! key id are checked before the body is read, and the signature itself afterwards.

use data_encoding::HEXLOWER;
use http::request::Parts;
use ring::digest::{SHA256, digest};
use ring::hmac::{self, HMAC_SHA256};
use torc_core::access::{Identity, KeyId, Rights, Secret};
use torc_dynamodb::{Error, ErrorKind, Operation, Result};
use torc_frontends::dynamodb as frontend;
use torc_frontends::dynamodb::Refused;
use torc_frontends::dynamodb::signature::{self, Claim, Signature};

use crate::shell::clients::Client;
use crate::shell::security::Security;
use crate::shell::security::audit::Refusal;
use crate::shell::shards::Shard;

/// The signature that has yet to be verified; `None` if the request is served without a key.
///
/// # Errors
/// The refusal is in the audit log.
pub(super) fn check<'a>(shard: &Shard, client: &Client, head: &'a Parts) -> Result<Option<Signature<'a>>> {
    let security = &shard.shared.security;
    if !security.is_secured() {
        return Ok(None);
    } else if security.lacks_tls(client) {
        return Err(refused(
            security,
            client,
            head,
            Refusal::PlainText,
            Refused::PlainText.into(),
        ));
    }
    let access_key = Claim::of(&head.headers).access_key;
    let is_known = !security.keyring().signers(access_key).is_empty();
    // An SDK always signs, so where anonymous access is allowed, a made-up key counts as no key. A key id in Torc's
    // format never does, since it may be a revoked one.
    if security.keyless.rights == Rights::Anonymous && !is_known && KeyId::parse(access_key).is_none() {
        security.record_served(client, &security.keyless);
        return Ok(None);
    }
    let now = shard.shared.agreed_wall(shard.begin_turn());
    let read = Signature::read(&head.headers, now);
    let known = read.and_then(|signature| is_known.then_some(Some(signature)).ok_or_else(signature::unknown_key));
    known.map_err(|error| match error.kind {
        ErrorKind::MissingAuthenticationToken => refused(security, client, head, Refusal::NoKey, error),
        _ => refused(security, client, head, Refusal::WrongKey, error),
    })
}

/// Verifies the signature, and returns the signer. The key is looked up anew, since it may have been revoked while the
/// body arrived.
///
/// # Errors
/// The refusal is in the audit log.
pub(super) fn verify(
    security: &Security,
    client: &Client,
    head: &Parts,
    signature: &Signature<'_>,
    body: &[u8],
) -> Result<Identity> {
    let hash = |bytes: &[u8]| HEXLOWER.encode(digest(&SHA256, bytes).as_ref());
    let body_hash = hash(body);
    let keyring = security.keyring();
    let signers = keyring.signers(signature.access_key);
    let mut requests = signature.canonical_requests(head.uri.query().unwrap_or_default(), &head.headers, &body_hash);
    let signer = requests.find_map(|request| {
        let signed = signature.string_to_sign(&hash(&request));
        signers.iter().find(|(secret, _)| is_by(secret, signature, &signed))
    });
    let Some((_, who)) = signer else {
        let error = match signers {
            [] => signature::unknown_key(),
            _ => signature::mismatch(),
        };
        return Err(refused(security, client, head, Refusal::WrongKey, error));
    };
    client.caller.stop_authentication_timer();
    security.record_served(client, who);
    Ok(who.clone())
}

/// True if the signature was made with this secret (AWS Signature Version 4). It compares in constant time.
fn is_by(secret: &Secret, signature: &Signature<'_>, signed: &str) -> bool {
    let first = Secret::new([b"AWS4", secret.expose()].concat());
    let derive = |key, part: &&str| hmac::Key::new(HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
    let key = (signature.scope.iter()).fold(hmac::Key::new(HMAC_SHA256, first.expose()), derive);
    (signature.mac).is_some_and(|mac| hmac::verify(&key, signed.as_bytes(), &mac).is_ok())
}

/// Audits a refusal, and returns its error. The access key id is not logged, because people swap it with the secret.
fn refused(security: &Security, client: &Client, head: &Parts, refusal: Refusal, error: Error) -> Error {
    let operation = Operation::of_target(frontend::target(&head.headers));
    let action = frontend::action(operation.map_or("?", |operation| operation.name), &[]);
    (security.audit).refused(refusal, &security.keyless, client.address(), &action, &error.message);
    error
}
