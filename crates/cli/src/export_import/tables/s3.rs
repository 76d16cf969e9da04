//! The folder that DynamoDB's export to S3 writes: finds it, and reads from its manifests which data files it has.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::items::whole_text;
use crate::export_import::sources::Doubts;
use crate::failure::Failure;
use crate::input::json::Bounds;

pub(crate) const SUMMARY: &str = "manifest-summary.json";
const FILES: &str = "manifest-files.json";
/// An export lies in `PREFIX/AWSDynamoDB/ID`.
const DEPTH_MAX: usize = 3;
/// A manifest has an object of about 250 bytes for each data file.
const BOUNDS: Bounds = Bounds {
    bytes: 64 << 20,
    values: 1 << 22,
    objects: 1 << 18,
    string_bytes: 64 << 10,
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    item_count: u64,
    output_format: String,
    /// Older exports have none.
    export_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    item_count: u64,
    data_file_s3_key: String,
}

/// The data files of the one export in or below a folder, each with the count of its items.
pub(crate) fn files(folder: &Path, doubts: &mut Doubts) -> Result<Vec<(PathBuf, u64)>, Failure> {
    let folder = find(folder)?;
    let summary_path = folder.join(SUMMARY);
    let files_path = folder.join(FILES);
    let summary: Summary =
        serde_json::from_str(&whole_text(&summary_path, &BOUNDS)?).map_err(|why| bad(&summary_path, why))?;
    if summary.export_type.is_some_and(|kind| kind != "FULL_EXPORT") {
        let why = "this is an incremental export, which has only changes; export with --export-type FULL_EXPORT";
        return Err(bad(&summary_path, why));
    }
    if summary.output_format != "DYNAMODB_JSON" {
        let format = summary.output_format;
        let why = format!("this export is in the format {format}; export with --export-format DYNAMODB_JSON");
        return Err(bad(&summary_path, why));
    }
    let mut files = Vec::new();
    let mut items = 0_u64;
    for listed in serde_json::Deserializer::from_str(&whole_text(&files_path, &BOUNDS)?).into_iter::<Listed>() {
        let listed = listed.map_err(|why| bad(&files_path, why))?;
        items = items.saturating_add(listed.item_count);
        // A key begins with the prefix that the export had in S3.
        let name = listed.data_file_s3_key.rsplit('/').next().unwrap_or_default();
        let packed = folder.join("data").join(name);
        // Browsers unpack what they download.
        let forms = [packed.clone(), packed.with_extension("")];
        match forms.into_iter().find(|path| path.is_file()) {
            Some(path) => files.push((path, listed.item_count)),
            None => doubts.found_gap(format!("{} is missing", packed.display()))?,
        }
    }
    if items != summary.item_count {
        let path = files_path.display();
        let whole = summary.item_count;
        doubts.found_gap(format!("{path} lists {items} items, and {SUMMARY} says {whole}"))?;
    }
    Ok(files)
}

fn find(top: &Path) -> Result<PathBuf, Failure> {
    let mut level = vec![top.to_owned()];
    for _ in 0..=DEPTH_MAX {
        let mut exports = Vec::from_iter(level.iter().filter(|folder| folder.join(SUMMARY).is_file()));
        exports.sort();
        match exports[..] {
            [] => {}
            [only] => return Ok(only.clone()),
            [first, ..] => {
                let count = exports.len();
                let first = first.display();
                return Err(bad(top, format!("it holds {count} exports; name one, such as {first}")));
            }
        }
        let entries = level.iter().filter_map(|folder| folder.read_dir().ok()).flatten();
        let paths = entries.flatten().map(|entry| entry.path());
        level = Vec::from_iter(paths.filter(|path| path.is_dir()));
    }
    let why = format!(
        "it has no {SUMMARY}, so it is no complete export of DynamoDB's to S3; of an export of Torc's, name the \
         table's file, or use --all"
    );
    Err(bad(top, why))
}

fn bad(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::local("bad_request", format!("{}: {why}", path.display()))
}
