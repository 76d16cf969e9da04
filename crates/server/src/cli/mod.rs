//! The command-line client: the commands that talk to a running cluster over HTTP, one file each.

mod address;
mod admin;
mod backup;
#[cfg(target_os = "linux")]
pub mod bench;
mod bucket;
mod client;
mod cluster;
mod consent;
mod console;
mod delete;
mod denial;
pub mod doctor;
mod export;
mod failure;
mod findings;
mod get;
mod gzip;
mod import;
mod inspect;
mod lines;
mod list;
mod load;
mod lock;
pub mod manuals;
mod members;
mod namesakes;
mod nodes;
mod output;
mod percent;
mod pieces;
mod pool;
mod profile;
mod progress;
mod proof;
mod put;
mod rereadable;
mod settings;
mod slot_order;
mod sources;
mod status;
pub mod synonyms;
mod tables;
mod terminal;
mod text;
mod tls;
pub mod token;
mod user;
mod values;
mod watch;
mod wrong_port;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand};
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;
use torc_frontends::http::api::{BucketGroupView, ClusterView};

use crate::config::home;
use crate::http_client::Endpoint;
pub use address::{DEV_ADDRESS, local_address};
use address::{Search, Sockets};
pub use client::{Answer, Client};
pub use cluster::shared_buckets;
use failure::{Failure, Intent};
use nodes::Nodes;
use profile::Profile;
use terminal::note;
pub use terminal::{plain_lines, print_line, shell_word};

/// How long a bulk operation keeps retrying a request that failed temporarily.
const PATIENCE: Duration = Duration::from_secs(30);

/// Which node, and how to answer.
#[derive(Clone, Debug, Args)]
pub struct Common {
    /// The node to talk to: its HTTP address, https://HOST:PORT or unix:PATH. Of several, the next is asked when one
    /// is down [default: those of --profile, else the node of TORC_CONFIG, else 127.0.0.1:7002, :7012 of `torc dev`, or
    /// unix:/var/lib/torc/admin.sock]
    #[arg(long, global = true, value_name = "HOST:PORT,...", env = "TORC_ADDR", value_delimiter = ',',
        value_parser = address::parse)]
    addr: Vec<Endpoint>,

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

impl Common {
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

    fn profile(&self) -> Result<Profile, Failure> {
        let Some(path) = self.profile_path() else {
            return Ok(Profile::default());
        };
        let unusable = |error| {
            Failure::local(
                "bad_profile",
                format!("the profile {}: {error:#}", crate::secrets::shown(path)),
            )
        };
        let profile = Profile::read(path).map_err(unusable)?;
        let warning = profile.key_file.as_deref().and_then(crate::secrets::exposure_warning);
        if let Some(warning) = warning.filter(|_| !self.json) {
            note(&format!("torc: warning: {warning}"));
        }
        Ok(profile)
    }

    /// How to find the node; `None` if nodes are named.
    fn search(&self, profile: &Profile) -> Option<Search> {
        let sockets = self.profile_path().map_or(Sockets::Tried, |_| Sockets::Ignored);
        let is_tls = profile.is_tls;
        (profile.endpoints.is_empty() && self.addr.is_empty()).then_some(Search { sockets, is_tls })
    }

    /// The nodes to ask, in order; at least one.
    fn endpoints(&self, profile: &Profile) -> Vec<Endpoint> {
        if let Some(search) = self.search(profile) {
            return vec![search.run(self.json)];
        }
        let is_of_profile = !profile.endpoints.is_empty() && (self.addr.is_empty() || self.prefers_profile);
        let named = if is_of_profile { &profile.endpoints } else { &self.addr };
        let secured = |endpoint: &Endpoint| address::secured(endpoint.clone(), profile.is_tls);
        named.iter().map(secured).collect()
    }
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print the value of a key
    Get(get::GetArgs),
    /// Write a value
    Put(put::PutArgs),
    /// Delete a key
    Delete(delete::DeleteArgs),
    /// List the keys of a bucket, or the sort keys of one key
    List(list::ListArgs),
    /// Print the changes of a consistent bucket as they happen
    Watch(watch::WatchArgs),
    /// Show, create, change and drop buckets
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// Show the cluster, and change its members
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Create users, and change their keys and grants
    #[command(subcommand)]
    User(user::UserCommand),
    /// Print or rotate the CA by which clients trust the nodes
    #[command(subcommand)]
    Tls(tls::TlsCommand),
    /// Show the state of one node
    Status(status::StatusArgs),
    /// Serve the web console on this machine, with your profile's key
    Console(console::ConsoleArgs),
    /// Show or change how a node's background work goes
    Admin(admin::AdminArgs),
    /// Show what each replica holds for a key, or what is inside a context
    Inspect(inspect::InspectArgs),
    /// Make, list and verify backups
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Bring buckets and tables back from a backup
    Restore(backup::restore::RestoreArgs),
    /// Write the records of a bucket or a table, or of all, as JSON lines
    Export(export::ExportArgs),
    /// Merge exported records into a bucket or a table
    Import(import::ImportArgs),
    /// Load your own CSV, TSV or JSON lines, an RDB file, or a running Redis
    Load(load::LoadArgs),
    /// Take, renew and release locks
    #[command(subcommand)]
    Lock(lock::LockCommand),
}

/// A command's view of the node.
pub struct Session {
    nodes: Nodes,
    /// Present while no node was named and none has answered. A command never turns to another cluster after that.
    search: Option<Search>,
    /// Answer in JSON.
    pub json: bool,
}

impl Session {
    fn new(nodes: Nodes, json: bool) -> Self {
        Self {
            nodes,
            search: None,
            json,
        }
    }

    /// A request whose answer has to be one of the expected statuses.
    pub fn call(
        &mut self,
        intent: Intent,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: Bytes,
        expected: &[u16],
    ) -> Result<Answer, Failure> {
        let answer = self.nodes.call(intent, &method, target, headers, &body, expected);
        // A secured node opens its port before its socket, where no key is needed.
        let wants_key = answer
            .as_ref()
            .is_err_and(|why| why.error["error"] == "unauthenticated");
        self.search = self.search.filter(|_| wants_key || !self.nodes.has_answered());
        answer
    }

    /// For commands that wait: true if another attempt may succeed, because the node may be starting or restarting. A
    /// node that was not named is looked for again, since its port or its socket may have appeared meanwhile.
    pub fn may_come_up(&mut self, failure: &Failure) -> bool {
        if let Some(search) = self.search
            && search.run(true) != *self.nodes.endpoint()
            && let Ok(nodes) = Nodes::new(vec![search.run(self.json)], self.nodes.credentials(), self.json)
        {
            self.nodes = nodes;
            return true;
        }
        failure.is_inconclusive() && (self.nodes.has_answered() || !wrong_port::is_suspected(failure))
    }

    /// One more connection to the same nodes.
    pub fn another(&self) -> Result<Self, Failure> {
        let nodes = self.nodes.another();
        let nodes = nodes.map_err(|error| Failure::local("no_connection", error.to_string()))?;
        Ok(Self::new(nodes, self.json))
    }

    /// Runs idempotent work, and retries it on temporary failures.
    pub fn patiently<T>(&mut self, mut work: impl FnMut(&mut Self) -> Result<T, Failure>) -> Result<T, Failure> {
        let began = Instant::now();
        failure::retry(
            || work(self),
            |failure| (failure.is_temporary() || failure.is_lost()) && began.elapsed() < PATIENCE,
        )
    }

    /// Fails if the address is another port than a node's HTTP port, or if the bucket is missing. Any
    /// other failure is left for the work that follows.
    pub fn preflight(&mut self, bucket: Option<&str>) -> Result<(), Failure> {
        let target = bucket.map_or_else(|| "/healthz".into(), bucket::path);
        match self.call(Intent::Read, Method::GET, &target, &[], Bytes::new(), &[200]) {
            Err(why) if wrong_port::is_suspected(&why) || why.error["error"] == "no_such_bucket" => Err(why),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub fn cluster(&mut self) -> Result<ClusterView, Failure> {
        self.read("/v1/cluster")
    }

    /// The cluster, for commands that can do without it: `None` if the key lacks `monitor`.
    pub fn cluster_if_granted(&mut self) -> Result<Option<ClusterView>, Failure> {
        match self.cluster() {
            Err(why) if why.error["error"] == "forbidden" => Ok(None),
            cluster => cluster.map(Some),
        }
    }

    /// The groups of a bucket as the node sees them; none unless the bucket is consistent and the key has `monitor`.
    pub fn groups_of(&mut self, bucket: &str) -> Result<Vec<BucketGroupView>, Failure> {
        let groups = self
            .cluster_if_granted()?
            .into_iter()
            .flat_map(|cluster| cluster.groups);
        Ok(groups.filter(|group| group.bucket == bucket).collect())
    }

    /// A GET of one of the API's documents. Unknown fields are dropped, so `--json` prints what `json_of` returns.
    pub fn read<T: DeserializeOwned>(&mut self, target: &str) -> Result<T, Failure> {
        typed(&self.json_of(target)?)
    }

    /// A GET whose answer is JSON.
    pub fn json_of(&mut self, target: &str) -> Result<Value, Failure> {
        let headers = [("accept", "application/json")];
        let answer = self.call(Intent::Read, Method::GET, target, &headers, Bytes::new(), &[200])?;
        json_in(&answer, target)
    }

    /// A request and its answer in JSON; null stands for no body.
    pub fn send(
        &mut self,
        intent: Intent,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Result<Value, Failure> {
        let body = if body.is_null() {
            Bytes::new()
        } else {
            body.to_string().into()
        };
        let answer = self.call(intent, method, target, headers, body, &[200, 201, 204])?;
        if answer.status == 204 {
            Ok(Value::Null)
        } else {
            json_in(&answer, target)
        }
    }

    /// Prints a result, as JSON or as text.
    pub fn tell(&self, json: &Value, words: &str) {
        if self.json {
            print_line(&json.to_string());
        } else {
            print_line(words);
        }
    }
}

fn json_in(answer: &Answer, target: &str) -> Result<Value, Failure> {
    let parsed = serde_json::from_slice(&answer.body);
    parsed.map_err(|error| Failure::local("bad_answer", format!("{target} answered no JSON: {error}")))
}

/// An answer as one of the API's documents.
fn typed<T: DeserializeOwned>(answer: &Value) -> Result<T, Failure> {
    // The error would quote a value, which may be a key.
    let unreadable = |_| {
        Failure::local(
            "bad_answer",
            "the node's answer lacks a field; use the torc of its release",
        )
    };
    T::deserialize(answer).map_err(unreadable)
}

pub fn run(command: Command, common: &Common) -> anyhow::Result<ExitCode> {
    let profile = match common.profile() {
        Ok(profile) => profile,
        Err(failure) => return Ok(failure.report(common.json)),
    };
    let nodes = Nodes::new(common.endpoints(&profile), &profile.credentials, common.json)?;
    let mut session = Session::new(nodes, common.json);
    session.search = common.search(&profile);
    let bucket = namesakes::bucket_of(&command);
    let result = match command {
        Command::Get(args) => get::run(&args, &mut session),
        Command::Put(args) => put::run(args, &mut session),
        Command::Delete(args) => delete::run(&args, &mut session),
        Command::List(args) => list::run(&args, &mut session),
        Command::Bucket(command) => bucket::run(&command, &mut session),
        Command::Cluster(command) => cluster::run(&command, &mut session),
        Command::User(command) => user::run(&command, &mut session),
        Command::Tls(command) => tls::run(&command, &mut session),
        Command::Status(args) => status::run(&args, &mut session),
        Command::Console(args) => console::run(&args, &mut session),
        Command::Admin(args) => admin::run(&args, &mut session),
        Command::Inspect(args) => inspect::run(&args, &mut session),
        Command::Watch(args) => watch::run(&args, &mut session),
        Command::Backup(command) => backup::run(command, &mut session),
        Command::Restore(args) => backup::restore::run(args, &mut session),
        Command::Export(args) => export::run(&args, &mut session),
        Command::Import(args) => import::run(&args, &mut session),
        Command::Load(args) => load::run(&args, &mut session),
        Command::Lock(command) => lock::run(&command, &mut session),
    };
    Ok(match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure)
            if failure.error["error"] == "unreachable"
                && session.search.is_some()
                && address::is_unused(session.nodes.endpoint()) =>
        {
            (failure.with_advice("`torc dev` starts a cluster on this machine")).report(common.json)
        }
        Err(failure) => namesakes::explain(failure, bucket.as_deref(), &mut session).report(common.json),
    })
}

/// The flags for how strict a read or write is, and how long it waits.
#[derive(Clone, Debug, Default, Args)]
pub struct Sureness {
    /// Count the key's own replicas only, no fallbacks, and fail clearly otherwise
    #[arg(long)]
    pub strict: bool,

    /// How long to wait: milliseconds, or a time such as 2s
    #[arg(long, value_name = "MS", value_parser = values::timeout_ms)]
    pub timeout_ms: Option<u32>,
}

impl Sureness {
    fn pairs(&self) -> [(&'static str, Option<String>); 2] {
        [
            ("strict", self.strict.then(|| "true".to_owned())),
            ("timeout_ms", self.timeout_ms.map(|ms| ms.to_string())),
        ]
    }
}

/// The path of a record.
fn record_path(bucket: &str, key: &str) -> String {
    format!(
        "/v1/kv/{}/{}",
        percent::encode(bucket.as_bytes()),
        percent::encode(key.as_bytes())
    )
}
