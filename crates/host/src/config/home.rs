//! Tilde expansion in paths that no shell has seen: in a file, a variable, quotes or `--dir=~/data`.

use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};

/// The path with a leading `~` or `~/` replaced by the home directory.
///
/// A path that holds something as it is written stays as it is: a node with data in a folder named `~` must not start
/// empty elsewhere.
pub fn expand(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !holds_something(path) => home.components().chain(rest.components()).collect(),
        _ => path.to_owned(),
    }
}

/// Like [`expand`], but refuses what else only a shell understands, such as `~ann/data` and `$HOME/data`.
///
/// # Errors
/// Why the path is refused.
pub fn resolve(path: impl AsRef<Path>) -> Result<PathBuf, &'static str> {
    let path = expand(path);
    match path.as_os_str().as_encoded_bytes().first() {
        Some(b'~' | b'$') if holds_something(&path) => Ok(path),
        Some(b'~') if path.starts_with("~") => Err("the home directory is unknown, since HOME is not set"),
        Some(b'~') => {
            Err("only `~` and `~/` stand for a home directory, and a folder of this name needs `./` before it")
        }
        Some(b'$') => Err("variables in a path are not replaced, and a folder of this name needs `./` before it"),
        _ => Ok(path),
    }
}

/// Reads a flag's path by [`resolve`].
pub fn parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(resolve)
}

/// True for a file, and for a directory that is not empty.
fn holds_something(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => path.exists(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_tilde_is_the_home_directory() {
        let home = std::env::home_dir().expect("a home");
        assert_eq!(resolve("~"), Ok(home.clone()));
        assert_eq!(resolve("~//a/b"), Ok(home.join("a/b")));
        for path in ["./~/a", "a/~", "/~/a", "a~", "./$a"] {
            assert_eq!(resolve(path), Ok(path.into()));
        }
        for path in ["~ann/a", "$HOME/a", "${HOME}/a"] {
            assert!(resolve(path).is_err(), "{path}");
        }
    }
}
