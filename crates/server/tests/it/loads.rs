//! A user's own files go into every kind of bucket, whole or not at all.

mod existing_keys;
mod replays;
mod tunnels;

use serde_json::{Value, json};

use crate::harness::{Cluster, Reply, Settings, done, err, torc, torc_with};

fn load(cluster: &Cluster, words: &str, file: &str) -> std::process::Output {
    let words = Vec::from_iter(["load"].into_iter().chain(words.split(' ')));
    torc_with(cluster, 0, &words, file.as_bytes())
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_second_load_replaces_the_first_in_every_kind_of_bucket() {
    let cluster = Cluster::with_quick_syncs();
    let table = |word: &str| {
        format!(
            "key,value\n{}",
            String::from_iter((0..1_200).map(|at| format!("k/{at},{word}{at}\n")))
        )
    };
    for bucket in ["default", "redis", "strong"] {
        for word in ["old", "new"] {
            let told = done(&load(&cluster, &format!("{bucket} - --json --ttl 1000"), &table(word)));
            assert_eq!(told, "{\"records\":1200}\n");
        }
        for at in [0, 499, 500, 1_199] {
            let found = cluster[1].get(&format!("/v1/kv/{bucket}/k%2F{at}")).expect(200);
            assert_eq!(found.text(), format!("new{at}"));
        }
        let expires = cluster[1].get(&format!("/v1/kv/{bucket}/k%2F0"));
        assert!(expires.header("torc-expires").is_some(), "{bucket}");
    }

    // In base64 such a value is larger than a batch may be.
    cluster.make_bucket("large", r#"{"n":1,"value_bytes_max":8000000}"#);
    let large = format!("key,value\nsmall,1\nlarge,{}\n", "x".repeat(6_500_000));
    done(&load(&cluster, "large -", "key,value\nlarge,old\n"));
    done(&load(&cluster, "large -", &large));
    assert_eq!(cluster[0].get("/v1/kv/large/large").expect(200).text().len(), 6_500_000);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_rest_of_a_row_becomes_json_or_a_hash_that_replaces_its_key() {
    let cluster = Cluster::with_quick_syncs();
    let table = "id;zip;left\n7;007;1000\n8;;\n";
    done(&load(&cluster, "default - --key id", table));
    let found = cluster[0].get("/v1/kv/default/7").expect(200);
    assert_eq!(found.header("content-type"), Some("application/json"));
    assert_eq!(found.text(), r#"{"zip":"007","left":"1000"}"#);
    assert!(err(&load(&cluster, "default - --key id --hash", table)).contains("no hashes"));

    let mut resp = cluster[0].resp();
    for bucket in ["redis", "strong"] {
        for line in [
            &format!("TORC.USE {bucket}"),
            "HSET user:7 stale 1",
            "SET user:8 text EX 100",
        ] {
            resp.call(line);
        }
        done(&load(
            &cluster,
            &format!("{bucket} - --key id --hash --prefix user: --ttl-column left"),
            table,
        ));
        for (key, zip) in [("user:7", "007"), ("user:8", "")] {
            assert_eq!(resp.call(&format!("HLEN {key}")), Reply::Integer(1));
            assert_eq!(resp.call(&format!("HGET {key} zip")), Reply::bulk(zip));
        }
        assert!(matches!(resp.call("TTL user:7"), Reply::Integer(900..=1_000)));
        assert_eq!(resp.call("TTL user:8"), Reply::Integer(-1));
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_bad_line_or_a_key_with_two_values_loads_nothing() {
    let cluster = Cluster::with_quick_syncs();
    let good = format!(
        "key,value\n{}",
        String::from_iter((0..10_000).map(|at| format!("k{at},v\n")))
    );
    for (last, cause) in [
        ("k,\"open".to_owned(), "not closed"),
        ("k7,other".to_owned(), "in line 9 too"),
        (format!("{},v", "k".repeat(2_049)), "may have 2048"),
        (format!("k,{}", "v".repeat((1 << 20) + 1)), "--value-bytes-max"),
    ] {
        let refused = load(&cluster, "redis -", &(good.clone() + &last));
        let told = err(&refused);
        assert!(
            refused.status.code() == Some(1) && told.contains("line 10002 ") && told.contains(cause),
            "{told}"
        );
    }
    done(&load(&cluster, "redis - --check", &good));
    assert_eq!(cluster[0].resp().call("DBSIZE"), Reply::Integer(0));

    for (options, second, value) in [
        ("", "1", "1"),
        (" --duplicates last", "2", "2"),
        (" --duplicates first", "3", "1"),
    ] {
        let told = done(&load(
            &cluster,
            &format!("default - --json{options}"),
            &format!("key,value\nk,1\nk,{second}\n"),
        ));
        assert_eq!(serde_json::from_str::<Value>(&told).expect("JSON")["records"], json!(1));
        assert_eq!(done(&torc(&cluster, &["get", "default", "k"])), value);
    }
}

/// `--check` passed, and the load then failed for a grant, for its quorum or for the bucket's size limit.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_check_of_rows_agrees_with_their_load() {
    let cluster = Cluster::secured(&Settings {
        top: "partitions = 16",
        buckets: &[
            ("lww", r#"{"conflict":"lww"}"#),
            (
                "small",
                r#"{"mode":"consistent","bytes_max":1048576,"eviction":"noeviction"}"#,
            ),
        ],
        ..Settings::default()
    });
    let reader = cluster.create_user("reader", &["read:*"]);
    let writer = cluster.create_user("writer", &["write:*"]);
    let few = "key,value\na,1\n";
    let rows = (0..30).map(|at| format!("k{at},{}\n", "v".repeat(100_000)));
    let many = format!("key,value\n{}", String::from_iter(rows));
    let file = cluster.dir.path().join("rows.csv");
    for (key, words, rows, cause) in [
        (&reader, "default", few, "write:default"),
        (&reader, "strong", few, "write:strong"),
        (&reader, "lww --key key --hash", few, "write:lww"),
        (&writer, "default --w 4", few, "w=4 asks for 4 answers"),
        (&writer, "lww --w 4 --key key --hash", few, "4"),
        (&writer, "strong --w all", few, "can't wait for more"),
        (&writer, "small", &many, "--bytes-max"),
        (&writer, "default --w all", few, ""),
        (&writer, "strong --w quorum", few, ""),
        (&writer, "lww --key key --hash", few, ""),
    ] {
        std::fs::write(&file, rows).expect("a file");
        let bucket = words.split(' ').next().expect("a bucket");
        for check in [&["--check"][..], &[]] {
            let keys = cluster[0].json(&format!("/v1/keys/{bucket}"));
            assert_eq!(keys["items"], json!([]), "{words}");
            let mut line = Vec::from_iter(["load"].into_iter().chain(words.split(' ')));
            line.push(file.to_str().expect("text"));
            let output = cluster.torc_as(key, &[&line, check].concat());
            assert_eq!(
                output.status.success(),
                cause.is_empty(),
                "{words} {check:?}: {output:?}"
            );
            assert!(err(&output).contains(cause), "{words} {check:?}: {output:?}");
        }
    }
}

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

/// Commands as an append-only file has them.
fn log(lines: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for line in lines {
        torc_redis::wire::write_command(&mut bytes, &Vec::from_iter(line.split(' ')));
    }
    bytes
}

/// An RDB file with `LIBRARY`, and the key `k` in database 1.
fn dump() -> Vec<u8> {
    let start = [b"REDIS0010\xf5\x40", &[LIBRARY.len() as u8][..], LIBRARY.as_bytes()].concat();
    [&start[..], b"\xfe\x01\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0"].concat()
}

/// Libraries went only into the databases that had keys.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_consistent_database_gets_the_functions_of_a_dump() {
    let cluster = Cluster::of_one();
    let told = done(&torc_with(&cluster, 0, &["load", "-", "--json"], &dump()));
    assert!(told.contains("database 0 gets no functions"), "{told}");
    for database in [1, 2, 15] {
        assert_eq!(cluster[0].database(database).call("FCALL answer 0"), Reply::Integer(42));
    }
}

#[test]
fn an_append_only_folder_is_loaded_whole_and_once_or_not_at_all() {
    let cluster = Cluster::of_one();
    let folder = cluster.dir.path().join("appendonlydir");
    std::fs::create_dir(&folder).expect("made");
    let write = |name: &str, bytes: &[u8]| std::fs::write(folder.join(name), bytes).expect("written");
    let load = || torc(&cluster, &["load", folder.to_str().expect("text")]);
    write(
        "a.manifest",
        b"file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n",
    );
    // The key `n` has expired, but the log shows that its time was extended before that.
    write(
        "a.1.base.rdb",
        b"REDIS0010\xfa\x08aof-base\xc0\x01\xfe\x01\xfc\x01\0\0\0\0\0\0\0\x00\x01n\x015\xff\0\0\0\0\0\0\0\0",
    );
    let whole = log(&[
        "SELECT 1",
        "INCR n",
        "PERSIST n",
        "XADD s MAXLEN = 5 LIMIT 9 1-0 f v",
        "MOVE s 2",
        "MULTI",
        "MSETEX 1 gone v PXAT 1",
        "EXEC",
    ]);
    for (bytes, cause) in [
        (whole[..whole.len() - 1].to_vec(), "cut short"),
        (whole[..whole.len() - log(&["EXEC"]).len()].to_vec(), "cut short"),
        ([&whole[..], b"\0\0"].concat(), "no command"),
        ([whole.clone(), log(&["JSON.SET j $ 1"])].concat(), "JSON.SET j"),
    ] {
        write("a.1.incr.aof", &bytes);
        let told = err(&load());
        assert!(told.contains("nothing was loaded") && told.contains(cause), "{told}");
    }
    write("a.1.incr.aof", &[b"#TS:1\r\n", &whole[..]].concat());
    done(&load());
    assert!(err(&load()).contains("only where it has none"));
    let mut first = cluster[0].database(1);
    assert_eq!(first.call("GET n"), Reply::bulk("6"));
    assert_eq!(first.call("EXISTS s gone"), Reply::Integer(0));
    assert_eq!(cluster[0].database(2).call("XLEN s"), Reply::Integer(1));
    write("a.2.incr.aof", b"");
    assert!(err(&load()).contains("lacks a.2.incr.aof"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn functions_go_only_where_the_user_may_import() {
    let cluster = Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let run = |words: &str| {
        let mut command = std::process::Command::new(crate::harness::TORC);
        command.args(words.split(' ')).current_dir(cluster.dir.path());
        command.env("TORC_ADDR", format!("unix:{}", cluster[0].admin_socket().display()));
        done(&command.output().expect("torc starts"))
    };
    std::fs::write(cluster.dir.path().join("dump.rdb"), dump()).expect("written");
    run("user create shop --grant admin:strong --grant write:db.2 --save-profile p");
    let told = run("--profile p load dump.rdb --json");
    assert!(told.contains("2, 3, 4") && told.contains("admin:BUCKET"), "{told}");
    assert_eq!(cluster[0].database(1).call("FCALL answer 0"), Reply::Integer(42));
    assert!(matches!(cluster[0].database(2).call("FCALL answer 0"), Reply::Error(_)));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_flush_of_functions_spares_those_that_a_bucket_had() {
    let cluster = Cluster::of_one();
    let mut other = cluster[0].database(7);
    let own = LIBRARY.replace("shop", "own").replace("answer", "own");
    other.insist(&[b"FUNCTION", b"LOAD", own.as_bytes()]);
    let file = cluster.dir.path().join("appendonly.aof");
    std::fs::write(&file, [dump(), log(&["FUNCTION FLUSH"])].concat()).expect("written");
    done(&torc(&cluster, &["load", file.to_str().expect("text")]));
    assert_eq!(other.call("FCALL own 0"), Reply::Integer(42));
    assert!(matches!(other.call("FCALL answer 0"), Reply::Error(_)));
}

#[test]
fn neither_an_address_nor_the_old_base_of_a_folder_is_taken_for_a_whole_file() {
    let cluster = Cluster::of_one();
    let told = err(&torc(&cluster, &["load", "redis://:secret@127.0.0.1:1"]));
    assert!(told.contains("--from") && !told.contains("secret"), "{told}");
    let file = cluster.dir.path().join("appendonly.aof");
    std::fs::write(&file, log(&["SELECT 1", "SET k v"])).expect("written");
    std::fs::write(file.with_extension("aof.manifest"), "").expect("written");
    let told = err(&torc(&cluster, &["load", file.to_str().expect("text")]));
    assert!(told.contains("only a part"), "{told}");
}
