//! Scheduled backups by the `--backup-` flags: their settings, the files that those name, and their folder. Unlike
//! other flags, these also change a configuration that is there.

mod files;
mod folder;
mod section;

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use toml::{Table, Value};
use torc_host::config::{BackupConfig, Layers, home};

use super::account::Account;
use super::layout::Layout;
use files::Files;
use folder::Folder;

const EVERY_HOURS: u32 = 6;

#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct BackupArgs {
    /// Make scheduled backups to a folder that all nodes share, or to s3://BUCKET/PREFIX. The --backup- flags also
    /// change a machine that is set up, and restart its node if `torc cluster may-stop` agrees or it is alone
    #[arg(long, value_name = "TARGET")]
    backup_to: Option<String>,

    /// Encrypt backups with the key in this file, the same at all nodes; it is made if it is missing, and copied to
    /// /etc/torc/backup.key
    #[arg(long, value_name = "FILE", value_parser = home::parser())]
    backup_key_file: Option<PathBuf>,

    /// Begin a backup this often [default: 6]
    #[arg(long, value_name = "HOURS")]
    backup_every_hours: Option<u32>,

    /// Delete backups that are older; 0 deletes nothing [default: as it is, at first 0]
    #[arg(long, value_name = "DAYS")]
    backup_keep_days: Option<u32>,

    /// The URL of an S3 server other than AWS's
    #[arg(long, value_name = "URL")]
    backup_endpoint: Option<String>,

    /// The region of the S3 bucket [default: us-east-1]
    #[arg(long, value_name = "REGION")]
    backup_region: Option<String>,

    /// With `role`, S3's credentials are those of the machine
    #[arg(long, value_name = "SOURCE", value_parser = ["file", "role"])]
    backup_credentials: Option<String>,

    /// A file with `aws_access_key_id` and `aws_secret_access_key`; it is copied to /etc/torc/s3
    #[arg(long, value_name = "FILE", value_parser = home::parser())]
    backup_credentials_file: Option<PathBuf>,

    /// The certificate of the S3 server's private CA; it is copied to /etc/torc/s3-ca.pem
    #[arg(long, value_name = "FILE", value_parser = home::parser())]
    backup_ca_file: Option<PathBuf>,
}

/// What backups need besides their settings.
#[derive(Debug)]
pub(crate) struct Backups {
    files: Files,
    folder: Option<Folder>,
}

impl Backups {
    /// Applies the `--backup-` flags to the text of a configuration; `None` if none is given. It changes no file.
    ///
    /// # Errors
    /// A flag or a file that it names can't be used.
    pub(crate) fn plan(args: &BackupArgs, layout: &Layout, text: &mut String) -> anyhow::Result<Option<Self>> {
        // The caller reports a text that is no TOML.
        if *args == BackupArgs::default() || text.parse::<Table>().is_err() {
            return Ok(None);
        }
        let held = settings_in(text);
        let mut wanted = Table::new();
        let mut folder = None;
        if let Some(to) = &args.backup_to {
            ensure!(!to.is_empty(), "--backup-to needs a folder, or s3://BUCKET/PREFIX");
            folder = (!to.contains("://")).then(|| Folder::plan(to, layout)).transpose()?;
            let to = folder.as_ref().map_or(to.clone(), |it| it.path.display().to_string());
            wanted.insert("to".into(), to.into());
        }
        let to = wanted.get("to").or(held.get("to")).and_then(Value::as_str);
        let is_s3 = to.context("backups have no target; give --backup-to")?.contains("://");
        args.lay_over(&held, is_s3, &mut wanted)?;
        let files = Files::plan(args, &held, layout, &mut wanted)?;
        let is_role = wanted.get("credentials").and_then(Value::as_str) == Some("role");
        *text = section::edit(text, &wanted, is_role.then_some("credentials_file"))?;
        Ok(Some(Self { files, folder }))
    }

    /// The folder that --backup-to names.
    pub(crate) fn folder(&self) -> Option<&Path> {
        self.folder.as_ref().map(|folder| &*folder.path)
    }

    /// # Errors
    /// The folder or a file can't be created, or given to the account.
    pub(crate) fn write(
        &self,
        account: Option<Account>,
        made: &mut Vec<String>,
        changed: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        if let Some(folder) = &self.folder {
            folder.make(account, made)?;
        }
        self.files.write(account, made, changed)
    }

    /// Where backups go and when, and what the operator must know of the key.
    pub(crate) fn summary(&self, config: &BackupConfig) -> String {
        let when = match config.every_hours {
            0 => "on request".into(),
            1 => "every hour".into(),
            hours => format!("every {hours} hours"),
        };
        let kept = match config.keep_days {
            0 => "none is ever deleted".into(),
            1 => "are kept for a day".into(),
            days => format!("are kept for {days} days"),
        };
        let key = self.files.tell_key(config);
        format!(
            "Backups go to {} {when}, and {kept}. Give all nodes the same.\n{key}",
            config.to
        )
    }
}

impl BackupArgs {
    /// Adds the settings that name no file.
    fn lay_over(&self, held: &Table, is_s3: bool, wanted: &mut Table) -> anyhow::Result<()> {
        let file_credentials = self.backup_credentials_file.as_ref().map(|_| "file".to_owned());
        let credentials = self.backup_credentials.clone().or(file_credentials.clone());
        ensure!(
            file_credentials.is_none() || credentials == file_credentials,
            "give either --backup-credentials-file, or --backup-credentials role"
        );
        let has_credentials = held.contains_key("credentials_file") || held.contains_key("credentials");
        ensure!(
            !is_s3 || has_credentials || credentials.is_some(),
            "S3 needs --backup-credentials-file FILE, or --backup-credentials role"
        );
        let texts = [
            ("endpoint", &self.backup_endpoint),
            ("region", &self.backup_region),
            ("credentials", &credentials),
        ];
        ensure!(
            is_s3 || (texts.iter().all(|(_, text)| text.is_none()) && self.backup_ca_file.is_none()),
            "the target is a folder, which has no endpoint, region, credentials or CA; for S3, write s3://BUCKET/PREFIX"
        );
        for (name, text) in texts {
            wanted.extend(text.clone().map(|text| (name.to_owned(), text.into())));
        }
        let is_unsaid = |name| self.backup_to.is_some() && !held.contains_key(name);
        let every_hours = self
            .backup_every_hours
            .or(is_unsaid("every_hours").then_some(EVERY_HOURS));
        // There is no default for deleting: this machine may join a cluster that keeps all its backups.
        for (name, number) in [("every_hours", every_hours), ("keep_days", self.backup_keep_days)] {
            wanted.extend(number.map(|number| (name.to_owned(), number.into())));
        }
        Ok(())
    }
}

/// The text of another node's configuration, with the `[backup]` of the first one's.
///
/// # Errors
/// It has that section in a form that can't be changed.
pub(crate) fn copy_settings(first: &str, other: &str) -> anyhow::Result<String> {
    let mut wanted = settings_in(first);
    // The flags set nothing else.
    wanted.retain(|_, value| value.is_str() || value.is_integer());
    let unwanted = Some("credentials_file").filter(|name| !wanted.contains_key(*name));
    section::edit(other, &wanted, unwanted)
}

/// The legal values of `[backup]` in a configuration.
fn settings_in(text: &str) -> Table {
    let mut layers = Layers::default();
    layers.file("", text);
    match layers.table.remove("backup") {
        Some(Value::Table(settings)) => settings,
        _ => Table::new(),
    }
}
