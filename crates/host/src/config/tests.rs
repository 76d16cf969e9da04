//! Tests of the configuration: precedence, defaults, and that all problems are reported at once.

use std::collections::BTreeMap;

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Catalog, Conflict, Durability, Mode, StorageClass};
use torc_core::model::quorum::QuorumSize;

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
    let is_listed = |name: &str| FIELDS.iter().any(|field| field.name == name);
    let config = Config::default();
    let table = toml::Table::try_from(&config).expect("a table");
    for (name, value) in &table {
        match value {
            toml::Value::Table(inner) => {
                for inner_name in inner.keys() {
                    assert!(is_listed(&format!("{name}.{inner_name}")), "{name}.{inner_name}");
                }
            }
            _ => assert!(is_listed(name), "{name}"),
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
         [[buckets]]\nname = \"carts\"\nw = 4\n[[members]]\nhost = \"a\"\n",
    );
    for part in [
        "unknown field `nmae`",
        "did you mean `name`?",
        "`base_port` (in torc.toml) is 70000",
        "--insecure",
        "`memory_max` (in torc.toml) is \"lots\"",
        "`shards` (in torc.toml) is 65",
        "`limits.connections_max`",
        "`w` of bucket carts is 4",
        "entry 1 of [[members]] (in torc.toml) has no `name`",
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
    let mut buckets = read("storage = \"memory\"").expect("legal").first_buckets(&[]);
    buckets.retain(|bucket| (bucket.storage, bucket.durability) == (StorageClass::Memory, Durability::Buffered));
    let names: Vec<&str> = buckets.iter().map(|bucket| &*bucket.name).collect();
    assert_eq!(names, ["default", "redis"]);
}

#[test]
fn database_0_is_consistent_unless_a_setting_needs_an_available_one() {
    let mode = |text: &str| read(text).expect(text).first_buckets(&[])[1].mode;
    let entry = |settings: &str| format!("buckets = [{{ name = 'redis', {settings} }}]");
    assert_eq!(mode(""), Mode::Consistent);
    assert_eq!(mode("redis = 'available'"), Mode::Available);
    assert_eq!(mode("storage = 'disk'"), Mode::Consistent);
    assert_eq!(mode("storage = 'memory'"), Mode::Available);
    assert_eq!(mode("storage = 'memory'\nredis = 'consistent'"), Mode::Consistent);
    assert_eq!(
        mode("buckets = [{ name = 'default', conflict = 'lww' }]"),
        Mode::Consistent
    );
    for settings in [
        "mode = 'available'",
        "conflict = 'lww'",
        "conflict = 'merge'",
        "r = 1",
        "w = 'all'",
        "siblings_max = 9",
        "durability = 'buffered'",
        "storage = 'memory'",
    ] {
        assert_eq!(mode(&entry(settings)), Mode::Available, "{settings}");
    }
    for settings in [
        "n = 5, ttl_seconds = 9, value_bytes_max = 8, durability = 'synced', storage = 'disk'",
        "bytes_max = '1GiB', eviction = 'allkeys-lru'",
        "mode = 'consistent', conflict = 'lww'",
    ] {
        assert_eq!(mode(&entry(settings)), Mode::Consistent, "{settings}");
    }
}

#[test]
fn only_a_node_that_asks_for_a_consistent_database_0_minds_an_available_one() {
    let list = "buckets = [{ name = 'redis', n = 5 }, { name = 'strong', n = 5 }]";
    let existing = read(&format!("redis = 'available'\n{list}")).expect("legal");
    let catalog = Catalog::new(existing.first_buckets(&[]));
    let silent = read(list).expect("legal");
    let asking = read(&format!("redis = 'consistent'\n{list}")).expect("legal");
    assert_eq!(silent.redis_warning(&catalog), None);
    assert!(asking.redis_warning(&catalog).is_some());
    for bucket in existing.listed_buckets() {
        assert!(silent.listed_forms().contains(&bucket), "{bucket:?}");
        assert!(!asking.listed_forms().contains(&bucket), "{bucket:?}");
    }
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

const MEMBERS: &str = r#"members = [
    { name = "n2", host = "localhost", base_port = 8000, dc = "west", rack = "b", capacity = 3 },
    { name = "n1" },
]"#;

#[test]
fn members_are_the_list_to_join_and_give_a_node_its_own_place() {
    let config = read(&format!("name = 'n2'\nrack = 'b'\n{MEMBERS}")).expect("legal");
    assert_eq!(config.join, ["127.0.0.1:7001", "localhost:8001"], "by name");
    let own = config.hello(0).member;
    assert_eq!(
        (&*own.address, &*own.dc, &*own.rack, own.capacity),
        ("localhost:8000", "west", "b", 3)
    );
    let joiner = read(&format!("name = 'n3'\nbase_port = 9000\n{MEMBERS}")).expect("legal");
    assert_eq!((joiner.base_port, joiner.join), (9000, config.join));
    assert_eq!(
        read(&format!("join = ['a:1']\n{MEMBERS}")).expect("legal").join,
        ["a:1"]
    );
    let alone = read("insecure = true\n[[members]]\nname = 'n1'\nhost = '0.0.0.0'").expect("legal");
    assert!(alone.join.is_empty());
}

#[test]
fn lists_that_contradict_themselves_are_refused() {
    for (text, part) in [
        (&*format!("base_port = 1\n{MEMBERS}"), "and 7000 in [[members]]"),
        (&*format!("name = 'nl'\n{MEMBERS}"), "has n1 at its address"),
        ("members = [{ name = 'n1' }, { name = 'n1' }]", "are called n1"),
        ("members = [{ name = 'n1' }, { name = 'n2' }]", "are both at"),
        ("[buckets]\nname = 'a'", "double brackets"),
        ("buckets = [{ name = 'A' }]", "no bucket name"),
        ("buckets = [{ name = 'a', mod = 1 }]", "did you mean `buckets.mode`"),
        ("buckets = [{ name = 'a' }, { name = 'a' }]", "are called a"),
        ("buckets = [{ name = 'a' }, { name = 'b', id = 16 }]", "the id 16"),
        (
            "buckets = [{ name = 'a', storage = 'memory', durability = 'synced' }]",
            "is `synced` in",
        ),
    ] {
        let told = problems(text);
        assert!(told.len() == 1 && told[0].contains(part), "{text}: {told:?}");
    }
}

#[test]
fn a_cluster_is_founded_with_the_listed_buckets() {
    let text = r#"buckets = [
        { name = "redis", storage = "memory" },
        { name = "carts", n = 2, r = 1, w = "all", ttl_seconds = 9, value_bytes_max = 8, siblings_max = 7 },
        { name = "jobs", id = 40, mode = "consistent", n = 5, conflict = "siblings", w = 1 },
    ]"#;
    let mut expected = Bucket::initial();
    expected[1].storage = StorageClass::Memory;
    expected[1].durability = Durability::Buffered;
    expected.push(Bucket {
        n: 2,
        r: QuorumSize::Count(1),
        w: QuorumSize::All,
        ttl_seconds: Some(9),
        value_bytes_max: 8,
        siblings_max: 7,
        ..Bucket::available(BucketId(17), "carts", Conflict::Siblings)
    });
    expected.push(Bucket {
        n: 5,
        ..Bucket::consistent(BucketId(40), "jobs")
    });
    [2, 4]
        .into_iter()
        .for_each(|at| expected[at].splitting = torc_core::model::bucket::Splitting::Auto);
    assert_eq!(read(text).expect("legal").first_buckets(&[]), expected);
}

/// A founder of 0.5.0 could not read the cluster's first state.
#[test]
fn a_cluster_is_founded_with_a_strict_bucket_only_if_all_founders_know_those() {
    let config = read("redis = 'available'\nbuckets = [{ name = 'votes', strict = true }]").expect("legal");
    let mut votes = Bucket::available(BucketId(16), "votes", Conflict::Siblings);
    votes.strict = true;
    let mut founders = [1, 2].map(|process| config.hello(process).member);
    assert!(config.first_buckets(&founders).contains(&votes));
    founders[1].features = torc_core::base::features::OF_0_5;
    assert_eq!(config.first_buckets(&founders), Bucket::initial());
    assert_eq!(config.listed_buckets(), [votes], "it is created later");
}

#[test]
fn a_listed_etcd_bucket_has_only_settings_that_the_cluster_would_take() {
    let with = |settings: &str| read(&format!(r#"buckets = [{{ api = "etcd", {settings} }}]"#));
    let config = with(r#"name = "k8s", mode = "consistent""#).expect("legal");
    assert_eq!(config.listed_buckets(), [Bucket::etcd(BucketId(16), "k8s")]);
    for settings in [
        r#"name = "k8s", mode = "available""#,
        r#"name = "k8s", ttl_seconds = 9"#,
        r#"name = "k8s", bytes_max = "1GiB", eviction = "allkeys-lru""#,
        r#"name = "strong""#,
    ] {
        let problems = format!("{:?}", with(settings).expect_err(settings));
        assert!(problems.contains("has `api = "), "{problems}");
    }
}

#[test]
fn shards_follow_the_processors_unless_they_are_set() {
    assert_eq!([1, 3, 4, 9, 16, 128].map(super::shards_for), [1, 1, 2, 4, 8, 8]);
    let processors = std::thread::available_parallelism().unwrap().get();
    assert_eq!(read("").unwrap().shards(), super::shards_for(processors));
    assert_eq!(read("shards = 13").unwrap().shards(), 13);
}

#[test]
fn numbers_that_are_times_or_sizes_may_have_units_in_files_and_variables() {
    let written = |[memory, sync, feed, idle, ttl, value]: [&str; 6]| {
        format!(
            "memory_max = {memory}\nsync_interval_ms = {sync}\nfeed_seconds = {feed}\n[limits]\n\
             idle_seconds_max = {idle}\n[[buckets]]\nname = 'a'\nttl_seconds = {ttl}\nvalue_bytes_max = {value}"
        )
    };
    let plain = read(&written(["536870912", "2000", "259200", "600", "3600", "2097152"])).expect("legal");
    assert_eq!(
        read(&written(["'512Mi'", "'2s'", "'3d'", "'10m'", "'1h'", "'2Mi'"])),
        Ok(plain)
    );

    let mut layers = Layers::default();
    let variables = [("TORC_MEMORY_MAX", "4G"), ("TORC_BACKUP_KEEP_DAYS", "2w")];
    layers.environment(&variables.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
    let config = Config::from_layers(layers).expect("legal");
    assert_eq!((config.memory_max.0, config.backup.keep_days), (4_000_000_000, 14));

    assert!(problems("[backup]\nevery_hours = '90m'")[0].contains("a whole number of hours"));
    assert!(problems("sync_interval_ms = '1h'")[0].contains("1 to 60000"));
}

#[test]
fn the_idle_time_holds_for_redis_clients_only_if_it_is_set() {
    let times = |config: Config| (config.limits.idle_seconds_max, config.limits.redis_idle_seconds_max());
    assert_eq!(read("").map(times), Ok((3_600, 0)));
    assert_eq!(read("[limits]\nidle_seconds_max = 3600").map(times), Ok((3_600, 3_600)));
    let mut layers = Layers::default();
    layers.environment(&[("TORC_LIMITS_IDLE_SECONDS_MAX".to_owned(), "1h".to_owned())].into());
    assert_eq!(Config::from_layers(layers).map(times), Ok((3_600, 3_600)));
}
