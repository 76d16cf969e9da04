//! S3 with outages, foreign keys, archived files and missing rights.

use std::time::Instant;

use torc_frontends::findings::table;

use super::mock::{Fault, S3};
use super::*;
use crate::health::come;

fn base_of_newest(cluster: &Cluster) -> Value {
    listed(cluster)[0]["content"]["base"].take()
}

/// Retries were counted, and twenty of them were used up after seven seconds.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_is_repeated_until_the_timeout() {
    let s3 = S3::start();
    let end = Instant::now() + Duration::from_secs(12);
    s3.set_rule(move |_| (Instant::now() < end).then_some(Fault::Refuse(503, "SlowDown")));
    block_on(s3.archive(Duration::from_secs(600)).probe()).expect("it outlasts the outage");

    s3.set_rule(|_| Some(Fault::Refuse(503, "SlowDown")));
    let failure = block_on(s3.archive(Duration::from_secs(2)).probe()).expect_err("its patience ends");
    assert_has(&failure.to_string(), "SlowDown");
}

/// A request that hung used up all the time for retries.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_that_hangs_is_cut_or_is_refused_for_now_fails_no_backup() {
    let s3 = S3::start();
    let cluster = s3.cluster("backup.patience_seconds = 6");
    let mut faults = vec![
        ("list", Fault::Hang),
        ("list", Fault::Cut),
        ("PUT", Fault::Hang),
        ("PUT", Fault::Refuse(400, "RequestTimeout")),
        ("GET", Fault::Cut),
        ("GET", Fault::Refuse(429, "TooManyRequests")),
    ];
    let (met, all_met) = std::sync::mpsc::channel();
    s3.set_rule(move |request| {
        let kind = if request.is_list() { "list" } else { &request.method };
        let at = faults.iter().position(|(wanted, _)| *wanted == kind)?;
        met.send(()).ok().map(|()| faults.remove(at).1)
    });
    back_up(&cluster);
    assert_eq!(all_met.try_iter().count(), 6);
}

/// One key that is no path failed every list.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn foreign_keys_disturb_nothing_and_old_backups_go_without_delete_objects() {
    let s3 = S3::start();
    let cluster = s3.cluster("backup.keep_days = 1\nbackup.full_every_days = 0");
    let first = back_up(&cluster);
    let own = listed(&cluster)[0]["cluster_id"].as_str().expect("an id").to_owned();
    let mut foreign = Vec::from(["logs//a", "//", "../a", "a&#x1;b", "a/b/c.manifest"].map(String::from));
    let inside = [
        "",
        "/a",
        "notes/a.manifest",
        "{}/",
        "{}//a",
        "{}/a.data",
        "{}/{}.manifest.bak",
    ];
    foreign.extend(inside.map(|name| format!("{own}/{}", name.replace("{}", &first))));
    let file = (b"foreign".to_vec(), time::OffsetDateTime::now_utc());
    (s3.state().objects).extend(foreign.iter().map(|key| (key.clone(), file.clone())));
    back_up(&cluster);
    (s3.state().objects.values_mut()).for_each(|(_, written)| *written -= time::Duration::days(5));
    back_up(&cluster);
    run(&cluster, "restore latest --bucket strong --as other --yes");
    assert_eq!(listed(&cluster).len(), 2);
    assert_eq!(s3.keys(&format!("{first}-")), [""; 0]);
    assert!(foreign.iter().all(|key| s3.state().objects.contains_key(key)));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn no_backup_builds_on_one_that_is_archived_in_whole_or_in_part() {
    let s3 = S3::start();
    let cluster = s3.cluster("");
    let mut full = back_up(&cluster);
    back_up(&cluster);
    assert_eq!(base_of_newest(&cluster), full);
    // Lifecycle rules leave small files alone, such as manifests.
    for (bytes_min, code) in [
        (0, "InvalidObjectState"),
        (30_000, "InvalidObjectState"),
        (0, "AccessDenied"),
    ] {
        let mut cold = s3.state().objects.clone();
        cold.retain(|key, (content, _)| content.len() >= bytes_min && key.contains(&full));
        s3.set_rule(move |request| cold.contains_key(&request.key).then_some(Fault::Refuse(403, code)));
        let old = std::mem::replace(&mut full, back_up(&cluster));
        assert_eq!(base_of_newest(&cluster), Value::Null, "{bytes_min}, {code}");
        let restore = format!("restore {old} --bucket strong --as other --yes");
        assert_has(&refused(&cluster, &restore), code);
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn files_that_cannot_be_deleted_fail_no_backup_hold_up_no_others_and_are_told_until_they_are_gone() {
    let s3 = S3::start();
    let cluster = s3.cluster("backup.keep_days = 1\nbackup.full_every_days = 0");
    let [locked, free, _] = [(); 3].map(|()| back_up(&cluster));
    let own = listed(&cluster)[0]["cluster_id"].as_str().expect("an id").to_owned();
    let undeleted = || block_on(s3.archive(SOON).undeleted(&own)).expect("an answer");
    assert_eq!(undeleted(), None);
    (s3.state().objects.values_mut()).for_each(|(_, written)| *written -= time::Duration::days(5));
    let manifest = format!("{locked}.manifest");
    let files = s3.keys(&format!("{locked}-"));
    s3.set_rule(move |request| {
        (request.method == "DELETE" && request.key.ends_with(&manifest)).then_some(Fault::Refuse(403, "AccessDenied"))
    });
    back_up(&cluster);
    let told = undeleted().expect("a reason");
    let found = come(&cluster[0], &[&table::BACKUP_UNDELETED]);
    assert!(told.contains(&locked) && told.contains("s3:DeleteObject"), "{told}");
    assert_eq!((s3.keys(&format!("{locked}-")), s3.keys(&free)), (files, vec![]));

    s3.set_rule(|_| None);
    back_up(&cluster);
    assert_eq!((undeleted(), s3.keys(&locked)), (None, vec![]));
    found.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_probe_names_the_step_that_fails_and_its_remedy() {
    let s3 = S3::start();
    let probe = || block_on(s3.archive(SOON).probe()).map_err(|error| error.to_string());
    assert_eq!((probe(), s3.keys("")), (Ok(()), vec![]));
    for (refused, status, code, step, remedy) in [
        ("list", 404, "NoSuchBucket", "can't list", "create the bucket"),
        ("list", 200, "NoList", "can't list", "check `backup.endpoint`"),
        ("PUT", 403, "InvalidAccessKeyId", "can't write", "renew the credentials"),
        ("GET", 403, "AccessDenied", "can't read back", "s3:GetObject"),
        ("GET", 200, "OtherContent", "can't read back", "it differs"),
        ("DELETE", 403, "AccessDenied", "can't delete", "s3:DeleteObject"),
    ] {
        s3.set_rule(move |request| {
            let kind = if request.is_list() { "list" } else { &request.method };
            (kind == refused).then_some(Fault::Refuse(status, code))
        });
        let failure = probe().expect_err(step);
        assert!(failure.starts_with(step) && failure.contains(remedy), "{failure}");
    }
    assert_eq!(s3.keys("").len(), 1);
    assert_eq!(block_on(s3.archive(SOON).list()).expect("a list").backups(), []);
}
