//! Tests of files and folders of a tree that go missing.

use std::io;
use std::sync::Arc;

use lsm_tree::compaction::PullDown;
use lsm_tree::{AbstractTree, InternalValue, ValueType};

use super::{all, damage, flush, new, with_blob_files};
use crate::base::lock::lock;
use crate::base::testing::directory;
use crate::disk::missing::{Missing, Prospect};
use crate::disk::page_cache::Wait;
use crate::tables::held_files::HeldFiles;
use crate::tables::lookup::NEWEST;
use crate::tables::manifest;
use crate::tables::trees::Tables;
use crate::tables::writes::{merge, merge_by, write_run};

#[test]
fn a_file_beyond_the_bound_of_handles_is_missed_too_and_left_to_repair() -> io::Result<()> {
    let dir = directory();
    let open = || Tables::open_as(dir.path(), 1 << 20, true).expect("sound");
    for name in ["a", "b", "c"] {
        flush(&open(), &format!("{name} {}", "1".repeat(5_000)));
    }
    let tables = open();
    *lock(&tables.records.held) = HeldFiles::bounded(&tables.records.read(), 2);
    let paths = [0, 1, 2].map(|number| dir.path().join(format!("records/blobs/{number}")));
    paths.iter().try_for_each(std::fs::remove_file)?;
    assert_eq!(tables.missing().len(), 3);
    tables.save()?;
    let path = paths[2].clone();
    let prospect = Prospect::Repairable;
    assert_eq!(tables.missing(), [Missing { path, prospect }]);
    Ok(())
}

/// After a power failure, the manifest could otherwise name a blob file that its folder lacks.
#[test]
fn a_merge_writes_no_manifest_before_the_folder_of_values_is_synced() -> io::Result<()> {
    let dir = directory();
    let tables = Tables::open(dir.path(), 1 << 20).expect("new");
    flush(&tables, "a 1");
    let records = &tables.records;
    let before = manifest::verify(&records.dir)?;
    std::fs::remove_dir(records.dir.join("blobs"))?;
    merge(records, PullDown(0, 6)).expect_err("the sync fails");
    assert_eq!(manifest::verify(&records.dir)?, before);
    std::fs::create_dir(records.dir.join("blobs"))?;
    assert!(merge(records, PullDown(0, 6))?);
    Ok(())
}

#[test]
fn an_intact_copy_takes_the_place_of_a_table_that_is_corrupt_or_cut() -> io::Result<()> {
    for is_cut in [false, true] {
        let (dir, tables) = new(&["a 1"]);
        let table = &tables.files()[&0].path;
        let copy = dir.path().join("copy");
        std::fs::copy(table, &copy)?;
        if is_cut {
            std::fs::write(table, "")?;
        }
        damage(table);
        assert!(tables.get(b"a", Wait::Always).is_err());
        std::fs::rename(copy, table)?;
        tables.save()?;
        assert_eq!(
            (tables.missing(), tables.get(b"a", Wait::Always)),
            (vec![], Ok(Some("1".into())))
        );
    }
    Ok(())
}

/// The reopened tree would delete the newer tables, and show what they had replaced.
#[test]
fn a_tree_is_not_reopened_from_an_older_manifest() -> io::Result<()> {
    let (_dir, tables) = new(&["a 1"]);
    let dir = &tables.records.dir;
    let files = [
        dir.join(manifest::CURRENT),
        dir.join(format!("v{}", manifest::verify(dir)?)),
    ];
    let older = files.map(|path| (std::fs::read(&path), path));
    flush(&tables, "a 2");
    for (bytes, path) in older {
        std::fs::write(path, bytes?)?;
    }
    tables.records.move_values_in(2.0);
    tables.save()?;
    flush(&tables, "b 1");
    assert_eq!(all(&tables), "a 2, b 1");
    Ok(())
}

#[test]
fn files_that_are_deleted_as_soon_as_a_manifest_names_them_are_saved() -> io::Result<()> {
    let (dir, tables) = with_blob_files(&["a 1"]);
    let records = &tables.records;
    let long = "2".repeat(5_000);
    let value = InternalValue::from_components("b", long.as_str(), records.numbers.next(), ValueType::Value);
    records.write(|engine| {
        let run = write_run(records, engine, std::iter::once(Ok(value)))?;
        run.expect("an entry").register(records, engine)?;
        for file in engine.current_version().blob_files.iter() {
            std::fs::remove_file(file.path())?;
        }
        Ok(std::fs::remove_file(records.table_path(1))?)
    })?;
    assert_eq!(tables.missing().len(), 2);
    tables.save()?;
    assert_eq!(tables.missing(), []);
    for (level, fails) in [(0, false), (1, true)] {
        let merged = merge_by(records, |engine| {
            engine.compact(Arc::new(PullDown(level, level + 1)), NEWEST)?;
            for table in engine.current_version().iter_tables() {
                std::fs::remove_file(&*table.path)?;
            }
            if fails {
                Err(lsm_tree::Error::Unrecoverable)
            } else {
                Ok(())
            }
        });
        assert_eq!(merged.is_err(), fails);
        assert_eq!(tables.missing().len(), 1);
        tables.save()?;
        assert_eq!(tables.missing(), []);
    }
    drop(tables);
    let tables = Tables::open(dir.path(), 1 << 20).expect("sound");
    assert_eq!(all(&tables), format!("a 1, b {long}"));
    Ok(())
}
