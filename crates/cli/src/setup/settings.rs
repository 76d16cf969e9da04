//! The node's configuration for `torc setup`: a new one from the flags, or the existing one, if the flags agree with
//! it. Only the `--backup-` flags and a larger `--nodes` (`nodes.rs`) change an existing one.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use toml::{Table, Value};
use torc_host::config::{ADMIN_SOCKET, Config, Layers, Problems, home, memory, split_address};
use torc_host::tls::token::Token;

use super::SetupArgs;
use super::account::{self, Account};
use super::backups::Backups;
use super::layout::{ETCD_CLIENT_CA, Layout, PASSWORD, STATE, TOKEN, without_parents};
use super::unit;

pub(crate) const HEADING: &str =
    "# This node's settings. After a change, `torc serve --check --config FILE` checks them.\n";

#[derive(Debug)]
pub(crate) struct Settings {
    pub config: Config,
    /// The text that the configuration file is to have.
    pub text: String,
    pub file: ConfigFile,
    /// `None` without a `--backup-` flag.
    pub backups: Option<Backups>,
    /// What `--token-file` names, to be copied.
    pub token_source: Option<PathBuf>,
    /// What `--password-file` names, to be copied.
    pub password_source: Option<PathBuf>,
    /// What `--etcd-client-ca-file` names, to be copied.
    pub etcd_ca_source: Option<PathBuf>,
}

/// What becomes of the configuration file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ConfigFile {
    New,
    Changed,
    Kept,
}

impl Settings {
    /// Works out the node's settings. Environment variables are ignored, because the service would not have them.
    ///
    /// # Errors
    /// Every problem of the configuration and of its data directory.
    pub(crate) fn plan(args: &SetupArgs, layout: &Layout) -> anyhow::Result<Self> {
        let mut flags = Layers::default();
        args.node.lay_over(&mut flags);
        ensure!(flags.problems.is_empty(), Problems(flags.problems));
        let token_source = redirect(&mut flags.table, "token_file", &layout.path(TOKEN))?;
        let password_source = redirect(&mut flags.table, "password_file", &layout.path(PASSWORD))?;
        if args.new_token {
            flags.table.insert("token_file".into(), text(&layout.path(TOKEN)));
        }
        if let Some(Value::String(dir)) = flags.table.get("dir") {
            let dir = home::resolve(dir).map_err(anyhow::Error::msg).context("--dir")?;
            let dir = without_parents(std::path::absolute(dir)?);
            flags.table.insert("dir".into(), text(&layout.path(dir)));
        }
        let etcd_ca_source = redirect_etcd_ca(&mut flags.table, layout)?;
        let path = layout.config();
        let (config, text, file, backups) = match std::fs::read_to_string(&path) {
            Ok(held) => {
                let mut text = held.clone();
                let backups = Backups::plan(&args.backups, layout, &mut text)?;
                let config = agreeing(&path, &text, &flags.table)?;
                let file = if text == held {
                    ConfigFile::Kept
                } else {
                    ConfigFile::Changed
                };
                (config, text, file, backups)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                complete(&mut flags.table, args.nodes.unwrap_or(1), layout)?;
                let mut text = format!("{HEADING}{}", flags.table);
                let mut config = Config::from_layers(flags)?;
                check_reach(&config)?;
                let backups = Backups::plan(&args.backups, layout, &mut text)?;
                if backups.is_some() {
                    config = agreeing(&path, &text, &Table::new())?;
                }
                (config, text, ConfigFile::New, backups)
            }
            Err(error) => bail!("cannot read {}: {error}", path.display()),
        };
        check_directory(&config, &path)?;
        Ok(Self {
            config,
            text,
            file,
            backups,
            token_source,
            password_source,
            etcd_ca_source,
        })
    }

    /// The settings of a machine's second or later node, which shares the first one's secrets and files of backups.
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub(crate) fn further(text: String, file: ConfigFile, layout: &Layout) -> anyhow::Result<Self> {
        let config = agreeing(&layout.config(), &text, &Table::new())?;
        check_directory(&config, &layout.config())?;
        Ok(Self {
            config,
            text,
            file,
            backups: None,
            token_source: None,
            password_source: None,
            etcd_ca_source: None,
        })
    }

    /// # Errors
    /// Every problem of the new text.
    pub(crate) fn rewrite(&mut self, text: String, layout: &Layout) -> anyhow::Result<()> {
        if text != self.text && self.file == ConfigFile::Kept {
            self.file = ConfigFile::Changed;
        }
        self.config = agreeing(&layout.config(), &text, &Table::new())?;
        self.text = text;
        Ok(())
    }
}

fn check_directory(config: &Config, path: &Path) -> anyhow::Result<()> {
    match config
        .migration_problem(Some(path), None)
        .or_else(|| config.directory_problem())
    {
        Some(problem) => bail!("{problem}"),
        None => Ok(()),
    }
}

pub(crate) fn text(path: &Path) -> Value {
    path.display().to_string().into()
}

/// Makes a setting name the place to which its file will be copied, and returns the path that was given.
fn redirect(flags: &mut Table, name: &str, copy: &Path) -> anyhow::Result<Option<PathBuf>> {
    let Some(given) = flags.get_mut(name) else {
        return Ok(None);
    };
    let given = std::mem::replace(given, text(copy));
    let flag = name.replace('_', "-");
    let given = given.as_str().unwrap_or_default();
    ensure!(
        Token::parse(given.as_bytes()).is_err() || Path::new(given).exists(),
        "--{flag} takes a file, not the secret itself, which others could see in the list of processes"
    );
    let source = home::resolve(given).map_err(anyhow::Error::msg);
    source.map(Some).with_context(|| format!("--{flag}"))
}

/// Like [`redirect`], for `etcd.client_ca_file`. The node reloads that file, so it is copied only if the node could
/// not read it in place. A configuration that names the file or its copy stays as it is.
fn redirect_etcd_ca(flags: &mut Table, layout: &Layout) -> anyhow::Result<Option<PathBuf>> {
    let Some(setting) = flags.get_mut("etcd").and_then(|etcd| etcd.get_mut("client_ca_file")) else {
        return Ok(None);
    };
    let given = home::resolve(setting.as_str().unwrap_or_default()).map_err(anyhow::Error::msg);
    let source = std::path::absolute(given.context("--etcd-client-ca-file")?)?;
    *setting = text(&source);
    let mut held = Layers::default();
    held.file("", &std::fs::read_to_string(layout.config()).unwrap_or_default());
    let named = held.table.get("etcd").and_then(|etcd| etcd.get("client_ca_file"));
    let copy = text(&layout.path(ETCD_CLIENT_CA));
    if named == Some(&*setting) || (named != Some(&copy) && can_service_read(&source, layout)?) {
        return Ok(None);
    }
    *setting = copy;
    Ok(Some(source))
}

fn can_service_read(file: &Path, layout: &Layout) -> anyhow::Result<bool> {
    if unit::is_hidden(layout, file) {
        return Ok(false);
    } else if !file.is_file() {
        // A file that is missing may be provided before the first start.
        return Ok(!file.exists());
    }
    Ok(!layout.is_of_this_machine() || !account::is_barred(file, Account::find()?))
}

/// Parses the configuration text `held`, and fails if one of `flags` asks for another value than it has.
fn agreeing(path: &Path, held: &str, flags: &Table) -> anyhow::Result<Config> {
    let mut layers = Layers::default();
    let shown = path.display().to_string();
    layers.file(&shown, held);
    let config = Config::from_layers(layers)?;
    let settings = Table::try_from(&config)?;
    let differing = differences("", flags, Some(&settings));
    ensure!(
        differing.is_empty(),
        "{shown} exists, and does not say {}; edit it and restart the node, or delete it if the node has never served",
        differing.join(" or ")
    );
    ensure!(
        config.dir.is_absolute(),
        "{shown} needs `dir = \"{STATE}\"`, or another whole path"
    );
    Ok(config)
}

/// The settings among `flags` that `held` does not have, as lines of a file.
fn differences(section: &str, flags: &Table, held: Option<&Table>) -> Vec<String> {
    let of_setting = |(name, value): (&String, &Value)| match (value, held.and_then(|held| held.get(name))) {
        (Value::Table(inner), held) => differences(&format!("{name}."), inner, held.and_then(Value::as_table)),
        (_, held) => Vec::from_iter((held != Some(value)).then(|| format!("`{section}{name} = {value}`"))),
    };
    flags.iter().flat_map(of_setting).collect()
}

/// Adds what no flag has said.
fn complete(settings: &mut Table, nodes: u16, layout: &Layout) -> anyhow::Result<()> {
    let has_join = settings
        .get("join")
        .and_then(Value::as_array)
        .is_some_and(|join| !join.is_empty());
    if !settings.contains_key("name") {
        settings.insert("name".into(), machine_name(has_join)?.into());
    }
    let is_secured = !settings.contains_key("insecure");
    if is_secured && (has_join || nodes > 1 || !settings.contains_key("password_file")) {
        settings.insert("token_file".into(), text(&layout.path(TOKEN)));
    }
    let state = layout.path(STATE);
    if *settings.entry("dir").or_insert(text(&state)) != text(&state) && is_secured {
        // The admin socket stays in /var/lib/torc, where the command line looks for it.
        settings.insert("admin_socket".into(), text(&state.join(ADMIN_SOCKET)));
    }
    if let Some(bytes) = memory::cgroup_limit_bytes().or_else(memory::machine_bytes) {
        settings.insert(
            "memory_max".into(),
            format!("{}MiB", memory::share_of(bytes).0 >> 20).into(),
        );
    }
    Ok(())
}

/// The host name without its domain.
fn machine_name(has_join: bool) -> anyhow::Result<String> {
    let system = rustix::system::uname();
    let name = system.nodename().to_str();
    let name = name.context("this machine's name is unknown; give --name")?;
    let name = name.trim().split('.').next().unwrap_or_default();
    ensure!(
        name != "localhost" || !has_join,
        "this machine is named localhost, and each node needs a name of its own; give --name"
    );
    Ok(name.to_owned())
}

/// Refuses a node on loopback that joins other machines: it would join, and then be out of reach for its cluster.
fn check_reach(config: &Config) -> anyhow::Result<()> {
    let is_loopback = |address: &str| {
        let host = split_address(address).map_or(address, |(host, _)| host);
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    match config.join.iter().find(|address| !is_loopback(address)) {
        Some(other) if is_loopback(&config.advertised()) => {
            bail!(
                "{other} of --join can't reach this node at {}; give --host with this machine's address",
                config.host
            )
        }
        Some(_) | None => Ok(()),
    }
}
