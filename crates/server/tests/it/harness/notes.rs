//! Tells `cargo xtask ci` what the test runner can't: that a test could not run, or has hung.

use std::io::Write;

/// Reports that the calling test lacks root or a tool. The test then returns, and the runner counts it as passed.
pub fn not_run(reason: &str) {
    println!("not run: {reason}");
    let thread = std::thread::current();
    append("not run", thread.name().unwrap_or("a test"), reason).expect("the file of notes is writable");
}

/// Appends a line to the file that `XTASK_TEST_NOTES` names, if it is set. `xtask/src/ci/test_notes.rs` reads it.
pub fn append(what: &str, test: &str, reason: &str) -> std::io::Result<()> {
    let Some(path) = std::env::var_os("XTASK_TEST_NOTES") else {
        return Ok(());
    };
    let mut file = std::fs::File::options().create(true).append(true).open(path)?;
    file.write_all(format!("{what}\t{test}\t{reason}\n").as_bytes())
}
