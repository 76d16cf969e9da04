//! The fuzz targets on seeded bytes, and the golden bytes of the samples.

use crate::dispatch::job::{inventory, operation_of};
use crate::dispatch::operations::Operation;
use crate::fuzzing::samples::{self, SAMPLES};
use crate::protocol::fingerprint::fingerprint;

const SEEDS: u64 = 300;

/// The edits must be mild enough for some to succeed, or only the first checks would be tested.
fn survives(target: fn(&[u8]) -> usize) {
    let mut served = 0;
    for seed in 0..SEEDS {
        let data: Vec<u8> = (0..6)
            .flat_map(|block| fingerprint(&[&seed.to_le_bytes(), &[block]]))
            .collect();
        served += std::panic::catch_unwind(|| target(&data)).unwrap_or_else(|_| panic!("with the seed {seed}"));
    }
    assert!(served as u64 > SEEDS / 20, "only {served} succeeded");
}

#[test]
fn edited_requests_are_answered_and_leave_the_tables_readable() {
    survives(super::request);
}

#[test]
fn edited_expressions_are_answered() {
    survives(super::expression);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn edited_statements_are_answered() {
    survives(super::statement);
}

#[test]
fn edited_jobs_cause_no_panic() {
    survives(super::job);
}

#[test]
fn damaged_records_cause_no_panic() {
    survives(super::record);
    // This input sets a table's counts to the highest number.
    super::record(b"\x64\xec\xc5\x03\x9b\xc0");
}

#[test]
fn every_operation_has_samples_and_they_succeed() {
    let mut failures = Vec::new();
    for sample in &SAMPLES.requests {
        let response = samples::send(
            &mut samples::bucket(),
            &sample.operation,
            sample.body.to_string().as_bytes(),
        );
        let text = String::from_utf8_lossy(&response.body);
        // The bucket has no backups, so a valid request for one gets no further than this.
        let lacks_backups = ["#BackupNotFoundException", "UnavailableException"].map(|name| text.contains(name));
        if (response.status != 200 && lacks_backups == [false; 2]) || text.contains("\"Error\"") {
            failures.push(format!("{text} for {}", sample.body));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    for Operation { name, .. } in Operation::all() {
        assert!(SAMPLES.requests.iter().any(|sample| sample.operation == name), "{name}");
    }
}

#[test]
fn an_operation_that_only_reads_items_makes_no_job_that_may_write() {
    for (index, job) in &SAMPLES.jobs {
        let name = &SAMPLES.requests[*index].operation;
        let only_reads = Operation::all().any(|operation| operation.name == name && operation.only_reads_items());
        assert!(!(only_reads && job.may_write()), "{name}");
    }
}

#[test]
fn a_job_tells_its_operation() {
    for (index, job) in &SAMPLES.jobs {
        assert_eq!(operation_of(job), Some(&*SAMPLES.requests[*index].operation));
    }
    assert_eq!(operation_of(&inventory(None).job), None);
}

/// Compares entries with a golden file, which has each title on a line and the escaped bytes below it.
#[track_caller]
fn assert_golden<'a>(golden: &str, entries: impl Iterator<Item = (String, &'a [u8])>) {
    let mut text = String::new();
    for (title, bytes) in entries {
        text += &format!("{title}\n");
        for line in bytes
            .escape_ascii()
            .to_string()
            .replace(' ', "\\x20")
            .as_bytes()
            .chunks(116)
        {
            text += &format!("  {}\n", String::from_utf8_lossy(line));
        }
    }
    assert!(
        text == golden,
        "they are now:\n{text}which is not what other releases read"
    );
}

/// Jobs must keep their encoding, because nodes of two releases serve side by side during an upgrade.
#[test]
fn jobs_keep_their_bytes() {
    let inventory = inventory(None).job;
    let jobs = (SAMPLES.jobs.iter()).map(|(index, job)| (SAMPLES.requests[*index].operation.clone(), job));
    let jobs = jobs.chain([("inventory".into(), &inventory)]);
    assert_golden(
        include_str!("jobs.golden"),
        jobs.map(|(title, job)| (title, &job.as_bytes()[..])),
    );
}

#[test]
fn records_keep_their_names_and_their_bytes() {
    let records = samples::bucket().0.records;
    let hexadecimal = |name: &[u8]| name.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_golden(
        include_str!("records.golden"),
        records.iter().map(|(name, value)| (hexadecimal(name), &value[..])),
    );
}
