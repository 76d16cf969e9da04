//! A profile: the TOML file with a cluster's addresses, its CA and a user's key. No error repeats what the file holds.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use toml::{Table, Value};
use torc_core::access::Secret;
use torc_host::config::home;
use torc_host::files::secrets;
use torc_host::http_client::{Credentials, Endpoint};
use torc_host::tls::pem;

use super::address;

const FIELDS: [&str; 6] = ["addr", "ca", "ca_file", "key", "key_file", "tls"];

/// The default is that of a command without a profile.
#[derive(Debug, Default)]
pub struct Profile {
    /// The nodes' addresses; may be empty.
    pub endpoints: Vec<Endpoint>,
    pub credentials: Credentials,
    /// Every `HOST:PORT` is spoken to by TLS.
    pub is_tls: bool,
    /// The file that holds the key.
    pub key_file: Option<PathBuf>,
}

impl Profile {
    /// Reads a profile. Paths in it are relative to its folder.
    ///
    /// # Errors
    /// What is wrong with it. The caller names the file.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let table = table(&secrets::read_text(path)?)?;
        let text = |name: &str| match table.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.as_str())),
            Some(_) => Err(anyhow!("`{name}` must be a text in quotes")),
        };
        let beside = |file: &str| path.parent().unwrap_or(path).join(home::expand(file));
        let named = |name: &str, file: &Path| format!("`{name}` ({})", secrets::shown(file));
        let roots = match (text("ca")?, text("ca_file")?.map(beside)) {
            (Some(_), Some(_)) => bail!("it has both `ca` and `ca_file`; keep one"),
            (Some(text), None) => Some(pem::roots(text.as_bytes()).context("`ca`")?),
            (None, Some(file)) => {
                Some(pem::roots(pem::read("ca_file", &file)?.expose()).with_context(|| named("ca_file", &file))?)
            }
            (None, None) => None,
        };
        let (key, key_file) = match (text("key")?.map(str::trim), text("key_file")?.map(beside)) {
            (Some(_), Some(_)) => bail!("it has both `key` and `key_file`; keep one"),
            (Some(key), None) => {
                secrets::check_key(key.as_bytes()).context("`key` is no key (a file is named by `key_file`)")?;
                (Some(Secret::new(key)), Some(path.to_owned()))
            }
            (None, Some(file)) => {
                let keys = secrets::read_keys(&file).with_context(|| named("key_file", &file))?;
                (keys.into_iter().next(), Some(file))
            }
            (None, None) => (None, None),
        };
        let is_tls = match table.get("tls") {
            None => roots.is_some(),
            Some(Value::Boolean(is_tls)) => *is_tls,
            Some(_) => bail!("`tls` must be true or false, without quotes"),
        };
        Ok(Self {
            endpoints: endpoints(table.get("addr"))?,
            credentials: Credentials::new(roots, key),
            is_tls,
            key_file,
        })
    }

    /// The text of a new profile. Without `ca`, it trusts the system's authorities.
    pub fn text(addresses: &[String], ca: Option<&str>, key: &Secret) -> Secret {
        let key = Value::from(&*String::from_utf8_lossy(key.expose()));
        let trust = ca.map_or_else(|| "tls = true".to_owned(), |ca| format!("ca = {}", Value::from(ca)));
        Secret::new(format!(
            "addr = {}\nkey = {key}\n{trust}\n",
            Value::from(addresses.to_vec())
        ))
    }
}

fn table(text: &Secret) -> anyhow::Result<Table> {
    let text = String::from_utf8_lossy(text.expose());
    // The parser's error would quote the line.
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        anyhow!("line {line} is not TOML; write each field once, as in key = \"…\", with plain quotes and spaces")
    })?;
    ensure!(!table.is_empty(), "it is empty");
    if let Some(unknown) = table.keys().find(|name| !FIELDS.contains(&name.as_str())) {
        // A long unknown name is not quoted: it may be a secret key in the wrong place.
        let name = if unknown.len() < 16 { unknown } else { "…" };
        bail!("`{name}` is no field of a profile; those are {}", FIELDS.join(", "));
    }
    Ok(table)
}

fn endpoints(addr: Option<&Value>) -> anyhow::Result<Vec<Endpoint>> {
    let texts: Option<Vec<&str>> = match addr {
        None => Some(Vec::new()),
        Some(Value::String(text)) => Some(text.split(',').collect()),
        Some(Value::Array(items)) => items.iter().map(Value::as_str).collect(),
        Some(_) => None,
    };
    let texts = texts.context("`addr` must be a list such as [\"10.0.0.1:7002\", \"10.0.0.2:7002\"]")?;
    let parse = |(number, text)| address::parse(text).map_err(|why| anyhow!("entry {number} of `addr`: {why}"));
    (1..).zip(texts).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use torc_host::tls::clients;

    const KEY: &str = "a \"key\" with 'quotes' \\ and more";

    fn read(text: impl AsRef<[u8]>) -> Result<Profile, String> {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("key"), format!("{KEY}\r\n")).expect("written");
        std::fs::write(dir.path().join("profile"), text).expect("written");
        Profile::read(&dir.path().join("profile")).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn a_saved_profile_reads_the_same_after_an_editor_on_windows() {
        let ca = pem::encode(&clients::new_authority(1 << 31).expect("made").certificate);
        let saved = Profile::text(&["[::1]:7002".into()], Some(&ca), &Secret::new(KEY));
        let saved = String::from_utf8_lossy(saved.expose());
        let edited = format!("\u{feff}{}", saved.replace('\n', "\r\n"));
        let utf16 = edited.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for text in [saved.as_bytes().to_vec(), edited.into_bytes(), utf16] {
            let profile = read(text).expect("sound");
            assert_eq!(profile.endpoints, [Endpoint::Plain("[::1]:7002".into())]);
            assert_eq!(profile.credentials.key(), Some(&Secret::new(KEY)));
            assert!(profile.is_tls && profile.credentials.has_roots());
        }
    }

    #[test]
    fn a_key_file_is_found_beside_the_profile() {
        let profile = read("key_file = 'key'").expect("sound");
        assert_eq!(profile.credentials.key(), Some(&Secret::new(KEY)));
        assert!(!profile.is_tls);
    }

    #[test]
    fn a_mistake_is_named_without_the_key() {
        for (text, told) in [
            ("tls = true\nkey = hunter2hunter2hunter2", "line 2 is not TOML"),
            ("hunter2hunter2hunter2", "line 1 is not TOML"),
            ("password = 'hunter2hunter2hunter2'", "`password` is no field"),
            ("hunter2hunter2hunter2 = true", "is no field"),
            ("tls = 'hunter2hunter2hunter2'", "true or false"),
            ("addr = ['hunter2hunter2hunter2']", "entry 1 of `addr`"),
            ("ca = 'hunter2hunter2hunter2'", "BEGIN CERTIFICATE"),
            ("key = 'hunter2'", "fewer than 16"),
            ("key = 'hunter2hunter2hunter2'\nkey_file = 'key'", "keep one"),
            ("# nothing", "empty"),
        ] {
            let error = read(text).expect_err("refused");
            assert!(error.contains(told) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
