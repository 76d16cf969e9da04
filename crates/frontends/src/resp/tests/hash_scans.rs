//! Tests of HSCAN: what a page costs, and what a walk shows when it changes nodes or the hash changes.

use crate::resp::host::hash_cursors::HashCursors;
use crate::resp::tests::node::Client;

const FIELDS: usize = 3_000;

fn name(number: usize) -> String {
    format!("field:{number:05}")
}

fn all_names() -> Vec<String> {
    (0..FIELDS).map(name).collect()
}

fn with_hash() -> Client {
    let mut client = Client::new();
    for names in all_names().chunks(500) {
        client.ask(&format!("HSET h {} v", names.join(" v ")));
    }
    client
}

/// The next cursor, the names, and how many records the node has read for them.
fn page(client: &mut Client, cursor: u64) -> (u64, Vec<String>, usize) {
    let before = client.world.node.scanned;
    let answer = client.ask(&format!("HSCAN h {cursor} COUNT 100"));
    let mut lines = answer.split("\r\n");
    let next = lines.nth(2).and_then(|line| line.parse().ok()).expect(&answer);
    let names = lines.filter(|line| line.starts_with("field:")).map(str::to_owned);
    (next, names.collect(), client.world.node.scanned - before)
}

/// All names in the order shown, and the most records that a page after the first has read.
fn walk(client: &mut Client, mut between: impl FnMut(&mut Client, &[String])) -> (Vec<String>, usize) {
    let (mut cursor, mut seen, _) = page(client, 0);
    let mut most = 0;
    while cursor != 0 {
        assert!(cursor < 1 << 53 && seen.len() < 2 * FIELDS, "{cursor}");
        between(client, &seen);
        let (next, names, read) = page(client, cursor);
        seen.extend(names);
        cursor = next;
        most = most.max(read);
    }
    (seen, most)
}

#[test]
fn a_page_reads_little_more_than_it_shows() {
    let mut client = with_hash();
    let (.., first) = page(&mut client, 0);
    assert!((100..600).contains(&first), "{first}");
    let (seen, most) = walk(&mut client, |_, _| {});
    assert_eq!(seen, all_names());
    assert!((100..250).contains(&most), "{most}");
}

#[test]
fn a_walk_that_alternates_between_two_nodes_stays_cheap() {
    let mut other = HashCursors::default();
    let change_node = |client: &mut Client, _: &[String]| std::mem::swap(&mut client.world.hash_cursors, &mut other);
    let (seen, most) = walk(&mut with_hash(), change_node);
    assert_eq!(seen, all_names());
    assert!(most < 600, "{most}");
}

#[test]
fn a_walk_that_deletes_what_it_has_seen_goes_on_at_a_node_that_knows_nothing_of_it() {
    let (seen, _) = walk(&mut with_hash(), |client, seen| {
        client.ask(&format!("HDEL h {}", seen[seen.len() - 100..].join(" ")));
        client.world.hash_cursors = HashCursors::default();
    });
    assert_eq!(seen, all_names());
}

#[test]
fn a_cursor_whose_field_is_gone_misses_nothing() {
    let mut client = with_hash();
    let (cursor, ..) = page(&mut client, 0);
    client.ask(&format!("HDEL h {}", name(100)));
    assert_eq!(page(&mut client, cursor).1[0], name(101));
    client.world.hash_cursors = HashCursors::default();
    assert_eq!(page(&mut client, cursor).1[0], name(0));
}

#[test]
fn a_cursor_is_found_behind_the_last_one_that_the_node_gave() {
    let mut client = with_hash();
    let (early, ..) = page(&mut client, 0);
    let (later, ..) = page(&mut client, early);
    client.world.hash_cursors = HashCursors::default();
    page(&mut client, later);
    assert_eq!(page(&mut client, early).1[0], name(100));
}

#[test]
fn a_later_page_shows_no_field_of_a_hash_that_was_deleted_or_has_expired() {
    for end in ["DEL h", "PEXPIRE h 1", "FLUSHDB"] {
        let mut client = with_hash();
        let (cursor, ..) = page(&mut client, 0);
        client.ask(end);
        client.world.pass_ms(10);
        let (next, names, _) = page(&mut client, cursor);
        assert_eq!((next, names), (0, Vec::new()), "{end}");
    }
}
