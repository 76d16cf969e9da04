//! Etcd buckets in exports. The file of each is a snapshot in etcd's own format, which `etcdutl` restores too.

use std::io::BufWriter;
use std::path::{Path, PathBuf};

use torc_etcd::protocol::messages::load::LoadRequest;
use torc_etcd::snapshot::Writer;

use super::export::unwritable;
use super::output::Output;
use super::proof::Sum;
use super::sources::{Doubts, before_anything};
use crate::client::paths::etcd_path;
use crate::client::percent;
use crate::etcd_copy::snapshot::Snapshot;
use crate::failure::Failure;
use crate::input::rereadable::{Rereadable, no_space};
use crate::session::Session;
use crate::terminal::note;

/// A snapshot, and the bucket that takes it.
pub(crate) struct Source {
    pub bucket: String,
    pub snapshot: Snapshot,
}

/// The file of an etcd bucket in a directory that holds all.
pub(crate) fn file_of(dir: &Path, bucket: &str) -> PathBuf {
    dir.join(format!("{bucket}.db"))
}

/// Writes a bucket as it is at one revision. `count` is told the keys of each part, and may end the export.
pub(crate) fn write(
    bucket: &str,
    mut output: Output,
    session: &mut Session,
    mut count: impl FnMut(u64) -> Result<(), Failure>,
) -> Result<Sum, Failure> {
    let mut writer = Writer::new(tempfile::tempfile().map_err(no_space)?);
    let mut keys = 0;
    let mut start = None;
    loop {
        let target = etcd_path(bucket) + &percent::query(&[("start", start)]);
        let page = session.with_retries(|session| session.json_of(&target))?;
        let part = LoadRequest::of_document(&page["part"]);
        let part = part.map_err(|error| Failure::local("bad_answer", format!("{target}: {error}")))?;
        writer.add(&part).map_err(no_space)?;
        keys += part.kvs.len() as u64;
        count(part.kvs.len() as u64)?;
        start = page["next"].as_str().map(str::to_owned);
        if start.is_none() {
            break;
        }
    }
    let checksum = writer.finish(|_| BufWriter::with_capacity(1 << 20, &mut output));
    let sum = Sum::of_snapshot(keys, &checksum.map_err(unwritable)?);
    output.finish().map(|()| sum).map_err(unwritable)
}

impl Source {
    /// Checks a file. `listed` is what the manifest of its directory says of it.
    pub(crate) fn open(
        bucket: &str,
        path: Option<&Path>,
        listed: Option<Sum>,
        doubts: &mut Doubts,
    ) -> Result<Self, Failure> {
        let snapshot = Snapshot::open(&Rereadable::open(path)?)?;
        let name = &snapshot.name;
        match snapshot
            .checksum()
            .map(|checksum| Sum::of_snapshot(snapshot.keys, &checksum))
        {
            None => doubts.found_gap(format!("{name}: it has no checksum"))?,
            sum if listed.is_some() && sum != listed => doubts.found_gap(format!("{name}: it is of another export"))?,
            Some(_) => {}
        }
        let bucket = bucket.to_owned();
        Ok(Self { bucket, snapshot })
    }

    /// Checks that the bucket would take all keys. False if it has been written to, and so stays as it is.
    pub(crate) fn is_wanted(&mut self, session: &mut Session) -> Result<bool, Failure> {
        match (self.snapshot).copy(&self.bucket, true, session, &mut drop, before_anything) {
            Err(why) if why.error["error"] == "precondition_failed" => {
                note(&format!(
                    "note: the etcd bucket '{}' has been written to, so its keys are skipped; import its file into a \
                     new etcd bucket, or drop this one if you need none of its keys",
                    self.bucket
                ));
                Ok(false)
            }
            tried => tried.map(|_| true),
        }
    }
}
