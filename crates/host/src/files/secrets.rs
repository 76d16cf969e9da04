//! Keys, passwords and the files that hold them. No error of this module repeats what a file holds.

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, bail, ensure};
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use torc_core::access::{KeyHash, Secret};

use crate::files::permissions;

/// The shortest key. There is no slow hash and no lockout, so a shorter password could be guessed.
const KEY_CHARS_MIN: usize = 16;
const KEY_BYTES_MAX: usize = 1_024;
/// The largest file that is read: more than a bundle of all public certificate authorities.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// 256 random bits, as 64 hex digits.
///
/// # Errors
/// The system has no randomness.
pub fn draw() -> anyhow::Result<Secret> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).context("the system gives no random numbers")?;
    Ok(Secret::new(HEXLOWER.encode(&bytes)))
}

/// The SHA-256 hash of a user's key, by which a node recognises the key.
pub fn hash(key: &[u8]) -> KeyHash {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, key).as_ref());
    KeyHash(hash)
}

/// Checks a password that a user brings.
///
/// # Errors
/// Why it can't be a key.
pub fn check_key(key: &[u8]) -> anyhow::Result<()> {
    let text = std::str::from_utf8(key).ok().context("it is not UTF-8 text")?;
    ensure!(
        text.chars().count() >= KEY_CHARS_MIN,
        "it has fewer than {KEY_CHARS_MIN} characters, and could be guessed; `openssl rand -hex 32` makes a good one"
    );
    ensure!(key.len() <= KEY_BYTES_MAX, "it has more than {KEY_BYTES_MAX} bytes");
    ensure!(!text.contains(char::is_control), "it has a control character");
    Ok(())
}

/// A small text file, without its byte order mark.
///
/// # Errors
/// Why it can't be read. The caller names the file.
pub fn read_text(path: &Path) -> anyhow::Result<Secret> {
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(|error| match permissions::why_unreadable(path) {
        Some(why) if error.kind() == ErrorKind::PermissionDenied => anyhow::anyhow!("{error}: {why}"),
        Some(_) | None => error.into(),
    });
    file?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    let bytes = Secret::new(bytes);
    let bytes = bytes.expose();
    ensure!(
        bytes.len() as u64 <= FILE_BYTES_MAX,
        "it has more than {} MiB",
        FILE_BYTES_MAX >> 20
    );
    // PowerShell's `>` writes UTF-16.
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed || text.contains('\0') {
        bail!("it is not a text file in UTF-8");
    }
    Ok(Secret::new(text.into_owned()))
}

/// The secrets of a file, one a line, with their line numbers. Empty lines and those that begin with `#` are left out.
///
/// # Errors
/// It can't be read, or holds none. The caller names the file.
pub(crate) fn read_lines(path: &Path) -> anyhow::Result<Vec<(usize, Secret)>> {
    let lines = read_lines_if_any(path)?;
    ensure!(!lines.is_empty(), "it is empty, but for lines that begin with `#`");
    Ok(lines)
}

/// Like [`read_lines`], for a file that may hold none.
pub(crate) fn read_lines_if_any(path: &Path) -> anyhow::Result<Vec<(usize, Secret)>> {
    let text = read_text(path)?;
    let text = String::from_utf8_lossy(text.expose());
    let lines = text.split('\n').flat_map(|line| line.trim().split('\r')).map(str::trim);
    let lines = (1..)
        .zip(lines)
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    Ok(lines.map(|(number, line)| (number, Secret::new(line))).collect())
}

/// The keys of a file, one a line.
///
/// # Errors
/// It can't be read, or a line is no key. The caller names the file.
pub fn read_keys(path: &Path) -> anyhow::Result<Vec<Secret>> {
    let lines = read_lines(path)?;
    check_keys(&lines)?;
    Ok(lines.into_iter().map(|(_, key)| key).collect())
}

/// Fails unless each of these numbered lines is a key.
pub(crate) fn check_keys(lines: &[(usize, Secret)]) -> anyhow::Result<()> {
    // A PEM file is refused: its first line would be a password that everybody knows.
    let is_pem = lines.iter().any(|(_, line)| line.expose().starts_with(b"-----BEGIN "));
    ensure!(
        !is_pem,
        "it is a certificate or a private key in PEM, not a list of passwords"
    );
    for (number, key) in lines {
        check_key(key.expose()).with_context(|| format!("line {number} is no password"))?;
    }
    Ok(())
}

/// A path as errors show it. People sometimes give a key in place of its file's name, and that must not be repeated.
pub fn shown(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    match name.len() >= 32 && name.iter().all(u8::is_ascii_hexdigit) && !path.exists() {
        true => "with what looks like a key in place of a file's name".into(),
        false => path.display().to_string(),
    }
}

/// Makes a file that only its owner can read.
///
/// # Errors
/// `AlreadyExists`: nothing is overwritten.
pub fn create(path: &Path, content: &[u8]) -> std::io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(content).and_then(|()| file.sync_all());
    written.inspect_err(|_| drop(std::fs::remove_file(path)))
}

/// The warning for a file of secrets that everybody can read.
pub fn exposure_warning(path: &Path) -> Option<String> {
    let mode = std::fs::metadata(path).ok()?.permissions().mode();
    let path = path.display();
    (mode & 0o004 != 0).then(|| format!("everybody on this machine can read {path}; run `chmod o-r {path}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys_in(bytes: &[u8]) -> Result<Vec<Secret>, String> {
        let file = tempfile::NamedTempFile::new().expect("made");
        std::fs::write(file.path(), bytes).expect("written");
        read_keys(file.path()).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn a_file_gives_the_same_keys_however_it_was_saved() {
        let first = "correct horse battery";
        let second = "0123456789abcdef";
        let utf16 = format!("\u{feff}{first}\r\n{second}\r\n");
        for saved in [
            format!("{first}\n{second}").into_bytes(),
            format!("\u{feff}{first}\r\n{second}\r\n").into_bytes(),
            format!("{first}\r{second}\r").into_bytes(),
            format!("# the keys of the shop\n\n  {first}\u{a0}\n\t{second} \n\n").into_bytes(),
            utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            assert_eq!(keys_in(&saved), Ok(vec![Secret::new(first), Secret::new(second)]));
        }
    }

    #[test]
    fn an_error_names_the_line_and_never_what_it_holds() {
        let error = keys_in(b"0123456789abcdef\r\n\r\nhunter2\r\n").expect_err("too short");
        assert!(
            error.starts_with("line 3 is no password: it has fewer than 16"),
            "{error}"
        );
        assert!(!error.contains("hunter2"));
        let pem = b"-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIU\n-----END CERTIFICATE-----\n";
        assert!(keys_in(pem).expect_err("no passwords").contains("PEM"));
        assert!(!shown(&Path::new("keys").join("c3".repeat(32))).contains("c3c3"));
        assert!(keys_in(b"# 0123456789abcdef\n").expect_err("none").contains("empty"));
        assert!(
            keys_in(b"0123456789abcde\xff")
                .expect_err("binary")
                .contains("not a text file")
        );
    }
}
