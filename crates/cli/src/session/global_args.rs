//! The flags that every command takes, and what follows from them: the nodes to ask, and the profile, a file with a
//! cluster's addresses, its CA and a user's key.

use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use torc_host::config::home;
use torc_host::files::secrets;
use torc_host::http_client::Endpoint;

use crate::client::address::{self, Search, Sockets};
use crate::client::profile::Profile;
use crate::failure::Failure;
use crate::terminal::note;

/// Which node, and how to answer.
#[derive(Clone, Debug, Args)]
pub struct GlobalArgs {
    /// The node to talk to: its HTTP address, https://HOST:PORT or unix:PATH. Of several, the next is asked when one
    /// is down [default: those of --profile, else the node of TORC_CONFIG, else 127.0.0.1:7002, :7012 of `torc dev`, or
    /// unix:/var/lib/torc/admin.sock]
    #[arg(long, global = true, value_name = "HOST:PORT,...", env = "TORC_ADDR", value_delimiter = ',',
        value_parser = address::parse)]
    pub addr: Vec<Endpoint>,

    /// The file with a secured cluster's addresses, its CA and your key; `torc user create --save-profile` writes one
    #[arg(long, global = true, value_name = "FILE", env = "TORC_PROFILE",
        value_parser = OsStringValueParser::new().try_map(home::resolve))]
    profile: Option<PathBuf>,

    /// TORC_ADDR counts only if the profile has no addresses.
    #[arg(skip)]
    prefers_profile: bool,

    /// Answer in JSON; errors too
    #[arg(long, global = true)]
    pub json: bool,
}

impl GlobalArgs {
    /// Lets `--profile` beat TORC_ADDR. With any profile, a socket in TORC_ADDR does not count: the profile's user
    /// would act as admin there.
    pub fn prefer_flags(&mut self, matches: &ArgMatches) {
        let is_flag = |name| matches.value_source(name) == Some(ValueSource::CommandLine);
        self.prefers_profile = is_flag("profile") && !is_flag("addr");
        if self.profile_path().is_some() && !is_flag("addr") {
            self.addr.retain(|endpoint| !matches!(endpoint, Endpoint::Unix(_)));
        }
    }

    fn profile_path(&self) -> Option<&PathBuf> {
        self.profile.as_ref().filter(|path| !path.as_os_str().is_empty())
    }

    pub fn profile(&self) -> Result<Profile, Failure> {
        let Some(path) = self.profile_path() else {
            return Ok(Profile::default());
        };
        read_profile(path, self.json)
    }

    /// How to find the node; `None` if nodes are named.
    pub fn search(&self, profile: &Profile) -> Option<Search> {
        let sockets = self.profile_path().map_or(Sockets::Tried, |_| Sockets::Ignored);
        let is_tls = profile.is_tls;
        (profile.endpoints.is_empty() && self.addr.is_empty()).then_some(Search { sockets, is_tls })
    }

    /// The nodes to ask, in order; at least one.
    pub fn endpoints(&self, profile: &Profile) -> Vec<Endpoint> {
        if let Some(search) = self.search(profile) {
            return vec![search.run(self.json)];
        }
        let is_of_profile = !profile.endpoints.is_empty() && (self.addr.is_empty() || self.prefers_profile);
        let named = if is_of_profile { &profile.endpoints } else { &self.addr };
        let secured = |endpoint: &Endpoint| address::secured(endpoint.clone(), profile.is_tls);
        named.iter().map(secured).collect()
    }
}

/// Reads a profile, and warns if others may read its key.
pub(crate) fn read_profile(path: &Path, is_quiet: bool) -> Result<Profile, Failure> {
    let unusable = |error| {
        Failure::local(
            "bad_profile",
            format!("the profile {}: {error:#}", secrets::shown(path)),
        )
    };
    let profile = Profile::read(path).map_err(unusable)?;
    if let Some(warning) = profile.key_file.as_deref().and_then(secrets::exposure_warning)
        && !is_quiet
    {
        note(&format!("torc: warning: {warning}"));
    }
    Ok(profile)
}
