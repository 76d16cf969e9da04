//! `torc bucket`: show, create, change and drop buckets.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use comfy_table::{Table, TableStyle};
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};
use torc_core::base::limits::REPLICAS_MAX;

use super::consent::Consent;
use super::failure::{Failure, Intent};
use super::terminal::{note, one_line};
use super::{Session, cluster, percent, print_line, values};

/// `torc bucket`.
#[derive(Debug, Subcommand)]
pub enum BucketCommand {
    /// List all buckets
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
    /// Delete a bucket with all its records
    Drop {
        /// Its name
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
}

/// A bucket's settings, named as over HTTP. The node validates them.
#[derive(Debug, Args, Serialize)]
pub struct Settings {
    /// The bucket's name: 1 to 64 of a-z, 0-9, _ and -
    name: String,
    /// Copies of each record [new buckets: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(REPLICAS_MAX)))]
    n: Option<u8>,
    /// Copies by data centre, such as dc1=2,dc2=1 [new buckets: spread]
    #[arg(long, value_name = "DC=N,...|spread", value_parser = placement)]
    placement: Option<Value>,
    /// Answers that a read waits for: 1 to 9, one, quorum, all, local_one, local_quorum, each_quorum [new buckets:
    /// quorum]
    #[arg(long, value_parser = values::quorum)]
    r: Option<String>,
    /// Answers that a write waits for [new buckets: quorum]
    #[arg(long, value_parser = values::quorum)]
    w: Option<String>,
    /// Time to live of writes that name none [new buckets: none]
    #[arg(long, value_name = "SECONDS|none", value_parser = ttl)]
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<Value>,
    /// Longest value [new buckets: 1048576]
    #[arg(long, value_name = "BYTES")]
    value_bytes_max: Option<u32>,
    /// Most siblings that a put may leave [new buckets: 100]
    #[arg(long, value_name = "COUNT")]
    siblings_max: Option<u32>,
    /// Take writes whenever a node can, or only what a majority agrees on [new buckets: available]
    #[arg(long, value_parser = ["available", "consistent"])]
    mode: Option<String>,
    /// Concurrent writes are all kept, or the last one wins [new buckets: siblings]
    #[arg(long, value_parser = ["siblings", "lww"])]
    conflict: Option<String>,
    /// A write counts once it is synced to disk, or once it is applied [new buckets on disk: synced]
    #[arg(long, value_parser = ["synced", "buffered"])]
    durability: Option<String>,
    /// Where records live [new buckets: disk]
    #[arg(long, value_parser = ["disk", "memory"])]
    storage: Option<String>,
    #[command(flatten)]
    #[serde(skip)]
    consent: Consent,
}

/// Reads `NAME=NUMBER`.
pub fn pair(text: &str) -> Result<(String, u32), String> {
    let parts = text.rsplit_once('=');
    let pair = parts.and_then(|(name, number)| Some((name.to_owned(), number.parse().ok()?)));
    pair.ok_or_else(|| "write a name, `=` and a number".into())
}

fn placement(text: &str) -> Result<Value, String> {
    if text == "spread" {
        return Ok(text.into());
    }
    let by_dc: BTreeMap<String, u32> = text.split(',').map(pair).collect::<Result<_, _>>()?;
    Ok(json!(by_dc))
}

fn ttl(text: &str) -> Result<Value, String> {
    if text == "none" {
        Ok(Value::Null)
    } else {
        values::ttl(text).map(Value::from)
    }
}

pub fn run(command: &BucketCommand, session: &mut Session) -> Result<(), Failure> {
    match command {
        BucketCommand::List => {
            let answer = session.json_of("/v1/buckets")?;
            if session.json {
                print_line(&answer.to_string());
                return Ok(());
            }
            let mut table = Table::new();
            let columns = ["name", "mode", "conflict", "n", "r", "w", "durability", "storage"];
            table.load_style(TableStyle::new()).set_header(columns);
            for bucket in answer["buckets"].as_array().into_iter().flatten() {
                table.add_row(columns.map(|column| setting(bucket, column)));
            }
            print_line(&table.trim_fmt());
            Ok(())
        }
        BucketCommand::Show { name } => {
            let bucket = session.json_of(&path(name))?;
            show(&bucket, session);
            if !session.json
                && let Some(group) = session.group_of(name)?
            {
                print_line(&format!("{:16} {}", "group", shown(&group["message"])));
            }
            Ok(())
        }
        BucketCommand::Create(settings) => put(settings, "if-none-match", session),
        BucketCommand::Set(settings) => {
            ask_about_fewer_copies(settings, session)?;
            put(settings, "if-match", session)?;
            let moves_data = settings.n.is_some() || settings.placement.is_some();
            // The bucket has changed, even if something blocks its moves.
            if moves_data
                && !session.json
                && let Err(why) = cluster::plan(&json!({}), session)
            {
                let why = shown(&why.error["message"]);
                note(&format!(
                    "The bucket is changed, but its partitions can't move yet: {why}"
                ));
            }
            Ok(())
        }
        BucketCommand::Drop { name, consent } => {
            session.json_of(&path(name))?;
            consent.ask(
                &format!("Delete bucket '{name}' and all its records for good?"),
                session.json,
            )?;
            session.send(Intent::Change, Method::DELETE, &path(name), &[], &Value::Null)?;
            session.tell(&json!({ "dropped": name }), &format!("bucket '{name}' is dropped"));
            Ok(())
        }
    }
}

/// The path of a bucket's settings.
pub fn path(name: &str) -> String {
    format!("/v1/buckets/{}", percent::encode(name.as_bytes()))
}

fn ask_about_fewer_copies(settings: &Settings, session: &mut Session) -> Result<(), Failure> {
    let by_dc = settings.placement.as_ref().and_then(Value::as_object);
    let sum = by_dc.map(|by_dc| by_dc.values().filter_map(Value::as_u64).sum());
    let now = session.json_of(&path(&settings.name))?["n"].as_u64().unwrap_or(0);
    match sum.or(settings.n.map(u64::from)) {
        Some(n) if (1..now).contains(&n) => settings
            .consent
            .ask(&format!("Keep {n} of the {now} copies of each record?"), session.json),
        Some(_) | None => Ok(()),
    }
}

fn put(settings: &Settings, condition: &str, session: &mut Session) -> Result<(), Failure> {
    let (target, headers) = (path(&settings.name), [(condition, "*")]);
    let bucket = session.send(Intent::Change, Method::PUT, &target, &headers, &json!(settings))?;
    show(&bucket, session);
    let [has, wants] = ["n", "n_wanted"].map(|field| &bucket[field]);
    if !session.json && has != wants {
        print_line(&format!(
            "Copies of each record: {has} now, {wants} once there are enough nodes and the partitions have moved."
        ));
    }
    Ok(())
}

fn show(bucket: &Value, session: &Session) {
    let fields = bucket.as_object().into_iter().flatten();
    let lines = Vec::from_iter(fields.map(|(field, _)| format!("{field:16} {}", setting(bucket, field))));
    session.tell(bucket, &lines.join("\n"));
}

/// A consistent bucket has no conflicts, whatever its field says.
fn setting(bucket: &Value, field: &str) -> String {
    let applies = field != "conflict" || bucket["mode"] != "consistent";
    shown(if applies { &bucket[field] } else { &Value::Null })
}

/// A JSON value for a table: texts on one line and without quotes, nothing as `-`.
pub fn shown(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => one_line(text),
        other => one_line(other.to_string()),
    }
}
