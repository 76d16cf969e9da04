//! `torc import` sends many lines with one request.

mod converted;

use crate::harness::{Cluster, Reply, done, torc, torc_with};

const KEYS: usize = 2_000;

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_takes_far_fewer_requests_than_it_has_lines() {
    let cluster = Cluster::of_one();
    let requests = || -> f64 {
        let metrics = cluster[0].get("/metrics");
        let series = ["import", "call"].map(|operation| format!("torc_requests_total{{operation=\"{operation}\""));
        let text = metrics.text();
        let lines = text
            .lines()
            .filter(|line| series.iter().any(|name| line.starts_with(name)));
        lines
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum()
    };
    for (bucket, settings) in [
        ("redis", r#"{"conflict":"lww"}"#),
        ("strong", r#"{"mode":"consistent"}"#),
    ] {
        let mut resp = cluster[0].resp();
        let copy = format!("{bucket}-copy");
        resp.call(&format!("TORC.USE {bucket}"));
        for hundred in 0..KEYS / 100 {
            let pairs = Vec::from_iter((0..100).map(|number| format!("k{hundred}-{number} v{number}")));
            resp.call(&format!("MSET {}", pairs.join(" ")));
        }
        let export = done(&torc(&cluster, &["export", bucket]));
        cluster.make_bucket(&copy, settings);
        let before = requests();
        done(&torc_with(&cluster, 0, &["import", &copy], export.as_bytes()));
        let made = requests() - before;
        // A request that times out is followed by one for each of its 100 lines.
        assert!(made > 0.0 && made < KEYS as f64 * 0.6, "{bucket}: {made} requests");
        resp.call(&format!("TORC.USE {copy}"));
        assert_eq!(resp.call("DBSIZE"), Reply::Integer(KEYS as i64), "{bucket}");
        assert_eq!(resp.call("GET k7-42"), Reply::bulk("v42"), "{bucket}");
    }
}
