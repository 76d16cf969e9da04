//! An export's proof of completeness: a hash chain over its lines, each of which stays a record.
//!
//! Each line has its number as `line`, and as `check` a hash of its record, its names and the previous `check`. The
//! last line has `"end":true`. So a lost, moved or changed line shows at once, and so does truncation, even in a pipe.
//! The hash detects accidents; it does not stop a forger. Lines of releases before 0.3.0 have none of these fields.

use std::io::Write;

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

/// The only line in the export of an empty bucket. An empty file could not be told from an export that was lost.
pub(crate) const NO_RECORDS: &str = "{\"line\":0,\"end\":true}\n";

/// A first line that tells a consistent bucket's revision. Earlier releases take it for the export of an empty bucket,
/// and would refuse a field of another name.
pub(crate) fn revision_line(revision: u64, has_records: bool) -> String {
    format!(
        "{{\"line\":0,\"check\":\"{}\",\"end\":true}}\n",
        revision_check(revision, has_records)
    )
}

/// The revision in hex, and a hash of it and of whether records follow.
fn revision_check(revision: u64, has_records: bool) -> String {
    let hash = XxHash3_64::oneshot_with_seed(has_records.into(), &revision.to_be_bytes());
    format!("{revision:016x}{hash:016x}")
}

/// The count of a file's records and the end of their hash chain. A manifest keeps one for each file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub(crate) struct Sum {
    /// How many lines.
    pub records: u64,
    check: u64,
}

/// The JSON form of `Sum`. The check is a hex string, because programs that read JSON numbers as doubles would round
/// it.
#[derive(Serialize, Deserialize)]
struct Written {
    records: u64,
    check: String,
}

impl Sum {
    /// The sum of a snapshot of etcd, which has its own checksum.
    pub(crate) fn of_snapshot(records: u64, checksum: &torc_etcd::snapshot::Checksum) -> Self {
        let check = u64::from_be_bytes(*checksum.first_chunk().expect("it is longer"));
        Self { records, check }
    }
}

impl From<Sum> for Written {
    fn from(Sum { records, check }: Sum) -> Self {
        let check = format!("{check:016x}");
        Self { records, check }
    }
}

impl TryFrom<Written> for Sum {
    type Error = std::num::ParseIntError;

    fn try_from(Written { records, check }: Written) -> Result<Self, Self::Error> {
        u64::from_str_radix(&check, 16).map(|check| Self { records, check })
    }
}

impl Sum {
    pub(crate) fn add(&mut self, digest: u64) {
        self.records += 1;
        self.check = XxHash3_64::oneshot_with_seed(self.check, &digest.to_be_bytes());
    }
}

/// The hash of a line's fields as JSON strings hold them, so a program may format the line anew.
pub(crate) fn digest(key: &str, sort: &str, record: &str) -> u64 {
    let hash = |seed, field: &str| XxHash3_64::oneshot_with_seed(seed, field.as_bytes());
    [key, sort, record].into_iter().fold(0, hash)
}

/// Adds the proof to lines. It holds each back until it is known whether it is the last.
#[derive(Default)]
pub(crate) struct Prover {
    sum: Sum,
    held: Vec<u8>,
}

impl Prover {
    /// Adds the proof to a JSON object and holds that line back. The line held before is appended to `out`.
    pub(crate) fn push(&mut self, object: &[u8], digest: u64, out: &mut Vec<u8>) {
        if !self.held.is_empty() {
            out.append(&mut self.held);
            out.extend(b"}\n");
        }
        self.sum.add(digest);
        self.held.extend(object.strip_suffix(b"}").expect("a JSON object"));
        let Sum { records, check } = self.sum;
        write!(self.held, ",\"line\":{records},\"check\":\"{check:016x}\"").expect("a vector grows");
    }

    /// The last line, if there is any, and the sum of all.
    pub(crate) fn finish(mut self) -> (Vec<u8>, Sum) {
        if !self.held.is_empty() {
            self.held.extend(b",\"end\":true}\n");
        }
        (self.held, self.sum)
    }
}

/// Follows the proof through a file, which may hold several exports one after another.
#[derive(Default)]
pub(crate) struct Verifier {
    /// The count and check of the current export's lines; `None` before an export's first line and after its last.
    open: Option<Sum>,
    /// The count and check of all lines so far.
    pub sum: Sum,
    /// Some line had a proof.
    pub has_proof: bool,
    /// Some line had no proof.
    pub has_older_lines: bool,
    /// The last line was a [`revision_line`] that announces records.
    awaits_record: bool,
}

impl Verifier {
    /// Takes the `check` of a [`revision_line`], and returns the revision. `None` if it was changed.
    pub(crate) fn see_revision(&mut self, check: &str) -> Option<u64> {
        let revision = u64::from_str_radix(check.get(..16)?, 16).ok()?;
        let has_records = [false, true]
            .into_iter()
            .find(|has| revision_check(revision, *has) == check)?;
        self.awaits_record |= has_records;
        Some(revision)
    }

    /// Takes the next line; it has no digest if it is [`NO_RECORDS`].
    ///
    /// # Errors
    /// Why the export is incomplete.
    pub(crate) fn see(
        &mut self,
        line: Option<u64>,
        check: Option<&str>,
        is_end: bool,
        digest: Option<u64>,
    ) -> Result<(), String> {
        let open = self.open.take();
        let mut sum = open.unwrap_or_default();
        if let Some(digest) = digest {
            sum.add(digest);
            self.sum.add(digest);
            self.awaits_record = false;
        }
        let Some(line) = line else {
            self.has_older_lines = true;
            return open.map_or(Ok(()), |_| Err("it has no `line`, unlike those before it".into()));
        };
        self.has_proof = true;
        self.open = (!is_end).then_some(sum);
        if line != sum.records {
            let due = open.map_or(1, |open| open.records + 1);
            return Err(format!(
                "it is record {line} of an export, where record {due} is due: lines are missing, repeated or out of \
                 order"
            ));
        }
        if digest.is_some() && check.and_then(|check| u64::from_str_radix(check, 16).ok()) != Some(sum.check) {
            return Err("its `check` does not fit: the line was changed, or is of another export".into());
        }
        Ok(())
    }

    /// The file ends here.
    ///
    /// # Errors
    /// Why the export is incomplete.
    pub(crate) fn finish(&self) -> Result<(), String> {
        let cut = |open: Sum| Err(format!("it is cut short after record {}", open.records));
        self.open.or(self.awaits_record.then(Sum::default)).map_or(Ok(()), cut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_line_shows_a_change_and_records_that_are_cut_off() {
        for has_records in [false, true] {
            let mut verifier = Verifier::default();
            let check = revision_check(7, has_records);
            assert_eq!(verifier.see_revision(&check.replacen('0', "1", 1)), None);
            assert_eq!(verifier.see_revision(&check), Some(7));
            assert_eq!(verifier.finish().is_err(), has_records);
        }
    }
}
