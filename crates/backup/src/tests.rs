//! Tests of the files' envelope (compression and encryption), of their bounds, of retention and of the rate limit. The
//! server's process tests cover the rest.

use std::sync::Arc;
use std::time::Duration;

use torc_core::access::Secret;
use torc_core::base::id::BucketId;
use torc_core::base::limits::{FRAME_BYTES_MAX, IMPORT_BYTES_MAX};
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;

use crate::archive::access::Archive;
use crate::archive::listing::{ListedFile, Listing};
use crate::archive::retention::{Retention, expired};
use crate::error::Error;
use crate::format::manifest::{Binary, Content, Manifest, SavedRange};
use crate::format::sealing::{Keys, Unsealed};
use crate::targets::settings::Target;
use crate::task::record_files::{RecordReader, RecordWriter};
use crate::task::worker::Worker;
use crate::verify::verify_sampling;

const DAY_MS: u64 = 86_400_000;

fn keys(all: &[&str]) -> Keys {
    Keys(all.iter().map(|key| Secret::new(*key)).collect())
}

#[test]
fn an_encrypted_file_opens_with_any_line_of_the_key_file_and_under_its_own_name_alone() {
    let sealed = keys(&["old"]).seal("a", b"the content, the content, the content");
    assert!(!sealed.windows(7).any(|part| part == b"content"));
    assert_ne!(
        sealed,
        keys(&["old"]).seal("a", b"the content, the content, the content")
    );
    let Unsealed { content, is_encrypted } = keys(&["new", "old"]).open("a", &sealed).unwrap();
    assert_eq!((&content[..11], is_encrypted), (&b"the content"[..], true));
    assert!(matches!(keys(&["old"]).open("b", &sealed), Err(Error::Damaged { .. })));
    for others in [keys(&["new"]), keys(&[])] {
        assert!(
            others
                .open("a", &sealed)
                .unwrap_err()
                .to_string()
                .contains("another key")
        );
    }
}

#[test]
fn no_flipped_bit_and_no_cut_gives_another_content() {
    for keys in [keys(&[]), keys(&["key"])] {
        let sealed = keys.seal("a", b"one two three one two three");
        let whole = keys.open("a", &sealed);
        for at in 0..sealed.len() {
            assert!(keys.open("a", &sealed[..at]).is_err(), "{at}");
            for bit in 0..8 {
                let mut flipped = sealed.to_vec();
                flipped[at] ^= 1 << bit;
                let opened = keys.open("a", &flipped);
                assert!(opened.is_err() || (opened == whole && keys.0.is_empty()), "{at}");
            }
        }
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_file_that_unpacks_beyond_the_limit_is_refused() {
    let bomb = keys(&[]).seal("a", &vec![0; (256 << 20) + 1]);
    assert!(bomb.len() < 100_000 && keys(&[]).open("a", &bomb).is_err());
}

/// The folders that retention deletes. `fulls` are the full backups of the cluster `c`: number, day, and whether it is
/// verified.
fn folders_that_go(fulls: &[(u32, u64, bool)], retention: Retention, today: u64) -> Vec<String> {
    let mut listing = Listing::default();
    for (number, day, is_verified) in fulls {
        let endings = ["-0.data", ".manifest", ".verified"]
            .into_iter()
            .take(2 + usize::from(*is_verified));
        for (cluster, ending) in endings.flat_map(|ending| [("c", ending), ("other", ending)]) {
            let path = format!("{cluster}/T-{number}/T-{number}{ending}");
            listing.files.insert(
                path,
                ListedFile {
                    bytes: 1,
                    modified_ms: day * DAY_MS,
                },
            );
        }
    }
    let files = expired(&listing, "c", retention, today * DAY_MS);
    assert!(
        files.is_sorted_by_key(|file| file.ends_with(".data")),
        "manifests go first"
    );
    let folders = files
        .iter()
        .filter_map(|file| file.strip_suffix("-0.data")?.rsplit_once('/'));
    folders.map(|(folder, _)| folder.to_owned()).collect()
}

#[test]
fn a_partial_backup_lets_only_partial_ones_expire() {
    let backups = [
        (1, 0, true),
        (2, 7, true),
        (3, 14, true),
        (4, 21, false),
        (5, 90, false),
    ];
    let retention = Retention {
        spares_verified: true,
        ..days(30)
    };
    assert_eq!(folders_that_go(&backups, retention, 90), ["c/T-4"]);
}

fn days(count: u64) -> Retention {
    Retention {
        keep_ms: count * DAY_MS,
        spares_verified: false,
    }
}

#[test]
fn old_folders_go_but_for_the_two_newest_verified_ones_whatever_the_clocks_say() {
    let weekly = [(8, 0, true), (9, 7, true), (10, 14, true), (11, 40, true)];
    assert_eq!(folders_that_go(&weekly, days(30), 40), ["c/T-8", "c/T-9"]);
    assert_eq!(folders_that_go(&weekly, days(35), 40), ["c/T-8"]);
    assert_eq!(folders_that_go(&weekly, days(0), 40), [""; 0]);
    // The node's clock is years ahead, or behind.
    assert_eq!(folders_that_go(&weekly, days(35), 4_000), ["c/T-8"]);
    assert_eq!(folders_that_go(&weekly, days(35), 1), [""; 0]);
    // Backups have failed for longer than they are kept.
    let failing = [(1, 0, true), (2, 7, true), (3, 14, false), (4, 90, false)];
    assert_eq!(folders_that_go(&failing, days(30), 90), ["c/T-3"]);
}

#[tokio::test]
async fn records_that_wait_for_the_pace_do_not_count_as_done() {
    let archive = Archive::open(&Target::Folder(std::env::temp_dir()), keys(&[]), Duration::ZERO).unwrap();
    let worker = Worker::new(archive, 1_000, Arc::default(), tokio::sync::mpsc::unbounded_channel().0);
    let an_hour = worker.count(3_600, 3_240_000);
    tokio::time::timeout(Duration::from_millis(10), an_hour)
        .await
        .unwrap_err();
    assert!(worker.progress().records < 3_600);
}

const FOLDER: &str = "0123456789abcdef/Z-1";

async fn worker_at(target: &tempfile::TempDir) -> Worker {
    let archive = Archive::open(
        &Target::Folder(target.path().into()),
        keys(&[]),
        Duration::from_secs(60),
    )
    .unwrap();
    archive.make_folder(FOLDER).await.unwrap();
    Worker::new(archive, 0, Arc::default(), tokio::sync::mpsc::unbounded_channel().0)
}

#[tokio::test]
async fn records_longer_than_a_file_keep_their_order_over_more_files_than_are_uploaded_at_once() {
    let target = tempfile::tempdir().unwrap();
    let worker = worker_at(&target).await;
    let value = vec![7; 9 << 20];
    let mut writer = RecordWriter::new(&worker, FOLDER, "Z-1");
    for number in 0..4 {
        writer.push(&[number; 8], Some(&value)).await.unwrap();
    }
    let files = writer.finish().await.unwrap();
    assert_eq!(files.len(), 4);
    let mut reader = RecordReader::new(&worker, FOLDER, &files);
    for number in 0..4 {
        let (name, read) = reader.next().await.unwrap().unwrap();
        assert!(name[..] == [number; 8] && read.unwrap() == value);
    }
    assert_eq!(reader.next().await, Ok(None));
}

/// A file of the base that went during a backup was noticed only if it fell into the sample.
#[tokio::test]
async fn a_new_backup_is_not_verified_without_a_file_that_lies_beyond_the_sample() {
    let target = tempfile::tempdir().unwrap();
    let worker = worker_at(&target).await;
    let put = |content| worker.archive.clone().put_file(FOLDER.into(), "Z-1".into(), content, 0);
    let files = vec![put(vec![]).await.unwrap(), put(vec![1; 99]).await.unwrap()];
    let smaller = format!("{FOLDER}/{}", files[0].name);
    let manifest = Manifest::of_pages(&format!("{FOLDER}/Z-2.manifest"), files);
    assert_eq!(verify_sampling(&worker, &manifest, true, 0).await, Ok(()));
    let lagging = Listing::default();
    assert_eq!(worker.archive.check_files(&manifest, &lagging).await, Ok(()));
    worker.archive.delete(&smaller).await.unwrap();
    let verdict = verify_sampling(&worker, &manifest, true, 0).await;
    assert!(matches!(verdict, Err(Error::Damaged { name, .. }) if name == smaller));
}

/// Saves a value of this size under `large/key`, and verifies its backup.
async fn verify_record_of(bytes: usize) -> Result<(), Error> {
    let target = tempfile::tempdir().unwrap();
    let worker = worker_at(&target).await;
    let bucket = Bucket::available(BucketId(3), "large", Conflict::Lww);
    let key = RecordKey::new(bucket.id, 0, b"key", b"");
    let name = &key.as_bytes()[size_of::<u32>()..];
    let record = codec::encode(&Record::plain(vec![7; bytes].into()));
    let mut writer = RecordWriter::new(&worker, FOLDER, "Z-1");
    writer.push(name, Some(&record)).await.unwrap();
    let range = SavedRange {
        records: writer.finish().await.unwrap(),
        ..SavedRange::default()
    };
    let mut manifest = Manifest::of_pages(&format!("{FOLDER}/Z-1.manifest"), Vec::new());
    manifest.buckets[0].settings = Binary(bucket.to_saved(&Wanted::Copies(3)));
    manifest.buckets[0].content = Content::Available(vec![range]);
    verify_sampling(&worker, &manifest, false, 0).await
}

#[tokio::test]
#[ignore = "slow: cargo xtask ci slow-tests"]
async fn the_largest_import_is_verified_and_a_record_above_a_frame_is_refused_with_its_key() {
    assert_eq!(verify_record_of(IMPORT_BYTES_MAX).await, Ok(()));
    let refusal = verify_record_of(FRAME_BYTES_MAX).await.unwrap_err().to_string();
    assert!(refusal.contains("'key' in bucket 'large' are too large"), "{refusal}");
}

const CLUSTER: &str = "0123456789abcdef";

/// Stores a verified full backup of one file. Its files are dated `number` days after 1970.
async fn full_backup(archive: &Archive, target: &tempfile::TempDir, number: u64) -> Manifest {
    let id = format!("Z-{number}");
    let folder = format!("{CLUSTER}/{id}");
    archive.make_folder(&folder).await.unwrap();
    let file = archive.clone().put_file(folder.clone(), id.clone(), vec![], 0);
    let manifest = Manifest::of_pages(&format!("{folder}/{id}.manifest"), vec![file.await.unwrap()]);
    archive.put_manifest(&manifest).await.unwrap();
    let marker = format!("{folder}/{id}.verified");
    archive.put(&marker, "verified\n".into()).await.unwrap();
    let date = std::time::UNIX_EPOCH + Duration::from_millis(number * DAY_MS);
    for entry in target.path().join(folder).read_dir().unwrap() {
        let file = std::fs::File::open(entry.unwrap().path()).unwrap();
        file.set_modified(date).unwrap();
    }
    manifest
}

#[tokio::test]
async fn a_backup_that_has_lost_its_verified_marker_fails_the_check() {
    let target = tempfile::tempdir().unwrap();
    let archive = worker_at(&target).await.archive.clone();
    full_backup(&archive, &target, 1).await;
    assert_eq!(archive.check_backup(CLUSTER, "Z-1").await, Ok(()));
    let marker = format!("{FOLDER}/Z-1.verified");
    archive.delete(&marker).await.unwrap();
    let verdict = archive.check_backup(CLUSTER, "Z-1").await;
    assert!(matches!(verdict, Err(Error::Damaged { name, .. }) if name == marker));
}

#[tokio::test]
async fn a_wrong_checksum_marks_a_backup_as_damaged_so_that_retention_keeps_an_earlier_one() {
    let target = tempfile::tempdir().unwrap();
    let archive = worker_at(&target).await.archive.clone();
    for number in [1, 2, 4] {
        full_backup(&archive, &target, number).await;
    }
    let changed = full_backup(&archive, &target, 3).await;
    let folder = target.path().join(changed.folder());
    let file = changed.files().next().unwrap();
    let read = || archive.clone().file(changed.folder().into(), file.clone());
    read().await.unwrap();
    assert!(!folder.join("Z-3.damaged").exists());
    std::fs::write(folder.join(&file.name), vec![0; file.bytes as usize]).unwrap();
    read().await.unwrap_err();
    assert!(folder.join("Z-3.damaged").exists());
    archive.clean_up(CLUSTER, "Z-4", &[], days(1), 9 * DAY_MS).await;
    let left = archive.list_cluster(CLUSTER).await.unwrap().backups();
    assert_eq!(
        Vec::from_iter(left.iter().map(|found| &*found.id)),
        ["Z-4", "Z-3", "Z-2"]
    );
}

#[tokio::test]
async fn partial_backups_push_no_whole_one_out() {
    let target = tempfile::tempdir().unwrap();
    let archive = worker_at(&target).await.archive.clone();
    for number in 1..=5 {
        let mut manifest = full_backup(&archive, &target, number).await;
        if number > 3 {
            manifest.partial.push("strong".into());
            archive.put_manifest(&manifest).await.unwrap();
        }
    }
    archive.clean_up(CLUSTER, "Z-5", &[], days(1), 9 * DAY_MS).await;
    let left = archive.list_cluster(CLUSTER).await.unwrap().backups();
    let left = Vec::from_iter(left.iter().map(|found| &*found.id));
    assert_eq!(left, ["Z-5", "Z-4", "Z-3", "Z-2"]);
}
