//! Configuration layers: flags override the environment, which overrides the file. They are merged as one TOML table. A
//! value that can't be read is reported as a problem, and the rest is still validated.

use std::collections::BTreeMap;

use toml::{Table, Value};
use torc_core::model::quorum::QuorumSize;

use super::duration::Unit;
use super::dynamodb::is_origin;
use super::field::variable;
use super::fields::{FIELDS, Field, Kind};
use super::listed_fields::LISTED_FIELDS;
use super::problem::Problem;
use super::size::ByteSize;
use super::split_address;

/// Where a value was given.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Origin {
    /// In the file.
    File(String),
    /// By an environment variable.
    Variable(String),
    /// By a flag.
    Flag(String),
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File(path) => write!(f, "in {path}"),
            Self::Variable(name) => write!(f, "by {name}"),
            Self::Flag(flag) => write!(f, "by {flag}"),
        }
    }
}

/// The merged layers.
#[derive(Debug, Default)]
pub struct Layers {
    /// What was given, legal values only.
    pub table: Table,
    /// Where each field of it was given.
    pub origins: BTreeMap<String, Origin>,
    /// What could not be used.
    pub problems: Vec<Problem>,
}

impl Layers {
    /// Applies a file.
    pub fn file(&mut self, path: &str, text: &str) {
        let table: Table = match text.parse() {
            Ok(table) => table,
            Err(error) => {
                let error: toml::de::Error = error;
                let what = format!("{path} can't be read as TOML");
                // The whole error shows the line, which may hold a secret.
                let shown = error.to_string();
                let why = match ["secret", "token", "password"].iter().any(|word| shown.contains(word)) {
                    true => format!("{}: {}", shown.lines().next().unwrap_or_default(), error.message()),
                    false => shown,
                };
                self.problems
                    .push(Problem::new(what, why.trim_end(), "correct that line"));
                return;
            }
        };
        let origin = Origin::File(path.to_owned());
        for (name, value) in table {
            match (name.as_str(), value) {
                ("members" | "buckets", value) => self.set_list(&name, value, &origin),
                (
                    "backup" | "clock" | "dynamodb" | "etcd" | "limits" | "memcached" | "scaling" | "tls",
                    Value::Table(inner),
                ) => {
                    for (inner_name, value) in inner {
                        self.set(&format!("{name}.{inner_name}"), value, &origin);
                    }
                }
                (_, value) => self.set(&name, value, &origin),
            }
        }
    }

    /// Applies the environment over what is there.
    pub fn environment(&mut self, variables: &BTreeMap<String, String>) {
        for field in FIELDS {
            let name = variable(field);
            if let Some(text) = variables.get(&name) {
                self.set(field.name, from_text(field, text), &Origin::Variable(name));
            }
        }
    }

    /// Applies a flag over what is there.
    pub fn flag(&mut self, name: &str, value: impl Into<Value>) {
        let flag = format!("--{}", name.replace(['_', '.'], "-"));
        self.set(name, value.into(), &Origin::Flag(flag));
    }

    fn set(&mut self, path: &str, value: Value, origin: &Origin) {
        let told = format!("`{path}` ({origin})");
        let Some(value) = self.legal(FIELDS, path, &told, value) else {
            return;
        };
        self.origins.insert(path.to_owned(), origin.clone());
        match path.split_once('.') {
            None => {
                self.table.insert(path.to_owned(), value);
            }
            Some((outer, inner)) => {
                let entry = self.table.entry(outer).or_insert_with(|| Value::Table(Table::new()));
                if let Value::Table(table) = entry {
                    table.insert(inner.to_owned(), value);
                }
            }
        }
    }

    fn set_list(&mut self, list: &str, value: Value, origin: &Origin) {
        let Ok(entries) = value.try_into::<Vec<Table>>() else {
            self.problems.push(Problem::new(
                format!("`{list}` ({origin}) is no list of tables"),
                "each entry has fields of its own",
                format!("write [[{list}]], with double brackets, above each entry"),
            ));
            return;
        };
        let mut kept = Vec::new();
        for (entry, number) in entries.into_iter().zip(1..) {
            let place = format!("entry {number} of [[{list}]] ({origin})");
            if !entry.contains_key("name") {
                let what = format!("{place} has no `name`");
                self.problems
                    .push(Problem::new(what, "the name is its identity", "add `name = \"…\"`"));
            }
            let legal: Table = entry
                .into_iter()
                .filter_map(|(name, value)| {
                    let path = format!("{list}.{name}");
                    let told = format!("`{name}` of {place}");
                    Some((name, self.legal(LISTED_FIELDS, &path, &told, value)?))
                })
                .collect();
            if legal.contains_key("name") {
                kept.push(Value::Table(legal));
            }
        }
        self.table.insert(list.to_owned(), Value::Array(kept));
    }

    /// Returns the value if the field `path` exists and may hold it; else records a problem, in which `told` names the
    /// field and where it was given.
    fn legal(&mut self, fields: &[Field], path: &str, told: &str, value: Value) -> Option<Value> {
        let Some(field) = fields.iter().find(|field| field.name == path) else {
            let remedy = match nearest(path, fields.iter().map(|field| field.name)) {
                Some(name) => format!("did you mean `{name}`? docs/reference/configuration.md lists all fields"),
                None => "docs/reference/configuration.md lists all fields".to_owned(),
            };
            self.problems.push(Problem::new(
                format!("unknown field {told}"),
                "a misspelt field would be ignored",
                remedy,
            ));
            return None;
        };
        match without_unit(field, &value).and_then(|plain| judge(field, &plain).map(|()| plain)) {
            Ok(plain) if field.kind == Kind::Quorum && plain.is_integer() => Some(plain.to_string().into()),
            Ok(plain) => Some(plain),
            Err((why, remedy)) => {
                let what = match path.starts_with("secret") {
                    true => told.to_owned(),
                    false => format!("{told} is {value}"),
                };
                self.problems.push(Problem::new(what, why, remedy));
                None
            }
        }
    }
}

/// A number whose field is named after its unit may also be a text with any unit: `feed_seconds = "2h"`. Returns that
/// number, and other values as they are.
fn without_unit(field: &Field, value: &Value) -> Result<Value, (String, String)> {
    let (Kind::Number(..), Value::String(text)) = (field.kind, value) else {
        return Ok(value.clone());
    };
    let count = match Unit::in_name(field.name) {
        Some(unit) => unit.count(text),
        None if field.name.ends_with("bytes_max") => ByteSize::parse(text).map(|size| size.0),
        None => return Ok(value.clone()),
    };
    let count = count.map_err(|remedy| ("the field can't take that".to_owned(), remedy))?;
    Ok(i64::try_from(count).unwrap_or(i64::MAX).into())
}

/// Whether the field may hold the value; else why not, and what to write.
fn judge(field: &Field, value: &Value) -> Result<(), (String, String)> {
    let between = |low: String, high: String| {
        (
            format!("allowed is {low} to {high}"),
            "choose a value in that range".to_owned(),
        )
    };
    let kind = |what: &str, example: &str| (format!("{what} is needed"), format!("write it like {example}"));
    match (field.kind, value) {
        (Kind::Text, Value::String(text)) if !text.is_empty() => Ok(()),
        (Kind::Text, _) => Err(kind("a text that is not empty", "\"text\"")),
        (Kind::Flag, Value::Boolean(_)) => Ok(()),
        (Kind::Flag, _) => Err(kind("true or false", "true")),
        (Kind::Number(low, high), Value::Integer(number)) if (low..=high).contains(number) => Ok(()),
        (Kind::Number(low, high), Value::Integer(_)) => Err(between(low.to_string(), high.to_string())),
        (Kind::Number(..), _) => Err(kind("a whole number", "5")),
        (Kind::Size(low, high), value) => {
            let size = match value {
                Value::Integer(number) => u64::try_from(*number).map(ByteSize).map_err(|_| String::new()),
                Value::String(text) => ByteSize::parse(text),
                _ => Err(String::new()),
            };
            match size {
                Ok(size) if (low..=high).contains(&size.0) => Ok(()),
                Ok(_) => Err(between(ByteSize(low).to_string(), ByteSize(high).to_string())),
                Err(_) => Err(kind("a size in bytes, KiB, MiB, GiB or TiB", "\"64MiB\"")),
            }
        }
        (Kind::Choice(words), Value::String(text)) if words.contains(&text.as_str()) => Ok(()),
        (Kind::Choice(words), _) => Err(kind(
            &format!("one of {}", words.join(", ")),
            &format!("\"{}\"", words[0]),
        )),
        (Kind::Quorum, Value::Integer(1..=9)) => Ok(()),
        (Kind::Quorum, Value::String(text)) if QuorumSize::parse(text).is_some() => Ok(()),
        (Kind::Quorum, _) => Err(kind(
            "1 to 9, one, quorum, all, local_one, local_quorum or each_quorum",
            "2 or \"quorum\"",
        )),
        (Kind::Addresses, Value::Array(items)) if items.iter().all(is_address) => Ok(()),
        (Kind::Addresses, _) => Err(kind(
            "a list of HOST:PORT, each with a node's base port + 1,",
            "[\"10.0.0.1:7001\", \"10.0.0.2:7001\"] in a file, and 10.0.0.1:7001,10.0.0.2:7001 elsewhere",
        )),
        (Kind::Hosts | Kind::Names, Value::Array(items)) if items.iter().all(is_name) => Ok(()),
        (Kind::Choices(words), Value::Array(items))
            if items
                .iter()
                .all(|item| item.as_str().is_some_and(|word| words.contains(&word))) =>
        {
            Ok(())
        }
        (Kind::Choices(words), _) => Err(kind(
            &format!("a list of some of {}", words.join(", ")),
            &format!(
                "[\"{0}\", \"{1}\"] in a file, and {0},{1} elsewhere",
                words[0], words[1]
            ),
        )),
        (Kind::Subjects, Value::Array(items)) if items.iter().all(is_subject) => Ok(()),
        (Kind::Subjects, _) => Err(kind(
            "a list of host names or IP addresses, without scheme or port,",
            "[\"kv.example.com\", \"10.0.0.9\"] in a file, and kv.example.com,10.0.0.9 elsewhere",
        )),
        (Kind::Origins, Value::Array(items)) if items.iter().all(|item| item.as_str().is_some_and(is_origin)) => Ok(()),
        (Kind::Origins, _) => Err(kind(
            "a list of origins, each with its scheme and without a path,",
            "[\"http://localhost:3000\"] in a file, and http://localhost:3000 elsewhere",
        )),
        (Kind::Ports, Value::Array(items)) if items.iter().all(super::etcd::is_port) => Ok(()),
        (Kind::Ports, _) => Err(kind(
            "a list of ports, each with `=` and the name of a bucket,",
            "[\"2379=k8s\"] in a file, and 2379=k8s elsewhere",
        )),
        (Kind::Names, _) => Err(kind(
            "a list of names of letters, digits, dots, hyphens and underscores",
            "[\"mymaster\", \"jobs\"] in a file, and mymaster,jobs elsewhere",
        )),
        (Kind::Hosts, _) => Err(kind(
            "a list of host names, without scheme, port or wildcard,",
            "[\"torc.example.com\", \"kv.internal\"] in a file, and torc.example.com,kv.internal elsewhere",
        )),
    }
}

fn is_address(value: &Value) -> bool {
    value.as_str().and_then(split_address).is_some()
}

fn is_subject(value: &Value) -> bool {
    let name = value.as_str().map(|name| name.strip_prefix("*.").unwrap_or(name));
    name.is_some_and(|name| rustls::pki_types::ServerName::try_from(name).is_ok())
}

fn is_name(value: &Value) -> bool {
    value.as_str().is_some_and(is_plain_name)
}

/// True for letters, digits, dots, hyphens and underscores.
pub(super) fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// A list that is written with commas.
pub fn list(text: &str) -> Value {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    Value::Array(items.map(Value::from).collect())
}

/// A variable's text as the kind of value its field holds; text that is no such value is left for `judge` to refuse.
fn from_text(field: &Field, text: &str) -> Value {
    let as_text = || Value::String(text.to_owned());
    match field.kind {
        Kind::Number(..) => text.parse().map_or_else(|_| as_text(), Value::Integer),
        Kind::Flag => match text {
            "true" | "1" => Value::Boolean(true),
            "false" | "0" => Value::Boolean(false),
            _ => as_text(),
        },
        Kind::Text | Kind::Size(..) | Kind::Choice(_) | Kind::Quorum => as_text(),
        Kind::Addresses
        | Kind::Hosts
        | Kind::Names
        | Kind::Choices(_)
        | Kind::Subjects
        | Kind::Origins
        | Kind::Ports => list(text),
    }
}

/// The known name that looks most like this one, if any does.
pub(super) fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let scored = known.map(|known| (distance(name, known), known));
    scored
        .min()
        .filter(|(distance, _)| *distance <= 1 + name.len() / 4)
        .map(|best| best.1)
}

/// Levenshtein's distance.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(x != *y);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(row[j + 1] + 1);
        }
    }
    row[b.len()]
}
