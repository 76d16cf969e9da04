//! The lists of the previous release's surface and of this one's, against what the program offers.

use std::path::PathBuf;

use super::surface::{Lines, offered};
use super::{read, root};

const PREVIOUS: &str = "releases/0.5.0/surface";

fn lines(text: &str) -> Lines {
    text.lines().map(str::to_owned).collect()
}

fn own_list() -> PathBuf {
    root().join(concat!("releases/", env!("CARGO_PKG_VERSION"), "/surface"))
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn the_surface_of_the_previous_release_is_offered_and_ours_is_listed() {
    let offered = offered();
    for path in [root().join(PREVIOUS), own_list()] {
        let listed = lines(&read(&path));
        assert!(!listed.is_empty(), "{} lists nothing", path.display());
        let gone = &listed - &offered;
        assert!(gone.is_empty(), "gone from {}: {gone:#?}", path.display());
    }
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
