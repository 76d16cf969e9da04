//! `torc bucket`: show, create, change, convert, switch and drop buckets.

use std::collections::BTreeMap;
use std::io::IsTerminal;

use clap::{Args, Subcommand};
use comfy_table::{Table, TableStyle};
use http::Method;
use indicatif::HumanBytes;
use serde_json::{Value, json};
use torc_core::base::limits::{GROUPS_MAX, REPLICAS_MAX};
use torc_core::model::bucket::{Eviction, TABLES_BUCKET};
use torc_frontends::http::api::{
    AccountsView, BucketMode, BucketSettings, BucketView, BucketsView, ChangeBody, PlacementView, Ttl,
};
use torc_host::config::ByteSize;
use torc_host::escaping::one_line;

use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::flags::values;
use crate::following::{conversion, standby};
use crate::session::buckets::read;
use crate::session::{Session, dynamodb, typed};
use crate::terminal::{note, print_line, shown};
use crate::{cluster, top};

/// `torc bucket`.
#[derive(Debug, Subcommand)]
pub enum BucketCommand {
    /// List all buckets, and DynamoDB's tables and global indexes
    List,
    /// Show one bucket
    Show {
        /// Its name
        name: String,
    },
    /// Create a bucket
    Create(Settings),
    /// Change the settings that are named; mode, conflict, durability and storage can't change
    Set(Settings),
    /// Make a bucket consistent, or one that can split, under its name
    Convert(conversion::ConvertArgs),
    /// Let a standby take the writes of its source
    Switch(standby::SwitchArgs),
    /// Delete a bucket, a table or a global index with all its records
    Drop {
        /// Its name
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
}

/// A bucket's settings, named as over HTTP. The node validates them.
#[derive(Debug, Args)]
pub struct Settings {
    /// The bucket's name: 1 to 64 of a-z, 0-9, _ and -. For the quotas of a table, ddb.TABLE
    pub name: String,
    /// Copies of each record [new buckets: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(REPLICAS_MAX)))]
    n: Option<u8>,
    /// Copies by data centre, such as dc1=2,dc2=1 [new buckets: spread]
    #[arg(long, value_name = "DC=N,...|spread", value_parser = values::placement)]
    placement: Option<PlacementView>,
    /// Answers that a read waits for: 1 to 9, one, quorum, all, local_one, local_quorum, each_quorum [new buckets:
    /// quorum]
    #[arg(long, value_parser = values::quorum)]
    r: Option<String>,
    /// Answers that a write waits for [new buckets: quorum]
    #[arg(long, value_parser = values::quorum)]
    w: Option<String>,
    /// Count only a key's own replicas towards --r and --w, so that clients read their writes [new buckets: false]
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    strict: Option<bool>,
    /// Time to live of writes that name none: seconds, or a time such as 1h [new buckets: none]
    #[arg(long, value_name = "TIME|none", value_parser = ttl)]
    ttl: Option<Ttl>,
    /// In an available bucket, only whole values and counters get --ttl, or also hashes, sets and all other new keys
    /// [new buckets: all]
    #[arg(long, value_parser = ["values", "all"])]
    ttl_for: Option<String>,
    /// For how long an etcd bucket keeps history that no client compacts [new buckets: default, which is 24h]
    #[arg(long, value_name = "TIME|default", value_parser = history)]
    history: Option<Ttl>,
    /// For how long a script may run in a consistent bucket, whose other commands wait meanwhile [new buckets: 4]
    #[arg(long, value_name = "SECONDS")]
    script_seconds_max: Option<u32>,
    /// Longest value [new buckets: 1MiB, or 2MiB with --api etcd]
    #[arg(long, value_name = "SIZE", value_parser = values::bytes::<u32>)]
    value_bytes_max: Option<u32>,
    /// Most siblings that a put may leave [new buckets: 100]
    #[arg(long, value_name = "COUNT")]
    siblings_max: Option<u32>,
    /// Size of the bucket or table, such as 10GiB; 0 for no limit [new buckets: 0]
    #[arg(long, value_name = "SIZE", value_parser = ByteSize::parse)]
    bytes_max: Option<ByteSize>,
    /// Most requests in a second for the bucket or table, at all nodes together; 0 for no limit [new buckets: 0]
    #[arg(long, value_name = "COUNT")]
    requests_max: Option<u32>,
    /// Which keys a consistent bucket evicts at its size, as Redis's maxmemory-policy [new buckets: noeviction]
    #[arg(long, value_name = "POLICY", value_parser = Eviction::NAMES)]
    eviction: Option<String>,
    /// Split a consistent bucket into so many Raft groups at least, or with auto by its size, whatever its clients use
    /// [new buckets: split when that pays and weakens nothing in use]
    #[arg(long, value_name = "auto|never|COUNT", value_parser = groups)]
    groups: Option<u16>,
    /// All commands of a Redis pipeline keep their order, or those of one slot, so that a split bucket's groups work
    /// side by side [new buckets: connection]
    #[arg(long, value_parser = ["connection", "key"])]
    pipeline_order: Option<String>,
    /// Refuse all writes. The command ends once those that were under way have ended [new buckets: no]
    #[arg(long, value_name = "yes|no", value_parser = clap::builder::BoolishValueParser::new())]
    #[arg(hide_possible_values = true)]
    read_only: Option<bool>,
    /// Take writes whenever a node can, or only what a majority agrees on [new buckets: available]
    #[arg(long, value_parser = ["available", "consistent"])]
    mode: Option<String>,
    /// Serve HTTP, Redis and memcached clients, or only etcd's; etcd makes the bucket consistent [new buckets: keys]
    #[arg(long, value_parser = ["keys", "etcd"])]
    api: Option<String>,
    /// Concurrent writes are all kept, or the last one wins; merge is lww with Redis counters and sets that merge [new
    /// buckets: siblings]
    #[arg(long, value_parser = ["siblings", "lww", "merge"])]
    conflict: Option<String>,
    /// A write counts once it is synced to disk, or once it is applied [new buckets on disk: synced]
    #[arg(long, value_parser = ["synced", "buffered"])]
    durability: Option<String>,
    /// Where records live [new buckets: disk]
    #[arg(long, value_parser = ["disk", "memory"])]
    storage: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

fn history(text: &str) -> Result<Ttl, String> {
    let seconds = (text != "default").then(|| values::ttl(text));
    Ok(Ttl(seconds.transpose()?))
}

impl Settings {
    fn body(&self) -> BucketSettings {
        BucketSettings {
            name: Some(self.name.clone()),
            mode: self.mode.as_deref().map(Into::into),
            n: self.n,
            n_wanted: None,
            r: self.r.as_deref().map(Into::into),
            w: self.w.as_deref().map(Into::into),
            strict: self.strict,
            conflict: self.conflict.as_deref().map(Into::into),
            durability: self.durability.as_deref().map(Into::into),
            storage: self.storage.as_deref().map(Into::into),
            ttl: self.ttl,
            ttl_for: self.ttl_for.as_deref().map(Into::into),
            history: self.history,
            script_seconds_max: self.script_seconds_max,
            value_bytes_max: self.value_bytes_max,
            siblings_max: self.siblings_max,
            bytes_max: self.bytes_max.map(|size| size.0),
            requests_max: self.requests_max,
            eviction: self.eviction.clone(),
            groups: self.groups,
            split: None,
            api: self.api.as_deref().map(Into::into),
            pipeline_order: self.pipeline_order.as_deref().map(Into::into),
            read_only: self.read_only,
            placement: self.placement.clone(),
        }
    }
}

const FIRST_SPLIT: &str = "Once the bucket has several groups, only keys with a common {tag} have comparable fencing \
    tokens, and keep their order in a watch. Work across groups is slower, and RENAME to another slot copies the \
    value.";

fn groups(text: &str) -> Result<u16, String> {
    let count = match text {
        "never" => Some(0),
        "auto" => Some(1),
        _ => text.parse().ok().filter(|count| (1..=GROUPS_MAX).contains(count)),
    };
    count.ok_or_else(|| format!("write auto, never, or a number from 1 to {GROUPS_MAX}"))
}

fn ttl(text: &str) -> Result<Ttl, String> {
    (text != "none").then(|| values::ttl(text)).transpose().map(Ttl)
}

pub(crate) fn run(command: &BucketCommand, session: &mut Session) -> Result<(), Failure> {
    match command {
        BucketCommand::List => {
            let answer = session.json_of("/v1/buckets")?;
            if session.json {
                print_line(&answer.to_string());
                return Ok(());
            }
            let all: BucketsView = typed(&answer)?;
            // A user without the grant `monitor` gets no accounts.
            let is_for_person = std::io::stdout().is_terminal();
            let accounts = is_for_person.then(|| typed(&session.json_of(top::PATH)?));
            print_line(&table(&all, is_for_person, accounts.and_then(Result::ok).as_ref()));
            if let Some(why) = all.tables_error {
                note(&format!("torc: warning: {why}"));
            }
            Ok(())
        }
        BucketCommand::Show { name } => {
            let bucket = session.json_of(&bucket_path(name))?;
            show(&bucket, session)?;
            if !session.json {
                show_groups(
                    dynamodb::named_by(name).map_or(name.as_str(), |_| TABLES_BUCKET),
                    session,
                )?;
                note_namesakes(name, session);
            }
            Ok(())
        }
        BucketCommand::Create(settings) => put(settings, "if-none-match", session),
        BucketCommand::Set(settings) => {
            // Only a table's quota can change. The node would also take one for a table that does not exist.
            let mut is_first_split = false;
            if dynamodb::named_by(&settings.name).is_none() {
                let before = read(&settings.name, session)?;
                is_first_split = settings.groups > Some(0) && before.split == Some(false);
                ask_about_fewer_copies(settings, before.n, session)?;
            } else if settings.bytes_max > Some(ByteSize(0)) || settings.requests_max > Some(0) {
                read(&settings.name, session)?;
            }
            put(settings, "if-match", session)?;
            if is_first_split && !session.json {
                note(FIRST_SPLIT);
            }
            let moves_data = settings.n.is_some() || settings.placement.is_some();
            // The bucket has changed even if its partitions can't move yet, so a failed plan is only a note.
            if moves_data
                && !session.json
                && let Err(why) = cluster::plan(&ChangeBody::default(), session)
            {
                let why = why.message();
                note(&format!(
                    "The bucket is changed, but its partitions can't move yet: {why}"
                ));
            }
            Ok(())
        }
        BucketCommand::Convert(args) => conversion::run(args, session),
        BucketCommand::Switch(args) => standby::switch(args, session),
        BucketCommand::Drop { name, consent } => {
            session.json_of(&bucket_path(name))?;
            consent.ask(
                &format!("Delete bucket '{name}' and all its records for good?"),
                session.json,
            )?;
            match dynamodb::named_by(name) {
                Some(table) => dynamodb::delete(table, session)?,
                None => drop(session.send(Intent::Change, Method::DELETE, &bucket_path(name), &[], &Value::Null)?),
            }
            session.tell(&json!({ "dropped": name }), &format!("bucket '{name}' is dropped"));
            note_namesakes(name, session);
            Ok(())
        }
    }
}

/// Names the copy and the retired bucket of this name, which no list shows.
fn note_namesakes(name: &str, session: &mut Session) {
    for label in [format!("{name}.copy"), format!("{name}.retired")] {
        if !session.json && dynamodb::named_by(name).is_none() && read(&label, session).is_ok() {
            note(&format!("note: '{label}' takes space until you drop it"));
        }
    }
}

fn show_groups(bucket: &str, session: &mut Session) -> Result<(), Failure> {
    let groups = session.groups_of(bucket)?;
    let sizes = match groups.iter().any(|group| group.slots.is_some()) {
        true => cluster::group_sizes(bucket, session)?,
        false => BTreeMap::new(),
    };
    for group in groups {
        let size = group.slots.as_ref().and_then(|slots| sizes.get(slots));
        let size = size.map_or_else(String::new, |bytes| format!("; {}", HumanBytes(*bytes)));
        let name = group
            .slots
            .map_or_else(|| "group".into(), |slots| format!("slots {slots}"));
        print_line(&one_line(format!("{name:16} {}{size}", group.message)));
    }
    Ok(())
}

fn ask_about_fewer_copies(settings: &Settings, now: u8, session: &Session) -> Result<(), Failure> {
    let wanted = match &settings.placement {
        Some(PlacementView::ByDc(by_dc)) => Some(by_dc.values().copied().fold(0, u8::saturating_add)),
        Some(PlacementView::Named(_)) | None => settings.n,
    };
    match wanted {
        Some(n) if (1..now).contains(&n) => settings
            .consent
            .ask(&format!("Keep {n} of the {now} copies of each record?"), session.json),
        Some(_) | None => Ok(()),
    }
}

/// Creates or changes a bucket. `condition` is the header, `if-none-match` or `if-match`, that chooses which.
fn put(settings: &Settings, condition: &str, session: &mut Session) -> Result<(), Failure> {
    let target = bucket_path(&settings.name);
    let headers = [(condition, "*")];
    let bucket = session.send(Intent::Change, Method::PUT, &target, &headers, &json!(settings.body()))?;
    show(&bucket, session)?;
    let BucketView {
        n: has,
        n_wanted: wants,
        ..
    } = typed(&bucket)?;
    if !session.json && has != wants {
        print_line(&format!(
            "Copies of each record: {has} now, {wants} once there are enough nodes and the partitions have moved."
        ));
    }
    Ok(())
}

/// Only a terminal gets the columns after `storage`: scripts may take the last word of a line for that.
fn table(all: &BucketsView, is_for_person: bool, accounts: Option<&AccountsView>) -> String {
    let mut table = Table::new();
    let columns = ["name", "mode", "conflict", "n", "r", "w", "durability", "storage"];
    let mut header = Vec::from(columns);
    if is_for_person {
        header.extend(accounts.into_iter().flat_map(|_| &top::COLUMNS[..3]));
        header.extend(["api", "split"]);
    }
    table.load_style(TableStyle::new()).set_header(header);
    for bucket in all.buckets.iter().chain(&all.pool).chain(all.tables.iter().flatten()) {
        let name = bucket.name.as_str();
        let mode = bucket.mode.as_str();
        let n = bucket.n.to_string();
        let durability = bucket.durability.as_str();
        let storage = bucket.storage.as_str();
        let cells = [
            name,
            mode,
            conflict(bucket),
            &n,
            &bucket.r,
            &bucket.w,
            durability,
            storage,
        ];
        let more = [bucket.api.as_ref().map_or("-", |api| api.as_str()), split(bucket, all)];
        let account = accounts.map(|all| all.buckets.iter().find(|account| account.name == name).cloned());
        let mut account = account.map(Option::unwrap_or_default);
        if let Some(account) = &mut account {
            account.keys = bucket.items.or(account.keys);
            account.bytes = bucket.bytes.or(account.bytes);
        }
        let account = account.as_ref().map(top::cells);
        let mut cells = Vec::from(cells);
        if is_for_person {
            cells.extend(account.iter().flat_map(|account| &account[..3]).map(String::as_str));
            cells.extend(more);
        }
        table.add_row(Vec::from_iter(cells.into_iter().map(one_line)));
    }
    table.trim_fmt()
}

/// The cell that says whether a bucket is split, that is, spread over several Raft groups. DynamoDB's tables and
/// indexes all lie in one bucket (`pool`), and are split if that is.
fn split(bucket: &BucketView, all: &BucketsView) -> &'static str {
    let is_split = match bucket.mode {
        BucketMode::Consistent => bucket.is_split(),
        BucketMode::Table | BucketMode::Index => all.pool.as_ref().is_some_and(BucketView::is_split),
        _ => return "-",
    };
    if is_split { "yes" } else { "no" }
}

/// Prints every field, also those that this release does not know.
fn show(answer: &Value, session: &Session) -> Result<(), Failure> {
    let mut settings = answer.clone();
    settings["conflict"] = conflict(&typed(answer)?).into();
    let fields = settings.as_object().into_iter().flatten();
    let lines = Vec::from_iter(fields.map(|(field, value)| format!("{field:16} {}", shown(value))));
    session.tell(answer, &lines.join("\n"));
    Ok(())
}

/// A consistent bucket or a table has no conflicts, whatever its field says.
fn conflict(bucket: &BucketView) -> &str {
    if matches!(
        bucket.mode,
        BucketMode::Consistent | BucketMode::Table | BucketMode::Index
    ) {
        "-"
    } else {
        bucket.conflict.as_str()
    }
}
