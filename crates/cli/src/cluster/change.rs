//! Membership changes: shows the plan, asks for confirmation, and starts the change. Also `torc cluster abort`,
//! `set-database`, and `rescue`, which founds Raft groups anew that have lost their majority for good.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use comfy_table::{Table, TableStyle};
use http::Method;
use indicatif::{HumanBytes, HumanDuration};
use serde_json::{Value, json};
use torc_frontends::http::api::{
    ChangeBody, ClusterState, ClusterView, Databases, GroupState, PlanView, RescueRequest, RescueView,
};
use torc_host::escaping::one_line;

use super::security;
use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::flags::values::pair;
use crate::session::members::on_machine;
use crate::session::{Session, typed};
use crate::terminal::{note, print_line};

const CHANGES: &str = "/v1/cluster/changes";
const RESCUE: &str = "/v1/cluster/rescue";

/// Several changes under one plan.
#[derive(Debug, Args)]
pub struct ChangeArgs {
    /// Running nodes that hand over their data and go
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    leave: Vec<String>,
    /// Machines whose nodes all hand over their data and go
    #[arg(long, value_name = "MACHINE,...", value_delimiter = ',')]
    machine: Vec<String>,
    /// Lost nodes that are removed for good
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    remove: Vec<String>,
    /// New capacities
    #[arg(long, value_name = "NAME=CAPACITY,...", value_delimiter = ',', value_parser = pair)]
    capacity: Vec<(String, u32)>,
    /// Move nothing until the cluster has this many nodes, for five minutes at most
    #[arg(long, value_name = "N")]
    expect_nodes: Option<u32>,
    /// Spread the buckets that have no placement over all data centres
    #[arg(long, conflicts_with_all = ["leave", "machine", "remove", "capacity", "expect_nodes"])]
    spread: bool,
}

impl ChangeArgs {
    pub(super) fn body(&self, session: &mut Session) -> Result<ChangeBody, Failure> {
        Ok(ChangeBody {
            leave: with_nodes_of(&self.machine, &self.leave, session)?,
            remove: self.remove.clone(),
            capacity: BTreeMap::from_iter(self.capacity.clone()),
            expect_nodes: self.expect_nodes.unwrap_or(0),
            spread: self.spread,
            ..ChangeBody::default()
        })
    }
}

// The nodes that leave or are removed. A doc comment would replace the help of both commands.
#[derive(Debug, Args)]
pub struct Going {
    /// The nodes; less moves if they go together
    #[arg(required_unless_present = "machine")]
    names: Vec<String>,
    /// All nodes of these machines
    #[arg(long, value_name = "MACHINE,...", value_delimiter = ',')]
    machine: Vec<String>,
}

impl Going {
    pub(super) fn names(&self, session: &mut Session) -> Result<Vec<String>, Failure> {
        with_nodes_of(&self.machine, &self.names, session)
    }
}

/// Returns `names`, followed by the names of all other nodes on `machines`.
fn with_nodes_of(machines: &[String], names: &[String], session: &mut Session) -> Result<Vec<String>, Failure> {
    let mut names = names.to_vec();
    for machine in machines {
        for node in on_machine(&session.cluster()?, machine.trim())? {
            if !names.contains(&node.name) {
                names.push(node.name.clone());
            }
        }
    }
    Ok(names)
}

/// Shows which partitions a change request would move, including moves that are pending without it.
pub(crate) fn plan(change_request: &ChangeBody, session: &mut Session) -> Result<PlanView, Failure> {
    let answer = session.send(
        Intent::Read,
        Method::POST,
        "/v1/cluster/plan",
        &[],
        &json!(change_request),
    )?;
    let plan = typed(&answer)?;
    session.tell(&answer, &plan_text(&plan));
    Ok(plan)
}

pub(super) fn begin(mut change_request: ChangeBody, consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    if !consent.yes {
        let plan = plan(&change_request, session)?;
        consent.ask("Begin?", session.json)?;
        // The confirmation holds for this plan only.
        change_request.removes = Some(plan.removes);
        change_request.epoch.get_or_insert(plan.epoch);
    }
    let answer = session.send(Intent::Change, Method::POST, CHANGES, &[], &json!(change_request))?;
    let plan: PlanView = typed(&answer)?;
    if consent.yes && !session.json {
        print_line(&plan_text(&plan));
    }
    session.tell(
        &answer,
        "The change has begun. `torc cluster status` shows how far it is.",
    );
    if !plan.removes.is_empty() && !session.json && security::is_secured(session) {
        print_line(security::AFTER_REMOVAL);
    }
    Ok(())
}

fn plan_text(plan: &PlanView) -> String {
    let mut lines = vec![match plan.copies {
        0 => format!("Plan at epoch {}: nothing is copied.", plan.epoch),
        copies => format!(
            "Plan at epoch {}: {copies} copies of partitions move, about {}. That takes {} if each node copies {}/s.",
            plan.epoch,
            HumanBytes(plan.bytes),
            HumanDuration(Duration::from_secs(plan.seconds)),
            HumanBytes(plan.bytes_per_second),
        ),
    }];
    let mut table = Table::new();
    table
        .load_style(TableStyle::new())
        .set_header(["node", "holds", "takes", "gives"]);
    for node in plan.nodes.iter().filter(|node| node.to_take != 0 || node.to_give != 0) {
        let [holds, takes, gives] = [node.holds, node.to_take, node.to_give].map(|count| count.to_string());
        table.add_row([one_line(&node.name), holds, takes, gives]);
    }
    if !table.is_empty() {
        lines.push(table.trim_fmt());
    }
    lines.extend(plan.warnings.iter().map(one_line));
    lines.join("\n")
}

pub(super) fn abort(consent: &Consent, session: &mut Session) -> Result<(), Failure> {
    if session.cluster()?.state == ClusterState::Settled {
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
    let body = json!(Databases::from([(number, bucket.to_owned())]));
    session.send(Intent::Change, Method::POST, "/v1/cluster/databases", &[], &body)?;
    let text = format!("Database {number} is bucket '{bucket}', also for connections that are open.");
    session.tell(&body, &text);
    // The change is made, whether or not the node answers once more.
    if let Ok(cluster) = session.cluster()
        && let Some(warning) = shared_buckets(&cluster, number)
    {
        note(&format!("warning: {warning}"));
    }
    Ok(())
}

/// A warning if the Redis database `number` shares its bucket with other databases.
pub(crate) fn shared_buckets(cluster: &ClusterView, number: u8) -> Option<String> {
    let bucket = cluster.databases.get(&number)?;
    let others = cluster
        .databases
        .iter()
        .filter(|(other, name)| **other != number && *name == bucket);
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
    let plan: RescueView = session.read(RESCUE)?;
    if !session.json {
        plan.warnings.iter().for_each(|warning| print_line(&one_line(warning)));
        if security::is_secured(session) {
            print_line(security::BEFORE_RESCUE);
        }
    }
    consent.ask("This can't be undone. Rescue?", session.json)?;
    let agreed = RescueRequest {
        remove: plan.remove,
        buckets: plan.buckets,
    };
    let answer = session.send(Intent::Change, Method::POST, RESCUE, &[], &json!(agreed))?;
    let done: RescueView = typed(&answer)?;
    let news = done.warnings.iter().filter(|warning| !plan.warnings.contains(warning));
    let mut lines = Vec::from_iter(news.map(one_line));
    lines.push(
        "The rescue has ended; `torc cluster status` shows what serves. Start new nodes with --join in place of \
        the lost ones."
            .into(),
    );
    session.tell(&answer, &lines.join("\n"));
    // A bucket that the rescue left out may have found a leader by itself, so it is a failure only if it is still
    // stopped.
    for bucket in agreed.buckets.iter().filter(|bucket| !done.buckets.contains(bucket)) {
        if session
            .groups_of(bucket)?
            .iter()
            .any(|group| group.state == GroupState::Stopped)
        {
            let text =
                format!("bucket '{bucket}' is still stopped; fix what the warning names, and run the rescue again");
            return Err(Failure::local("change_refused", text));
        }
    }
    Ok(())
}
