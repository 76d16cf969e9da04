//! Finds the commit that `torc --version` names: in a package, or in a checkout.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = of_package().or_else(of_checkout);
    let short = commit.as_deref().and_then(|commit| commit.get(..7));
    println!("cargo::rustc-env=BUILT_FROM_COMMIT={}", short.unwrap_or("unknown"));
}

/// `cargo package` notes it as `"sha1": "…"`.
fn of_package() -> Option<String> {
    let note = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(note.split('"').skip_while(|word| *word != "sha1").nth(2)?.to_owned())
}

fn of_checkout() -> Option<String> {
    // Sources that were unpacked inside another project's checkout have no commit.
    Path::new("../../.git").exists().then_some(())?;
    // It grows with every commit and checkout. Cargo would build again and again for a file that is not there.
    let moves = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if Path::new(&moves).exists() {
        println!("cargo::rerun-if-changed={moves}");
    }
    git(&["rev-parse", "HEAD"])
}

fn git(words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
