//! Files that leave the target, or are cut short, after their backup was verified.

use std::fs::{self, File};
use std::time::SystemTime;

use torc_frontends::findings::table;

use super::mock::{Fault, S3};
use super::*;
use crate::health::come;

fn verified(cluster: &Cluster) -> Vec<Value> {
    listed(cluster)
        .iter()
        .map(|backup| backup["verified"].clone())
        .collect()
}

fn diagnosis(cluster: &Cluster) -> String {
    String::from_utf8_lossy(&torc(cluster, "doctor").stdout).into_owned()
}

fn largest_file_of(target: &Target, id: &str) -> PathBuf {
    let is_its = |file: &PathBuf| file.to_string_lossy().contains(&format!("/{id}-"));
    target.files(".data").into_iter().find(is_its).expect("a file")
}

/// Nodes looked only for the marker of the last backup, so one without its base stayed verified.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_without_its_base_is_found_lost_and_the_next_one_is_full() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..10, 0);
    back_up(&cluster);
    let of_base = target.files("");
    back_up(&cluster);
    of_base.iter().try_for_each(fs::remove_file).expect("our files");
    assert_eq!(verified(&cluster), [false]);
    let alone = format!("backup list --config {}", cluster[0].config.display());
    assert_has(&done(&torc(&cluster, &alone)), "is missing");
    let found = come(&cluster[0], &[&table::BACKUP_LOST]);
    back_up(&cluster);
    assert_eq!(listed(&cluster)[0]["content"]["base"], Value::Null);
    assert_eq!(verified(&cluster), [true, false]);
    found.go(&cluster[0]);
}

/// An empty manifest also failed every later backup, since S3 refuses to send its first byte.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_doctor_finds_at_once_what_s3_has_lost_cut_archived_or_emptied() {
    let s3 = S3::start();
    let cluster = s3.cluster("");
    let mut full = back_up(&cluster);
    for flaw in ["is missing", "has 9 bytes", "is archived", "is cut short"] {
        let last = back_up(&cluster);
        assert!(!diagnosis(&cluster).contains("backup_lost"));
        let data = s3.keys(&format!("/{full}-"));
        let largest = data.into_iter().max_by_key(|key| s3.state().objects[key].0.len());
        let largest = largest.expect("a file");
        let cut = |key: &str, bytes| s3.state().objects.get_mut(key).expect("a file").0.truncate(bytes);
        match flaw {
            "is missing" => drop(s3.state().objects.remove(&largest)),
            "has 9 bytes" => cut(&largest, 9),
            "is archived" => {
                s3.set_rule(move |request| (request.key == largest).then_some(Fault::Refuse(403, "InvalidObjectState")))
            }
            _ => {
                let manifest = s3.keys(&format!("{last}.manifest")).remove(0);
                cut(&manifest, 0);
                s3.set_rule(move |request| {
                    let has_range = request.head.to_lowercase().contains("range: bytes");
                    (has_range && request.key == manifest).then_some(Fault::Refuse(416, "InvalidRange"))
                });
            }
        }
        assert_has(&diagnosis(&cluster), "backup_lost");
        assert_eq!(verified(&cluster)[0], false, "{flaw}");
        assert_has(&listed(&cluster)[0]["error"].to_string(), flaw);
        full = back_up(&cluster);
        assert_eq!(listed(&cluster)[0]["content"]["base"], Value::Null, "{flaw}");
    }
}

/// Retention counted markers, so a damaged backup took the place of the only earlier one that restored.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_damaged_full_backup_is_not_one_of_the_two_that_always_stay() {
    let target = Target::new();
    let cluster = target.cluster(1, "backup.keep_days = 1\nbackup.full_every_days = 0");
    fill(&cluster[0], 0..100, 0);
    let [_, intact, changed, gutted] = [(); 4].map(|()| back_up(&cluster));
    fs::remove_file(largest_file_of(&target, &gutted)).expect("our file");
    let file = largest_file_of(&target, &changed);
    let mut bytes = fs::read(&file).expect("a file");
    bytes[100] ^= 1;
    fs::write(file, bytes).expect("our file");
    refused(&cluster, &format!("backup verify {changed}"));
    let long_ago = SystemTime::now() - Duration::from_secs(10 * 86_400);
    let age = |file: &PathBuf| File::open(file)?.set_modified(long_ago);
    target.files("").iter().try_for_each(age).expect("our files");
    let newest = back_up(&cluster);
    let ids = Vec::from_iter(listed(&cluster).iter().map(|backup| backup["id"].clone()));
    assert_eq!(ids, [newest, gutted, intact]);
}
