//! Imports over hashes that have lost all their fields.

use crate::harness::{Cluster, done, torc, torc_with};

/// A hash keeps its head when it loses its last field. That head hid an older string, and gave a set its type.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_replaces_an_emptied_hash_and_leaves_one_with_a_field_alone() {
    let cluster = Cluster::of_one();
    for conflict in ["lww", "merge"] {
        cluster.make_bucket(conflict, &format!(r#"{{"conflict":"{conflict}"}}"#));
        let mut resp = cluster[0].resp();
        resp.call(&format!("TORC.USE {conflict}"));
        let mut keys = vec![("SET @ v", "GET @", "v"), ("HSET @ f 1", "HGETALL @", "f 1")];
        if conflict == "merge" {
            keys.extend([("INCRBY @ 7", "GET @", "7"), ("SADD @ m", "SMEMBERS @", "m")]);
        }
        let mut call = |line: &str, key: &str| resp.call(&line.replace('@', key)).text();
        let names = |write: &str| ["emptied", "newer"].map(|state| format!("{state}-{}", &write[..3]));
        for (write, ..) in &keys {
            for key in names(write) {
                call(write, &key);
                call("EXPIRE @ 9000", &key);
            }
        }
        let export = done(&torc(&cluster, &["export", conflict]));
        for (write, ..) in &keys {
            for key in names(write) {
                call("DEL @", &key);
                call("HSET @ z 2", &key);
            }
            assert_eq!(call("HDEL @ z", &names(write)[0]), "1");
        }
        for _ in 0..2 {
            done(&torc_with(&cluster, 0, &["import", conflict], export.as_bytes()));
            for (write, read, value) in &keys {
                let [emptied, newer] = names(write);
                assert_eq!(call(read, &emptied), *value, "{conflict}: {write}");
                assert_ne!(call("TTL @", &emptied), "-1", "{conflict}: {write}");
                assert_eq!(call("HMGET @ z m", &newer), "2 nil", "{conflict}: {write}");
            }
        }

        // Nor does the expiry of an emptied hash pass to the imported one.
        call("HSET @ f 1", "lasting");
        let export = done(&torc(&cluster, &["export", conflict]));
        call("EXPIRE @ 9000", "lasting");
        call("HDEL @ f", "lasting");
        done(&torc_with(&cluster, 0, &["import", conflict], export.as_bytes()));
        assert_eq!(call("TTL @", "lasting"), "-1", "{conflict}");
    }
}
