//! The manifest of a backup, which here is a directory that `torc export --all` has written: each bucket's settings,
//! the buckets of the Redis databases, and the list of the backup's files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use torc_core::cluster::has_upgrade_marker_form;
use torc_core::model::bucket::Bucket;
use torc_frontends::http::api::Databases;

use super::output::Output;
use super::proof::Sum;
use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::input::gzip;
use crate::input::json::Bounds;
use crate::input::text::Text;
use crate::session::Session;
use crate::terminal::shown;

/// The manifest's file name in a backup.
pub(crate) const FILE: &str = "settings.json";
/// Far more than the settings of as many buckets and tables as a cluster may have.
pub(crate) const BOUNDS: Bounds = Bounds {
    bytes: 16 << 20,
    values: 1 << 19,
    objects: 1 << 17,
    string_bytes: 64 << 10,
};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// As `/v1/buckets` shows them. They are kept whole, because any release may have written them.
    buckets: Vec<Value>,
    /// The bucket of each Redis database, by its number; empty if the exporting user lacks the grant `monitor`.
    databases: Databases,
    /// The names of DynamoDB's tables, by the stems of their files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tables: BTreeMap<String, String>,
    /// The quota of all tables together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables_requests_max: Option<u64>,
    /// The cluster may have DynamoDB tables that the user may see. Only the leader of the bucket that holds all tables
    /// knows for sure.
    #[serde(skip)]
    pub may_have_tables: bool,
    /// What the export has written, by bucket. Releases before 0.3.0 wrote no such list.
    pub files: Option<BTreeMap<String, Sum>>,
    /// Buckets that the cluster did not have, whose files were in the directory before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_over: Vec<String>,
}

impl Settings {
    /// The settings that the cluster has now.
    pub(crate) fn of_cluster(session: &mut Session) -> Result<Self, Failure> {
        let listed = session.json_of("/v1/buckets")?;
        let may_have_tables = !listed["tables"].is_null() || !listed["tables_error"].is_null();
        let databases = session
            .cluster_if_granted()?
            .map(|cluster| cluster.databases)
            .unwrap_or_default();
        serde_json::from_value(json!({ "buckets": listed["buckets"], "databases": databases }))
            .map(|settings| Self {
                may_have_tables,
                ..settings
            })
            .map_err(|error| Failure::local("bad_answer", format!("the node's buckets or databases: {error}")))
    }

    /// Reads a backup's settings. A directory that somebody has put together by hand may have none.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, Failure> {
        let file = gzip::found(dir.join(FILE));
        let text = File::open(&file).and_then(|file| BOUNDS.read(Text::new(gzip::unpacked(file), None)));
        let parsed = text.and_then(|text| Ok(serde_json::from_str(&text)?));
        match parsed {
            Ok(settings) => Ok(Some(settings)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => {
                let file = file.display();
                let text = format!(
                    "cannot read {file}: {error}; to import without it, move it away, create the buckets yourself, and \
                     give --partial"
                );
                Err(Failure::local("unreadable", text))
            }
        }
    }

    /// Writes the settings into a backup.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        let mut output = Output::create(&dir.join(FILE))?;
        output.write(format!("{}\n", serde_json::to_string_pretty(self)?).as_bytes())?;
        output.finish()
    }

    pub(crate) fn is_etcd(&self, name: &str) -> bool {
        self.bucket(name).is_some_and(|bucket| bucket["api"] == "etcd")
    }

    pub(crate) fn has_databases(&self) -> bool {
        !self.databases.is_empty()
    }

    /// The names of the buckets, and the stems of the tables' files.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.buckets
            .iter()
            .map(|bucket| shown(&bucket["name"]))
            .chain(self.tables.keys().cloned())
    }

    fn bucket(&self, name: &str) -> Option<&Value> {
        self.buckets.iter().find(|bucket| bucket["name"] == name)
    }

    /// `siblings`, `lww`, `merge` or `consistent`, which decides what records fit. `None` if there is no such bucket.
    pub(crate) fn kind_of(&self, name: &str) -> Option<String> {
        let bucket = self.bucket(name)?;
        let field = if bucket["mode"] == "consistent" {
            "mode"
        } else {
            "conflict"
        };
        Some(shown(&bucket[field]))
    }

    /// True for the empty bucket that records the hold on an upgrade, which older nodes export like any other.
    pub(super) fn is_upgrade_marker(&self, name: &str) -> bool {
        let limit = self.bucket(name).and_then(|bucket| bucket["value_bytes_max"].as_u64());
        limit.is_some_and(|limit| has_upgrade_marker_form(name, limit))
    }

    /// Creates a bucket as it is described here, except that it takes writes.
    pub(crate) fn create(&self, name: &str, session: &mut Session) -> Result<(), Failure> {
        let mut bucket = self.bucket(name).cloned().unwrap_or_default();
        if let Some(fields) = bucket.as_object_mut() {
            fields.remove("read_only");
        }
        let headers = [("if-none-match", "*")];
        let made = session.send(Intent::Change, Method::PUT, &bucket_path(name), &headers, &bucket);
        made.map(drop).map_err(|mut failure| {
            let why = shown(&failure.error["message"]);
            let text = format!(
                "no record was imported, because bucket '{name}' can't be created as it was: {why}; \
                create it yourself, and import again"
            );
            failure.error["message"] = text.into();
            failure
        })
    }

    /// The Redis databases that have another bucket here than in `other`, each with the bucket that it has here.
    pub(crate) fn databases_unlike(&self, other: &Self) -> impl Iterator<Item = (&u8, &String)> {
        // Invalid names are left out, because an operator will paste the name into a shell.
        let all = self.databases.iter().filter(|(_, bucket)| Bucket::is_name(bucket));
        all.filter(|(number, bucket)| other.has_databases() && other.databases.get(number) != Some(bucket))
    }
}
