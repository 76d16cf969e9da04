//! Tests of the cleaning of value files. Each of its safety rules has one.

use std::io::ErrorKind;
use std::sync::atomic::Ordering::Relaxed;

use super::damage;
use super::long_values::{assert_holds, name, paths, read, reopened, stored, write};
use super::new;
use crate::tables::trees::Tables;
use crate::values::choice::Urgency;

/// Makes the estimates as wrong as they can be.
pub(crate) fn condemn_all(tables: &Tables) {
    for file in tables.values.files().0.iter() {
        file.garbage.store(file.bytes, Relaxed);
    }
}

/// Cleans all that is due, and says how many rewrites that took.
pub(crate) fn clean(tables: &Tables, urgency: Urgency) -> usize {
    let rewrites = std::iter::from_fn(|| tables.clean(urgency).expect("cleaned")).count();
    tables.values.delete_retired(|| false).expect("deleted");
    rewrites
}

#[test]
fn dead_values_go_without_a_change_of_any_table() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..600, 1);
    write(&tables, (0..600).step_by(2), 2);
    tables
        .flush((1..300).step_by(2).map(|at| Ok((name(at), None))))
        .expect("flushed");
    let tables_before = Vec::from_iter(tables.files().into_keys());
    let old = paths(&tables);
    let newest_run = || tables.records.read().runs[0].as_ptr();
    let run_before = newest_run();
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    assert_eq!(newest_run(), run_before, "the tables were listed again");
    assert_eq!(tables.values.files().bytes() / 4_230, 450);
    assert_eq!(Vec::from_iter(tables.files().into_keys()), tables_before);
    assert!(!old[0].exists() && tables.unfinished_bytes() == 0);
    let tables = reopened(&dir, tables);
    assert_holds(&tables, (0..600).step_by(2), 2);
    assert_holds(&tables, (301..600).step_by(2), 1);
    assert_eq!(read(&tables, 1), Ok(None));
}

#[test]
fn after_a_start_samples_find_the_garbage_again() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..600, 1);
    write(&tables, 0..450, 2);
    let tables = reopened(&dir, tables);
    assert_eq!(clean(&tables, Urgency::AtRest), 0);
    assert_eq!(
        std::iter::from_fn(|| tables.measure_garbage(true).then_some(())).count(),
        2
    );
    assert!(!tables.measure_garbage(false), "nothing was flushed since");
    assert_eq!(tables.values.files().garbage_bytes() / 100_000, 19);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
}

#[test]
fn an_estimate_condemns_no_value() {
    let (_dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    condemn_all(&tables);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    assert_holds(&tables, 0..20, 1);
}

#[test]
fn a_file_whose_flush_has_not_ended_is_left_alone() {
    let (_dir, tables) = new(&[]);
    tables.values.file_bytes.store(10_000, Relaxed);
    let items = (0..20).map(|number| {
        condemn_all(&tables);
        clean(&tables, Urgency::WhileWriting);
        Ok((name(number), Some(stored(number, 1))))
    });
    tables.flush(items).expect("flushed");
    assert_eq!(paths(&tables).len(), 4);
    assert_holds(&tables, 0..20, 1);
}

/// The manifest on the disk may be the old one or the new one.
#[test]
fn nothing_is_cleaned_after_a_failed_change_of_the_tables() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    let obstacle = dir.path().join("records/v2");
    std::fs::create_dir(&obstacle).expect("made");
    let items = (0..20).map(|number| Ok((name(number), Some(stored(number, 2)))));
    tables.flush(items).expect_err("a folder has the manifest's name");
    condemn_all(&tables);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 0);
    std::fs::remove_dir(obstacle).expect("removed");
    write(&tables, 0..20, 2);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    assert_eq!(
        tables.values.files().bytes() / 4_230,
        20,
        "the values of the failed flush have gone too"
    );
    assert_holds(&tables, 0..20, 2);
}

#[test]
fn a_flush_that_fails_again_and_again_keeps_the_values_of_one_try() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    std::fs::create_dir(dir.path().join("records/v2")).expect("made");
    for _ in 0..5 {
        let items = (0..20).map(|number| Ok((name(number), Some(stored(number, 2)))));
        tables.flush(items).expect_err("a folder has the manifest's name");
        tables.values.delete_retired(|| false).expect("deleted");
    }
    assert_eq!(tables.values.files().bytes() / 4_230, 40);
    assert_eq!(tables.unfinished_bytes() / 4_230, 0);
    assert_holds(&tables, 0..20, 1);
}

#[test]
fn a_file_that_is_no_longer_in_force_is_not_rewritten() {
    let (_dir, tables) = new(&[]);
    (0..2).for_each(|file| write(&tables, 2 * file..2 * file + 2, 1));
    let old = tables.values.files();
    condemn_all(&tables);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    assert!(tables.rewrite_values(&old.0[1..], |_writer| Ok(())).is_err());
    assert_holds(&tables, 0..4, 1);
}

#[test]
fn the_garbage_that_a_sampled_value_stands_for_is_not_lost_in_its_file() {
    let (_dir, tables) = new(&[]);
    tables.values.file_bytes.store(2_000, Relaxed);
    write(&tables, (0..8_000).step_by(41), 1);
    write(&tables, 8_000..8_600, 1);
    let short = (0..8_000).map(|at| Ok((name(at), Some("short".into()))));
    tables.flush(short).expect("flushed");
    let dead_values = tables.values.files().garbage_bytes() / 4_230;
    assert!((170..220).contains(&dead_values), "{dead_values} of 196");
}

#[test]
fn a_look_up_that_fails_keeps_the_value() -> std::io::Result<()> {
    let (_dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    let table = tables.records.table_path(0);
    let intact = std::fs::read(&table)?;
    damage(&table);
    condemn_all(&tables);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    std::fs::write(table, intact)?;
    assert_holds(&tables, 0..20, 1);
    Ok(())
}

#[test]
fn a_scan_keeps_the_values_of_its_snapshot() {
    let (_dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    let old = paths(&tables).remove(0);
    let scan = super::records(&tables);
    write(&tables, 0..20, 2);
    assert_eq!(clean(&tables, Urgency::WhileWriting), 1);
    assert!(old.exists());
    assert!(
        scan.map(|it| it.expect("readable").1)
            .eq((0..20).map(|number| stored(number, 1)))
    );
    clean(&tables, Urgency::WhileWriting);
    assert!(!old.exists());
}

#[test]
fn a_corrupt_value_is_neither_dropped_nor_given_a_new_checksum() {
    let (_dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    let before = paths(&tables);
    damage(&before[0]);
    condemn_all(&tables);
    let error = tables.clean(Urgency::WhileWriting).expect_err("it is corrupt");
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    assert_eq!((clean(&tables, Urgency::WhileWriting), paths(&tables)), (0, before));
    assert_eq!(tables.unfinished_bytes(), 0);
}

#[test]
fn a_start_deletes_the_files_whose_rewrite_is_in_force() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..20, 1);
    write(&tables, 0..15, 2);
    let old = paths(&tables);
    tables.clean(Urgency::WhileWriting).expect("cleaned");
    let tables = reopened(&dir, tables);
    assert!(!old[0].exists() && !old[1].exists() && paths(&tables).len() == 1);
    assert_holds(&tables, 15..20, 1);
    write(&tables, 20..25, 3);
    assert_holds(&tables, 0..15, 2);
}

#[test]
fn overwrites_make_debt_only_above_a_quarter_of_garbage_and_deletes_never() {
    let (_dir, tables) = new(&[]);
    let debt = || tables.values.debt_bytes.load(Relaxed) / 4_230;
    write(&tables, 0..100, 1);
    write(&tables, 0..30, 2);
    write(&tables, 30..50, 2);
    assert_eq!(debt(), 0);
    write(&tables, 50..60, 2);
    assert_eq!(debt(), 10);
    clean(&tables, Urgency::WhileWriting);
    tables.flush((0..100).map(|at| Ok((name(at), None)))).expect("flushed");
    assert_eq!(debt(), 0);
}
