//! Tests of damaged, cut and deleted value files.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use torc_core::model::storage::StoreError;

use super::long_values::{are_outlined, assert_holds, name, paths, read, reopened, write};
use super::new;
use crate::base::lock::lock;
use crate::tables::trees::Tables;
use crate::tables::value_repair::ValueRepairs;

fn flip(path: &Path, at: u64) -> io::Result<()> {
    let byte = std::fs::read(path)?[at as usize] ^ 0x10;
    std::fs::File::options()
        .write(true)
        .open(path)?
        .write_all_at(&[byte], at)
}

/// Takes the steps that are due, and returns the numbers of the records that they report.
fn repair(repairs: &mut ValueRepairs, tables: &Tables) -> Vec<u64> {
    repair_in(1, repairs, tables)
}

fn repair_in(hours: u64, repairs: &mut ValueRepairs, tables: &Tables) -> Vec<u64> {
    let later = Instant::now() + Duration::from_secs(hours * 3_600);
    while repairs.step(tables, later, &|_| false).has_more {}
    tables.values.delete_retired(|| false).expect("deleted");
    lock(&tables.damaged_records)
        .drain(..)
        .map(|key| key.hash64())
        .collect()
}

fn is_sound(tables: &Tables) -> bool {
    tables.values.common.bad_files.is_empty() && tables.values.files().0.iter().all(|file| file.verify().is_ok())
}

/// The places are the heads, names and payloads of values, and the pages, the directory and the trailer of the index.
#[test]
fn a_flipped_bit_anywhere_costs_one_value_at_most_and_the_file_stays_until_that_is_replaced() -> io::Result<()> {
    const FRAME_BYTES: u64 = 4_230;
    for at in (0..50)
        .chain([3_000])
        .chain((6 * FRAME_BYTES..6 * FRAME_BYTES + 140).step_by(3))
    {
        let (dir, tables) = new(&[]);
        write(&tables, 0..6, 1);
        let tables = reopened(&dir, tables);
        let file = paths(&tables).remove(0);
        flip(&file, at.min(file.metadata()?.len() - 1))?;
        let lost = Vec::from_iter((0..6).filter(|number| read(&tables, *number) == Err(StoreError::Damaged)));
        assert!(lost.len() <= 1, "byte {at} has cost {lost:?}");
        assert_holds(&tables, (0..6).filter(|number| !lost.contains(number)), 1);
        assert_eq!(are_outlined(&tables), [false; 6], "an outline would hide the damage");
        let repairs = &mut ValueRepairs::default();
        assert_eq!(repair(repairs, &tables), lost, "byte {at}");
        assert_eq!(file.exists(), !lost.is_empty());
        write(&tables, lost.clone(), 1);
        assert!(repair(repairs, &tables).is_empty() && !file.exists() && is_sound(&tables));
        assert_holds(&tables, 0..6, 1);
    }
    Ok(())
}

#[test]
fn a_file_that_a_start_misses_is_noticed_wherever_it_was_and_its_numbers_are_not_used_again() -> io::Result<()> {
    for gone in 0..3 {
        let (dir, tables) = new(&[]);
        (0..3).for_each(|file| write(&tables, 2 * file..2 * file + 2, 1));
        std::fs::remove_file(&paths(&tables)[gone as usize])?;
        let tables = reopened(&dir, tables);
        write(&tables, 10..12, 1);
        let repairs = &mut ValueRepairs::default();
        assert_eq!(repair(repairs, &tables), [2 * gone, 2 * gone + 1]);
        assert_eq!(read(&tables, 2 * gone), Err(StoreError::Damaged));
        let removals = [2 * gone, 2 * gone + 1].map(|number| Ok((name(number), None)));
        tables.flush(removals.into_iter())?;
        assert!(repair(repairs, &tables).is_empty());
        let tables = reopened(&dir, tables);
        assert!(is_sound(&tables));
        assert_holds(&tables, (0..6).filter(|number| number / 2 != gone).chain(10..12), 1);
    }
    Ok(())
}

#[test]
fn a_copy_of_a_file_that_the_start_has_missed_brings_back_its_values() -> io::Result<()> {
    let (dir, tables) = new(&[]);
    (0..3).for_each(|file| write(&tables, 2 * file..2 * file + 2, 1));
    let files = paths(&tables);
    let copy = std::fs::read(&files[1])?;
    files[1..].iter().try_for_each(std::fs::remove_file)?;
    let tables = reopened(&dir, tables);
    let repairs = &mut ValueRepairs::default();
    assert_eq!(repair(repairs, &tables), [2, 3, 4, 5]);
    std::fs::write(&files[1], copy)?;
    assert_eq!(repair(repairs, &tables), [4, 5]);
    write(&tables, 4..6, 1);
    assert!(repair(repairs, &tables).is_empty() && is_sound(&tables));
    assert_holds(&reopened(&dir, tables), 0..6, 1);
    Ok(())
}

#[test]
fn the_newest_file_is_missed_also_if_the_end_mark_has_gone_with_it() -> io::Result<()> {
    let (dir, tables) = new(&[]);
    (0..2).for_each(|file| write(&tables, 2 * file..2 * file + 2, 1));
    std::fs::remove_file(&paths(&tables)[1])?;
    std::fs::remove_file(tables.values.common.dir.join("000000000004.end"))?;
    let tables = reopened(&dir, tables);
    write(&tables, 10..12, 1);
    let repairs = &mut ValueRepairs::default();
    assert_eq!(repair(repairs, &tables), [2, 3]);
    write(&tables, 2..4, 1);
    assert!(repair(repairs, &tables).is_empty() && is_sound(&tables));
    assert_holds(&reopened(&dir, tables), (0..4).chain(10..12), 1);
    Ok(())
}

#[test]
fn a_cut_file_keeps_its_first_values_and_a_copy_brings_back_the_others() -> io::Result<()> {
    let (dir, tables) = new(&[]);
    write(&tables, 0..6, 1);
    let tables = reopened(&dir, tables);
    let file = paths(&tables).remove(0);
    let whole = std::fs::read(&file)?;
    std::fs::write(&file, &whole[..whole.len() * 3 / 4])?;
    assert!(tables.missing().is_empty(), "it does not prevent a start");
    let repairs = &mut ValueRepairs::default();
    assert_eq!(repair(repairs, &tables), [4, 5]);
    assert_holds(&tables, 0..4, 1);
    std::fs::write(&file, whole)?;
    std::fs::File::open(&file)?.set_modified(std::time::SystemTime::UNIX_EPOCH)?;
    assert!(repair(repairs, &tables).is_empty() && is_sound(&tables));
    assert_holds(&tables, 0..6, 1);
    Ok(())
}

#[test]
fn a_file_that_is_deleted_or_replaced_while_it_is_open_is_put_back() -> io::Result<()> {
    let (dir, tables) = new(&[]);
    (0..2).for_each(|file| write(&tables, 2 * file..2 * file + 2, 1));
    let files = paths(&tables);
    std::fs::remove_dir_all(&tables.values.common.dir)?;
    std::fs::create_dir(&tables.values.common.dir)?;
    std::fs::write(&files[1], "another program's")?;
    assert_eq!(tables.missing().len(), 3, "two files and the end mark");
    tables.save()?;
    assert!(tables.missing().is_empty() && is_sound(&tables));
    assert_holds(&reopened(&dir, tables), 0..4, 1);
    Ok(())
}

#[test]
fn damage_that_comes_after_the_search_stops_the_rewrite() -> io::Result<()> {
    let (_dir, tables) = new(&[]);
    write(&tables, 0..6, 1);
    let file = paths(&tables).remove(0);
    flip(&file, 100)?;
    assert_eq!(read(&tables, 0), Err(StoreError::Damaged));
    let repairs = &mut ValueRepairs::default();
    assert_eq!(repair(repairs, &tables), [0]);
    // A bit that rots leaves the time of modification as it is.
    let modified_at = file.metadata()?.modified()?;
    flip(&file, 5_000)?;
    std::fs::File::open(&file)?.set_modified(modified_at)?;
    write(&tables, [0], 1);
    assert!(repair(repairs, &tables).is_empty() && file.exists());
    assert_eq!(repair_in(2, repairs, &tables), [1]);
    Ok(())
}
