//! Simulated losses of power. The file calls of a real store are recorded once (`workload`, `trace`), and replayed into
//! a model that drops what was not synced (`recording`, `disk`). A real store then opens what is left (`checker`).

mod checker;
mod disk;
mod recording;
mod trace;
mod workload;

use std::ops::RangeInclusive;

use itertools::Itertools;

use self::disk::Loss;
use self::recording::{Moment, Recording};
use self::trace::{Action, Call};
use self::workload::ROUND;

/// The steps that lead to one compaction.
const SHORT: usize = 5 * ROUND;
/// The steps that lead to a second compaction, which in format 8 rewrites blob files.
const LONG: usize = 9 * ROUND;

/// What a path is to the store.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Kind {
    /// A folder above the data directory.
    Ancestor,
    DataFolder,
    /// `store` or `store/tables`.
    InnerFolder,
    Identity,
    LogFolder,
    Segment,
    Reserve,
    TreeFolder,
    Manifest,
    /// The file that names the manifest in force, also under its temporary name.
    Current,
    TablesFolder,
    Table,
    BlobsFolder,
    BlobFile,
    ValuesFolder,
    ValueFile,
    Other,
}

fn kind_of(call: &Call) -> Kind {
    match Vec::from_iter(call.path.split('/').skip(2))[..] {
        [] => Kind::Ancestor,
        [_] => Kind::DataFolder,
        [_, "store"] | [_, "store", "tables"] => Kind::InnerFolder,
        [_, name] if name.contains("identity") => Kind::Identity,
        [.., "log"] => Kind::LogFolder,
        [.., "log", name] if name.starts_with(".reserve") => Kind::Reserve,
        [.., "log", _] => Kind::Segment,
        [.., "records" | "facts"] => Kind::TreeFolder,
        [.., "tables"] => Kind::TablesFolder,
        [.., "tables", _] => Kind::Table,
        [.., "blobs"] => Kind::BlobsFolder,
        [.., "blobs", _] => Kind::BlobFile,
        [.., "long-values"] => Kind::ValuesFolder,
        [.., "long-values", _] => Kind::ValueFile,
        [.., name] if name.starts_with('v') => Kind::Manifest,
        [.., name] if name == "current" || name.starts_with(".tmp") => Kind::Current,
        _ => Kind::Other,
    }
}

fn syncs(run: &Recording, kind: Kind) -> Vec<usize> {
    run.find(|call| call.is_sync() && kind_of(call) == kind)
}

fn removals(run: &Recording, kind: Kind) -> Vec<usize> {
    run.find(|call| call.action == Action::Remove && kind_of(call) == kind)
}

/// The calls of a start, without the many alike that fill the start reserve.
fn calls_of_start(run: &Recording) -> impl Iterator<Item = usize> {
    (0..=run.opened()).filter(|at| kind_of(&run.calls[*at]) != Kind::Reserve)
}

fn creations(run: &Recording, kind: Kind) -> Vec<usize> {
    run.find(|call| call.is_creation() && kind_of(call) == kind && !call.path.ends_with(".end"))
}

/// How many threads have written files of this kind.
fn writers(run: &Recording, kind: Kind) -> usize {
    creations(run, kind)
        .iter()
        .map(|at| run.calls[*at].thread)
        .unique()
        .count()
}

/// `long_values` is the kind of file that holds those.
fn assert_has_met_each_mechanism(run: &Recording, long_values: Kind) {
    let renames_to = |ending| run.find(|call| call.is_rename() && call.path.ends_with(ending)).len();
    let creations_in = |folder| run.find(|call| call.is_creation() && call.path.contains(folder)).len();
    assert_eq!(renames_to("/identity"), 1, "the creation");
    assert!(run.killed_after(run.last()).has_markers, "apply markers");
    // The first segment has a Raft entry that is still needed.
    assert_eq!(renames_to("/00000001.spare"), 1, "the rewriting of Raft entries");
    assert!(renames_to(".log") > 0, "the reuse of a segment");
    for folder in ["records/tables/", "facts/tables/"] {
        assert!(creations_in(folder) > 0, "a flush into {folder}");
    }
    assert!(writers(run, long_values) > 0, "a flush of long values");
    assert!(!removals(run, Kind::Manifest).is_empty(), "a new manifest");
    assert!(!removals(run, Kind::Table).is_empty(), "a compaction");
}

#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_when_a_file_has_just_replaced_another() {
    let run = Recording::of_new_store(SHORT);
    assert_has_met_each_mechanism(&run, Kind::ValueFile);
    let renames = run.find(Call::is_rename).into_iter().rev();
    let last_renames = renames.unique_by(|at| kind_of(&run.calls[*at]));
    run.assert_survives(last_renames.chain([removals(&run, Kind::Table)[0], run.last()]));
}

/// The data directory itself is lost unless the folders above it are synced.
#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_after_each_acknowledgement_of_a_new_store() {
    let run = Recording::of_new_store(ROUND);
    run.assert_survives(run.find(|call| matches!(call.action, Action::Promise(_))));
}

/// A start deletes the files that the manifest in force has replaced. So it must make that manifest durable first.
#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_after_a_kill_has_left_a_manifest_unsynced() {
    let run = Recording::of_new_store(ROUND);
    let switches = run.find(|call| call.is_rename() && call.path.ends_with("records/current"));
    let restart = run.killed_after(switches[1]).restart(0);
    restart.assert_survives([removals(&restart, Kind::Manifest)[0]]);
}

/// If the name of a start's new segment became durable before that of the previous one, the WAL would have a gap.
#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_after_a_kill_has_left_the_name_of_a_segment_unsynced() {
    let first_sync = |run: &Recording, name| run.find(|call| call.is_sync() && call.path.ends_with(name))[0];
    let run = Recording::of_new_store(ROUND);
    let restart = run.killed_after(first_sync(&run, "00000002.log")).restart(0);
    restart.assert_survives([first_sync(&restart, "00000003.log")]);
}

/// A deleted file of an unfinished store may come back. Without an unfinished identity it would count as damage.
#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_after_two_kills_during_the_creation() {
    let first = Recording::of_new_store(0);
    let second = first
        .killed_after(*syncs(&first, Kind::InnerFolder).last().expect("some"))
        .restart(0);
    let identity_calls = |run: &Recording| run.find(|call| kind_of(call) == Kind::Identity);
    let before_identity = &second.calls[..identity_calls(&second)[0]];
    let last_removal = before_identity.iter().rposition(|call| call.action == Action::Remove);
    let third = second.killed_after(last_removal.expect("leftovers")).restart(0);
    third.assert_survives(identity_calls(&third));
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_after_any_call() {
    let run = Recording::of_new_store(LONG);
    assert_has_met_each_mechanism(&run, Kind::ValueFile);
    run.assert_survives(0..=run.last());
}

/// Until their conversion, compactions rewrite and delete blob files.
#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_after_any_call_with_blob_files() {
    let run = Recording::of_format_8(LONG);
    assert_has_met_each_mechanism(&run, Kind::BlobFile);
    assert_eq!(
        writers(&run, Kind::BlobFile),
        2,
        "both flushes and compactions write blob files"
    );
    assert!(!removals(&run, Kind::BlobFile).is_empty());
    run.assert_survives(0..=run.last());
}

/// A store after two rounds in format 8, without the folder of value files that old directories may lack.
fn old_store() -> Moment {
    let mut run = Recording::of_format_8(2 * ROUND);
    for kind in [Kind::ValueFile, Kind::ValuesFolder] {
        let mut call = run.calls[run.find(|call| kind_of(call) == kind)[0]].clone();
        call.action = Action::Remove;
        run.calls.push(call);
    }
    run.killed_after(run.last()).lose_power(Loss::Nothing)
}

/// A folder of value files must be durable before the format that needs it, and the format before any value file.
#[test]
#[ignore = "needs strace: cargo xtask ci tests"]
fn the_power_may_fail_during_the_raise_of_the_format_and_after_a_kill_has_left_it_unsynced() {
    let run = old_store().restart(0);
    run.assert_survives(calls_of_start(&run));
    let raise = run.find(|call| call.is_rename() && kind_of(call) == Kind::Identity)[0];
    let restart = run.killed_after(raise).restart(0);
    restart.assert_survives([restart.opened(), restart.last()]);
}

/// The raise of an old store, and then the conversion, flushes into value files and their cleaning.
fn upgraded() -> Recording {
    let run = old_store().restart(SHORT - ROUND);
    assert!(!removals(&run, Kind::BlobFile).is_empty(), "a conversion");
    assert_eq!(
        writers(&run, Kind::ValueFile),
        3,
        "the conversion, flushes and the cleaner write value files"
    );
    run
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_after_any_call_of_a_conversion_or_a_cleaning() {
    let run = upgraded();
    run.assert_survives(run.opened()..=run.last());
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_after_a_kill_has_left_the_name_of_a_value_file_unsynced() {
    let run = upgraded();
    for sync in syncs(&run, Kind::ValuesFolder) {
        let restart = run.killed_after(sync - 1).restart(0);
        restart.assert_survives(calls_of_start(&restart).chain([restart.last()]));
    }
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn a_missing_sync_of_blob_files_or_during_an_upgrade_is_caught() {
    let old = Recording::of_format_8(2 * ROUND);
    for kind in [Kind::BlobFile, Kind::BlobsFolder] {
        assert_is_caught(&old, kind, &(old.opened()..=old.last()), "does not open");
    }
    let run = upgraded();
    for (kind, complaint) in [
        (Kind::DataFolder, "before its format was durable"),
        (Kind::Identity, "before its format was durable"),
        (Kind::ValueFile, "damage"),
        (Kind::ValuesFolder, "damage"),
    ] {
        assert_is_caught(&run, kind, &(0..=run.last()), complaint);
    }
}

/// Interrupts the workload just before the last sync of each kind of file, and after its clean stop. The power then
/// fails after each call of the next start, and after a sample of the later calls.
fn interrupt_and_restart(loss: impl Fn(usize) -> Option<Loss>) {
    let run = Recording::of_new_store(SHORT);
    let syncs = run.find(Call::is_sync).into_iter().rev();
    let last_syncs = syncs.unique_by(|at| kind_of(&run.calls[*at]));
    for at in last_syncs.map(|sync| sync - 1).chain([run.last()]) {
        println!("interrupted after {}", run.calls[at].describe());
        let mut moment = run.killed_after(at);
        if let Some(loss) = loss(at) {
            moment = moment.lose_power(loss);
        }
        let restart = moment.restart(3);
        let later = (restart.opened()..=restart.last()).rev().step_by(7);
        restart.assert_survives(calls_of_start(&restart).chain(later));
    }
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_again_during_recovery() {
    interrupt_and_restart(|at| Some(Loss::Seeded(at as u64)));
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn the_power_may_fail_during_the_recovery_from_a_kill() {
    interrupt_and_restart(|_| None);
}

/// Plants a bug: the model ignores the syncs of one kind of file among these calls.
fn assert_is_caught(run: &Recording, kind: Kind, calls: &RangeInclusive<usize>, complaint: &str) {
    let mut faulty = run.clone();
    for at in syncs(run, kind).into_iter().filter(|at| calls.contains(at)) {
        faulty.calls[at].action = Action::Sync { overlapped: usize::MAX };
    }
    let text = faulty.check([*calls.end()]).err().map(|failure| failure.text);
    assert!(
        text.as_ref().is_some_and(|text| text.contains(complaint)),
        "{kind:?}: {text:?}"
    );
}

#[test]
#[ignore = "slow, and needs strace: cargo xtask ci slow-tests"]
fn each_kind_of_missing_sync_is_caught() {
    let run = Recording::of_new_store(2 * ROUND);
    let opened = run.opened();
    let last = run.last();
    let first_answer = run.find(|call| matches!(call.action, Action::Promise(promise) if promise.steps == 1))[0];
    run.assert_survives([first_answer, last]);
    let planted = [
        (Kind::Ancestor, 0..=last, "acknowledged"),
        (Kind::InnerFolder, 0..=last, "does not open"),
        (Kind::DataFolder, 0..=last, "acknowledged"),
        (Kind::Identity, 0..=last, "before its format was durable"),
        (Kind::LogFolder, opened..=last, "does not open"),
        (Kind::Segment, opened..=first_answer, "acknowledged"),
        (Kind::TreeFolder, opened..=last, "never had"),
        (Kind::Manifest, opened..=last, "does not open"),
        (Kind::Current, opened..=last, "does not open"),
        (Kind::TablesFolder, opened..=last, "does not open"),
        (Kind::Table, opened..=last, "does not open"),
        (Kind::ValuesFolder, opened..=last, "damage"),
        (Kind::ValueFile, opened..=last, "damage"),
    ];
    let synced_kinds = run.calls.iter().filter(|call| call.is_sync()).map(kind_of).unique();
    // That folder is empty in a new store, and has its own test.
    let synced_kinds = synced_kinds.filter(|kind| *kind != Kind::BlobsFolder);
    assert_eq!(synced_kinds.count(), planted.len(), "each kind of sync has its row");
    for (kind, calls, complaint) in planted {
        assert_is_caught(&run, kind, &calls, complaint);
    }
}
