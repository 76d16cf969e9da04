//! `torc backup`: begins, follows, lists and verifies backups. The nodes do the work.

mod following;
mod keys;
mod local;
pub(crate) mod restore;

use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, Subcommand};
use comfy_table::{Table, TableStyle};
use http::Method;
use indicatif::HumanBytes;
use serde::Serialize;
use serde_json::{Value, json};
use torc_frontends::http::api::{BackupJob, BackupStatus, BackupView, BackupsView, NewBackup, Verification};
use torc_host::config::{ByteSize, home};
use torc_host::escaping::one_line;

use crate::failure::{Failure, Intent};
use crate::session::findings::Findings;
use crate::session::members::Members;
use crate::session::{Session, json_in, typed};

const STATUS: &str = "/v1/backup";

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up all buckets and tables to the nodes' `backup.to`
    Now {
        /// Build on no earlier backup
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        pace: Pace,
    },
    /// Show the last good backup, and the job that runs
    Status {
        /// Follow the job until it ends, and fail if it does
        #[arg(long)]
        wait: bool,
    },
    /// Call off the backup, verification or restore that runs
    Cancel,
    /// List the backups at the target
    List {
        /// Ask no cluster: read the target of this configuration file
        #[arg(long, value_name = "FILE", value_parser = home::parser())]
        config: Option<PathBuf>,
    },
    /// Read, decrypt and decode every file that a backup needs
    Verify {
        /// Its ID
        #[arg(default_value = "latest")]
        id: String,
        /// Ask no cluster: read the target of this configuration file
        #[arg(long, value_name = "FILE", value_parser = home::parser(), conflicts_with = "no_wait")]
        config: Option<PathBuf>,
        /// Take a backup that is not encrypted, though `backup.key_file` is set
        #[arg(long)]
        unencrypted: bool,
        #[command(flatten)]
        pace: Pace,
    },
    /// Write a new key for `backup.key_file` into a file that only you can read
    Key {
        /// The file; it is never overwritten
        #[arg(value_parser = home::parser())]
        file: PathBuf,
    },
}

#[derive(Debug, Args)]
pub struct Pace {
    /// Most bytes a second at each node, such as 100MiB; 0 for no limit [default: `backup.bytes_per_second`, and no
    /// limit for a restore]
    #[arg(long, value_name = "SIZE", value_parser = ByteSize::parse)]
    rate: Option<ByteSize>,
    /// Return once the job has begun
    #[arg(long)]
    no_wait: bool,
}

pub(crate) fn run(command: BackupCommand, session: &mut Session) -> Result<(), Failure> {
    match command {
        BackupCommand::Now { full, pace } => {
            let bytes_per_second = pace.bytes_per_second();
            pace.run(session, STATUS, &NewBackup { full, bytes_per_second }, &[])
        }
        BackupCommand::Status { wait } => status(session, wait),
        BackupCommand::Cancel => {
            let answer = session.send(Intent::Change, Method::DELETE, STATUS, &[], &Value::Null)?;
            session.tell(&answer, &following::words(&typed(&answer)?));
            Ok(())
        }
        BackupCommand::List { config } => {
            let answer = match config {
                Some(file) => json!(local::list(&file)?),
                None => session.json_of("/v1/backup/list")?,
            };
            session.tell(&answer, &table(&typed(&answer)?));
            Ok(())
        }
        BackupCommand::Verify {
            id,
            config,
            unencrypted,
            pace,
        } => {
            let request = Verification {
                backup: Some(id),
                unencrypted,
                bytes_per_second: pace.bytes_per_second(),
            };
            match config {
                Some(file) => local::verify(&file, &request, session),
                None => pace.run(session, "/v1/backup/verify", &request, &[]),
            }
        }
        BackupCommand::Key { file } => local::new_key(&file, session),
    }
}

impl Pace {
    fn bytes_per_second(&self) -> Option<u64> {
        self.rate.map(|rate| rate.0)
    }

    /// Begins a job (a backup, verification or restore) by a POST to the path `target`. Unless `--no-wait` is given,
    /// shows its progress until it ends. `notes` go into the JSON output.
    fn run(
        &self,
        session: &mut Session,
        target: &str,
        request: &impl Serialize,
        notes: &[String],
    ) -> Result<(), Failure> {
        let answer = begin(session, target, request)?;
        let job: BackupJob = typed(&answer)?;
        if self.no_wait {
            let words = format!(
                "The {} {} has begun: `torc backup status --wait` follows it.",
                job.kind, job.backup
            );
            session.tell(&following::with_notes(answer, notes), &one_line(words));
            return Ok(());
        }
        following::to_end(session, job.number, notes)
    }
}

/// Begins a job, and returns it.
fn begin(session: &mut Session, target: &str, request: &impl Serialize) -> Result<Value, Failure> {
    let body = Bytes::from(json!(request).to_string());
    let answer = session.call(Intent::Change, Method::POST, target, &[], body, &[202])?;
    json_in(&answer, target)
}

fn status(session: &mut Session, waits: bool) -> Result<(), Failure> {
    let mut answer = session.json_of(STATUS)?;
    let status: BackupStatus = typed(&answer)?;
    if let Some(job) = status.jobs.first()
        && waits
    {
        return following::to_end(session, job.number, &[]);
    }
    let or_else = |number: u64, words: String, other: &str| if number > 0 { words } else { other.into() };
    let mut lines = vec![match &status.target {
        Some(target) => format!(
            "Backups go to {target}, {}, {}; {}.",
            if status.encrypted { "encrypted" } else { "not encrypted" },
            or_else(
                status.every_hours,
                format!("every {} h", status.every_hours),
                "on request"
            ),
            or_else(
                status.keep_days,
                format!("they are kept for {} days", status.keep_days),
                "none is deleted"
            ),
        ),
        None => "This node has no target for backups: set `backup.to`.".into(),
    }];
    lines.push(match status.last_good.zip(status.last_good_at) {
        Some((id, at)) => format!("The last good backup is {id}, begun at {at}."),
        None => "This cluster has made no good backup yet.".into(),
    });
    let of_cluster = session
        .cluster()
        .map(|cluster| Findings::of_cluster(&cluster, &Members::of(session)));
    let mut findings = of_cluster.unwrap_or_default();
    findings.0.retain(|it| it.finding.name.starts_with("backup_"));
    let jobs = status.jobs.iter().map(following::words);
    let lines = Vec::from_iter(lines.iter().map(one_line).chain(jobs));
    answer["findings"] = json!(findings);
    session.tell(&answer, &lines.join("\n"));
    if !session.json {
        findings.print_below();
    }
    Ok(())
}

fn table(all: &BackupsView) -> String {
    if all.backups.is_empty() {
        return "The target has no backup.".into();
    }
    let mut table = Table::new();
    table
        .load_style(TableStyle::new())
        .set_header(["id", "cluster", "kind", "size", "encrypted", "state"]);
    for backup in &all.backups {
        table.add_row(row(backup).map(one_line));
    }
    table.trim_fmt()
}

fn row(backup: &BackupView) -> [String; 6] {
    let id = backup.id.clone();
    let cluster = if backup.own { "this one" } else { &backup.cluster_id };
    let Some(content) = &backup.content else {
        return [
            id,
            cluster.into(),
            "-".into(),
            "-".into(),
            "-".into(),
            backup.error.clone().unwrap_or_default(),
        ];
    };
    let gap = |name: &String| {
        if content.buckets.contains(name) {
            format!("lost keys of {name}")
        } else {
            name.clone()
        }
    };
    let state = match Vec::from_iter(content.missing.keys().map(gap)) {
        missing if !missing.is_empty() => format!("partial: lacks {}", missing.join(", ")),
        _ if backup.verified && !content.partial.is_empty() => {
            format!("partial: has {} of one data centre", content.partial.join(", "))
        }
        _ if backup.verified => "verified".into(),
        _ => backup.error.clone().unwrap_or("not verified".into()),
    };
    [
        id,
        format!("{} ({cluster})", content.cluster),
        if content.base.is_some() { "incremental" } else { "full" }.into(),
        HumanBytes(content.bytes).to_string(),
        if content.encrypted { "yes" } else { "no" }.into(),
        state,
    ]
}
