//! A page of SCAN does COUNT's worth of work, wherever it runs.

use std::collections::BTreeSet;

use super::*;

const SCRIPT: &str = "return(redis.call('SCAN',ARGV[1],'COUNT',ARGV[2]))";

/// The ways to ask for a page, each as its commands.
fn ways(cursor: &str, count: usize) -> [Vec<String>; 4] {
    let scan = format!("SCAN {cursor} COUNT {count}");
    [
        vec![scan.clone()],
        vec![format!("EVAL {SCRIPT} 1 queue {cursor} {count}")],
        vec![format!("EVAL {SCRIPT} 0 {cursor} {count}")],
        vec!["MULTI".into(), "DEL queue".into(), scan, "EXEC".into()],
    ]
}

/// The keys of each page of a whole scan.
fn pages(redis: &mut Resp, way: usize, count: usize) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    let mut cursor = "0".to_owned();
    while pages.is_empty() || cursor != "0" {
        assert!(pages.len() < 100, "way {way} crawls");
        let mut page = String::new();
        eventually("a page comes", SOON, || {
            let lines = &ways(&cursor, count)[way];
            page = Vec::from_iter(lines.iter().map(|line| redis.call(line).text())).remove(lines.len() - 1);
            page.starts_with(|first: char| first.is_ascii_digit())
        });
        let (keys, numbers): (Vec<_>, Vec<_>) = page.split_whitespace().partition(|word| word.starts_with("job"));
        cursor = numbers.last().expect("a cursor").to_string();
        pages.push(keys.into_iter().map(str::to_owned).collect());
    }
    pages
}

fn fill(redis: &mut Resp, keys: usize) {
    let words = Vec::from_iter((0..keys).flat_map(|key| [format!("job{key}"), "v".into()]));
    let words = ["MSET"].into_iter().chain(words.iter().map(String::as_str));
    redis.insist(&Vec::from_iter(words.map(str::as_bytes)));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_scan_takes_about_as_many_pages_as_in_a_whole_bucket() {
    let cluster = start(1, 8, "");
    let mut redis = cluster[0].database(1);
    // Each of the eight groups may end one page early, unless it has fewer keys than a page.
    for (keys, count, pages_max) in [(20, 1_000, 1), (20, 10, 3), (400, 20, 28)] {
        fill(&mut redis, keys);
        for way in 0..4 {
            let mut found = Vec::new();
            // A lock that the last way has yet to give back ends a page early too.
            eventually(
                &format!("way {way} lists {keys} keys in {pages_max} pages"),
                SOON,
                || {
                    found = pages(&mut redis, way, count);
                    found.len() <= pages_max
                },
            );
            assert!(found.iter().all(|page| page.len() <= count + 1), "{found:?}");
            let found = found.concat();
            assert_eq!((found.len(), BTreeSet::from_iter(&found).len()), (keys, keys));
        }
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_scan_over_several_groups_shows_no_expired_key() {
    let cluster = start(1, 8, "");
    let mut redis = cluster[0].database(1);
    for way in [0, 1, 0, 3, 0] {
        fill(&mut redis, 20);
        for key in 10..20 {
            redis.insist(&[b"PEXPIRE", format!("job{key}").as_bytes(), b"1"]);
        }
        std::thread::sleep(Duration::from_millis(20));
        let mut found = pages(&mut redis, way, 1_000).concat();
        found.sort();
        assert_eq!(found, Vec::from_iter((0..10).map(|key| format!("job{key}"))));
    }
}
