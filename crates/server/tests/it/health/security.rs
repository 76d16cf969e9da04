//! Findings about certificates, tokens and exceptions.

use std::time::SystemTime;

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use time::{Duration, OffsetDateTime};
use torc_frontends::findings::table;

use super::{come, come_while, restart_with, small};
use crate::harness::{Cluster, Http, Node, TOKEN, wire};

/// A certificate for this name, valid from one day until another, counted from today.
fn params(name: &str, days: [i64; 2]) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
    let today = OffsetDateTime::UNIX_EPOCH + SystemTime::UNIX_EPOCH.elapsed().expect("a clock");
    [params.not_before, params.not_after] = days.map(|days| today + Duration::days(days));
    params
}

fn pem(kind: &str, der: &[u8]) -> String {
    use base64::Engine as _;
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    format!("-----BEGIN {kind}-----\n{text}\n-----END {kind}-----\n")
}

/// Restarts the node with this certificate and that of its issuer, and gives the latter.
fn show(node: &mut Node, own: &CertificateParams, issuer_days: [i64; 2]) -> String {
    let [key, issuer_key] = [(); 2].map(|()| KeyPair::generate().expect("a key"));
    let mut issuer = params("issuer", issuer_days);
    issuer.distinguished_name.push(rcgen::DnType::CommonName, "issuer");
    issuer.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = pem("CERTIFICATE", issuer.self_signed(&issuer_key).expect("signed").der());
    let own = own.signed_by(&key, &Issuer::new(issuer, issuer_key)).expect("signed");
    node.give_file("tls.cert_file", &(pem("CERTIFICATE", own.der()) + &authority));
    node.give_file("tls.key_file", &pem("PRIVATE KEY", &key.serialize_der()));
    restart_with(node, &[]);
    authority
}

fn handshake(node: &Node, authority: &str) -> bool {
    let wire = wire::tls(&node.http_address(), authority);
    wire.and_then(|wire| Http::over(wire).send("GET", "/healthz", &[], b""))
        .is_ok()
}

/// Such a node was ready, and its status silent.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_certificate_that_no_client_accepts_is_found_and_stops_no_start() {
    const VALID: [i64; 2] = [-9, 99];
    let mut cluster = Cluster::secured(&small(1));
    let node = &mut cluster[0];
    let mut for_clients = params("localhost", VALID);
    for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let mut all = Vec::new();
    for (own, issuer_days, words) in [
        (params("localhost", [-9, -2]), VALID, "`tls.cert_file` has expired"),
        (params("localhost", [0, -2]), VALID, "`tls.cert_file` has expired"),
        (params("localhost", [2, 99]), VALID, "is not valid before"),
        (params("localhost", VALID), [-9, -2], "issuer's certificate"),
        (for_clients, VALID, "serverAuth"),
    ] {
        show(node, &own, issuer_days);
        let invalid = come(node, &[&table::CERTIFICATE_INVALID]);
        assert!(invalid.cause(0).contains(words), "{}", invalid.cause(0));
        all.push(invalid);
    }
    show(node, &params("elsewhere.test", [-9, 3]), VALID);
    all.push(come(node, &[&table::CERTIFICATE_EXPIRES, &table::CERTIFICATE_MISNAMED]));
    show(node, &params("localhost", VALID), VALID);
    all.into_iter().for_each(|seen| seen.go(node));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn clients_that_all_refuse_the_certificate_or_lack_a_key_are_found() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let foreign = params("foreign", [-9, 99]).self_signed(&KeyPair::generate().expect("a key"));
    let foreign = pem("CERTIFICATE", foreign.expect("signed").der());
    let refused = come_while(node, &[&table::CERTIFICATE_REFUSED], || {
        assert!(!handshake(node, &foreign))
    });
    let denied = come_while(node, &[&table::ACCESS_REFUSED], || {
        (0..5).for_each(|_| drop(node.ask_as("wrong", "GET", "/v1/buckets", b"")));
    });
    assert!(handshake(node, &cluster.ca()));
    refused.go(node);
    denied.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_open_rotation_an_exception_and_a_broken_file_are_found() {
    let mut cluster = Cluster::secured(&small(1));
    let node = &mut cluster[0];
    node.give_token(&format!("{TOKEN}\n{}", TOKEN.replace('1', "7")));
    restart_with(node, &[("allow", "[\"anonymous\"]")]);
    let open = come(node, &[&table::TOKEN_ROTATION_OPEN, &table::LEFT_OPEN]);
    node.give_token("no token");
    let broken = come(node, &[&table::SECURITY_FILE_BROKEN]);
    assert!(broken.cause(0).starts_with("`token_file`"), "{}", broken.cause(0));
    node.give_token(TOKEN);
    restart_with(node, &[("allow", "")]);
    open.go(node);
    broken.go(node);
}
