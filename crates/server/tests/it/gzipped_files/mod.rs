//! `torc load` and `torc import` read gzip, from a file or a pipe.

mod memory;

use std::io::Write;
use std::process::Output;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::harness::{Cluster, Reply, done, err, torc, torc_with};
use crate::slips::RDB;

fn gzip(content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content.as_ref()).expect("a vector grows");
    encoder.finish().expect("a vector grows")
}

/// Gives the bytes to a command: first as a file, then on standard input.
fn both_ways(cluster: &Cluster, words: &[&str], bytes: &[u8]) -> [Output; 2] {
    let file = cluster.dir.path().join("input.gz");
    std::fs::write(&file, bytes).expect("written");
    let of_file = torc(cluster, &[words, &[file.to_str().expect("text")]].concat());
    [of_file, torc_with(cluster, 0, &[words, &["-"]].concat(), bytes)]
}

#[track_caller]
fn refused(outputs: [Output; 2], cause: &str) {
    for output in outputs {
        assert!(
            output.status.code() == Some(1) && err(&output).contains(cause),
            "{output:?}"
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn load_takes_all_members_and_nothing_of_a_stream_that_is_cut_or_damaged() {
    let cluster = Cluster::of_one();
    let load = |bytes: &[u8]| both_ways(&cluster, &["load", "strong", "--json"], bytes);
    let rows = [gzip("key,value\na,1\n"), gzip("b,2\n")].concat();
    for whole in [&rows, &gzip(RDB)] {
        refused(load(&whole[..whole.len() - 1]), "cut short");
        refused(load(&whole[..whole.len() - 12]), "cut short");
        let mut damaged = whole.clone();
        damaged[whole.len() - 6] ^= 1;
        refused(load(&damaged), "damaged");
    }
    for (start, cause) in [
        (&b"BZh31AY&SY"[..], "bzip2"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"\x04\x22\x4d\x18", "lz4"),
    ] {
        refused(load(start), cause);
    }
    refused(load(&gzip([&[b'a'; 257][..], b"ustar\0"].concat())), "tar archive");
    assert_eq!(cluster[0].database(1).call("DBSIZE"), Reply::Integer(0));

    for output in load(&gzip(RDB)).iter().chain(&load(&rows)) {
        done(output);
    }
    for (key, value) in [("a", "1"), ("b", "2"), ("k", "v")] {
        assert_eq!(done(&torc(&cluster, &["get", "strong", key])), value);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn import_takes_an_export_and_a_whole_directory_after_gzip() {
    let cluster = Cluster::of_one();
    let export = cluster.dir.path().join("export");
    let path = export.to_str().expect("text");
    done(&torc(&cluster, &["put", "strong", "k", "v"]));
    done(&torc(&cluster, &["export", "--all", path]));
    for file in Vec::from_iter(export.read_dir().expect("a folder").flatten()) {
        let packed = gzip(std::fs::read(file.path()).expect("a file"));
        std::fs::write(file.path().with_added_extension("gz"), packed).expect("written");
        std::fs::remove_file(file.path()).expect("removed");
    }
    let packed = std::fs::read(export.join("strong.jsonl.gz")).expect("a file");
    let cut = &packed[..packed.len() - 1];
    let take = || cluster[0].database(1).call("GETDEL k");
    take();

    refused(both_ways(&cluster, &["import", "strong"], cut), "cut short");
    assert_eq!(cluster[0].database(1).call("DBSIZE"), Reply::Integer(0));
    for (words, bytes) in [
        (&["import", "strong"][..], &packed[..]),
        (&["import", "strong", "--partial"], cut),
    ] {
        both_ways(&cluster, words, bytes)
            .iter()
            .for_each(|output| drop(done(output)));
        assert_eq!(take(), Reply::bulk("v"));
    }
    done(&torc(&cluster, &["import", "--all", path]));
    assert_eq!(take(), Reply::bulk("v"));
}
