//! What an operator asks to be restored.

use torc_core::access::TABLE_PREFIX;
use torc_core::cluster::has_upgrade_marker_form;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, TABLES_BUCKET};

use crate::error::{Error, Result};
use crate::format::manifest::{Manifest, SavedBucket};

#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The backup to restore: an ID, `CLUSTER_ID/ID`, or `latest`.
    pub backup: String,
    /// What to restore: a bucket, `ddb.NAME` for one table, or `ddb.` for all tables; `None` for everything.
    pub bucket: Option<String>,
    /// `--as`: the name that the restored bucket or table gets.
    pub new_name: Option<String>,
    /// `--replace`: existing buckets and tables of the same names are dropped.
    pub replaces: bool,
    /// `--users`: the backup's users that the cluster lacks are added.
    pub adds_users: bool,
    /// `--unencrypted`: an unencrypted backup is accepted although the nodes have a key.
    pub takes_plain: bool,
    /// `--until`: the moment as of which consistent buckets and tables are restored.
    pub until_ms: Option<u64>,
    /// A replication to use instead of the saved one.
    pub wanted: Option<Wanted>,
    pub bytes_per_second: u64,
}

impl Request {
    /// The command line that makes the same request for the backup `id`.
    pub(super) fn command(&self, id: &str) -> String {
        let mut words = vec![format!("torc restore {id}")];
        words.push((self.bucket.as_ref()).map_or("--all".into(), |name| format!("--bucket {name:.300}")));
        words.extend(self.new_name.iter().map(|name| format!("--as {name:.300}")));
        let flags = [
            (self.replaces, "--replace"),
            (self.adds_users, "--users"),
            (self.takes_plain, "--unencrypted"),
        ];
        words.extend(
            flags
                .into_iter()
                .filter(|(is_given, _)| *is_given)
                .map(|(_, flag)| flag.into()),
        );
        words.extend(self.wanted.iter().map(|wanted| match wanted {
            Wanted::Copies(copies) => format!("--n {copies}"),
            Wanted::ByDc(by_dc) => {
                let parts = Vec::from_iter(by_dc.iter().map(|(dc, copies)| format!("{dc:.300}={copies}")));
                format!("--placement {}", parts.join(","))
            }
        }));
        if self.bytes_per_second > 0 {
            words.push(format!("--rate {}", self.bytes_per_second));
        }
        words.join(" ")
    }

    /// The command line that adds the users of the backup `id`, and restores nothing else.
    pub(super) fn users_command(&self, id: &str) -> String {
        let plain = if self.takes_plain { " --unencrypted" } else { "" };
        format!("torc restore {id} --users{plain}")
    }
}

/// True for the empty bucket that records the hold on an upgrade, which older nodes back up like any other.
fn is_upgrade_marker(saved: &SavedBucket) -> bool {
    let settings = Bucket::from_saved(&saved.settings.0);
    settings.is_some_and(|(bucket, _)| has_upgrade_marker_form(&saved.name, u64::from(bucket.value_bytes_max)))
}

/// The buckets of a backup that the request names. A table is read from the one bucket that holds all tables.
pub(super) fn selected<'a>(manifest: &'a Manifest, request: &Request) -> Result<Vec<&'a SavedBucket>> {
    let Some(name) = &request.bucket else {
        let all = manifest.buckets.iter();
        return Ok(all.filter(|saved| !is_upgrade_marker(saved)).collect());
    };
    let own = if name.starts_with(TABLE_PREFIX) {
        TABLES_BUCKET
    } else {
        name
    };
    let found = manifest.buckets.iter().find(|bucket| bucket.name == own);
    let is_there = |bucket: &&SavedBucket| match (name.strip_prefix(TABLE_PREFIX), bucket.content.group()) {
        // With `--until` an unlisted table is not refused, since it may have existed at that moment.
        (Some(table), Some(group)) if !table.is_empty() && request.until_ms.is_none() => {
            group.tables.iter().any(|known| known == table)
        }
        _ => true,
    };
    found.filter(is_there).map(|bucket| vec![bucket]).ok_or_else(|| {
        let id = manifest.id();
        let why = manifest.missing.get(own).map(|why| format!(" ({why})"));
        let why = why.unwrap_or_default();
        Error::Refused(format!(
            "the backup {id} lacks '{name:.300}'{why}; `torc backup list --json` shows what each has"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An operator pastes this command. Without these flags it would restore with the backup's replication, unpaced.
    #[test]
    fn the_advised_command_keeps_the_replication_and_the_rate() {
        let command = |wanted, bytes_per_second| {
            let request = Request {
                wanted,
                bytes_per_second,
                ..Request::default()
            };
            request.command("7")
        };
        let by_dc = Wanted::ByDc([("east".into(), 2), ("west".into(), 1)].into());
        assert_eq!(command(None, 0), "torc restore 7 --all");
        assert_eq!(command(Some(Wanted::Copies(5)), 0), "torc restore 7 --all --n 5");
        assert_eq!(
            command(Some(by_dc), 4_096),
            "torc restore 7 --all --placement east=2,west=1 --rate 4096"
        );
    }
}
