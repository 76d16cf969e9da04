//! Each release's list of its surface, and the exemptions from it, against what the program offers.

use std::path::PathBuf;

use serde::Deserialize;

use super::surface::{Lines, offered};
use super::{read, root};

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Exemptions {
    exempt: Vec<Exemption>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Exemption {
    reason: String,
    lines: Vec<String>,
}

fn lines(text: &str) -> Lines {
    text.lines().map(str::to_owned).collect()
}

fn own_list() -> PathBuf {
    root().join(concat!("releases/", env!("CARGO_PKG_VERSION"), "/surface"))
}

fn faults(listed: &Lines, exemptions: &Exemptions, offered: &Lines) -> Vec<String> {
    let mut faults = Vec::new();
    let mut gone = listed - offered;
    for Exemption { reason, lines } in &exemptions.exempt {
        for line in lines {
            if !gone.remove(line) {
                faults.push(format!("exempt, but offered or not listed: {line}"));
            } else if reason.trim().is_empty() {
                faults.push(format!("exempt without a reason: {line}"));
            }
        }
    }
    faults.extend(gone.iter().map(|line| format!("gone: {line}")));
    faults
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn the_surface_of_every_release_is_offered_and_ours_is_listed() {
    let offered = offered();
    let mut told = Vec::new();
    for entry in std::fs::read_dir(root().join("releases")).expect("the releases") {
        let release = entry.expect("an entry").path();
        if !release.is_dir() {
            continue;
        }
        let exempt = release.join("exempt.toml");
        let exemptions = exempt
            .exists()
            .then(|| toml::from_str(&read(&exempt)).expect("exemptions"));
        let listed = lines(&read(&release.join("surface")));
        assert!(!listed.is_empty(), "{} lists nothing", release.display());
        let name = release.file_name().expect("a name").display();
        let faults = faults(&listed, &exemptions.unwrap_or_default(), &offered);
        told.extend(faults.iter().map(|fault| format!("{name}: {fault}")));
    }
    assert!(told.is_empty(), "{told:#?}");
    let mut unlisted = &offered - &lines(&read(&own_list()));
    // Some fields of answers come and go with the node's load. Their schemas are listed.
    unlisted.retain(|line| !line.starts_with("json "));
    assert!(
        unlisted.is_empty(),
        "run `cargo test -p torc --test it -- --ignored list_the_surface` to list {unlisted:#?}"
    );
}

#[test]
#[ignore = "no test: writes into releases/"]
fn list_the_surface() {
    let path = own_list();
    let mut all = lines(&std::fs::read_to_string(&path).unwrap_or_default());
    all.extend(offered());
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
    std::fs::write(&path, Vec::from_iter(all).join("\n") + "\n").expect("the list is written");
}

#[test]
fn an_exemption_needs_a_reason_and_a_line_that_is_gone() {
    let text = "exempt = [{ reason = 'why', lines = ['excused', 'kept'] }, { reason = ' ', lines = ['bare'] }]";
    let exemptions = toml::from_str(text).expect("exemptions");
    assert_eq!(
        faults(&lines("kept\nexcused\nbare\nlost"), &exemptions, &lines("kept\nnew")),
        [
            "exempt, but offered or not listed: kept",
            "exempt without a reason: bare",
            "gone: lost"
        ]
    );
}
