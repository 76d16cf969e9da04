//! Files at the target that are damaged, planted or old.

use std::fs::{File, read, remove_file, write};
use std::time::SystemTime;

use super::*;
use crate::harness::write_secret;

const DAY: Duration = Duration::from_secs(86_400);

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_flipped_cut_swapped_or_missing_file_is_named_and_no_bucket_is_replaced() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..2_000, 0);
    let id = back_up(&cluster);
    fill(&cluster[0], [1], 1);
    let now = ["redis", "strong"].map(|bucket| (bucket, exported(&cluster, bucket)));
    let verify_alone = format!("backup verify --config {}", cluster[0].config.display());
    assert_eq!(id_of(&run(&cluster, &verify_alone)), id);
    let data = target.files(".data");
    for file in [&data[0], &data[1], &target.files(".manifest")[0]] {
        let intact = read(file).expect("a file");
        let name = file.file_name().expect("a name").to_string_lossy();
        let mut flipped = intact.clone();
        flipped[intact.len() / 2] ^= 1;
        for damaged in [
            Some(flipped),
            Some(intact[..intact.len() - 1].to_vec()),
            read(&data[2]).ok(),
            None,
        ] {
            let named = if damaged.is_none() && name.ends_with("manifest") {
                "has no"
            } else {
                &name
            };
            damaged
                .map_or_else(|| remove_file(file), |bytes| write(file, bytes))
                .expect("our file");
            for line in [
                &verify_alone,
                "backup verify",
                &format!("restore {id} --all --replace --yes"),
            ] {
                assert_has(&refused(&cluster, line), named);
            }
        }
        write(file, intact).expect("our file");
    }
    now.iter()
        .for_each(|(bucket, now)| assert_same(&exported(&cluster, bucket), now));
    back_up(&cluster);
    assert_eq!(
        listed(&cluster)[0]["content"]["base"],
        Value::Null,
        "none builds on a damaged one"
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn damage_that_is_found_in_an_earlier_backup_makes_the_next_one_full() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    fill(&cluster[0], 0..2_000, 0);
    let [full, _] = [(); 2].map(|()| back_up(&cluster));
    let largest = &target.files(".data")[0];
    let mut bytes = read(largest).expect("a file");
    bytes[100] ^= 1;
    write(largest, bytes).expect("our file");
    refused(&cluster, &format!("backup verify {full}"));
    back_up(&cluster);
    run(&cluster, "backup verify");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn with_a_key_a_plain_backup_is_refused_and_a_wrong_key_is_named() {
    let target = Target::new();
    let mut cluster = target.cluster(1, "");
    fill(&cluster[0], 0..10, 0);
    let plain = back_up(&cluster);
    let file = cluster.dir.path().join("backup.key");
    run(&cluster, &format!("backup key {}", file.display()));
    assert_has(
        &refused(&cluster, &format!("backup key {}", file.display())),
        "left as it is",
    );
    cluster[0].stop();
    cluster[0].set("backup.key_file", &format!("{file:?}"));
    cluster.start_all();
    let restore = |id: &str| format!("restore {id} --bucket strong --replace --yes");
    assert_has(&refused(&cluster, &restore(&plain)), "add --unencrypted");
    run(&cluster, &(restore(&plain) + " --unencrypted"));

    let encrypted = back_up(&cluster);
    let old_key = std::fs::read_to_string(&file).expect("a key");
    write_secret(&file, "another key, of enough letters");
    assert_has(
        &refused(&cluster, &restore(&encrypted)),
        "is encrypted with another key",
    );
    write_secret(&file, &format!("another key, of enough letters\n{old_key}"));
    run(&cluster, &restore(&encrypted));
    back_up(&cluster);
    assert!(
        listed(&cluster)
            .iter()
            .all(|backup| backup["content"]["base"].is_null()),
        "each key has its full backup"
    );
    assert_eq!(exported(&cluster, "strong").len(), 10);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_fails_if_its_key_changes_meanwhile() {
    let target = Target::new();
    let keys = Target::new();
    let file = keys.0.path().join("backup.key");
    write_secret(&file, "the first key, of enough letters");
    let cluster = target.cluster(1, &format!("backup.key_file = {file:?}"));
    fill(&cluster[0], 0..3_000, 0);
    run(&cluster, "backup now --rate 200KiB --no-wait");
    await_copying(&cluster[0]);
    write_secret(&file, "the second key, of enough letters");
    assert_has(&refused(&cluster, "backup status --wait"), "the key has changed");
    assert_eq!(listed(&cluster).len(), 0);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn old_backups_go_but_neither_after_failures_nor_by_a_wrong_clock() {
    let target = Target::new();
    let mut cluster = target.cluster(1, "backup.keep_days = 1\nbackup.full_every_days = 0");
    fill(&cluster[0], 0..2_000, 0);
    let ids = |cluster: &Cluster| Vec::from_iter(listed(cluster).iter().rev().map(|backup| backup["id"].clone()));
    let mut made = vec![back_up(&cluster), back_up(&cluster)];
    let age_all = |age: Duration| {
        let set = |file: &PathBuf| File::open(file)?.set_modified(SystemTime::now() - age);
        target.files("").iter().try_for_each(set).expect("our files");
    };
    age_all(DAY / 2);
    for offset in [DAY, Duration::ZERO] {
        cluster[0].stop();
        cluster[0].set("clock.offset_ms", &offset.as_millis().to_string());
        cluster.start_all();
        made.push(back_up(&cluster));
    }
    assert_eq!(ids(&cluster), made);

    age_all(10 * DAY);
    run(&cluster, "backup now --rate 50KiB --no-wait");
    await_copying(&cluster[0]);
    run(&cluster, "backup cancel");
    assert_eq!(ids(&cluster), made);
    made.push(back_up(&cluster));
    assert_eq!(ids(&cluster), made[3..]);
    assert!(target.files("").iter().all(|file| {
        made[..3]
            .iter()
            .all(|id| !file.to_string_lossy().contains(&format!("{id}/")))
    }));
    run(&cluster, &format!("backup verify {}", made[3]));
}
