//! Tests of which errors count as damage.

use std::io::{self, ErrorKind, Write};

use lsm_tree::{CompressionType, Error};
use torc_core::model::storage::StoreError;

use crate::tables::error::{guard, is_guarded, to_store_error};

#[test]
fn a_panic_of_the_engine_is_an_error() {
    let panicked = guard(|| -> lsm_tree::Result<()> {
        assert!(is_guarded());
        panic!("of the {}", "engine")
    });
    let error = panicked.expect_err("it panicked");
    assert!(error.kind() == ErrorKind::Other && error.to_string().ends_with("of the engine"));
    assert!(!is_guarded());
}

/// On a node without peers, an update must not overwrite what it could not read for lack of a file descriptor.
#[test]
fn only_what_is_proven_is_damage() {
    for (error, is_damage) in [
        (Error::InvalidHeader("block"), true),
        (Error::InvalidTrailer, true),
        (Error::InvalidTag(("ValueType", 9)), true),
        (Error::Decompress(CompressionType::Lz4), true),
        (Error::Io(ErrorKind::UnexpectedEof.into()), true),
        (Error::Io(rustix::io::Errno::MFILE.into()), false),
        (Error::Io(ErrorKind::Other.into()), false),
        (Error::Unrecoverable, false),
    ] {
        let found = guard(|| Err::<(), _>(error)).map_err(to_store_error);
        assert_eq!(found == Err(StoreError::Damaged), is_damage);
    }
}

#[test]
fn a_short_read_is_damage_only_at_the_end_of_its_file() {
    let mut file = tempfile::tempfile().expect("made");
    file.write_all(&[0; 70]).expect("written");
    let at_end = lsm_tree::file::read_exact(&file, 60, 20)
        .expect_err("too short")
        .to_string();
    for (length, expected) in [("70", StoreError::Damaged), ("80", StoreError::Unreadable)] {
        let error = io::Error::new(ErrorKind::UnexpectedEof, at_end.replace("70", length));
        assert_eq!(
            guard(|| Err::<(), _>(error.into())).map_err(to_store_error),
            Err(expected)
        );
    }
}
