//! What `latest` means where several clusters have backups, and what a verified backup promises.

use super::moments::moment;
use super::*;

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_new_cluster_does_not_take_its_own_first_backup_for_that_of_the_lost_one() {
    let target = Target::new();
    let old = target.cluster(1, "");
    let before_the_loss = moment();
    fill(&old[0], 0..100, 0);
    create_orders(&old[0]);
    let id = back_up(&old);
    let data = exported(&old, "strong");
    drop(old);

    let new = target.cluster(1, "");
    let assert_refused = |flags: &str| {
        let advice = format!("`torc restore {id} {flags}`");
        assert_has(&refused(&new, &format!("restore latest {flags} --yes")), &advice);
    };
    assert_refused("--all --replace");
    let empty = back_up(&new);
    assert_refused("--all --replace");
    assert_refused("--bucket strong --as other");
    assert_refused("--bucket ddb.Orders");
    assert_refused(&format!("--all --replace --until {before_the_loss}"));
    assert_refused(&format!("--all --replace --until {}", moment()));
    assert_has(&refused(&new, "backup verify"), &format!("`torc backup verify {id}`"));
    let request = br#"{"backup":"latest","all":true,"replace":true}"#;
    assert_has(&new[0].ask("POST", "/v1/restore", &[], request).expect(409).text(), &id);
    run(&new, &format!("backup verify {empty}"));

    fill(&new[0], 0..3, 1);
    back_up(&new);
    assert_refused("--all --replace");
    run(&new, &format!("restore {id} --all --replace --yes"));
    assert_refused("--all --replace");
    assert_same(&exported(&new, "strong"), &data);
    let own = back_up(&new);
    assert_eq!(id_of(&run(&new, "restore latest --all --replace --yes")), own);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn clusters_that_share_a_target_each_restore_their_own() {
    let target = Target::new();
    let [large, small] = [(); 2].map(|()| target.cluster(1, ""));
    fill(&large[0], 0..2, 0);
    fill(&small[0], 0..1, 1);
    let [first, own] = [&large, &small].map(back_up);
    let restore = "restore latest --bucket strong --as copy --replace --yes";
    let told = done(&torc(&small, restore));
    assert_has(&told, &format!("The backup {own} "));
    assert_has(&told, &format!("{first} --bucket strong"));
    fill(&large[0], 0..100, 0);
    back_up(&large);
    for cluster in [&large, &small] {
        run(cluster, restore);
        assert_same(&exported(cluster, "copy"), &exported(cluster, "strong"));
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_backup_that_builds_on_a_damaged_file_is_not_verified() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..500, 0);
    back_up(&cluster);
    let largest = &target.files(".data")[0];
    let mut bytes = std::fs::read(largest).expect("a file");
    bytes[100] ^= 1;
    std::fs::write(largest, bytes).expect("our file");
    assert_has(&refused(&cluster, "backup now"), "was changed");
    back_up(&cluster);
    run(&cluster, "restore latest --all --replace --yes");
}
