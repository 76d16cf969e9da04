//! Which keys eviction spares: what counts as a use, and how the policies sample.

use torc_redis::{Job, Memory, RedisJob};
use torc_txn::{Eviction, Size};

use crate::lines::{ask, pipeline};
use crate::sizes::stored;

pub const BY_USE: [Eviction; 4] = [
    Eviction::AllKeysLru,
    Eviction::AllKeysLfu,
    Eviction::VolatileLru,
    Eviction::VolatileLfu,
];

/// A bucket that has room, until [`limit_to_contents`].
fn cache(eviction: Eviction) -> Memory {
    let mut memory = Memory::new(None);
    memory.context.size = Size {
        bytes_max: 1 << 30,
        eviction,
    };
    memory.sweep();
    memory
}

fn limit_to_contents(memory: &mut Memory) {
    memory.context.size.bytes_max = stored(memory);
}

/// Runs a command `count` times, with the numbers from 1000 on in place of `#`.
fn repeat(memory: &mut Memory, command: &str, count: usize) {
    for number in 1_000..1_000 + count {
        let reply = ask(memory, &command.replace('#', &number.to_string()));
        assert!(!reply.starts_with("OOM") && !reply.starts_with("ERR"), "{reply}");
    }
}

fn present(memory: &mut Memory, prefix: &str, count: usize) -> usize {
    let keys = String::from_iter((1_000..1_000 + count).map(|number| format!(" {prefix}{number}")));
    ask(memory, &format!("EXISTS{keys}")).parse().expect("a count")
}

/// Which of the keys `a` and `b` is evicted first, if `a` was read and `b` then met this job.
fn victim_after(eviction: Eviction, job: &Job) -> &'static str {
    let mut memory = cache(eviction);
    memory.context.events = torc_redis::notifications::parse_events(b"Km").expect("classes");
    ask(&mut memory, "SET a 1 EX 900; SET b 1 EX 900");
    ask(&mut memory, "GET a");
    memory.replies(job);
    memory.context.size.bytes_max = stored(&memory) - 1;
    memory.sweep();
    match &ask(&mut memory, "EXISTS a; EXISTS b")[..] {
        "0 1" => "a",
        "1 0" => "b",
        other => panic!("one key should be left: {other}"),
    }
}

#[test]
fn only_what_redis_counts_is_a_use() {
    let memcached = |line: &[u8]| Job::of(&[b"TORC.MCREAD", line, b""]);
    let surveys = [
        pipeline("EXISTS b; TYPE b; TTL b; PTTL b; EXPIRETIME b; PEXPIRETIME b; SCAN 0 TYPE string; KEYS *"),
        pipeline("OBJECT ENCODING b; MEMORY USAGE b; TORC.WATCH b; TORC.REVISION b; TORC.KVKEYS 9; TORC.EXPORT 9"),
        crate::lines::job(torc_redis::JobBuilder::transaction(&[("b".into(), 2)]), "DBSIZE"),
        pipeline("GET b; STRLEN b; DUMP b").without_touch(),
        pipeline("EXPIRE b 800; INCR b; SET b 3 KEEPTTL").without_touch(),
        memcached(b"me b"),
        memcached(b"mg b u v"),
    ];
    let uses = [
        pipeline("TTL b; GET b"),
        pipeline("TOUCH b"),
        pipeline("TOUCH b").without_touch(),
        pipeline("EXPIRE b 800"),
        memcached(b"mg b v"),
    ];
    for eviction in BY_USE {
        for (jobs, victim) in [(&surveys[..], "b"), (&uses[..], "a")] {
            for job in jobs {
                assert_eq!(victim_after(eviction, job), victim, "{eviction:?} {job:?}");
            }
        }
    }
}

/// Reads are dated by the bucket's revision, which only writes advance.
#[test]
fn reads_keep_their_order_and_number_although_nothing_is_written_between_them() {
    for (eviction, reads, victim) in [
        (Eviction::AllKeysLru, "GET b; GET a", "b"),
        (Eviction::AllKeysLru, "GET a; GET b", "a"),
        (Eviction::AllKeysLfu, "GET b; GET b; GET b; GET a", "a"),
    ] {
        assert_eq!(victim_after(eviction, &pipeline(reads)), victim, "{reads}");
    }
}

/// A sample of all keys then has one key with a ttl or none, and the busy keys are those that expire first.
#[test]
fn a_volatile_policy_chooses_well_although_few_keys_have_a_ttl() {
    for (eviction, kept) in [
        (Eviction::VolatileLru, 100..=100),
        (Eviction::VolatileLfu, 100..=100),
        (Eviction::VolatileRandom, 50..=85),
    ] {
        let mut memory = cache(eviction);
        for batch in 0..30 {
            let pairs = String::from_iter((0..100).map(|number| format!(" lasting{batch}:{number} v")));
            ask(&mut memory, &format!("MSET{pairs}"));
        }
        repeat(&mut memory, "SET busy# v EX 100", 100);
        repeat(&mut memory, "SET idle# v EX 900; GET idle#", 150);
        repeat(&mut memory, "GET busy#; GET busy#", 100);
        limit_to_contents(&mut memory);
        repeat(&mut memory, "SET next# v EX 900", 100);
        let [busy, idle] = [("busy", 100), ("idle", 150)].map(|(name, count)| present(&mut memory, name, count));
        assert!(
            kept.contains(&busy),
            "{eviction:?} keeps {busy} busy and {idle} idle keys"
        );
        assert!(
            eviction != Eviction::VolatileLru || idle <= 55,
            "{idle} idle keys have outlived newer ones"
        );
    }
}

#[test]
fn a_no_touch_job_has_these_bytes_for_ever() {
    let job = pipeline("GET k").without_touch();
    assert_eq!(job.as_bytes()[..], *b"\x80\x80\x00\x02\x03GET\x01k");
    assert_eq!(job.first_key().as_deref(), Some(&b"k"[..]));
}

/// The heads of one tag lie together in a bucket with slots, so a sample may have none but busy ones.
#[test]
fn busy_keys_with_a_common_tag_are_spared() {
    for eviction in BY_USE {
        let mut memory = Memory::new(None);
        memory.let_split(1);
        memory.context.size = Size {
            bytes_max: 1 << 30,
            eviction,
        };
        repeat(&mut memory, "SET {hot}# value EX 9000", 1_000);
        repeat(&mut memory, "SET old# value EX 9000", 2_000);
        limit_to_contents(&mut memory);
        for round in 0..6 {
            repeat(&mut memory, "GET {hot}#", 1_000);
            repeat(&mut memory, &format!("SET new{round}# value EX 9000"), 500);
        }
        let kept = present(&mut memory, "{hot}", 1_000);
        assert!(kept >= 990, "{eviction:?} keeps {kept}");
    }
}
