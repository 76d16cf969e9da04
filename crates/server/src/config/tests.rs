//! Precedence, defaults, and every problem at once.

use std::collections::BTreeMap;

use torc_core::bucket::{Durability, StorageClass};

use super::fields::{FIELDS, Kind};
use super::{ByteSize, Config, Layers, Problems};

fn read(text: &str) -> Result<Config, Problems> {
    let mut layers = Layers::default();
    layers.file("torc.toml", text);
    Config::from_layers(layers)
}

fn problems(text: &str) -> Vec<String> {
    read(text)
        .expect_err("has problems")
        .0
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn an_empty_file_gives_the_documented_defaults() {
    let config = read("").expect("legal");
    assert_eq!(config, Config::default());
    let table = toml::Table::try_from(&config).expect("a table");
    for field in FIELDS {
        let value = field
            .name
            .split('.')
            .fold(Some(&toml::Value::Table(table.clone())).cloned(), |at, part| {
                at?.get(part).cloned()
            });
        let value = value.unwrap_or_else(|| panic!("{} is not in the struct", field.name));
        let shown = match &value {
            toml::Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        match field.kind {
            Kind::Size(..) => assert_eq!(
                ByteSize::parse(&shown),
                ByteSize::parse(field.default),
                "{}",
                field.name
            ),
            _ => assert_eq!(shown, field.default, "{}", field.name),
        }
    }
}

#[test]
fn every_field_of_the_struct_is_in_the_list() {
    let config = Config::default();
    let table = toml::Table::try_from(&config).expect("a table");
    for (name, value) in &table {
        match value {
            toml::Value::Table(inner) => {
                for inner_name in inner.keys() {
                    assert!(
                        super::fields::find(&format!("{name}.{inner_name}")).is_some(),
                        "{name}.{inner_name}"
                    );
                }
            }
            _ => assert!(super::fields::find(name).is_some(), "{name}"),
        }
    }
}

#[test]
fn flags_beat_the_environment_which_beats_the_file() {
    let mut layers = Layers::default();
    layers.file(
        "torc.toml",
        "name = \"file\"\nbase_port = 100\nslow_ms = 7\n[limits]\nconnections_max = 5\n",
    );
    let variables = BTreeMap::from(
        [
            ("TORC_NAME", "variable"),
            ("TORC_BASE_PORT", "200"),
            ("TORC_LIMITS_CONNECTIONS_MAX", "6"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    layers.environment(&variables);
    layers.flag("name", "flag");
    let config = Config::from_layers(layers).expect("legal");
    assert_eq!(
        (config.name.as_str(), config.base_port, config.slow_ms),
        ("flag", 200, 7)
    );
    assert_eq!(config.limits.connections_max, 6);
}

#[test]
fn every_problem_is_told_at_once() {
    let told = problems(
        "nmae = \"x\"\nbase_port = 70000\nhost = \"0.0.0.0\"\nmemory_max = \"lots\"\nshards = 65\n\
         [limits]\nconnections_max = \"many\"\n\
         [[buckets]]\nname = \"carts\"\n[[members]]\nname = \"n1\"\n",
    );
    for part in [
        "unknown field `nmae`",
        "did you mean `name`?",
        "`base_port` (in torc.toml) is 70000",
        "--insecure",
        "`memory_max` (in torc.toml) is \"lots\"",
        "`shards` (in torc.toml) is 65",
        "`limits.connections_max`",
        "`torc bucket create`",
        "the same `join = [",
    ] {
        assert!(
            told.iter().any(|line| line.contains(part)),
            "nothing says {part}: {told:#?}"
        );
    }
    assert_eq!(told.len(), 8, "{told:#?}");
}

#[test]
fn a_variable_that_is_no_number_is_named() {
    let mut layers = Layers::default();
    layers.environment(&BTreeMap::from([("TORC_BASE_PORT".to_owned(), "abc".to_owned())]));
    let told = Config::from_layers(layers).expect_err("refused").to_string();
    assert!(
        told.contains("by TORC_BASE_PORT") && told.contains("whole number"),
        "{told}"
    );
}

#[test]
fn a_node_advertises_what_it_binds_unless_it_is_told_otherwise() {
    for (text, advertised) in [
        ("base_port = 100", "127.0.0.1:100"),
        ("advertise = \"db1.example\"", "db1.example:7000"),
        ("advertise = \"10.0.0.1:9000\"", "10.0.0.1:9000"),
        ("advertise = \"fd00::1\"", "[fd00::1]:7000"),
        ("host = \"0.0.0.0\"\ninsecure = true", "localhost:7000"),
    ] {
        assert_eq!(read(text).expect(text).advertised(), advertised);
    }
    for text in [
        "advertise = \"0.0.0.0\"",
        "advertise = \"db1:70000\"",
        "advertise = \"http://db1\"",
        "host = \"0.0.0.0\"\ninsecure = true\njoin = [\"db1:7001\"]",
    ] {
        assert!(problems(text)[0].contains("`advertise`"), "{text}");
    }
}

#[test]
fn nodes_to_join_are_listed_with_their_ports() {
    let mut layers = Layers::default();
    layers.environment(&BTreeMap::from([("TORC_JOIN".to_owned(), "a:1, [::1]:2".to_owned())]));
    assert_eq!(Config::from_layers(layers).expect("legal").join, ["a:1", "[::1]:2"]);
    assert!(problems("join = [\"a\"]")[0].contains("base port + 1"));
}

#[test]
fn a_secret_that_can_be_guessed_is_refused_and_not_repeated() {
    let told = problems("secret = \"swordfish\"\nsecret_other = \"tuna\"\n");
    assert!(
        told[0].contains("`secret` has 9 characters") && told[1].contains("`secret_other` has 4"),
        "{told:?}"
    );
    assert!(!told.concat().contains("swordfish"), "{told:?}");
    let seals = read("secret = \"a long and secret text\"\n").expect("legal").seals();
    assert!(!seals.takes(Config::default().seals().fingerprint()));
}

#[test]
fn a_cluster_in_memory_begins_with_two_buffered_buckets_there() {
    let mut buckets = read("storage = \"memory\"").expect("legal").first_buckets();
    buckets.retain(|bucket| (bucket.storage, bucket.durability) == (StorageClass::Memory, Durability::Buffered));
    let names: Vec<&str> = buckets.iter().map(|bucket| &*bucket.name).collect();
    assert_eq!(names, ["default", "redis"]);
}

#[test]
fn the_hosts_of_a_proxy_are_bare_names() {
    let mut layers = Layers::default();
    layers.environment(&BTreeMap::from([(
        "TORC_HTTP_HOSTS".to_owned(),
        "a.example, b".to_owned(),
    )]));
    assert_eq!(
        Config::from_layers(layers).expect("legal").http_hosts,
        ["a.example", "b"]
    );
    for name in ["https://a.example", "a.example:443", "*.example", ""] {
        assert!(problems(&format!("http_hosts = [{name:?}]"))[0].contains("without scheme"));
    }
}
