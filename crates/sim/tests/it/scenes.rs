//! Rare orders of events around moves. `cargo xtask mutants` shows that each scene can fail.

#[test]
fn every_scene_ends_well() {
    let failures = torc_sim::scenes::failures(1);
    assert!(failures.is_empty(), "{failures:#?}");
}
