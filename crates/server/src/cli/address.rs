//! Which node the commands talk to.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Where `torc serve` takes HTTP unless told otherwise.
const SERVE: &str = "127.0.0.1:7002";
/// The same of the first node of `torc dev`.
pub const DEV_ADDRESS: &str = "127.0.0.1:7012";
/// Both are on this machine.
const CONNECT_TIME_MAX: Duration = Duration::from_millis(500);

/// `HOST:PORT`, also as a browser or curl would write it.
///
/// # Errors
/// What is wrong with it, and what to write.
pub fn parse(text: &str) -> Result<String, String> {
    if text.starts_with("https://") {
        return Err("nodes speak HTTP without TLS in this version; leave out https://".to_owned());
    }
    let address = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    match address.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !address.contains('/') && port.parse::<u16>().is_ok() => {
            Ok(address.to_owned())
        }
        _ => Err(format!(
            "write HOST:PORT, such as {SERVE}; a node's HTTP port is its base port + 2"
        )),
    }
}

/// The node to talk to if none is named: a `torc serve` on this machine, or else a `torc dev`, which is said.
pub fn find(json: bool) -> String {
    // With a mistyped TORC_ADDR, the command would go to another cluster without a word.
    if let Some(warning) = crate::config::ignored_variables().filter(|_| !json) {
        eprintln!("torc: {warning}");
    }
    let address = choose(is_served);
    if address != SERVE && !json {
        eprintln!("torc: asking {address}, since nothing serves {SERVE}; --addr or TORC_ADDR names another node");
    }
    address.to_owned()
}

fn choose(is_served: impl Fn(&str) -> bool) -> &'static str {
    [SERVE, DEV_ADDRESS]
        .into_iter()
        .find(|address| is_served(address))
        .unwrap_or(SERVE)
}

fn is_served(address: &str) -> bool {
    let address: SocketAddr = address.parse().expect("the address is constant");
    TcpStream::connect_timeout(&address, CONNECT_TIME_MAX).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torc_dev_is_asked_only_if_it_alone_is_there() {
        let asked = |served: &[&str]| choose(|address| served.contains(&address));
        assert_eq!(asked(&[DEV_ADDRESS]), DEV_ADDRESS);
        assert_eq!([asked(&[SERVE, DEV_ADDRESS]), asked(&[])], [SERVE; 2]);
    }

    #[test]
    fn an_address_may_be_written_as_a_url() {
        for text in ["localhost:7012", "http://localhost:7012", "http://localhost:7012/"] {
            assert_eq!(parse(text).as_deref(), Ok("localhost:7012"));
        }
        assert_eq!(parse("[::1]:7012").as_deref(), Ok("[::1]:7012"));
    }

    #[test]
    fn what_is_no_address_is_told_what_to_write() {
        for text in [
            "",
            "localhost",
            ":7012",
            "http://localhost",
            "localhost:http",
            "localhost:7012/v1",
        ] {
            assert!(parse(text).is_err_and(|told| told.contains("HOST:PORT")), "{text}");
        }
        assert!(parse("https://localhost:7012").is_err_and(|told| told.contains("TLS")));
    }
}
