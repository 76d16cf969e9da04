//! Which proxy a request takes, by `https_proxy`, `http_proxy` and `no_proxy`, or the same in capitals.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;

use crate::targets::s3::variables::Variables;

#[derive(Clone, Debug)]
pub(super) struct Proxies {
    /// An invalid variable is reported only when a request needs that proxy.
    for_https: Option<Result<Proxy, String>>,
    for_http: Option<Result<Proxy, String>>,
    /// The value of `no_proxy`, in lower case.
    exceptions: String,
    endpoint: Option<Uri>,
}

#[derive(Clone, Debug)]
pub(super) struct Proxy {
    /// The proxy's URL, without user and password.
    pub uri: Uri,
    /// The value of the `Proxy-Authorization` header. It is marked as sensitive, so `Debug` hides it.
    pub authorization: Option<HeaderValue>,
}

impl Proxies {
    /// `endpoint` is the URL of S3, if that is not AWS.
    pub(super) fn new(variables: &Variables, endpoint: Option<&str>) -> Self {
        let get = |name: &str| variables.get(&name.to_ascii_lowercase()).or(variables.get(name));
        // The value is not shown: it may hold a password.
        let flaw = |name| format!("{name} is no URL of an HTTP proxy; write http://[USER:PASSWORD@]HOST:PORT");
        let proxy = |name| get(name).map(|url| Proxy::parse(url).ok_or_else(|| flaw(name)));
        Self {
            for_https: proxy("HTTPS_PROXY"),
            for_http: proxy("HTTP_PROXY"),
            exceptions: get("NO_PROXY").unwrap_or_default().to_ascii_lowercase(),
            endpoint: endpoint.and_then(|url| url.parse().ok()),
        }
    }

    /// # Errors
    /// The request needs a proxy, and that proxy's variable is invalid.
    pub(super) fn choose(&self, uri: &Uri) -> Result<Option<&Proxy>, String> {
        let is_for_s3 = (self.endpoint.as_ref()).is_some_and(|endpoint| address_of(endpoint) == address_of(uri));
        let Address { host, port } = address_of(uri);
        // An unencrypted request to this machine must not leave it through a proxy.
        let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let proxy = match uri.scheme_str() {
            Some("https") => &self.for_https,
            _ if is_for_s3 && !is_local => &self.for_http,
            // Any other unencrypted request is either local or asks for the machine's or container's credentials, which
            // a proxy must not see.
            _ => return Ok(None),
        };
        let mut exceptions = self.exceptions.split([',', ' ']);
        match exceptions.any(|exception| covers(exception, &host, port)) {
            true => Ok(None),
            false => proxy
                .as_ref()
                .map(|proxy| proxy.as_ref().map_err(Clone::clone))
                .transpose(),
        }
    }
}

impl Proxy {
    fn parse(url: &str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let (user, authority) = rest.rsplit_once('@').unwrap_or(("", rest));
        let uri: Uri = format!("{}://{authority}", scheme.to_ascii_lowercase()).parse().ok()?;
        // Without this check `USER:PASSWORD` alone would parse as a host and a port, which error messages show.
        let has_bad_port = uri.port().is_none() && uri.authority()?.as_str() != uri.host()?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) || uri.host()?.is_empty() || has_bad_port {
            return None;
        }
        let mut pair = Vec::from_iter(percent_decode_str(user));
        if !user.contains(':') {
            pair.push(b':');
        }
        let mut basic = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()?;
        basic.set_sensitive(true);
        let authorization = (!user.is_empty()).then_some(basic);
        Some(Self { uri, authorization })
    }
}

/// Parses a text as a proxy's URL and as `no_proxy`. For the fuzzer.
pub(crate) fn read_untrusted(text: &str) {
    let (proxy, exceptions) = text.split_once('\n').unwrap_or((text, text));
    drop(Proxy::parse(proxy));
    for host in ["a.test", "10.0.0.1", "::1"] {
        exceptions
            .split([',', ' '])
            .for_each(|exception| _ = covers(exception, host, 443));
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

/// Whether an entry of `no_proxy` matches the host. An entry is `*`, a network, or an address or domain with an
/// optional port.
fn covers(exception: &str, host: &str, port: u16) -> bool {
    let name = exception.strip_suffix(&format!(":{port}")).unwrap_or(exception);
    let name = name.trim_matches(['[', ']']);
    let Ok(address) = host.parse::<IpAddr>() else {
        let domain = name.trim_start_matches('*').trim_matches('.');
        let host = host.trim_end_matches('.');
        let subdomain = if domain.is_empty() {
            None
        } else {
            host.strip_suffix(domain)
        };
        return name == "*" || subdomain.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    };
    let (network, bits) = name.split_once('/').unwrap_or((name, "128"));
    let equal_bits = match (network.parse(), address) {
        (Ok(network), _) if network == address => u32::MAX,
        (Ok(IpAddr::V4(network)), IpAddr::V4(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
        (Ok(IpAddr::V6(network)), IpAddr::V6(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
        _ => return name == "*",
    };
    bits.parse().is_ok_and(|bits: u32| equal_bits >= bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(words: &str, url: &str) -> Result<Option<String>, String> {
        let proxies = Proxies::new(&Variables::from_words(words), Some("http://s3.test:9000"));
        let proxy = proxies.choose(&url.parse().expect("a URL"))?;
        Ok(proxy.map(|proxy| address_of(&proxy.uri).host))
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
