//! Expiry, locks, WATCH and scans.

use torc_redis::{JobBuilder, Memory};

use crate::lines::{ask, job, shown, tell};

#[test]
fn a_key_lives_through_its_last_millisecond_whatever_the_calendar_does() {
    let mut memory = Memory::new(None);
    tell(&mut memory, "set a 1 px 10; set b 1 pxat 1700000000010 -> OK OK");
    memory.context.wall_ms += 1_000_000;
    memory.pass(10);
    tell(&mut memory, "exists a b; pttl a; pexpiretime b -> 2 0 1700000000010");
    memory.pass(1);
    tell(&mut memory, "dbsize; exists a b; dbsize -> 2 0 0");
}

#[test]
fn a_key_that_was_seen_expired_stays_away_when_time_steps_back() {
    for command in ["get a", "rename a b", "keys *", "scan 0", "randomkey"] {
        let mut memory = Memory::new(None);
        tell(&mut memory, "set a 1 px 10 -> OK");
        memory.pass(11);
        ask(&mut memory, command);
        memory.change_leader();
        memory.context.time_ms -= 5;
        assert_eq!(ask(&mut memory, "get a; dbsize"), "nil 0", "{command}");
    }
}

#[test]
fn expire_obeys_its_conditions() {
    tell(
        &mut Memory::new(None),
        "set a 1; expire a 5 xx; expire a 5 gt; expire a 5 lt; expire a 9 nx; ttl a -> OK 0 0 1 0 5
         expire a 5 gt; expire a 5 lt; expireat a 1700000006 gt; expiretime a -> 0 0 1 1700000006
         expire a 1 gt lt -> ERR GT and LT options at the same time are not compatible
         persist a; persist a; expire a -1; ttl a -> 1 0 1 -2",
    );
}

#[test]
fn the_default_ttl_is_for_values_that_are_written_whole_without_one() {
    let mut memory = Memory::new(None);
    memory.context.default_ttl_ms = Some(9_000);
    tell(
        &mut memory,
        "set a 1; ttl a; incr b; ttl b; set c 1 ex 99; ttl c -> OK 9 1 9 OK 99
         persist a; incr a; ttl a -> 1 2 -1",
    );
}

#[test]
fn keys_have_from_0_to_2048_bytes() {
    let mut memory = Memory::new(None);
    let long = "k".repeat(2048);
    tell(
        &mut memory,
        &format!("set  1 ex 5; rename  {long}; get {long}; get {long}{long} -> OK OK 1 nil"),
    );
    assert!(ask(&mut memory, &format!("rename {long} {long}k")).contains("the limit is 2048"));
    tell(&mut memory, &format!("get {long} -> 1"));
}

#[test]
fn a_lock_has_one_holder_and_its_tokens_rise_for_ever() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "torc.lock l 10 ann; torc.lock l 10 bob; set l bob nx px 10; get l -> 1 nil nil ann
         torc.lock l 10 ann; torc.unlock l 1; torc.renew l 1 99 -> 2 0 0
         torc.renew l 2 50; pttl l; torc.revision l -> 1 50 2",
    );
    memory.pass(51);
    tell(&mut memory, "torc.renew l 2 50; torc.lock l 10 bob; flushdb -> 0 5 OK");
    memory.change_leader();
    tell(&mut memory, "torc.lock l 10 ann; torc.unlock l 7; exists l -> 7 1 0");
    memory.context.revision_min = 100;
    tell(&mut memory, "torc.lock l 10 ann -> 101");
}

/// True if a transaction runs that has watched `a` during `meanwhile`.
fn commits(before: &str, meanwhile: impl Fn(&mut Memory)) -> bool {
    let mut memory = Memory::new(None);
    ask(&mut memory, before);
    memory.pass(2);
    let revision = ask(&mut memory, "torc.watch a").parse().unwrap();
    meanwhile(&mut memory);
    shown(&memory.replies(&job(JobBuilder::transaction(&[("a".into(), revision)]), "ping"))) == "[PONG]"
}

#[test]
fn watch_notices_every_change_also_at_the_next_leader() {
    for (before, change) in [
        ("set a 1", "set a 1"),
        ("set a 1", "del a"),
        ("set a 1", "flushdb"),
        ("set a 1", "rename a b"),
        ("set a 1", "torc.renew a 1 50"),
        ("ping", "set a 1; del a"),
    ] {
        assert!(!commits(before, |memory| drop(ask(memory, change))), "{change}");
        let change_and_fall = |memory: &mut Memory| {
            ask(memory, change);
            memory.change_leader();
        };
        assert!(!commits(before, change_and_fall), "{change}");
    }
    assert!(!commits("set a 1 px 5", |memory| memory.pass(9)));
    assert!(!commits("set a 1", |memory| memory.context.revision_min = 99));
}

#[test]
fn watch_ignores_other_keys_and_earlier_expiry() {
    for before in ["ping", "set a 1", "set a 1 px 1"] {
        assert!(commits(before, |memory| drop(ask(
            memory,
            "set b 1; del b; get a; persist a"
        ))));
        assert!(commits(before, |memory| memory.change_leader()));
    }
}

/// All keys that SCAN names, sorted.
fn scanned(memory: &mut Memory, options: &str, meanwhile: impl Fn(&mut Memory)) -> Vec<String> {
    let mut cursor = "0".to_owned();
    let mut keys = Vec::new();
    loop {
        let reply = ask(memory, &format!("scan {cursor} {options}")).replace(['[', ']'], "");
        let mut words = reply.split_whitespace().map(str::to_owned);
        cursor = words.next().unwrap();
        keys.extend(words);
        if cursor.parse::<u64>().unwrap() == 0 {
            keys.sort();
            return keys;
        }
        meanwhile(memory);
    }
}

#[test]
fn a_scan_names_each_lasting_key_once_while_keys_and_leaders_change() {
    let mut memory = Memory::new(None);
    let keys: Vec<_> = (100..300).map(|number| format!("k{number}")).collect();
    ask(&mut memory, &format!("mset {} 1", keys.join(" 1 ")));
    let meanwhile = |memory: &mut Memory| {
        ask(memory, &format!("set new{} 1", memory.reads));
        memory.change_leader();
    };
    assert_eq!(scanned(&mut memory, "match k* type STRING", meanwhile), keys);
    assert!(scanned(&mut memory, "type list", |_| {}).is_empty());
}

#[test]
fn a_pipeline_of_walks_yields_although_the_store_leaves_out_all_keys() {
    let mut memory = Memory::new(None);
    let pairs = Vec::from_iter((0..2_000).map(|number| format!("k{number} 1")));
    ask(&mut memory, &format!("mset {}", pairs.join(" ")));

    let answered = memory
        .replies(&crate::lines::pipeline(&["keys none*"; 60].join("; ")))
        .len();
    assert!((1..=5).contains(&answered), "{answered} walks ran in one job");
}

#[test]
fn a_scan_names_keys_of_one_hash_once() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "mset a 1 b 1");
    for (name, record) in memory.records.clone().into_iter().filter(|(name, _)| name[2] == b'H') {
        for ending in [b"1", b"2"] {
            memory
                .records
                .insert([&name[..], ending].concat().into(), record.clone());
        }
    }
    for count in 1..5 {
        assert_eq!(
            scanned(&mut memory, &format!("count {count}"), |_| {}).join(" "),
            "a a1 a2 b b1 b2"
        );
    }
}

#[test]
fn randomkey_reaches_every_key() {
    let mut memory = Memory::new(None);
    tell(&mut memory, "randomkey; mset a 1 b 1 c 1 -> nil OK");
    let drawn = ask(&mut memory, &["randomkey"; 50].join("; "));
    assert!(["a", "b", "c"].iter().all(|key| drawn.contains(key)) && !drawn.contains("nil"));
}

#[test]
fn the_keys_that_expire_are_counted_and_many_are_estimated() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "torc.keyspace -> [0 0 0]
         mset a 1 b 2 c 3; pexpire a 1000; pexpire b 3000; torc.keyspace -> OK 1 1 [3 2 2000]
         persist b; torc.keyspace -> 1 [3 1 1000]
         flushdb; torc.keyspace -> OK [0 0 0]",
    );
    for number in 0..12_000 {
        let expiry = if number % 2 == 0 { "px 5000" } else { "" };
        ask(&mut memory, format!("set {number} v {expiry}").trim());
    }
    let counted = ask(&mut memory, "torc.keyspace");
    let expiring = counted
        .strip_prefix("[12000 ")
        .and_then(|rest| rest.strip_suffix(" 5000]"));
    assert!(
        expiring.is_some_and(|keys| matches!(keys.parse::<u32>(), Ok(5_600..6_400))),
        "{counted}"
    );
}
