//! What is refused leaves the directory as it was; and the ways on from a converted one.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use crate::fixture::{Fixture, run};

fn assert_refused(fixture: &Fixture, words: &str, cause: &str) {
    let before = fixture.files(".");
    let said = fixture.migrate(words).expect_err("refused");
    assert!(said.contains(cause), "{said}");
    assert_eq!(fixture.files("."), before);
}

#[test]
fn a_node_that_refuses_the_directory_writes_nothing_not_even_its_log() {
    let fixture = Fixture::unpack("plain");
    let before = fixture.files(".");
    for words in ["serve", "serve --check", "serve --rebuild"] {
        let said = run(&mut fixture.plain(fixture.torc(words))).expect_err("format 1");
        assert!(said.contains("`torc-migrate --dir 'my data'`"), "{said}");
        assert_eq!(fixture.files("."), before);
    }
}

#[test]
fn a_running_node_a_wrong_configuration_and_a_wrong_directory_are_refused() {
    let fixture = Fixture::unpack("node");
    let file = fs::read_to_string(fixture.at("n1.toml")).expect("there");
    fs::write(fixture.at("other.toml"), file.replace("r = \"one\"", "r = 2")).expect("writable");
    assert_refused(&fixture, "--config other.toml", "other [[members]] or [[buckets]]");
    assert_refused(&fixture, "--dir n1", "bucket 16 flushed");
    assert_refused(&fixture, "--dir n2", "holds no data");
    assert_refused(&fixture, "--config n1.toml --remove-old", "not converted yet");
    // As the old release holds it.
    let lock = File::open(fixture.at("n1/lock")).expect("there");
    lock.lock().expect("free");
    assert_refused(&fixture, "--config n1.toml", "stop that first");
}

#[test]
fn damage_in_a_journal_a_table_or_a_blob_file_is_refused() {
    let fixture = Fixture::unpack("node");
    let files = fixture.files("n1/engine");
    for part in [".jnl", "1/tables/", "1/blobs/", "2/tables/"] {
        // In many places: what is not needed any more is not read.
        let names = files.keys().filter(|name| name.to_string_lossy().contains(part));
        let paths = Vec::from_iter(names.map(|name| fixture.at("n1/engine").join(name)));
        let flip = || {
            for path in &paths {
                let file = File::options().read(true).write(true).open(path).expect("there");
                let mut byte = [0];
                for at in (60..file.metadata().expect("there").len().min(12_000)).step_by(20) {
                    file.read_exact_at(&mut byte, at).expect("readable");
                    file.write_all_at(&[!byte[0]], at).expect("writable");
                }
            }
        };
        flip();
        assert_refused(&fixture, "--config n1.toml", "the old data are damaged");
        flip();
    }
    fs::remove_file(fixture.at("n1/engine/keyspaces/1/current")).expect("there");
    assert_refused(&fixture, "--config n1.toml", "the old data are damaged");
}

#[test]
fn a_second_run_keeps_new_writes_and_old_files_stay_until_they_are_removed() {
    let fixture = Fixture::unpack("node");
    let before = fixture.files("n1");
    fixture.migrate("--config n1.toml").expect("converted");
    let mut nodes = fixture.serve(&[1]);
    fixture.client(1).write("PUT", "/v1/kv/default/new", &[], "value");
    let said = fixture.migrate("--config n1.toml --back").expect_err("it runs");
    assert!(said.contains("stop that first"), "{said}");
    nodes.remove(0).stop();
    assert!(
        fixture
            .migrate("--config n1.toml")
            .expect("done")
            .contains("needs no conversion")
    );
    let mut nodes = fixture.serve(&[1]);
    assert_eq!(fixture.client(1).get("/v1/kv/default/new").status, 200);
    nodes.remove(0).stop();

    fixture.migrate("--config n1.toml --back").expect("gone back");
    let mut now = fixture.files("n1");
    assert!(now.contains_key(std::path::Path::new("undone-1/store")));
    now.retain(|path, _| !path.starts_with("undone-1"));
    now.insert("lock".into(), before[std::path::Path::new("lock")].clone());
    assert_eq!(now, before);

    fixture.migrate("--config n1.toml").expect("converted");
    let _nodes = fixture.serve(&[1]);
    fixture.migrate("--config n1.toml --remove-old").expect("removed");
    assert!(!fixture.at("n1/format-1").exists() && !fixture.at("n1/engine").exists());
    fixture.assert_all_answers(1);
}
