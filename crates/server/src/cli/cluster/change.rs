//! Membership changes: shows the plan, asks for confirmation, and starts the change.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use comfy_table::{Table, TableStyle};
use http::Method;
use indicatif::{HumanBytes, HumanDuration};
use serde_json::{Value, json};

use super::{items, number, security};
use crate::cli::bucket::{pair, shown};
use crate::cli::consent::Consent;
use crate::cli::failure::{Failure, Intent};
use crate::cli::terminal::note;
use crate::cli::{Session, print_line};

const CHANGES: &str = "/v1/cluster/changes";
const RESCUE: &str = "/v1/cluster/rescue";

/// Several changes under one plan.
#[derive(Debug, Args)]
pub struct ChangeArgs {
    /// Running nodes that hand over their data and go
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    leave: Vec<String>,
    /// Lost nodes that are removed for good
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    remove: Vec<String>,
    /// New capacities
    #[arg(long, value_name = "NAME=CAPACITY,...", value_delimiter = ',', value_parser = pair)]
    capacity: Vec<(String, u32)>,
    /// Move nothing until the cluster has this many nodes, for five minutes at most
    #[arg(long, value_name = "N")]
    expect_nodes: Option<u32>,
}

impl ChangeArgs {
    pub(super) fn body(&self) -> Value {
        json!({
            "leave": self.leave,
            "remove": self.remove,
            "capacity": BTreeMap::from_iter(self.capacity.clone()),
            "expect_nodes": self.expect_nodes.unwrap_or(0),
        })
    }
}

fn plan_of(change_request: &Value, session: &mut Session) -> Result<Value, Failure> {
    session.send(Intent::Read, Method::POST, "/v1/cluster/plan", &[], change_request)
}

/// Shows what a change request would move, with all that is left to move anyway.
pub fn plan(change_request: &Value, session: &mut Session) -> Result<(), Failure> {
    let plan = plan_of(change_request, session)?;
    session.tell(&plan, &plan_text(&plan));
    Ok(())
}

pub(super) fn begin(mut change_request: Value, consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    if !consent.yes {
        let plan = plan_of(&change_request, session)?;
        session.tell(&plan, &plan_text(&plan));
        consent.ask("Begin?", session.json)?;
        // The confirmation holds for this plan only.
        change_request["removes"] = plan["removes"].clone();
        if change_request["epoch"].is_null() {
            change_request["epoch"] = plan["epoch"].clone();
        }
    }
    let plan = session.send(Intent::Change, Method::POST, CHANGES, &[], &change_request)?;
    if consent.yes && !session.json {
        print_line(&plan_text(&plan));
    }
    session.tell(
        &plan,
        "The change has begun. `torc cluster status` shows how far it is.",
    );
    if items(&plan["removes"]).next().is_some() && !session.json && security::is_secured(session) {
        print_line(security::AFTER_REMOVAL);
    }
    Ok(())
}

fn plan_text(plan: &Value) -> String {
    let mut lines = vec![match number(&plan["copies"]) {
        0 => format!("Plan at epoch {}: nothing is copied.", plan["epoch"]),
        copies => format!(
            "Plan at epoch {}: {copies} copies of partitions move, about {}. That takes {} if each node copies {}/s.",
            plan["epoch"],
            HumanBytes(number(&plan["bytes"])),
            HumanDuration(Duration::from_secs(number(&plan["seconds"]))),
            HumanBytes(number(&plan["bytes_per_second"])),
        ),
    }];
    let mut table = Table::new();
    table
        .load_style(TableStyle::new())
        .set_header(["node", "holds", "takes", "gives"]);
    for node in items(&plan["nodes"]).filter(|node| node["to_take"] != 0 || node["to_give"] != 0) {
        table.add_row(["name", "holds", "to_take", "to_give"].map(|field| shown(&node[field])));
    }
    if !table.is_empty() {
        lines.push(table.trim_fmt());
    }
    lines.extend(items(&plan["warnings"]).map(shown));
    lines.join("\n")
}

pub(super) fn abort(consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    if session.json_of("/v1/cluster")?["state"] == "settled" {
        session.tell(&json!({ "aborted": false }), "No change is under way.");
        return Ok(());
    }
    consent.ask(
        "Unfinished copies are thrown away, and nodes that were leaving stay. Abort?",
        session.json,
    )?;
    session.send(Intent::Change, Method::DELETE, CHANGES, &[], &Value::Null)?;
    let text = "The change is aborted. Partitions that have moved stay where they are until `torc cluster apply`.";
    session.tell(&json!({ "aborted": true }), text);
    Ok(())
}

pub(super) fn set_database(number: u8, bucket: &str, session: &mut Session) -> Result<(), Failure> {
    let body = json!({ number.to_string(): bucket });
    session.send(Intent::Change, Method::POST, "/v1/cluster/databases", &[], &body)?;
    let text = format!("Database {number} is bucket '{bucket}', also for connections that are open.");
    session.tell(&body, &text);
    // The change is made, whether or not the node answers once more.
    let cluster = session.json_of("/v1/cluster").unwrap_or_default();
    if let Some(warning) = shared_buckets(&cluster, number) {
        note(&format!("warning: {warning}"));
    }
    Ok(())
}

/// A warning if, according to `/v1/cluster`, a database shares its bucket with others.
pub fn shared_buckets(cluster: &Value, number: u8) -> Option<String> {
    let (databases, own) = (cluster["databases"].as_object()?, number.to_string());
    let bucket = databases.get(&own)?;
    let others = databases
        .iter()
        .filter(|(other, name)| **other != own && *name == bucket);
    let others: Vec<String> = others.map(|(other, _)| format!("database {other}")).collect();
    (!others.is_empty()).then(|| {
        format!(
            "database {number} and {} are now one bucket: they share their keys, and FLUSHDB in one of them, such as \
             the clearing of a cache, empties all; to keep them apart, run `torc bucket create app --mode consistent` \
             and `torc cluster set-database {number} app`",
            others.join(" and ")
        )
    })
}

pub(super) fn rescue(consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    let plan = session.json_of(RESCUE)?;
    if !session.json {
        items(&plan["warnings"]).for_each(|warning| print_line(&shown(warning)));
        if security::is_secured(session) {
            print_line(security::BEFORE_RESCUE);
        }
    }
    consent.ask("This can't be undone. Rescue?", session.json)?;
    let done = session.send(
        Intent::Change,
        Method::POST,
        RESCUE,
        &[],
        &json!({ "remove": plan["remove"], "buckets": plan["buckets"] }),
    )?;
    let news = items(&done["warnings"]).filter(|warning| !items(&plan["warnings"]).any(|known| known == *warning));
    let mut lines = Vec::from_iter(news.map(shown));
    lines.push(
        "The rescue has ended; `torc cluster status` shows what serves. Start new nodes with --join in place of \
        the lost ones."
            .into(),
    );
    session.tell(&done, &lines.join("\n"));
    // A bucket that was left out may have found a leader by itself.
    for bucket in items(&plan["buckets"]).filter(|bucket| !items(&done["buckets"]).any(|rescued| rescued == *bucket)) {
        let bucket = shown(bucket);
        if session
            .group_of(&bucket)?
            .is_some_and(|group| group["state"] == "stopped")
        {
            let text =
                format!("bucket '{bucket}' is still stopped; fix what the warning names, and run the rescue again");
            return Err(Failure::local("change_refused", text));
        }
    }
    Ok(())
}
