//! `torc-migrate` is killed at each of its steps in turn. Every step ends in a sync, at which strace kills it.

use crate::fixture::{Fixture, MIGRATE, run};

/// True if it was killed at its sync of this number; false if it had fewer.
fn is_killed(fixture: &Fixture, flags: &str, sync: u32) -> bool {
    let words = format!("-o /dev/null -e trace=fsync -e inject=fsync:signal=KILL:when={sync}");
    let mut strace = fixture.command("strace", &words);
    let ended = run(strace
        .arg(MIGRATE)
        .args(flags.split_whitespace())
        .args(["--dir", "my data"]));
    ended
        .inspect_err(|said| assert!(!said.contains("strace:") && !said.contains("torc-migrate:"), "{said}"))
        .is_err()
}

fn migrate(fixture: &Fixture, flags: &str) {
    run(fixture.command(MIGRATE, flags).args(["--dir", "my data"])).expect("it goes on");
}

fn is_old(fixture: &Fixture) -> bool {
    torc_store::format_of(&fixture.at("my data")) == Some(1)
}

#[test]
fn after_a_crash_at_any_step_one_release_has_all_and_the_next_run_finishes() {
    let base_port = Fixture::unpack("plain").base_port;
    let mut left_old = 0;
    let mut left_new = 0;
    for sync in 1.. {
        let fixture = Fixture::unpack_at("plain", base_port);
        let engine = fixture.files("my data/engine");
        if !is_killed(&fixture, "", sync) {
            break;
        }
        if is_old(&fixture) {
            assert_eq!(fixture.files("my data/engine"), engine);
            left_old += 1;
        } else {
            let _node = fixture.serve_plain();
            fixture.assert_all_answers(1);
            left_new += 1;
        }
        migrate(&fixture, "");
        assert_eq!(fixture.files("my data/format-1/engine"), engine);
        assert!(!fixture.at("my data/migrating").exists());
        let _node = fixture.serve_plain();
        fixture.assert_all_answers(1);
    }
    assert!(left_old > 5 && left_new > 2, "{left_old} {left_new}");
}

#[test]
fn going_back_can_be_run_again_after_a_crash_at_any_step() {
    let fixture = Fixture::unpack("plain");
    let engine = fixture.files("my data/engine");
    let identity = fixture.files("my data/identity");
    for sync in 1.. {
        migrate(&fixture, "");
        if !is_killed(&fixture, "--back", sync) {
            return assert!(sync > 5, "{sync}");
        }
        migrate(&fixture, "--back");
        assert_eq!(fixture.files("my data/engine"), engine);
        assert_eq!(fixture.files("my data/identity"), identity);
        assert!(fixture.at(&format!("my data/undone-{sync}/store")).exists() && !fixture.at("my data/store").exists());
    }
}
