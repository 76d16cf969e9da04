//! What an import puts into one table: its files and its schema. Every item is checked before anything is imported.
//!
//! A *gap* is a sign that the export is incomplete. [`Doubts`] makes it an error, unless `--partial` is given.

use std::fs::File;
use std::path::{Path, PathBuf};

use serde_json::json;
use torc_core::access::TABLE_PREFIX;

use super::export::HASH_MARK;
use super::import::Target;
use super::items::Reader;
use super::s3;
use super::schema::{Schema, beside};
use super::trial::{Fit, Trial};
use crate::export_import::proof::Sum;
use crate::export_import::sources::Doubts;
use crate::failure::Failure;
use crate::input::rereadable::Rereadable;
use crate::input::{gzip, unreadable};
use crate::session::Session;
use crate::session::dynamodb::{named_by, refuse_index, text};
use crate::terminal::note;

pub(crate) struct Source {
    pub(super) target: Target,
    pub(super) parts: Vec<Part>,
    /// The schema that the export has.
    pub(super) schema: Option<Schema>,
    /// The table's schema in the cluster before the import.
    pub(super) existing: Option<Schema>,
    pub records: u64,
}

/// One file of items.
pub(super) struct Part {
    pub origin: String,
    content: Content,
    expected: Expected,
    /// The count and hash of its items at the check before the import.
    pub checked: Sum,
}

enum Content {
    /// A file that is open only while it is read, since an export may have thousands.
    Path(PathBuf),
    Pipe(Rereadable),
}

/// What a file should hold: the count and hash from Torc's schema file, the count from AWS's manifest, or unknown.
#[derive(Clone, Copy)]
enum Expected {
    Sum(Sum),
    Count(u64),
    Anything,
}

impl Part {
    fn of_path(path: PathBuf, expected: Expected) -> Self {
        Self {
            origin: path.display().to_string(),
            content: Content::Path(path),
            expected,
            checked: Sum::default(),
        }
    }

    fn of_input(path: Option<&Path>, expected: Expected) -> Result<Self, Failure> {
        if let Some(path) = path.filter(|path| path.is_file()) {
            return Ok(Self::of_path(path.to_owned(), expected));
        }
        let pipe = Rereadable::open(path)?;
        Ok(Self {
            origin: pipe.name.clone(),
            content: Content::Pipe(pipe),
            expected,
            checked: Sum::default(),
        })
    }

    /// Reads the items from the start of the file.
    pub(crate) fn reader(&self) -> Result<Reader<'_>, Failure> {
        let content = match &self.content {
            Content::Path(path) => gzip::unpacked(File::open(path).map_err(|error| unreadable(&self.origin, &error))?),
            Content::Pipe(pipe) => pipe.content(),
        };
        Ok(Reader::new(content, &self.origin))
    }

    fn explain(&self, failure: Failure) -> Failure {
        match &self.content {
            Content::Path(_) => failure,
            Content::Pipe(pipe) => pipe.explain(failure),
        }
    }

    fn judge(&self, reader: Reader<'_>, doubts: &mut Doubts) -> Result<(), Failure> {
        let origin = &self.origin;
        let found = reader.sum.records;
        match (reader.cut, self.expected) {
            (Some(cut), _) => doubts.found_gap(cut),
            (None, Expected::Sum(Sum { records, .. }) | Expected::Count(records)) if records != found => doubts
                .found_gap(format!(
                    "{origin}: it has {found} items, and the export wrote {records}"
                )),
            (None, Expected::Sum(sum)) if sum != reader.sum => {
                doubts.found_gap(format!("{origin}: it was changed, or is of another export"))
            }
            (None, Expected::Anything) if found == 0 => doubts.found_gap(format!("{origin}: it is empty")),
            (None, _) => Ok(()),
        }
    }
}

impl Source {
    /// The source of `torc import BUCKET [FILE] [--table FILE]`. With a schema file the bucket may be left out.
    pub(crate) fn of_arguments(
        first: &str,
        second: Option<&Path>,
        schema_path: Option<&Path>,
        doubts: &mut Doubts,
        session: &mut Session,
    ) -> Result<Self, Failure> {
        let schema = schema_path.map(Schema::read).transpose()?;
        let described = schema.as_ref().and_then(|schema| schema.member("TableName").as_str());
        let is_path = second.is_none() && Path::new(first).exists();
        let (name, path) = match (named_by(first), described) {
            (_, Some(name)) if is_path => (name.to_owned(), Some(Path::new(first))),
            (Some(name), _) => (name.to_owned(), second.filter(|path| *path != Path::new("-"))),
            (None, _) => {
                let text = format!("--table is for DynamoDB's tables; name one as {TABLE_PREFIX}NAME before the file");
                return Err(Failure::local("bad_request", text));
            }
        };
        refuse_index(&name)?;
        let of_summary = path.filter(|path| path.ends_with(s3::SUMMARY));
        let of_summary = of_summary.map(|path| path.with_file_name("."));
        if let Some(folder) = of_summary.as_deref().or(path).filter(|path| path.is_dir()) {
            let files = s3::files(folder, doubts)?.into_iter();
            let parts = files.map(|(path, count)| Part::of_path(path, Expected::Count(count)));
            return Self::checked(name, parts.collect(), schema, doubts, session);
        }
        let own = path
            .map(|path| gzip::found(beside(path)))
            .filter(|own| Some(&**own) != schema_path && own.exists());
        let own = own.map(|own| Schema::read(&own)).transpose()?;
        let sum = schema.iter().chain(&own).find_map(Schema::sum);
        let part = Part::of_input(path, sum.map_or(Expected::Anything, Expected::Sum))?;
        let schema = schema.or(own);
        let origin = &part.origin;
        if schema.is_none() {
            // The first line is read first: if this is no file of items at all, that is the better error.
            part.reader()?.next().map_err(|failure| part.explain(failure))?;
            let usual = path.map(|path| format!(" ({})", beside(path).display()));
            doubts.found_gap(format!(
                "{origin} has no schema file{}, so nothing shows that it is whole; --table names one",
                usual.unwrap_or_default()
            ))?;
        } else if sum.is_none() {
            note(&format!(
                "note: nothing shows that {origin} is whole; compare the count of items"
            ));
        }
        Self::checked(name, vec![part], schema, doubts, session)
    }

    /// The source of one table in a backup of all buckets, whose settings say that the file holds `listed`.
    pub(crate) fn of_backup(
        stem: &str,
        path: PathBuf,
        listed: Option<Sum>,
        doubts: &mut Doubts,
        session: &mut Session,
    ) -> Result<Self, Failure> {
        let schema_path = gzip::found(beside(&path));
        let schema = Schema::read(&schema_path)?;
        if listed.is_some() && schema.sum() != listed {
            doubts.found_gap(format!("{} is of another export", schema_path.display()))?;
        }
        let name = named_by(stem).filter(|name| !name.contains(HASH_MARK));
        let name = name.unwrap_or(text(schema.member("TableName"))).to_owned();
        let part = Part::of_path(path, listed.or(schema.sum()).map_or(Expected::Anything, Expected::Sum));
        Self::checked(name, vec![part], Some(schema), doubts, session)
    }

    fn checked(
        name: String,
        mut parts: Vec<Part>,
        schema: Option<Schema>,
        doubts: &mut Doubts,
        session: &mut Session,
    ) -> Result<Self, Failure> {
        let existing = Schema::of_table(&name, session)?;
        // Items must fit the table that exists, or else the one that is to be created.
        let Some(binding) = existing.as_ref().or(schema.as_ref()) else {
            let text = format!(
                "there is no table '{name}', and the items have no schema; create it, or give --table FILE with what \
                 `aws dynamodb describe-table` prints"
            );
            return Err(Failure::local("no_such_bucket", text));
        };
        if let Some(schema) = schema.as_ref().filter(|schema| schema.keys() != binding.keys()) {
            let here = json!(binding.keys());
            let there = json!(schema.keys());
            let text = format!(
                "table '{name}' has the key {here} here and {there} in the export; drop it, or import into another"
            );
            return Err(Failure::local("bad_request", text));
        }
        let impossible = |why| Failure::local("bad_request", format!("table '{name}' can't have its schema: {why}"));
        let mut trial = Trial::new(binding).map_err(impossible)?;
        let keys = binding.keys().into_iter().map(|key| key.0.to_owned()).collect();
        let target = Target { name, keys };
        let mut records = 0;
        let mut misfits = 0;
        for part in &mut parts {
            let mut reader = part.reader()?;
            while let Some(item) = reader.next().map_err(|failure| part.explain(failure))? {
                misfits += u64::from(trial.put(&item.json).map_err(|why| reader.bad(&why))? == Fit::TableOnly);
            }
            let sum = reader.sum;
            part.judge(reader, doubts)?;
            part.checked = sum;
            records += sum.records;
        }
        if misfits > 0 {
            note(&format!(
                "note: items of '{}' that do not fit the key of a global index, and are left out of it: {misfits}",
                target.name
            ));
        }
        Ok(Self {
            target,
            parts,
            schema,
            existing,
            records,
        })
    }
}
