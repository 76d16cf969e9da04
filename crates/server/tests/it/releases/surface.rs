//! What the program offers, one line for each thing, as its help pages and a running cluster tell it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{read, root};
use crate::harness::{Cluster, Node, Reply, TORC, done, err, torc};

pub type Lines = BTreeSet<String>;

/// These are filled only during faults or under load. The schemas describe them.
const PASSING_LISTS: [&str; 5] = ["blocked", "blocked_by", "homes", "hot_keys", "transfers"];

pub fn offered() -> Lines {
    let mut lines = Lines::new();
    command(&[], &mut lines);
    let cluster = Cluster::of_three();
    settings(cluster.dir.path(), &mut lines);
    for bucket in ["strong", "default"] {
        done(&torc(&cluster, &["put", bucket, "k", "v"]));
    }
    done(&torc(&cluster, &["cluster", "wait"]));
    routes(&cluster[0].json("/openapi.json"), &mut lines);
    redis_commands(&cluster[0], &mut lines);
    for node in &cluster.nodes {
        for path in ["/v1/status", "/v1/cluster", "/v1/buckets"] {
            fields(&format!("json {path} "), &node.json(path), &mut lines);
        }
        let metrics = node.get("/metrics").text();
        let families = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
        lines.extend(families.map(|family| format!("metric {family}")));
    }
    lines
}

/// A command, its flags and their values, and the same of its subcommands.
fn command(words: &[&str], lines: &mut Lines) {
    let help = done(
        &Command::new(TORC)
            .args(words)
            .arg("--help")
            .output()
            .expect("torc starts"),
    );
    let name = [&["cli torc"], words].concat().join(" ");
    let mut section = "";
    let mut owner = "";
    for line in help.lines() {
        let text = line.trim_start();
        let indent = line.len() - text.len();
        if indent == 0 {
            section = text.strip_suffix(':').unwrap_or(section);
        } else if section == "Commands" {
            let word = text.split(' ').next().expect("a word");
            if indent == 2 && word != "help" {
                command(&[words, &[word]].concat(), lines);
            }
        } else if !section.is_empty() {
            if indent <= 6 && text.starts_with('-') {
                for flag in text.split(' ').take_while(|word| word.starts_with('-')) {
                    owner = flag.trim_end_matches([',', '.']);
                    lines.insert(format!("{name} {owner}"));
                }
            } else if indent == 2 {
                owner = "ARGUMENT";
            }
            lines.extend(values(text).iter().map(|value| format!("{name} {owner}={value}")));
        }
    }
    lines.insert(name);
}

/// Help lists possible values in brackets, or each on a line of its own.
fn values(text: &str) -> Vec<&str> {
    if let Some((_, rest)) = text.split_once("[possible values: ") {
        return rest.split(']').next().expect("a list").split(", ").collect();
    }
    let item = text.strip_prefix("- ").and_then(|rest| rest.split(':').next());
    Vec::from_iter(item.filter(|word| !word.contains(' ')))
}

/// The fields in the tables of the manual. The program must know each.
fn settings(dir: &Path, lines: &mut Lines) {
    let mut table = String::new();
    let mut file = String::new();
    for line in read(&root().join("docs/reference/configuration.md")).lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            table.clear();
            if heading.starts_with("`[") {
                table = format!("{}.", heading.trim_matches(['`', '[', ']']));
                file += &format!("{}\n", heading.trim_matches('`'));
            }
        } else if let Some((field, rest)) = line.strip_prefix("| `").and_then(|row| row.split_once("` |"))
            && rest.matches('|').count() >= 2
        {
            // No field takes this value, so each is named with its problem.
            file += &format!("{field} = 0.5\n");
            lines.insert(format!("config {table}{field}"));
        }
    }
    let path = dir.join("all-fields.toml");
    std::fs::write(&path, &file).expect("a file");
    let check = Command::new(TORC)
        .args(["serve", "--check", "--config"])
        .arg(path)
        .output();
    let told = err(&check.expect("torc starts"));
    // The value of a secret is not repeated.
    let named = told.matches(" is 0.5").count() + told.matches("): a text that is not empty").count();
    assert_eq!(named, file.matches("0.5").count(), "{told}");
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn routes(document: &Value, lines: &mut Lines) {
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods) {
            let route = format!("http {} {path}", method.to_uppercase());
            for parameter in items(&operation["parameters"]).filter(|parameter| parameter["in"] != "path") {
                lines.insert(format!(
                    "{route} {} {}",
                    word(&parameter["in"]),
                    word(&parameter["name"])
                ));
            }
            let answers = entries(&operation["responses"]).filter(|(status, _)| status.as_str() < "400");
            let answers = answers.map(|(_, answer)| ("answer", answer));
            for (side, body) in answers.chain([("request", &operation["requestBody"])]) {
                lines.extend(entries(&body["headers"]).map(|(header, _)| format!("{route} {side} header {header}")));
                let json = &body["content"]["application/json"]["schema"];
                schema(&format!("{route} {side} "), json, document, lines);
            }
            lines.insert(route);
        }
    }
    schema(
        "http error ",
        &document["components"]["schemas"]["Error"],
        document,
        lines,
    );
}

fn schema(at: &str, part: &Value, document: &Value, lines: &mut Lines) {
    schema_within(&[], at, part, document, lines);
}

/// `outer` has the references that lead to this part. A schema that contains itself is listed once.
fn schema_within(outer: &[&str], at: &str, part: &Value, document: &Value, lines: &mut Lines) {
    if let Some(reference) = part["$ref"].as_str() {
        if !outer.contains(&reference) {
            let target = document.pointer(reference.trim_start_matches('#')).expect("a schema");
            schema_within(&[outer, &[reference]].concat(), at, target, document, lines);
        }
        return;
    }
    for (name, property) in entries(&part["properties"]) {
        let at = format!("{at}.{name}");
        schema_within(outer, &at, property, document, lines);
        lines.insert(at);
    }
    if let Some(item) = part.get("items") {
        schema_within(outer, &format!("{at}[]"), item, document, lines);
    }
    for variant in ["oneOf", "anyOf", "allOf"].iter().flat_map(|kind| items(&part[kind])) {
        schema_within(outer, at, variant, document, lines);
    }
    let values = items(&part["enum"]).filter(|value| !value.is_null());
    lines.extend(values.map(|value| format!("{at}={}", word(value))));
}

fn word(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The fields of a real answer.
fn fields(at: &str, value: &Value, lines: &mut Lines) {
    for (name, field) in entries(value) {
        let at = format!("{at}.{name}");
        if !PASSING_LISTS.contains(&name.as_str()) {
            fields(&at, field, lines);
        }
        lines.insert(at);
    }
    for item in items(value) {
        fields(&format!("{at}[]"), item, lines);
    }
}

fn redis_commands(node: &Node, lines: &mut Lines) {
    let mut client = node.resp();
    for bucket in ["redis", "strong"] {
        assert_eq!(client.call(&format!("TORC.USE {bucket}")), Reply::ok());
        let Reply::Array(names) = client.call("COMMAND LIST") else {
            panic!("{bucket} lists no commands");
        };
        for name in names {
            let Reply::Bulk(name) = name else {
                panic!("{name:?} is no name")
            };
            lines.insert(format!("redis {}", String::from_utf8_lossy(&name)));
        }
    }
}
