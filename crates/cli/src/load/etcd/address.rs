//! The address of an etcd in `--from`.

use torc_core::access::Secret;
use torc_frontends::http::percent_decode;

use crate::client::address::host_and_port;

const DEFAULT_PORT: u16 = 2379;
/// etcd's own tools write its endpoints with `http` and `https`.
const SCHEMES: [(&str, bool); 4] = [("etcd", false), ("etcds", true), ("http", false), ("https", true)];

#[derive(Debug, PartialEq)]
pub(crate) struct Address {
    pub host_and_port: String,
    pub is_tls: bool,
    /// A user's name and password.
    pub login: Option<(String, Secret)>,
}

/// True if the URL is meant for an etcd.
pub(crate) fn is_named(url: &str) -> bool {
    split_scheme(url).is_some()
}

fn split_scheme(url: &str) -> Option<(bool, &str)> {
    let (scheme, rest) = url.trim().split_once("://")?;
    let (_, is_tls) = SCHEMES.iter().find(|(name, _)| scheme.eq_ignore_ascii_case(name))?;
    Some((*is_tls, rest))
}

impl Address {
    /// No error repeats the text, which may hold a password.
    pub(crate) fn parse(url: &str, usual_password: Option<String>) -> Result<Self, &'static str> {
        const FORM: &str = "write etcd://HOST:PORT, or etcds://USER:PASSWORD@HOST:PORT";
        let (is_tls, rest) = split_scheme(url).ok_or(FORM)?;
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        if place.contains(',') {
            return Err("name one member of the etcd; each has all keys");
        }
        let host_and_port = host_and_port(place, Some(DEFAULT_PORT)).ok_or(FORM)?;
        let decode = |text| percent_decode(text).map_err(|_| "write a % in a user or a password as %25");
        let (user, password) = match (login.split_once(':'), usual_password) {
            _ if login.is_empty() => (None, Secret::new("")),
            (Some((user, password)), _) => (Some(decode(user)?), Secret::new(&decode(password)?[..])),
            (None, Some(password)) => (Some(decode(login)?), Secret::new(password)),
            (None, None) => return Err("give the user's password after a colon, or in ETCDCTL_PASSWORD"),
        };
        Ok(Self {
            host_and_port,
            is_tls,
            login: user.map(|user| (String::from_utf8_lossy(&user).into_owned(), password)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_etcds_tools_write_it() {
        let read = |url| Address::parse(url, Some("usual".into())).map(|it| (it.host_and_port, it.is_tls, it.login));
        let login = |password: &str| Some(("root".to_owned(), Secret::new(password)));
        assert_eq!(read("etcd://a"), Ok(("a:2379".into(), false, None)));
        assert_eq!(read(" https://[::1]:7/"), Ok(("[::1]:7".into(), true, None)));
        assert_eq!(
            read("etcds://root:p%40:w@a"),
            Ok(("a:2379".into(), true, login("p@:w")))
        );
        assert_eq!(read("http://root@a:1"), Ok(("a:1".into(), false, login("usual"))));
        for bad in [
            "etcd://",
            "etcd://a:b",
            "etcd://a/v3",
            "http://a:1,http://b:1",
            "redis://a",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
        assert!(Address::parse("etcd://root@a", None).is_err());
    }
}
