//! A file of S3 credentials: AWS's own `credentials` file, or the same as environment variables. Of several profiles
//! `default` counts. No error repeats what the file holds.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use torc_backup::Credentials;
use torc_core::access::Secret;

const FORM: &str = "write the lines `aws_access_key_id = ID` and `aws_secret_access_key = KEY`";

/// Parses the file's lines, each with its line number.
pub(super) fn parse(lines: &[(usize, Secret)]) -> anyhow::Result<Credentials> {
    let mut profiles = BTreeMap::<_, BTreeMap<_, _>>::new();
    let mut profile = "default".to_owned();
    for (number, line) in lines {
        let line = String::from_utf8_lossy(line.expose());
        // No credential has a space.
        let line = line
            .split(" #")
            .next()
            .unwrap_or_default()
            .split(" ;")
            .next()
            .unwrap_or_default()
            .trim();
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            profile = name.trim().into();
        } else if let Some((name, value)) = line.trim_start_matches("export ").split_once('=') {
            let fields = profiles.entry(profile.clone()).or_default();
            let value = Secret::new(value.trim().trim_matches(['"', '\'']));
            fields.insert(name.trim().to_ascii_lowercase(), (number, value));
        } else if !line.starts_with(';') {
            bail!("line {number} has no `=`; {FORM}");
        }
    }
    let only = if profiles.len() == 1 {
        profiles.values().next()
    } else {
        None
    };
    let fields = profiles.get("default").or(only);
    let fields =
        fields.with_context(|| format!("it has {} profiles, and none is [default]; {FORM}", profiles.len()))?;
    let field = |name: &str| {
        let Some((number, value)) = fields.get(name).filter(|(_, value)| !value.expose().is_empty()) else {
            return Ok(None);
        };
        let is_plain = value.expose().iter().all(u8::is_ascii_graphic);
        ensure!(
            is_plain,
            "line {number} has a space or a character that is not ASCII in its value"
        );
        Ok(Some(value.clone()))
    };
    let needed = |name: &str| field(name)?.with_context(|| format!("it lacks `{name}`; {FORM}"));
    Ok(Credentials::Key {
        id: String::from_utf8_lossy(needed("aws_access_key_id")?.expose()).into_owned(),
        secret: needed("aws_secret_access_key")?,
        token: field("aws_session_token")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<(String, Secret), String> {
        let lines = Vec::from_iter((1..).zip(text.lines().map(Secret::new)));
        match parse(&lines).map_err(|error| error.to_string())? {
            Credentials::Key { id, secret, .. } => Ok((id, secret)),
            Credentials::Role => panic!("a file names no role"),
        }
    }

    #[test]
    fn profiles_and_variables_give_the_same_and_errors_show_no_value() {
        for text in [
            "aws_access_key_id = id\naws_secret_access_key = a/b=",
            "[other]\naws_access_key_id=x\n; ours\n[default]\naws_access_key_id=id # ours\naws_secret_access_key=a/b=",
            "[backups]\nregion = r\naws_access_key_id = id\naws_secret_access_key = a/b=",
            "export AWS_ACCESS_KEY_ID='id'\nAWS_SECRET_ACCESS_KEY=\"a/b=\"",
        ] {
            assert_eq!(read(text), Ok(("id".into(), Secret::new("a/b="))), "{text}");
        }
        for (text, cause) in [
            ("id:hidden", "line 1 has no `=`"),
            ("aws_access_key_id = hidden", "it lacks `aws_secret_access_key`"),
            ("aws_access_key_id = hidden\u{a0}x", "line 1 has a space"),
            ("[a]\nx = hidden\n[b]\nx = hidden", "it has 2 profiles"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with(cause) && !error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn no_mixture_of_its_words_panics() {
        let words = [
            "[",
            "]",
            "default",
            "=",
            "aws_access_key_id",
            " #",
            " ;",
            "\n",
            "\"",
            "é",
            " ",
            "export ",
        ];
        let mut random = torc_core::base::random::Random::new(1);
        for _ in 0..20_000 {
            let text = String::from_iter((0..12).map(|_| words[random.next_u64() as usize % words.len()]));
            assert!(read(&text).is_err(), "it has no secret: {text}");
        }
    }
}
