//! Four nodes of 0.5.0 that were killed, with value files, strings in chunks and quotas. The fourth was killed before
//! the last of three rounds of writes, so the others have hints for it.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::fixtures::{assert_nothing_was_repaired, claim_ports, client_of, start_cluster, unpacked};

const KEYS: u32 = 90;

/// Round 0 wrote every key, round 1 every second, and round 2 every third. Round 2 also deleted every tenth.
fn expected(key: u32) -> Value {
    let round = if key.is_multiple_of(3) {
        2
    } else {
        u32::from(key.is_multiple_of(2))
    };
    let line = |line| format!(r#"{{"key": {key}, "round": {round}, "line": {line}}}"#);
    let lines = Vec::from_iter((0..120 + key).map(line));
    json!((!key.is_multiple_of(10)).then(|| format!("[{}]", lines.join(", "))))
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_killed_cluster_with_long_values_opens_whole() {
    let _ports = claim_ports();
    let dir = unpacked("0.5.0", "long_values");
    let dev = start_cluster(&dir.path().join("cluster"), &["--nodes", "4"]);
    for node in [0, 3] {
        let mut client = client_of(&dev, node);
        let mut ask = |bucket, line: &str| client.redis(bucket, &Vec::from_iter(line.split(' ').map(Value::from)));
        for bucket in ["docs", "whole", "wide"] {
            for key in 0..KEYS {
                assert!(ask(bucket, &format!("GET k{key}")) == expected(key), "{bucket}/k{key}");
            }
            assert!(ask(bucket, "TTL k1").as_i64() > Some(0), "{bucket}");
        }
        for (bucket, round) in ["whole", "wide"]
            .into_iter()
            .flat_map(|bucket| [0, 1, 2].map(|round| (bucket, round)))
        {
            let at = 200_000 * (round + 1);
            let found = ask(bucket, &format!("GETRANGE long {} {}", at - 1, at + 6));
            assert_eq!(found, format!("\0round {round}"));
        }
        let whole = client.get("/v1/buckets/whole").json();
        assert_eq!([&whole["bytes_max"], &whole["requests_max"]], [1 << 30, 90_000]);
        assert_nothing_was_repaired(&mut client.http);
    }
    assert_eq!(dev.end(Signal::INT), Some(0));
}
