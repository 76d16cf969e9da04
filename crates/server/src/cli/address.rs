//! Address resolution: chooses the node that the commands talk to.

use std::collections::BTreeMap;
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::terminal::note;
use crate::config::{Config, HTTP_PORT, Layers, home, join_host};

/// The default HTTP address of `torc serve`.
const SERVE: &str = "127.0.0.1:7002";
/// The default HTTP address of the first node of `torc dev`.
pub const DEV_ADDRESS: &str = "127.0.0.1:7012";
/// The timeout for probing whether a node is there.
const CONNECT_TIME_MAX: Duration = Duration::from_millis(500);

/// `HOST:PORT`, also as a browser or curl would write it.
///
/// # Errors
/// What is wrong with it, and what to write.
pub fn parse(text: &str) -> Result<String, String> {
    let text = text.trim();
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

/// The node to talk to if none is named: the one that `torc serve` would run with these variables. Without any, a
/// `torc serve` on this machine, or else a `torc dev`, of which the user is told.
pub fn find(json: bool) -> String {
    // With a mistyped TORC_ADDR, the command would silently go to another cluster.
    if let Some(warning) = crate::config::ignored_variables().filter(|_| !json) {
        note(&format!("torc: {warning}"));
    }
    let variable = |name: &str| {
        Some((
            name.to_owned(),
            std::env::var(name).ok().filter(|text| !text.is_empty())?,
        ))
    };
    let mut variables = BTreeMap::from_iter(
        ["TORC_CONFIG", "TORC_HOST", "TORC_BASE_PORT"]
            .into_iter()
            .filter_map(variable),
    );
    if !variables.is_empty() {
        variables.extend(variable("TORC_NAME"));
        // The file may be readable for the node's user alone.
        match configured(&variables) {
            Ok(address) => return address,
            Err(why) if !json => note(&format!("torc: {why}; the usual addresses are tried")),
            Err(_) => {}
        }
    }
    let address = choose(is_served);
    if address != SERVE && !json {
        note(&format!(
            "torc: asking {address}, since nothing serves {SERVE}; --addr or TORC_ADDR names another node"
        ));
    }
    address.to_owned()
}

/// Only `host` and `base_port` are validated: the rest may be completed by the flags of `torc serve`.
fn configured(variables: &BTreeMap<String, String>) -> Result<String, String> {
    let mut layers = Layers::default();
    if let Some(path) = variables.get("TORC_CONFIG") {
        let unusable = |why: &str| format!("cannot read {path}, which TORC_CONFIG names: {why}");
        let text = std::fs::read_to_string(home::expand(path)).map_err(|error| unusable(&error.to_string()))?;
        let table = text.parse::<toml::Table>().map_err(|error| unusable(error.message()))?;
        let own = own_entry(&table, variables.get("TORC_NAME"))
            .cloned()
            .unwrap_or_default();
        let wanted = own
            .into_iter()
            .chain(table)
            .filter(|(name, _)| name == "host" || name == "base_port");
        layers.file(path, &toml::Table::from_iter(wanted).to_string());
    }
    layers.environment(variables);
    if let Some(problem) = layers.problems.first() {
        return Err(format!("{}: {}", problem.what, problem.why));
    }
    let config: Config = layers.table.try_into().map_err(|error| format!("{error}"))?;
    let host = match config.host.parse() {
        Ok(IpAddr::V4(host)) if host.is_unspecified() => "127.0.0.1",
        Ok(IpAddr::V6(host)) if host.is_unspecified() => "::1",
        _ => &config.host,
    };
    Ok(join_host(host, config.base_port + HTTP_PORT))
}

/// What `[[members]]` says of the node itself.
fn own_entry<'a>(file: &'a toml::Table, name: Option<&String>) -> Option<&'a toml::Table> {
    let name_in = |table: &toml::Table| match table.get("name").and_then(toml::Value::as_str) {
        Some(name) => name.to_owned(),
        None => Config::default().name,
    };
    let name = name.cloned().unwrap_or_else(|| name_in(file));
    let mut entries = file
        .get("members")?
        .as_array()?
        .iter()
        .filter_map(toml::Value::as_table);
    entries.find(|entry| name_in(entry) == name)
}

/// The first address that accepts connections, or else the last.
pub fn first_served(addresses: &[String]) -> &String {
    let (last, others) = addresses.split_last().expect("there is an address");
    others.iter().find(|address| is_served(address)).unwrap_or(last)
}

fn choose(is_served: impl Fn(&str) -> bool) -> &'static str {
    [SERVE, DEV_ADDRESS]
        .into_iter()
        .find(|address| is_served(address))
        .unwrap_or(SERVE)
}

/// True if a process accepts connections there, even a frozen one.
pub fn is_served(address: &str) -> bool {
    let mut sockets = address.to_socket_addrs().into_iter().flatten();
    sockets.any(|socket| TcpStream::connect_timeout(&socket, CONNECT_TIME_MAX).is_ok())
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
    fn variables_beat_the_file_and_a_node_that_binds_everything_is_asked_on_loopback() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "\u{feff}host = \"10.0.0.1\"\nbase_port = 8000\nsecret = 7\n").expect("writable");
        let config = ("TORC_CONFIG", file.path().to_str().expect("text"));
        let found =
            |pairs: &[(&str, &str)]| configured(&pairs.iter().map(|pair| (pair.0.into(), pair.1.into())).collect());
        assert_eq!(found(&[config]).as_deref(), Ok("10.0.0.1:8002"));
        assert_eq!(found(&[config, ("TORC_HOST", "::")]).as_deref(), Ok("[::1]:8002"));
        assert_eq!(found(&[("TORC_HOST", "0.0.0.0")]).as_deref(), Ok(SERVE));
        assert_eq!(found(&[("TORC_BASE_PORT", "9000")]).as_deref(), Ok("127.0.0.1:9002"));
        assert!(found(&[("TORC_BASE_PORT", "many")]).is_err_and(|told| told.contains("TORC_BASE_PORT")));
        assert!(found(&[("TORC_CONFIG", "no-such.toml")]).is_err_and(|told| told.contains("no-such.toml")));
        let members = "members = [{ name = 'n1', base_port = 8010 }, { name = 'n2', host = 'two' }]";
        std::fs::write(&file, members).expect("writable");
        assert_eq!(found(&[config]).as_deref(), Ok("127.0.0.1:8012"));
        assert_eq!(found(&[config, ("TORC_NAME", "n2")]).as_deref(), Ok("two:7002"));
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
