//! Address resolution: chooses the node that the commands talk to. If none is named, it looks for one on this machine.
//! A secured node also has an *admin socket*, a Unix socket at which root and the node's account need no key.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use torc_host::config::{self, ADMIN_SOCKET, Config, HTTP_PORT, Layers, home, join_host};
use torc_host::http_client::{Credentials, Endpoint};
use url::Url;

use super::Client;
use crate::terminal::note;

/// The default HTTP address of `torc serve`.
const SERVE: &str = "127.0.0.1:7002";
/// The default HTTP address of the first node of `torc dev`.
pub(crate) const DEV_ADDRESS: &str = "127.0.0.1:7012";
/// The configuration file of the node that `torc setup` installs.
pub(crate) const INSTALLED_CONFIG: &str = "/etc/torc/torc.toml";
const INSTALLED_SOCKET: &str = "/var/lib/torc/admin.sock";
/// The timeout for probing whether a node is there.
const CONNECT_TIME_MAX: Duration = Duration::from_millis(500);

/// The default of `--base-port`.
pub(crate) const BASE_PORT: u16 = 7000;

/// Whether an admin socket may be chosen. It is not if a profile (a file with a user's key) is given, since the command
/// is then meant to act as that user.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sockets {
    Tried,
    Ignored,
}

/// Where a node of this machine serves HTTP.
#[derive(PartialEq, Eq, Debug)]
struct Local {
    address: String,
    /// The admin socket, which only a secured node has.
    socket: Option<PathBuf>,
}

/// `HOST:PORT`, also as a browser or curl would write it, or `unix:PATH`.
///
/// # Errors
/// What is wrong with it, and what to write.
pub(crate) fn parse(text: &str) -> Result<Endpoint, String> {
    let text = text.trim();
    // `unix:7002` is a host of that name.
    if let Some(path) = text
        .strip_prefix("unix:")
        .filter(|path| !path.is_empty() && path.parse::<u16>().is_err())
    {
        return Ok(Endpoint::Unix(home::resolve(path)?));
    }
    let (address, endpoint): (_, fn(String) -> Endpoint) = match text.strip_prefix("https://") {
        Some(address) => (address, Endpoint::Tls),
        None => (text.strip_prefix("http://").unwrap_or(text), Endpoint::Plain),
    };
    host_and_port(address, None).map(endpoint).ok_or_else(|| {
        format!(
            "write HOST:PORT, such as {SERVE}, or https://HOST:PORT, or unix:PATH; a node's HTTP port is its base port \
             + 2"
        )
    })
}

/// Reads `HOST[:PORT]` from the end of a URL. `None` if it is malformed, or has a user, a path or a query.
pub(crate) fn host_and_port(text: &str, default_port: Option<u16>) -> Option<String> {
    let text = text.trim_end_matches('/');
    if text.contains(['@', '/', '?', '#']) {
        return None;
    }
    // With a scheme that it knows, `Url` would forget a port such as 80.
    let url = Url::parse(&format!("tcp://{text}")).ok()?;
    Some(format!("{}:{}", url.host_str()?, url.port().or(default_port)?))
}

/// How the node is found if none is named.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    pub sockets: Sockets,
    /// The profile asks for TLS.
    pub is_tls: bool,
}

impl Search {
    /// Finds the node's endpoint as of now. Doubts about the choice are printed, unless `is_quiet`.
    pub fn run(self, is_quiet: bool) -> Endpoint {
        let tell = |words: String| {
            if !is_quiet {
                note(&format!("torc: {words}"));
            }
        };
        // With a mistyped TORC_ADDR, the command would silently go to another cluster.
        config::ignored_variables().into_iter().for_each(tell);
        secured(find(self.sockets, tell), self.is_tls)
    }
}

/// The endpoint, by TLS if a profile asks for that.
pub(crate) fn secured(endpoint: Endpoint, is_tls: bool) -> Endpoint {
    match endpoint {
        Endpoint::Plain(address) if is_tls => Endpoint::Tls(address),
        other => other,
    }
}

/// Finds the node that `torc serve` would run under `TORC_CONFIG`, `TORC_HOST` and `TORC_BASE_PORT`. Without any of
/// them, finds a `torc serve` on this machine, or else a `torc dev`, or else the installed node's socket.
fn find(sockets: Sockets, tell: impl Fn(String)) -> Endpoint {
    let texts = std::env::vars_os().filter_map(|(name, text)| name.into_string().ok().zip(text.into_string().ok()));
    let variables = BTreeMap::from_iter(texts.filter(|(_, text)| !text.is_empty()));
    if ["TORC_CONFIG", "TORC_HOST", "TORC_BASE_PORT"]
        .iter()
        .any(|name| variables.contains_key(*name))
    {
        // The file may be readable for the node's user alone.
        match configured(&variables) {
            Ok(Local {
                address,
                socket: Some(socket),
            }) if sockets == Sockets::Tried && !is_barred(&socket) => {
                return if runs_without(&socket, &address) {
                    Endpoint::Plain(address)
                } else {
                    Endpoint::Unix(socket)
                };
            }
            Ok(node) => return Endpoint::Plain(node.address),
            Err(why) => tell(format!("{why}; the usual addresses are tried")),
        }
    }
    let socket = Path::new(INSTALLED_SOCKET);
    let has_socket = sockets == Sockets::Tried && socket.exists();
    let chosen = choose(is_served);
    if let Some(doubt) = chosen.and_then(|address| doubt(address, runs_dev, has_other_node)) {
        tell(format!("{doubt}; --addr or TORC_ADDR names the node"));
    }
    match chosen {
        Some(SERVE) if has_socket && !is_barred(socket) && wants_key() => Endpoint::Unix(socket.into()),
        Some(address) => Endpoint::Plain(address.into()),
        None if has_socket => Endpoint::Unix(socket.into()),
        None => {
            if sockets == Sockets::Tried && is_barred(socket) {
                tell(format!(
                    "only root may try {INSTALLED_SOCKET}; for a secured node, use sudo or --profile"
                ));
            }
            Endpoint::Plain(SERVE.into())
        }
    }
}

/// What to say if the user may believe that the command goes to another node than the one at this address.
fn doubt(address: &str, runs_dev: impl Fn() -> bool, has_other_node: impl Fn() -> bool) -> Option<String> {
    match (address, runs_dev()) {
        (SERVE, false) => None,
        (SERVE, true) => Some(format!("asking the node at {SERVE}, not `torc dev` at {DEV_ADDRESS}")),
        (_, true) => has_other_node().then(|| format!("asking `torc dev` at {address}, not this machine's own node")),
        (_, false) => Some(format!("asking {address}, since nothing serves {SERVE}")),
    }
}

/// True if the endpoint is only the default of a machine that has no node.
pub(crate) fn is_unused(endpoint: &Endpoint) -> bool {
    endpoint.address() == Some(SERVE) && !has_other_node()
}

/// True if `torc dev` runs with its default ports. Linux lists the socket by which it takes requests.
fn runs_dev() -> bool {
    let name = socket_name(BASE_PORT);
    if !cfg!(target_os = "linux") {
        return Path::new(&name).exists() && is_served(DEV_ADDRESS);
    }
    let name = name.replace('\0', " @");
    lines_of("/proc/net/unix").any(|line| line.ends_with(&name))
}

/// True if a node is installed, even if it is down, or if one listens at the default port of another address.
fn has_other_node() -> bool {
    // The folder is closed to most users, who can't see the socket.
    let has_data = Path::new(INSTALLED_SOCKET).parent().is_some_and(Path::exists);
    let port = format!(":{:04X}", Config::default().base_port + HTTP_PORT);
    // The second column is the local address, and the fourth is 0A for a listener: see proc_net(5).
    let listens = |line: String| {
        let mut columns = line.split_whitespace();
        columns.nth(1).is_some_and(|local| local.ends_with(&port)) && columns.nth(1) == Some("0A")
    };
    Path::new(INSTALLED_CONFIG).exists()
        || has_data
        || ["/proc/net/tcp", "/proc/net/tcp6"]
            .into_iter()
            .flat_map(lines_of)
            .any(listens)
}

/// The lines of a file; there are none if the system lacks it.
fn lines_of(path: &str) -> impl Iterator<Item = String> + use<> {
    let lines = File::open(path)
        .into_iter()
        .flat_map(|file| BufReader::new(file).split(b'\n'));
    lines
        .map_while(Result::ok)
        .map(|line| String::from_utf8_lossy(&line).into_owned())
}

/// True if the node answers without its admin socket: it has not restarted since its file got a token. A secured node
/// that is starting has its port before its socket, but does not answer there until it has both.
fn runs_without(socket: &Path, address: &str) -> bool {
    let answers = || Client::probe(&Endpoint::Plain(address.into()), &Credentials::default(), "/healthz").is_ok();
    !socket.exists() && answers() && !socket.exists()
}

/// True if this user lacks the permission to connect to the socket.
fn is_barred(socket: &Path) -> bool {
    UnixStream::connect(socket).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// True if the node at the default address is secured. Asking it would leave a refusal in its audit log, so the
/// installed configuration is read first.
fn wants_key() -> bool {
    let installed = configured(&[("TORC_CONFIG".into(), INSTALLED_CONFIG.into())].into());
    installed.is_ok_and(|node| node.address == SERVE && node.socket.is_some())
        || Client::probe(&Endpoint::Plain(SERVE.into()), &Credentials::default(), "/v1/buckets")
            .is_ok_and(|answer| answer.status == 401)
}

/// Where the node of these environment variables, and of the file that they name, serves HTTP. Only `host` and
/// `base_port` are validated: the rest may be completed by the flags of `torc serve`.
fn configured(variables: &BTreeMap<String, String>) -> Result<Local, String> {
    let mut layers = Layers::default();
    let mut file = toml::Table::new();
    if let Some(path) = variables.get("TORC_CONFIG") {
        let unusable = |why: &str| format!("cannot read {path}, which TORC_CONFIG names: {why}");
        let text = config::read_file(&home::expand(path)).map_err(|error| unusable(&error.to_string()))?;
        file = text.parse::<toml::Table>().map_err(|error| unusable(error.message()))?;
        let own = own_entry(&file, variables.get("TORC_NAME"))
            .cloned()
            .unwrap_or_default();
        let wanted = own
            .into_iter()
            .chain(file.clone())
            .filter(|(name, _)| name == "host" || name == "base_port");
        layers.file(path, &toml::Table::from_iter(wanted).to_string());
    }
    let mut wanted = variables.clone();
    wanted.retain(|name, _| name == "TORC_HOST" || name == "TORC_BASE_PORT");
    layers.environment(&wanted);
    if let Some(problem) = layers.problems.first() {
        return Err(format!("{}: {}", problem.what, problem.why));
    }
    let config: Config = layers.table.try_into().map_err(|error| format!("{error}"))?;
    Ok(Local {
        address: local_address(&config),
        socket: admin_socket(&file, variables),
    })
}

/// Where a node's own machine finds its HTTP port.
pub(crate) fn local_address(config: &Config) -> String {
    let host = match config.host.parse() {
        Ok(IpAddr::V4(host)) if host.is_unspecified() => "127.0.0.1",
        Ok(IpAddr::V6(host)) if host.is_unspecified() => "::1",
        _ => &config.host,
    };
    join_host(host, config.base_port + HTTP_PORT)
}

/// The admin socket, if the node is secured: its settings say so, or the socket takes connections. The latter finds a
/// node that was secured by flags, which are unknown here.
fn admin_socket(file: &toml::Table, variables: &BTreeMap<String, String>) -> Option<PathBuf> {
    let path = |name: &str| {
        let variable = variables.get(&format!("TORC_{}", name.to_uppercase().replace('.', "_")));
        let in_file = match name.split_once('.') {
            Some((outer, inner)) => file.get(outer).and_then(|table| table.get(inner)),
            None => file.get(name),
        };
        variable
            .map(String::as_str)
            .or_else(|| in_file?.as_str())
            .map(home::expand)
    };
    let dir = path("dir").unwrap_or_else(|| Config::default().dir);
    let socket = path("admin_socket").unwrap_or_else(|| dir.join(ADMIN_SOCKET));
    let is_secured = ["token_file", "password_file", "tls.peer_cert_file"]
        .iter()
        .any(|name| path(name).is_some());
    (is_secured || (path("dir").is_some() && UnixStream::connect(&socket).is_ok())).then_some(socket)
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

fn choose(is_served: impl Fn(&str) -> bool) -> Option<&'static str> {
    [SERVE, DEV_ADDRESS].into_iter().find(|address| is_served(address))
}

/// True if a process accepts connections there, even a frozen one.
pub(crate) fn is_served(address: &str) -> bool {
    let mut sockets = address.to_socket_addrs().into_iter().flatten();
    sockets.any(|socket| TcpStream::connect_timeout(&socket, CONNECT_TIME_MAX).is_ok())
}

/// The name of the socket at which the `torc dev` of this base port listens. Only Linux has abstract sockets, which
/// need no file. On macOS each user has a temporary directory of their own.
pub(crate) fn socket_name(base_port: u16) -> String {
    if cfg!(target_os = "linux") {
        return format!("\0torc-dev-{base_port}");
    }
    let file = std::env::temp_dir().join(format!("torc-dev-{base_port}.sock"));
    file.display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torc_dev_is_asked_only_if_it_alone_is_there() {
        let asked = |served: &[&str]| choose(|address| served.contains(&address));
        assert_eq!(asked(&[DEV_ADDRESS]), Some(DEV_ADDRESS));
        assert_eq!([asked(&[SERVE, DEV_ADDRESS]), asked(&[])], [Some(SERVE), None]);
    }

    #[test]
    fn the_choice_is_told_only_where_it_could_be_mistaken() {
        let told = |address, runs_dev, has_other| doubt(address, || runs_dev, || has_other).unwrap_or_default();
        assert_eq!([told(DEV_ADDRESS, true, false), told(SERVE, false, true)], ["", ""]);
        assert!(told(DEV_ADDRESS, true, true).starts_with("asking `torc dev`"));
        assert!(told(SERVE, true, true).contains("not `torc dev`"));
        assert!(told(DEV_ADDRESS, false, false).contains(DEV_ADDRESS));
    }

    #[test]
    fn variables_beat_the_file_and_a_node_that_binds_everything_is_asked_on_loopback() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "\u{feff}host = \"10.0.0.1\"\nbase_port = 8000\nsecret = 7\n").expect("writable");
        let config = ("TORC_CONFIG", file.path().to_str().expect("text"));
        let found = |pairs: &[(&str, &str)]| {
            configured(&pairs.iter().map(|pair| (pair.0.into(), pair.1.into())).collect()).map(|node| node.address)
        };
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
            assert_eq!(parse(text), Ok(Endpoint::Plain("localhost:7012".into())));
        }
        assert_eq!(parse("[::1]:7012"), Ok(Endpoint::Plain("[::1]:7012".into())));
        assert_eq!(parse("https://kv:7002/"), Ok(Endpoint::Tls("kv:7002".into())));
        assert_eq!(parse("unix:/run/a.sock"), Ok(Endpoint::Unix("/run/a.sock".into())));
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
            "https://ana@localhost:7012",
            "unix:",
        ] {
            assert!(parse(text).is_err_and(|told| told.contains("HOST:PORT")), "{text}");
        }
    }
}
