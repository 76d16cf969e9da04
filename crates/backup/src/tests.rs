//! Tests of the files' envelope (compression and encryption), of retention and of the rate limit. The server's process
//! tests cover the rest.

use std::sync::Arc;
use std::time::Duration;

use torc_core::access::Secret;

use crate::archive::access::Archive;
use crate::archive::listing::{ListedFile, Listing};
use crate::archive::retention::expired;
use crate::error::Error;
use crate::format::sealing::{Keys, Unsealed};
use crate::targets::settings::Target;
use crate::task::worker::Worker;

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
fn a_file_that_unpacks_beyond_the_limit_is_refused() {
    let bomb = keys(&[]).seal("a", &vec![0; (256 << 20) + 1]);
    assert!(bomb.len() < 100_000 && keys(&[]).open("a", &bomb).is_err());
}

/// The folders that retention deletes. `fulls` are the full backups of the cluster `c`: number, day, and whether it is
/// verified.
fn folders_that_go(fulls: &[(u32, u64, bool)], keep_days: u64, today: u64) -> Vec<String> {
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
    let files = expired(&listing, "c", keep_days * DAY_MS, today * DAY_MS);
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
fn old_folders_go_but_for_the_two_newest_verified_ones_whatever_the_clocks_say() {
    let weekly = [(8, 0, true), (9, 7, true), (10, 14, true), (11, 40, true)];
    assert_eq!(folders_that_go(&weekly, 30, 40), ["c/T-8", "c/T-9"]);
    assert_eq!(folders_that_go(&weekly, 35, 40), ["c/T-8"]);
    assert_eq!(folders_that_go(&weekly, 0, 40), [""; 0]);
    // The node's clock is years ahead, or behind.
    assert_eq!(folders_that_go(&weekly, 35, 4_000), ["c/T-8"]);
    assert_eq!(folders_that_go(&weekly, 35, 1), [""; 0]);
    // Backups have failed for longer than they are kept.
    let failing = [(1, 0, true), (2, 7, true), (3, 14, false), (4, 90, false)];
    assert_eq!(folders_that_go(&failing, 30, 90), ["c/T-3"]);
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
