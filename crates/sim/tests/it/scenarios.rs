//! Rare orders of events around moves. `cargo xtask mutants` shows that each scenario can fail.

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_scenario_ends_well() {
    let failures = torc_sim::scenarios::failures("", 1);
    assert!(failures.is_empty(), "{failures:#?}");
}
