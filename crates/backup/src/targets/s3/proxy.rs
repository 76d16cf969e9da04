//! Which proxy a request takes, by `https_proxy`, `http_proxy` and `no_proxy`, or the same in capitals.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use torc_core::access::Secret;

use crate::targets::s3::variables::Variables;

/// What is escaped in `USER:PASSWORD`, where people leave characters such as `@` and `/` as they are.
const ESCAPED_IN_LOGIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b':').remove(b'%');

#[derive(Clone, Debug)]
pub(super) struct Proxies {
    /// A proxy's URL, which may hold a password. An invalid one is reported only at a request of its scheme.
    for_https: Option<Secret>,
    for_http: Option<Secret>,
    /// The value of `no_proxy`.
    exceptions: String,
    endpoint: Option<Uri>,
}

struct InvalidProxy;

impl Proxies {
    /// `endpoint` is the URL of S3, if that is not AWS.
    pub(super) fn new(variables: &Variables, endpoint: Option<&str>) -> Self {
        let get = |name: &str| variables.get(&name.to_ascii_lowercase()).or(variables.get(name));
        Self {
            for_https: get("HTTPS_PROXY").map(Secret::new),
            for_http: get("HTTP_PROXY").map(Secret::new),
            exceptions: get("NO_PROXY").unwrap_or_default().to_owned(),
            endpoint: endpoint.and_then(|url| url.parse().ok()),
        }
    }

    /// # Errors
    /// The variable for the request's scheme is invalid.
    pub(super) fn choose(&self, uri: &Uri) -> Result<Option<Intercept>, String> {
        let is_for_s3 = (self.endpoint.as_ref()).is_some_and(|endpoint| address_of(endpoint) == address_of(uri));
        let host = address_of(uri).host;
        // An unencrypted request to this machine must not leave it through a proxy.
        let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let (name, proxy) = match uri.scheme_str() {
            Some("https") => ("HTTPS_PROXY", &self.for_https),
            _ if is_for_s3 && !is_local => ("HTTP_PROXY", &self.for_http),
            // Any other unencrypted request is either local or asks for the machine's or container's credentials, which
            // a proxy must not see.
            _ => return Ok(None),
        };
        let Some(proxy) = proxy else { return Ok(None) };
        // The value is not shown: it may hold a password.
        intercept(&String::from_utf8_lossy(proxy.expose()), &self.exceptions, uri).map_err(|InvalidProxy| {
            format!("{name} is no URL of an HTTP proxy; write http://[USER:PASSWORD@]HOST:PORT")
        })
    }
}

/// The proxy, unless an exception covers `uri`.
fn intercept(proxy: &str, exceptions: &str, uri: &Uri) -> Result<Option<Intercept>, InvalidProxy> {
    let (scheme, rest) = proxy.split_once("://").unwrap_or(("http", proxy));
    let url = match rest.rsplit_once('@') {
        Some((login, place)) => format!("{scheme}://{}@{place}", utf8_percent_encode(login, ESCAPED_IN_LOGIN)),
        None => format!("{scheme}://{rest}"),
    };
    // The matcher knows no exception with a port, brackets or `*.`.
    let port = format!(":{}", address_of(uri).port);
    let exceptions = exceptions.split([',', ' ']).map(|exception| {
        let name = exception.strip_suffix(&port).unwrap_or(exception);
        name.trim_matches(['[', ']']).trim_start_matches("*.")
    });
    let matcher = Matcher::builder().all(url).no(Vec::from_iter(exceptions).join(","));
    match matcher.build_strict().map_err(|_| InvalidProxy)?.intercept(uri) {
        Some(proxy) if !is_http_server(proxy.uri()) => Err(InvalidProxy),
        chosen => Ok(chosen),
    }
}

/// The matcher also takes SOCKS, and reads `USER:PASSWORD` alone as a host and a port.
fn is_http_server(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default();
    let has_bad_port = uri.port().is_none() && uri.authority().is_some_and(|authority| authority != host);
    matches!(uri.scheme_str(), Some("http" | "https")) && !host.is_empty() && !has_bad_port
}

/// Parses a text as a proxy's URL and as `no_proxy`. For the fuzzer.
pub(crate) fn read_untrusted(text: &str) {
    let (proxy, exceptions) = text.split_once('\n').unwrap_or((text, text));
    for url in ["https://a.test", "https://10.0.0.1", "https://[::1]"] {
        drop(intercept(proxy, exceptions, &Uri::from_static(url)));
    }
}

#[derive(PartialEq, Eq)]
pub(super) struct Address {
    /// In lower case, and without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
}

pub(super) fn address_of(uri: &Uri) -> Address {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let usual_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    Address {
        host: host.to_ascii_lowercase(),
        port: uri.port_u16().unwrap_or(usual_port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(words: &str, url: &str) -> Result<Option<String>, String> {
        let proxies = Proxies::new(&Variables::from_words(words), Some("http://s3.test:9000"));
        let proxy = proxies.choose(&url.parse().expect("a URL"))?;
        Ok(proxy.map(|proxy| address_of(proxy.uri()).host))
    }

    #[test]
    fn each_scheme_has_its_proxy_and_requests_for_credentials_take_none() {
        let words = "HTTPS_PROXY=capitals:1 https_proxy=http://u:p@secure:1/ HTTP_PROXY=plain:1 http_proxy=";
        assert_eq!(chosen(words, "https://a.test/b"), Ok(Some("secure".into())));
        assert_eq!(chosen(words, "http://s3.test:9000/b"), Ok(Some("plain".into())));
        assert_eq!(chosen(words, "http://metadata.test/latest/api/token"), Ok(None));
        for url in ["socks5://u:hidden@p:1", "u:hidden", "http://u:hidden@"] {
            let error = chosen(&format!("HTTPS_PROXY={url}"), "https://a.test").unwrap_err();
            assert!(error.starts_with("HTTPS_PROXY") && !error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn a_password_need_not_be_escaped() {
        let proxies = Proxies::new(&Variables::from_words("HTTPS_PROXY=http://u:a@b/c%23@p:1"), None);
        let proxy = proxies.choose(&Uri::from_static("https://a.test")).unwrap().unwrap();
        assert_eq!(proxy.uri(), "http://p:1/");
        assert_eq!(proxy.basic_auth().unwrap(), "Basic dTphQGIvYyM=");
    }

    #[test]
    fn plain_text_for_this_machine_takes_no_proxy() {
        let proxies = Proxies::new(&Variables::from_words("HTTP_PROXY=p:1"), Some("http://127.0.0.1:9000"));
        assert!(matches!(
            proxies.choose(&Uri::from_static("http://127.0.0.1:9000/b")),
            Ok(None)
        ));
    }

    #[test]
    fn exceptions_cover_domains_addresses_and_networks() {
        for (exceptions, covered, other) in [
            ("x,Example.test", "s3.example.test", "badexample.test"),
            (".example.test", "example.test", "example.test.org"),
            ("*.example.test,", "a.b.example.test", "test"),
            ("example.test:9000", "example.test:9000", "example.test"),
            ("10.0.0.0/9", "10.127.0.1", "10.128.0.1"),
            ("10.0.0.1", "10.0.0.1:9000", "110.0.0.1"),
            ("::1", "[::1]:9000", "[::2]"),
            ("fd00::/8", "[fd12::1]", "[fe80::1]"),
        ] {
            let words = format!("HTTPS_PROXY=p:1 NO_PROXY={exceptions}");
            assert_eq!(chosen(&words, &format!("https://{covered}")), Ok(None), "{exceptions}");
            assert_eq!(
                chosen(&words, &format!("https://{other}")),
                Ok(Some("p".into())),
                "{exceptions}"
            );
            assert_eq!(
                chosen("HTTPS_PROXY=p:1 no_proxy=*", &format!("https://{other}")),
                Ok(None)
            );
        }
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn no_mixture_of_its_words_panics_or_shows_a_password() {
        let words = Vec::from_iter("http :// : @ / [ ] * . , % 1 999 é ::1 10.0.0.0".split(' '));
        let mut random = torc_core::base::random::Random::new(1);
        let mut text = || String::from_iter((0..5).map(|_| words[random.next_u64() as usize % words.len()]));
        for _ in 0..20_000 {
            let variables = format!("HTTPS_PROXY=u:hidden@{} NO_PROXY={}", text(), text());
            for url in ["https://a.test", "https://10.0.0.1", "https://[::1]"] {
                assert!(
                    !format!("{:?}", chosen(&variables, url)).contains("hidden"),
                    "{variables}"
                );
            }
        }
    }
}
