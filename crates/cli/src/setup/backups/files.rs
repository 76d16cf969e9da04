//! The key, the credentials and the CA of backups. Each is checked, and copied to where the node can read it. No key
//! that is in place is ever lost, since earlier backups need it.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use toml::{Table, Value};
use torc_backup::Keys;
use torc_core::access::Secret;
use torc_host::archive;
use torc_host::config::{BackupConfig, given};
use torc_host::files::secrets;
use torc_host::tls::pem;

use super::BackupArgs;
use crate::setup::account::Account;
use crate::setup::layout::{self, Layout};
use crate::setup::secret_files::joined;
use crate::setup::unit;

const FOLDER: &str = "/etc/torc";
const KEY: &str = "/etc/torc/backup.key";
const CREDENTIALS: &str = "/etc/torc/s3";
const CA: &str = "/etc/torc/s3-ca.pem";

#[derive(Debug, Default)]
pub(crate) struct Files {
    /// The files that the node reads, each with its new content, if it gets one.
    files: Vec<(PathBuf, Option<Secret>)>,
    /// The file that the operator has named, if its key has yet to be made.
    new_key: Option<(PathBuf, Secret)>,
    key_id: Option<String>,
}

impl Files {
    /// Checks the files that the flags name, and decides where each goes. `held` are the backup settings so far. The
    /// settings that name the files are added to `wanted`.
    ///
    /// # Errors
    /// A file can't be used, or a key would be lost.
    pub(crate) fn plan(args: &BackupArgs, held: &Table, layout: &Layout, wanted: &mut Table) -> anyhow::Result<Self> {
        let mut plan = Self::default();
        let sources = [
            ("key_file", &args.backup_key_file, KEY),
            ("credentials_file", &args.backup_credentials_file, CREDENTIALS),
            ("ca_file", &args.backup_ca_file, CA),
        ];
        for (setting, source, usual) in sources {
            let configured = held.get(setting).and_then(Value::as_str).map(Path::new);
            let is_ours = |path: &Path| path.parent() == Some(&layout.path(FOLDER));
            let Some(source) = source else {
                // A configured file in /etc/torc may be readable for root alone, so it is listed, and `write` lets the
                // node's account read it.
                let kept = configured.filter(|path| is_ours(path) && path.exists());
                plan.files.extend(kept.map(|path| (path.to_owned(), None)));
                continue;
            };
            let flag = format!("--backup-{} {}", setting.replace('_', "-"), secrets::shown(source));
            ensure!(
                secrets::shown(source) == source.display().to_string(),
                "{flag}: it takes a file, not the secret itself, which others could see in the list of processes"
            );
            let source = locate(source, layout)?;
            let is_in_use = configured == Some(&source) && source.exists() && unit::can_reach(layout, &source);
            let place = match is_ours(&source) || is_in_use {
                true => source.clone(),
                false => layout.path(usual),
            };
            let content = match setting {
                "key_file" => plan.keys(&source, &place, configured),
                "ca_file" => copy(&source, &place, |path| pem::roots(secrets::read_text(path)?.expose())),
                _ => copy(&source, &place, archive::read_credentials),
            };
            wanted.insert(setting.into(), place.display().to_string().into());
            plan.files.push((place, content.context(flag)?));
        }
        Ok(plan)
    }

    /// The new content of the key file at `place`, if it needs one.
    fn keys(&mut self, source: &Path, place: &Path, configured: Option<&Path>) -> anyhow::Result<Option<Secret>> {
        let mut held = Vec::new();
        for path in [configured, Some(place)]
            .into_iter()
            .flatten()
            .filter(|path| path.exists())
        {
            held.push((
                path,
                secrets::read_keys(path).with_context(|| path.display().to_string())?,
            ));
        }
        let given = source.exists().then(|| secrets::read_keys(source)).transpose()?;
        let has_all = |keys: &[Secret], others: &[Secret]| others.iter().all(|key| keys.contains(key));
        // The given keys count, unless they are only some of those in place. Without any, a new key is drawn.
        let keys = match (given, held.first()) {
            (Some(given), Some((_, held))) if has_all(held, &given) && !has_all(&given, held) => held.clone(),
            (Some(given), _) => given,
            (None, Some((_, held))) => held.clone(),
            (None, None) => {
                let keys = vec![secrets::draw()?];
                self.new_key = Some((source.to_owned(), lines(&keys)));
                keys
            }
        };
        if let Some((path, _)) = held.iter().find(|(_, held)| !has_all(&keys, held)) {
            bail!(
                "{} has another key, which earlier backups may need; to change the key, give a file with the new one \
                 as its first line and the old ones below, or delete that file if no backup was made with it",
                path.display()
            );
        }
        let is_in_place = held.iter().any(|(path, held)| *path == place && *held == keys);
        let content = (!is_in_place).then(|| lines(&keys));
        self.key_id = Keys(keys).id();
        Ok(content)
    }

    /// # Errors
    /// A file can't be written, or given to the account.
    pub(crate) fn write(
        &self,
        account: Option<Account>,
        made: &mut Vec<String>,
        changed: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        if let Some((source, key)) = &self.new_key
            && !self.files.iter().any(|(place, _)| place == source)
        {
            layout::create(source, key.expose(), 0o600, made)?;
        }
        for (path, content) in &self.files {
            match content {
                Some(content) if path.exists() => layout::replace(path, content.expose(), changed)?,
                Some(content) => layout::create(path, content.expose(), 0o600, made)?,
                None => {}
            }
            account.map_or(Ok(()), |account| account.let_read(path))?;
        }
        Ok(())
    }

    pub(crate) fn tell_key(&self, config: &BackupConfig) -> String {
        let Some(path) = given(&config.key_file).map(Path::display) else {
            return "They are not encrypted, and so they hold no users; --backup-key-file changes that.".into();
        };
        match (&self.new_key, &self.key_id) {
            (Some((source, _)), Some(id)) => format!(
                "{} holds a new key, of id {id}. Copy it to the other nodes, for --backup-key-file, and keep a copy \
                 elsewhere: no backup opens without it.",
                source.display()
            ),
            (_, Some(id)) => format!("The key in {path} has the id {id}, which all nodes must share."),
            (_, None) => format!("They are encrypted with the key in {path}."),
        }
    }
}

/// Where the file of a flag is, or is to be made. With `--root`, this machine's /etc is left alone.
fn locate(source: &Path, layout: &Layout) -> anyhow::Result<PathBuf> {
    let source = std::path::absolute(source)?;
    let is_outside = !source.starts_with("/etc") && source.parent().is_some_and(Path::exists);
    let below_root = layout.path_once(&source);
    match is_outside || (source.exists() && !below_root.exists()) {
        true => Ok(source),
        false => Ok(below_root),
    }
}

/// The content of `source`, unless `place` has that already.
fn copy<T>(source: &Path, place: &Path, check: fn(&Path) -> anyhow::Result<T>) -> anyhow::Result<Option<Secret>> {
    check(source)?;
    let content = secrets::read_text(source)?;
    let is_in_place = secrets::read_text(place).is_ok_and(|held| held == content);
    Ok((!is_in_place).then_some(content))
}

fn lines(keys: &[Secret]) -> Secret {
    joined(keys.iter().map(|key| Secret::new([key.expose(), b"\n"].concat())))
}
