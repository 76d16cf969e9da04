//! Metrics of how a node is protected, and of whom it refuses.

use torc_host::config::Allow;

use crate::shell::measures::exposition::Exposition;
use crate::shell::shared::SharedState;

pub(super) fn security(shared: &SharedState, exposition: &mut Exposition) {
    let config = &shared.config;
    let security = &shared.security;
    let one_if = |is_so: bool| f64::from(u8::from(is_so));
    exposition.gauge(
        "torc_secured",
        "1 if this node has a token, a peer certificate or a password",
        one_if(config.is_secured()),
    );
    let allowed = Allow::ALL.map(|allow| (vec![("exception", allow.name().into())], one_if(config.allows(allow))));
    exposition.gauges(
        "torc_security_allowed",
        "1 for each exception in the setting allow",
        allowed.into(),
    );
    exposition.gauge(
        "torc_security_files_broken",
        "1 while a file of tokens, passwords or certificates can't be used",
        one_if(security.has_broken_file()),
    );
    let refusals = security
        .audit
        .refusals()
        .map(|(reason, count)| (vec![("reason", reason.into())], count));
    exposition.counters(
        "torc_access_refusals",
        "Requests and connections refused for lack of a key, a grant, TLS or a token",
        refusals.collect(),
    );
    exposition.gauge(
        "torc_unauthenticated_connections",
        "Client connections that have yet to show a key",
        security.unauthenticated.count() as f64,
    );
    let trust = security.peer_trust();
    let tokens = trust.fingerprints.iter().enumerate().map(|(line, fingerprint)| {
        let role = if line == 0 { "issues" } else { "trusted" };
        (vec![("fingerprint", fingerprint.clone()), ("role", role.into())], 1.0)
    });
    exposition.gauges("torc_token_info", "1 for each token of this node", tokens.collect());
    let of_clients = security.client_certificate().and_then(|shown| shown.expires);
    let expiries = [("clients", of_clients), ("peers", trust.expiry())];
    let expiries = expiries.map(|(side, at)| Some((vec![("for", side.into())], at? as f64)));
    exposition.gauges(
        "torc_certificate_expiry_timestamp_seconds",
        "When the certificate for clients expires, and that of tls.peer_cert_file",
        expiries.into_iter().flatten().collect(),
    );
}
