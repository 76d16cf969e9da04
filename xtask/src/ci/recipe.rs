//! Follows the manual's recipe for installing from packaged crates, as the page prints it.
//!
//! Its `cargo install` becomes a `cargo tree`, which resolves the same crates and compiles none.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::children;

const PAGE: &str = "docs/operations/install.md";
const HEADING: &str = "\n## From packaged crates\n";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A shell function in place of cargo. It is offline, so a crate that the recipe forgets is not sought in a registry.
const CARGO_TREE: &str = r#"
cargo() {
  test "$1" = install
  shift
  local words=()
  while (($#)); do
    case $1 in
      --path) words+=(--manifest-path "$2/Cargo.toml"); shift ;;
      # Only `install` needs this to read the lock file, and only it lets the patches pass then.
      --locked) ;;
      *) words+=("$1") ;;
    esac
    shift
  done
  command "${CARGO:-cargo}" tree --offline --prefix none --edges no-dev "${words[@]}"
}
"#;

/// Needs what `cargo package` has written. Gives a remark for the summary.
pub fn follow(root: &Path) -> anyhow::Result<String> {
    let page = fs::read_to_string(root.join(PAGE))?;
    let recipe = recipe_in(&page).with_context(|| format!("{PAGE} has no shell block under `{}`", HEADING.trim()))?;
    // Cargo looks for no workspace above a folder whose path ends like this one's.
    let folder = root.join("target/ci/recipe/target/package");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let mut packed = BTreeSet::new();
    for file in fs::read_dir(root.join("target/package"))? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        if let Some(package) = name.strip_suffix(&format!("-{VERSION}.crate")) {
            fs::copy(file.path(), folder.join(&name))?;
            packed.insert(package.to_owned());
        }
    }
    fs::write(folder.join("recipe.sh"), format!("{CARGO_TREE}{recipe}"))?;
    let tree = children::said(Command::new("bash").current_dir(&folder).args(["-e", "recipe.sh"]));
    let tree = tree.with_context(|| format!("the recipe in {PAGE} fails"))?;
    let unpacked = found_in(&tree, &folder.canonicalize()?);
    ensure!(
        packed.contains("torc") && unpacked == packed,
        "the recipe in {PAGE} builds {unpacked:?} from the packages, which are {packed:?}"
    );
    let settings = folder.join(format!("torc-{VERSION}/.cargo/config.toml"));
    ensure!(
        release_profile(&settings)? == release_profile(&root.join("Cargo.toml"))?,
        "copy the profile `release` from Cargo.toml to crates/server/.cargo/config.toml, where the package has it"
    );
    Ok(format!("the manual's recipe finds all {} crates", packed.len()))
}

fn release_profile(file: &Path) -> anyhow::Result<Option<toml::Value>> {
    let text = fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let settings: toml::Table = text.parse()?;
    Ok(settings.get("profile").and_then(|all| all.get("release")).cloned())
}

fn recipe_in(page: &str) -> Option<&str> {
    let section = page.split_once(HEADING)?.1.split("\n## ").next()?;
    Some(section.split_once("```sh\n")?.1.split_once("```")?.0)
}

/// The crates that `cargo tree` shows below a folder, in lines such as `torc v1.2.3 (FOLDER/torc-1.2.3)`.
fn found_in(tree: &str, folder: &Path) -> BTreeSet<String> {
    let place = format!("({}/", folder.display());
    let lines = tree.lines().filter(|line| line.contains(&place));
    lines
        .filter_map(|line| line.split(' ').next())
        .map(str::to_owned)
        .collect()
}
