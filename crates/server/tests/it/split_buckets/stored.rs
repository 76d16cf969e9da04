//! A split bucket that each release has stored and backed up still opens. See `releases/README.md`.

use super::*;
use crate::releases::fixtures::unpack_into;
use crate::releases::merging::one_node;

const RELEASES: [&str; 2] = ["0.3.0", "0.4.0"];

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_split_bucket_of_each_release_opens_and_so_does_its_backup() {
    for release in RELEASES {
        let mut cluster = one_node();
        unpack_into(cluster.dir.path(), release, "split", &[]);
        cluster.start_all();
        run(&cluster, "restore latest --bucket strong --as restored --yes");
        for bucket in ["strong", "restored"] {
            let mut redis = cluster[0].resp();
            redis.call(&format!("TORC.USE {bucket}"));
            let sha = "bc70ae583496ef68242126e5f723b4224435af02";
            let lines = [
                "DBSIZE",
                "MGET a b c d lease",
                "HGET hash field",
                &format!("EVALSHA {sha} 1 a"),
                "LLEN list",
            ];
            let replies = lines.map(|line| redis.call(line).text());
            assert_eq!(replies, ["6", "1 2 3 nil 5", "6", "7", "1"], "{bucket}");
            assert_eq!(redis.call("LINDEX list 0").text(), "x".repeat(5_000));
            for line in ["TTL lease", "HTTL hash FIELDS 1 field"] {
                let seconds: i64 = redis.call(line).text().parse().expect("a number");
                assert!(
                    (1_000_000..=300_000_000).contains(&seconds),
                    "{bucket}: {line}: {seconds}"
                );
            }
            if release != "0.3.0" {
                let evaluated = "ac755094c6f49e2db217979cda1c2f2456002853";
                assert_eq!(redis.call(&format!("EVALSHA {evaluated} 1 a")).text(), "8", "{bucket}");
                assert!(run(&cluster, &format!("bucket show {bucket}")).contains("pipeline_order   key"));
            }
        }
        run(&cluster, "restore latest --bucket ddb.Orders --as ddb.Restored --yes");
        for (table, index) in ["Orders", "Restored"]
            .into_iter()
            .flat_map(|it| [(it, None), (it, Some("by-shop"))])
        {
            eventually("it has all items", SOON, || {
                tables::count(&cluster[0], table, index) == 50
            });
        }
        // The shard with the first 25 items was closed by the split, and is listed only for a day by the calendar.
        let shards = tables::streamed(&cluster[0]);
        let (closed, open) = shards.split_last_chunk::<2>().expect("each group has a shard");
        assert_eq!((closed.concat().len(), open.concat().len()), (25 * closed.len(), 25));
    }
}
