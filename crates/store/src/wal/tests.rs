//! Tests of WAL recovery after a power failure or a bad disk.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use crate::api::error::OpenError;
use crate::base::lock::lock;
use crate::base::testing::{SALT, directory};
use crate::wal::format::{Position, WalBatch};
use crate::wal::recovery::{Recovered, recover};
use crate::wal::segment::Segment;
use crate::wal::unflushed::IndexedSegment;

/// The bytes of a segment whose batches have one name each, and the offsets of these batches.
struct Written {
    bytes: Vec<u8>,
    begins: Vec<usize>,
}

/// Each batch says that all earlier ones were on the disk. No batch says so of the last `unsynced` ones.
fn write(number: u32, end_before: Position, count: u8, unsynced: usize) -> Written {
    let batch_at = |offset| WalBatch::default().begin(Position::new(number, offset));
    let mut bytes = batch_at(0).seal(end_before, SALT).to_vec();
    let mut begins: Vec<usize> = Vec::new();
    for name in 0..count {
        let mut batch = batch_at(bytes.len());
        batch.store(&[name], |stored| stored.extend_from_slice(&[name; 90]));
        let synced = usize::from(count) - unsynced;
        let durable = begins.get(synced).copied().unwrap_or(bytes.len());
        begins.push(bytes.len());
        bytes.extend_from_slice(batch.seal(Position::new(number, durable), SALT));
    }
    begins.push(bytes.len());
    Written { bytes, begins }
}

/// A log of `count` empty segments, each begun by a start.
fn log_of(dir: &Path, count: u32) -> Recovered {
    for _ in 0..count {
        let found = recover(dir, SALT).expect("sound");
        // Somebody has removed the spare. That does no harm.
        lock(&found.log.spares).push(dir.join("00000000.spare"));
        found.log.begin(found.end).expect("writable");
    }
    recover(dir, SALT).expect("sound")
}

/// How many names each segment has after recovery, if that finds no damage.
fn names_in(dir: &Path) -> Result<Vec<u8>, OpenError> {
    let found = recover(dir, SALT)?;
    let counts = found.segments.iter().map(|IndexedSegment { segment, memtable }| {
        let mut expected = 0..;
        for (name, extent) in memtable.from(&[]) {
            let number = expected.next().expect("endless");
            let stored = segment
                .read(extent, crate::disk::page_cache::Wait::Always)
                .expect("readable")
                .expect("stored");
            assert_eq!((&name[..], &stored[..]), (&[number][..], &[number; 90][..]));
        }
        expected.start
    });
    Ok(counts.collect())
}

/// What a start finds in a changed segment, and how many batches lie before the first changed byte.
fn changed(segment: &Written, change: impl FnOnce(&mut Vec<u8>)) -> (Result<Vec<u8>, OpenError>, u8) {
    let dir = directory();
    let mut bytes = segment.bytes.clone();
    change(&mut bytes);
    // Append the old contents of a recycled file.
    let rubbish = write(3, Position::default(), 40, 0).bytes;
    bytes.extend_from_slice(&rubbish[bytes.len()..]);
    let first = bytes.iter().zip(&segment.bytes).position(|(now, before)| now != before);
    let first = first.unwrap_or(segment.bytes.len());
    let whole = segment.begins[1..].iter().filter(|&&end| end <= first).count() as u8;
    std::fs::write(Segment::path(dir.path(), 7), bytes).expect("writable");
    let found = names_in(dir.path());
    if let Ok(found) = &found {
        let again = names_in(dir.path()).expect("sound still");
        assert_eq!(again, *found, "a second start finds the same");
        // Otherwise a node that restarts again and again would fill the disk with what lies after the segments' ends.
        let length = Segment::path(dir.path(), 7).metadata().expect("there").len();
        assert_eq!(length as usize, segment.begins[usize::from(whole)]);
    }
    (found, whole)
}

fn offset(result: Result<Vec<u8>, OpenError>) -> usize {
    let error = result.expect_err("damage").to_string();
    let (_, rest) = error.split_once("at byte ").expect("it says where");
    rest[..rest.find(':').expect("and why")].parse().expect("a number")
}

type Change<'a> = dyn Fn(&mut Vec<u8>) + 'a;

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn whatever_a_power_failure_takes_of_unsynced_batches_the_log_ends_before_the_first_that_is_not_whole() {
    let segment = write(7, Position::default(), 12, 5);
    let synced = segment.begins[7];
    for at in synced..segment.bytes.len() {
        let to = (at + 200).min(segment.bytes.len());
        let cases: [(&str, &Change); 4] = [
            ("cut", &|bytes| bytes.truncate(at)),
            ("zeros", &|bytes| bytes[at..to].fill(0)),
            ("rubbish", &|bytes| bytes[at..to].fill(0xa5)),
            ("a page of before", &|bytes| bytes.copy_within(40..40 + to - at, at)),
        ];
        for (what, change) in cases {
            let (found, whole) = changed(&segment, change);
            let found = found.unwrap_or_else(|error| panic!("{what} at {at}: {error}"));
            assert_eq!(found, [whole], "{what} at {at}");
            assert!(whole >= 7, "what was synced is there");
        }
    }
}

#[test]
fn each_byte_that_was_on_the_disk_is_watched() {
    let segment = write(7, Position::default(), 4, 1);
    for at in 0..segment.begins[3] {
        let found = offset(changed(&segment, |bytes| bytes[at] ^= 0x10).0);
        let begin = segment.begins.iter().rfind(|&&begin| begin <= at);
        assert_eq!(found, *begin.unwrap_or(&0), "byte {at}");
    }
}

#[test]
fn a_segment_must_reach_to_where_the_next_one_says_that_it_ended() {
    let dir = directory();
    let first = write(7, Position::default(), 5, 2);
    let end = Position::new(7, first.bytes.len());
    let second = write(8, end, 3, 3);
    let path = |number| Segment::path(dir.path(), number);
    std::fs::write(path(7), &first.bytes).expect("writable");
    std::fs::write(path(8), &second.bytes).expect("writable");
    assert_eq!(names_in(dir.path()).expect("sound"), [5, 3]);
    std::fs::write(path(7), &first.bytes[..first.begins[4]]).expect("writable");
    assert_eq!(offset(names_in(dir.path())), first.begins[4]);
}

/// A start must also notice the loss of the first segment, or of the last one.
#[test]
fn whichever_segment_is_missing_it_is_missed() {
    let dir = directory();
    log_of(dir.path(), 3);
    for number in 1..=3 {
        let path = Segment::path(dir.path(), number);
        let aside = dir.path().join("aside");
        std::fs::rename(&path, &aside).expect("renamed");
        assert!(names_in(dir.path()).is_err_and(|error| error.is_damage()), "{number}");
        std::fs::rename(&aside, &path).expect("renamed");
    }
    assert_eq!(names_in(dir.path()).expect("sound"), [0; 3]);
    std::fs::write(Segment::path(dir.path(), 3), [0; 100]).expect("writable");
    assert_eq!(offset(names_in(dir.path())), 0, "it was there wholly");
}

/// The node stopped after it had given an old file its new name, and before that file had its new head.
#[test]
fn a_segment_that_was_not_begun_wholly_is_begun_anew() {
    let dir = directory();
    std::fs::write(Segment::path(dir.path(), 7), write(7, Position::default(), 5, 2).bytes).expect("writable");
    for head in [vec![], vec![0; 100], write(3, Position::default(), 9, 0).bytes] {
        std::fs::write(Segment::path(dir.path(), 8), head).expect("writable");
        assert_eq!(names_in(dir.path()).expect("sound"), [5]);
        assert_eq!(recover(dir.path(), SALT).expect("sound").end.segment(), 7);
    }
}

/// An old segment without the later ones would write old records over newer ones, so a start refuses a log with a gap.
#[test]
fn segments_are_given_up_in_order_and_only_when_nobody_reads_them() {
    let dir = directory();
    let found = log_of(dir.path(), 4);
    let mut segments: Vec<_> = found.segments.into_iter().map(|indexed| indexed.segment).collect();
    // The system reports a failed write once per handle. A release that used the writer's handle would consume that
    // report, and the writer would acknowledge what was lost. Here that handle is read-only.
    let only_read = File::open(Segment::path(dir.path(), 4)).expect("there");
    lock(&found.log.segments)[3] = Arc::new(Segment::new(4, only_read));
    let left = || {
        let there = (1..=4).filter(|&number| Segment::path(dir.path(), number).exists());
        there.collect::<Vec<u32>>()
    };
    segments[1].flushed();
    segments[2].flushed();
    segments.remove(1);
    found.log.release().expect("writable");
    assert_eq!(left(), [1, 2, 3, 4], "the first one is needed still");
    segments[0].flushed();
    segments.remove(0);
    let spare = dir.path().join("00000001.spare");
    std::fs::create_dir(&spare).expect("writable");
    found.log.release().expect_err("a directory is in the way");
    found.log.release().expect_err("still");
    assert_eq!(left(), [1, 2, 3, 4], "a newer one went before an older one");
    std::fs::remove_dir(&spare).expect("writable");
    lock(&found.log.spares).extend(["a", "b"].map(|name| dir.path().join(name)));
    let deleted = found.log.release().expect("writable");
    assert_eq!(deleted.len(), 1, "of two, one is kept as the third spare");
    assert_eq!(left(), [3, 4], "somebody reads the third");
    segments.clear();
    found.log.release().expect("writable");
    assert_eq!((left(), names_in(dir.path()).expect("sound")), (vec![4], vec![0]));
}

/// A segment is still listed while its file is renamed or removed. The scrub would report an error or damage.
#[test]
fn the_scrub_passes_over_a_segment_that_is_being_released() {
    let dir = directory();
    let log = { log_of(dir.path(), 2) }.log;
    let first = log.first_from(0).expect("listed").number;
    let second = log.newest().number;
    log.first_from(0).expect("listed").flushed();
    // Without the next file the release stops half way.
    let aside = dir.path().join("aside");
    std::fs::rename(log.path(second), &aside).expect("renamed");
    log.release().expect_err("the next file is missing");
    std::fs::rename(&aside, log.path(second)).expect("renamed");
    std::fs::remove_file(log.path(first)).expect("removed");
    let verified = log.verify(Position::new(first, 0), second, 1 << 20).expect("readable");
    assert!(!verified.is_damaged);
    assert_eq!(verified.next, Some(Position::new(second + 1, 0)));
}
