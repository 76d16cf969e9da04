//! Cross-origin protection: refuses requests that a web page makes through somebody's browser. A browser lets any page
//! send simple requests to any address that its machine can reach, and adds headers that name their origin. Other
//! clients send no such headers, and are let in.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, HeaderName, Method};

use crate::http::reply::problem::{Code, Problem};

static FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
static FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Domain suffixes that nobody can register publicly.
const PRIVATE_ENDS: [&str; 3] = ["localhost", "local", "internal"];

/// The refusal of a request from a page of another origin; `None` for all others. `own_names` are the node's configured
/// host names if it serves only its own machine. It must then be addressed by a name that leads to no other machine.
#[must_use]
pub fn refuse_foreign(method: &Method, headers: &HeaderMap, own_names: Option<&[String]>) -> Option<Problem> {
    let text = |name: &HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = headers.get(HOST).map_or("", |value| value.to_str().unwrap_or("?"));
    if let Some(own_names) = own_names
        && !is_private(name_of(host), own_names)
    {
        let name: String = name_of(host).chars().take(256).collect();
        return Some(refused(format!(
            "this node serves its own machine alone, and whoever owns the name '{name}' could make a browser take the \
             node for a server of theirs; use localhost or an address; for a proxy on this machine, add its name to \
             the setting `http_hosts`, or have it send 'Host: localhost'"
        )));
    }
    let is_foreign = match text(&FETCH_SITE) {
        Some("same-origin" | "none") => false,
        // A navigation is allowed: the page that has the link does not see the response.
        Some(_) => !(text(&FETCH_MODE) == Some("navigate") && matches!(*method, Method::GET | Method::HEAD)),
        None => headers
            .get(ORIGIN)
            .is_some_and(|origin| !is_of(origin.as_bytes(), host)),
    };
    is_foreign.then(|| refused("a web page of another origin may not use this node; call it from a server".to_owned()))
}

fn refused(message: String) -> Problem {
    Problem::new(Code::ForeignOrigin, message)
}

/// True if `scheme://host:port` names this host and port.
fn is_of(origin: &[u8], host: &str) -> bool {
    let named = origin.splitn(3, |&byte| byte == b'/').nth(2);
    named.is_some_and(|named| named.eq_ignore_ascii_case(host.as_bytes()))
}

/// `host:port` without the port.
fn name_of(host: &str) -> &str {
    let end = match host.strip_prefix('[') {
        Some(address) => return address.split(']').next().unwrap_or_default(),
        None => host.bytes().rposition(|byte| byte == b':').unwrap_or(host.len()),
    };
    host[..end].trim_end_matches('.')
}

/// True for addresses, names without a dot and names that nobody but this network can have.
fn is_private(name: &str, own_names: &[String]) -> bool {
    let last = name.bytes().rposition(|byte| byte == b'.').map(|dot| &name[dot + 1..]);
    last.is_none_or(|last| PRIVATE_ENDS.iter().any(|end| last.eq_ignore_ascii_case(end)))
        || name.parse::<IpAddr>().is_ok()
        || own_names.iter().any(|own| name.eq_ignore_ascii_case(name_of(own)))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn is_refused(method: &Method, own_name: Option<&str>, headers: &[(&'static str, &'static str)]) -> bool {
        let headers = headers.iter().map(|&(name, value)| {
            let name = http::HeaderName::from_static(name);
            (name, HeaderValue::from_static(value))
        });
        let own_names = own_name.map(|name| vec![name.to_owned()]);
        refuse_foreign(method, &headers.collect(), own_names.as_deref()).is_some()
    }

    #[test]
    fn a_browser_says_from_where_a_request_comes_and_others_say_nothing() {
        let post = |headers: &[_]| is_refused(&Method::POST, None, headers);
        let host = ("host", "db.example:7002");
        assert!(!post(&[]));
        assert!(!post(&[host]));
        assert!(!post(&[host, ("origin", "http://DB.example:7002")]));
        assert!(post(&[host, ("origin", "http://db.example:7003")]));
        assert!(post(&[host, ("origin", "null")]));
        // A proxy calls the node by another name than the page does; the browser knows that both are one.
        let page = ("origin", "https://shop.example");
        assert!(post(&[host, page]));
        assert!(!post(&[host, page, ("sec-fetch-site", "same-origin")]));
        assert!(post(&[host, ("sec-fetch-site", "same-site")]));
        let link = [host, ("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate")];
        assert!(post(&link));
        assert!(!is_refused(&Method::GET, None, &link));
        assert!(is_refused(
            &Method::GET,
            None,
            &[host, ("sec-fetch-site", "cross-site")]
        ));
    }

    #[test]
    fn a_node_that_serves_its_machine_alone_goes_by_names_that_nobody_else_can_own() {
        let own = Some("n1.example");
        for host in [
            "",
            "localhost",
            "LOCALHOST:7002",
            "a.localhost",
            "torc:7002",
            "n1.example:7002",
            "127.0.0.1",
            "127.0.0.1:7002",
            "[::1]:7002",
            "box.local",
            "host.docker.internal:7002",
        ] {
            assert!(!is_refused(&Method::GET, own, &[("host", host)]), "{host}");
        }
        for host in [
            "evil.example",
            "evil.example.:7002",
            "127.0.0.1.evil.example",
            "localhost.evil.example:7002",
        ] {
            assert!(is_refused(&Method::GET, own, &[("host", host)]), "{host}");
            assert!(!is_refused(&Method::GET, None, &[("host", host)]), "{host}");
        }
    }
}
