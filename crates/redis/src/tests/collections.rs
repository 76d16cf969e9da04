//! Random commands against plain models. Here nodes have four entries and hashes seven bits, so trees are deep, nodes
//! are unloaded within a command, and members collide.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, any, proptest};
use torc_txn::codec::Reader;
use torc_txn::{Head, Kind};

use crate::collection::node::Node;
use crate::collection::trims::{BODY_PART, has_external_body};
use crate::collection::{Body, Text, old_form};
use crate::memory::Memory;
use crate::protocol::error::Error;
use crate::protocol::reply::Reply;

/// Which command, two numbers for it, and some elements.
type Step = (u8, usize, usize, Vec<String>);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    vec(
        (
            0..10u8,
            0..1000usize,
            0..1000usize,
            vec((0..300usize).prop_map(text), 1..30),
        ),
        20..50,
    )
}

/// Every third text is long, and differs from the others only at its end.
pub(super) fn text(number: usize) -> String {
    format!("{number:x>0$}", [4, 128, 129][number % 3])
}

/// A bucket with one key, `k`.
pub(super) struct Bucket {
    memory: Memory,
    head: Bytes,
    /// The records that belong to no key.
    others: BTreeSet<Bytes>,
}

impl Bucket {
    pub(super) fn new() -> Self {
        let mut memory = Memory::new(None);
        memory.run(&["set", "k", "v"]);
        let mut names = memory.records.clone().into_keys();
        memory.run(&["del", "k"]);
        let others: BTreeSet<_> = memory.records.keys().cloned().collect();
        let head = names.find(|name| !others.contains(name)).unwrap();
        Self { memory, head, others }
    }

    /// Rewrites all nodes below the roots in the old form.
    pub(super) fn make_nodes_old(&mut self) {
        for (name, record) in &mut self.memory.records {
            let is_part = name[2] == b'E' && !name.ends_with(&BODY_PART.to_be_bytes());
            // A long text is a part too, but begins with no byte that a node in the row form can begin with.
            if is_part && (64..b'x').contains(&record[0]) {
                let node = Node::load(record.clone()).unwrap();
                *record = old_form::encode(&node).unwrap().into();
            }
        }
        self.memory.change_leader();
    }

    fn reply(&mut self, line: &str) -> Reply {
        self.memory.run(&line.split(' ').collect::<Vec<_>>())
    }

    /// The texts and numbers in the reply.
    pub(super) fn run(&mut self, line: impl AsRef<str>) -> Vec<String> {
        flat(self.reply(line.as_ref()))
    }

    pub(super) fn count(&mut self, line: String) -> usize {
        self.run(line)[0].parse().unwrap()
    }

    /// Does something that changes no element, such as a sweep or a copy. It often leaves trims unswept, or half swept.
    fn interlude(&mut self, choice: usize) {
        let exists = self.count("exists k".into()) > 0;
        match choice % 16 {
            0..3 => self.check_parts(),
            3..6 => {
                // A new leader's first step is short.
                self.memory.change_leader();
                self.memory.sweep_once();
            }
            6 if exists => {
                self.run("copy k other");
                self.run("rename other k");
            }
            7 if exists => {
                let Reply::Bulk(dump) = self.reply("dump k") else {
                    panic!("no dump")
                };
                assert_eq!(
                    self.memory.run(&[&b"restore"[..], b"k", b"0", &dump, b"replace"]),
                    Reply::OK
                );
            }
            _ => {}
        }
    }

    /// The parts that exist must be those that the trees name.
    pub(super) fn check_parts(&mut self) {
        self.memory.sweep();
        let mut records = self.memory.records.clone();
        records.retain(|name, _| !self.others.contains(name));
        let head = records.remove(&self.head).map(|record| Head::decode(&record).unwrap());
        let number = |name: &Bytes| u64::from_be_bytes(*name.last_chunk().unwrap());
        let parts: BTreeMap<_, _> = records.iter().map(|(name, record)| (number(name), record)).collect();
        let mut named = BTreeSet::new();
        let (body, mut nodes) = match &head {
            None => (Body::default(), Vec::new()),
            Some(head) if has_external_body(head) => {
                named.insert(BODY_PART);
                let mut reader = Reader::after(parts[&BODY_PART], 1);
                reader.number();
                Node::decode(&mut reader).unwrap();
                (Body::decode_external(parts[&BODY_PART]).unwrap().1, roots(reader))
            }
            Some(head) => {
                let mut reader = Reader::new(&head.body);
                let roots = roots(reader.clone());
                (Body::decode(&mut reader).unwrap(), roots)
            }
        };
        assert_eq!(body.sweep_tasks.len(), 0);
        if head.is_some_and(|head| head.kind == Kind::SortedSet) {
            assert_eq!(body.members.count(), body.sequence.count());
        }
        while let Some(node) = nodes.pop() {
            let entries = (0..node.len()).map(|at| node.entry(at).unwrap());
            for text in entries.flat_map(|entry| [entry.key, entry.value]) {
                if let Text::Long { part, .. } = text {
                    named.insert(part);
                }
            }
            for child in node.subtrees().unwrap() {
                named.insert(child.part);
                nodes.push(Node::load(parts[&child.part].clone()).unwrap());
            }
        }
        assert_eq!(Vec::from_iter(named), Vec::from_iter(records.keys().map(number)));
    }
}

/// Reads the roots that a body begins with.
fn roots(mut body: Reader) -> Vec<Node> {
    (0..3).for_each(|_| _ = body.number());
    vec![Node::decode(&mut body).unwrap(), Node::decode(&mut body).unwrap()]
}

fn flat(reply: Reply) -> Vec<String> {
    match reply {
        Reply::Nil | Reply::NilArray | Reply::Status(_) => Vec::new(),
        Reply::Integer(number) => vec![number.to_string()],
        Reply::Double(number) => vec![number.to_string()],
        Reply::Bulk(bytes) => vec![String::from_utf8(bytes.into()).unwrap()],
        Reply::Array(items) | Reply::Set(items) => items.into_iter().flat_map(flat).collect(),
        Reply::Map(pairs) | Reply::Pairs(pairs) => pairs.into_iter().flat_map(<[_; 2]>::from).flat_map(flat).collect(),
        other => panic!("{other:?}"),
    }
}

fn each(texts: &[String], words: impl Fn(&String) -> String) -> String {
    texts.iter().map(words).collect::<Vec<_>>().join(" ")
}

fn list_step(bucket: &mut Bucket, list: &mut Vec<String>, (choice, a, b, texts): Step) {
    let at = a % list.len().max(1);
    let count = texts.len().min(list.len());
    let new = texts[0].clone();
    match if list.is_empty() { 0 } else { choice } {
        0 | 1 => {
            bucket.run(format!("rpush k {}", texts.join(" ")));
            list.extend(texts);
        }
        2 | 3 => {
            bucket.run(format!("lpush k {}", texts.join(" ")));
            list.splice(..0, texts.into_iter().rev());
        }
        4 => assert_eq!(bucket.run(format!("lpop k {count}")), list.drain(..count).as_slice()),
        5 => {
            assert_eq!(bucket.run("rpoplpush k k").last(), list.last());
            list.rotate_right(1);
        }
        6 => {
            bucket.run(format!("lset k {at} {new}"));
            list[at] = new;
        }
        7 => {
            bucket.run(format!("linsert k before {} {new}", list[at]));
            list.insert(list.iter().position(|value| *value == list[at]).unwrap(), new);
        }
        8 => {
            let old = list[at].clone();
            assert_eq!(
                bucket.count(format!("lrem k -999 {old}")),
                list.extract_if(.., |value| *value == old).count()
            );
        }
        _ => {
            bucket.run(format!("ltrim k {at} {}", at + b / 10));
            *list = list.drain(at..).take(b / 10 + 1).collect();
        }
    }
    assert_eq!(bucket.run("lrange k 0 -1"), *list);
}

fn hash_step(bucket: &mut Bucket, hash: &mut Vec<[String; 2]>, (choice, a, _, fields): Step) {
    if choice < 5 {
        bucket.run(format!(
            "hset k {}",
            each(&fields, |field| format!("{field} {}", text(a)))
        ));
        for field in fields {
            match hash.iter_mut().find(|pair| pair[0] == field) {
                Some(pair) => pair[1] = text(a),
                None => hash.push([field, text(a)]),
            }
        }
    } else {
        let removed = hash.extract_if(.., |pair| fields.contains(&pair[0])).count();
        assert_eq!(bucket.count(format!("hdel k {}", fields.join(" "))), removed);
    }
    assert_eq!(bucket.run("hgetall k"), hash.concat());
}

fn set_step(bucket: &mut Bucket, set: &mut BTreeSet<String>, (choice, a, _, members): Step) {
    let count = (a % 60).min(set.len());
    match choice {
        0..6 => {
            let added = members.iter().filter(|&member| set.insert(member.clone())).count();
            assert_eq!(bucket.count(format!("sadd k {}", members.join(" "))), added);
        }
        6 => {
            let picked = BTreeSet::from_iter(bucket.run(format!("srandmember k {count}")));
            assert!(picked.len() == count && picked.is_subset(set));
        }
        7 => {
            bucket.run(format!("sadd other {}", members.join(" ")));
            bucket.run("sdiffstore k k other");
            bucket.run("del other");
            set.retain(|member| !members.contains(member));
        }
        _ => {
            let popped = bucket.run(format!("spop k {count}"));
            assert!(popped.len() == count && popped.iter().all(|member| set.remove(member)));
        }
    }
    assert_eq!(BTreeSet::from_iter(bucket.run("smembers k")), *set);
}

fn sorted_set_step(bucket: &mut Bucket, set: &mut Vec<(i64, String)>, (choice, a, b, members): Step) {
    let low = a as i64 % 7 - 4;
    let high = b as i64 % 7 - 2;
    match choice {
        0..6 => {
            bucket.run(format!("zadd k {}", each(&members, |member| format!("{low} {member}"))));
            set.retain(|(_, member)| !members.contains(member));
            set.extend(BTreeSet::from_iter(members).into_iter().map(|member| (low, member)));
            set.sort();
        }
        6 => {
            let removed = set.extract_if(.., |(_, member)| members.contains(member)).count();
            assert_eq!(bucket.count(format!("zrem k {}", members.join(" "))), removed);
        }
        7 if a.is_multiple_of(4) => assert_eq!(bucket.count("zinterstore k 2 k k aggregate max".into()), set.len()),
        7 => {
            let popped = set.drain(..(b % 12).min(set.len()));
            let popped = Vec::from_iter(popped.flat_map(|(score, member)| [member, score.to_string()]));
            assert_eq!(bucket.run(format!("zpopmin k {}", b % 12)), popped);
        }
        8 => {
            let ranks = (a % 100).min(set.len())..(a % 100 + b % 20 + 1).min(set.len());
            let line = format!("zremrangebyrank k {} {}", a % 100, a % 100 + b % 20);
            assert_eq!(bucket.count(line), set.drain(ranks).count());
        }
        _ => {
            let removed = set.extract_if(.., |(score, _)| low < *score && *score <= high).count();
            assert_eq!(bucket.count(format!("zremrangebyscore k ({low} {high}")), removed);
        }
    }
    let listed = set
        .iter()
        .rev()
        .flat_map(|(score, member)| [member.clone(), score.to_string()]);
    assert_eq!(bucket.run("zrevrange k 0 -1 withscores"), Vec::from_iter(listed));
    if let Some(rank) = b.checked_rem(set.len()) {
        assert_eq!(bucket.count(format!("zrank k {}", set[rank].1)), rank);
    }
    check_members(bucket, set);
}

/// Checks the commands that read the tree of members against the model.
fn check_members(bucket: &mut Bucket, set: &[(i64, String)]) {
    let scores = BTreeMap::from_iter(set.iter().map(|(score, member)| (member.clone(), score.to_string())));
    let pairs = |words: Vec<String>| {
        let mut pairs = Vec::from_iter(words.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())));
        pairs.sort();
        pairs
    };
    let all = Vec::from_iter(scores.clone());
    assert_eq!(pairs(bucket.run("zrandmember k 999 withscores")), all);
    assert_eq!(pairs(bucket.run("zunion 1 k withscores")), all);
    let mut cursor = None;
    let mut scanned = Vec::new();
    while cursor.as_deref() != Some("0") {
        let mut page = bucket.run(format!("zscan k {} count 40", cursor.as_deref().unwrap_or("0")));
        cursor = Some(page.remove(0));
        scanned.extend(page);
    }
    assert_eq!(pairs(scanned), all);
    let members = Vec::from_iter((0..300).map(text));
    let expected = Vec::from_iter(members.iter().filter_map(|member| scores.get(member).cloned()));
    assert_eq!(bucket.run(format!("zmscore k {}", members.join(" "))), expected);
}

fn stream_step(bucket: &mut Bucket, stream: &mut Vec<[String; 3]>, (choice, a, b, values): Step) {
    bucket.memory.pass(a as u64 % 2);
    let at = a % stream.len().max(1);
    match if stream.is_empty() { 0 } else { choice } {
        0..5 => {
            for value in values.into_iter().take(8) {
                let id = bucket.run(format!("xadd k maxlen {} * f {value}", b / 10)).remove(0);
                stream.push([id, "f".into(), value]);
            }
            stream.drain(..stream.len().saturating_sub(b / 10));
        }
        5 => assert_eq!(
            bucket.count(format!("xtrim k minid {}", stream[at][0])),
            stream.drain(..at).count()
        ),
        6 => assert_eq!(
            bucket.run(format!("xrange k ({} +", stream[at][0])),
            stream[at + 1..].concat()
        ),
        _ => assert_eq!(bucket.count(format!("xdel k {}", stream.remove(at)[0])), 1),
    }
    assert_eq!(bucket.run("xrange k - +"), stream.concat());
}

/// Runs the steps. In their middle third, each step finds old nodes; after that the trees mix both forms.
fn follow<Model: Default>(steps: Vec<Step>, kind: Kind, take: fn(&mut Bucket, &mut Model, Step)) {
    let has_trims = ![Kind::Hash, Kind::Set].contains(&kind);
    let mut bucket = Bucket::new();
    let mut model = Model::default();
    let old_steps = steps.len() / 3..steps.len() * 2 / 3;
    for (number, step) in steps.into_iter().enumerate() {
        if old_steps.contains(&number) {
            bucket.make_nodes_old();
        }
        let choice = step.1 + step.2;
        take(&mut bucket, &mut model, step);
        if has_trims {
            bucket.interlude(choice);
        } else {
            bucket.check_parts();
        }
    }
    bucket.check_parts();
    bucket.run("del k");
    bucket.check_parts();
}

proptest! {
    // `PROPTEST_CASES=200` runs more.
    #![proptest_config(ProptestConfig::with_cases(18))]

    #[test]
    fn a_list_follows_its_model(steps in steps()) {
        follow(steps, Kind::List, list_step);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn a_hash_follows_its_model(steps in steps()) {
        follow(steps, Kind::Hash, hash_step);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn a_set_follows_its_model(steps in steps()) {
        follow(steps, Kind::Set, set_step);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn a_sorted_set_follows_its_model(steps in steps()) {
        follow(steps, Kind::SortedSet, sorted_set_step);
    }

    #[test]
    fn a_stream_follows_its_model(steps in steps()) {
        follow(steps, Kind::Stream, stream_step);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn damaged_records_cause_no_panic(damages in vec(any::<(usize, usize, u8)>(), 200)) {
        survive(&damages[..20], true);
        survive(&damages, false);
    }
}

/// Each damage is the choice of a record, a place in it, and what happens there.
fn survive(damages: &[(usize, usize, u8)], has_old_nodes: bool) {
    let mut bucket = Bucket::new();
    let members: Vec<String> = (0..30)
        .map(|number| if number < 3 { text(number) } else { number.to_string() })
        .collect();
    bucket.run(format!("zadd k {}", each(&members, |member| format!("1 {member}"))));
    if damages[0].2 < 128 {
        bucket.run("zremrangebyrank k 2 7");
        bucket.run("zremrangebyrank k 9 18");
    }
    if has_old_nodes {
        bucket.make_nodes_old();
    }
    let intact = bucket.memory.records.clone();
    let names: Vec<&Bytes> = intact.keys().filter(|name| !bucket.others.contains(*name)).collect();
    for &(which, at, byte) in damages {
        let name = names[which % names.len()];
        let mut record = intact[name].to_vec();
        match byte % 4 {
            0 => record.truncate(at % record.len()),
            1 => record = intact[names[at % names.len()]].to_vec(),
            _ => record[at % intact[name].len()] ^= 1 << (byte >> 5),
        }
        let record = Bytes::from(record);
        bucket.memory.records = intact.clone();
        bucket.memory.records.insert(name.clone(), record.clone());
        bucket.memory.change_leader();
        for line in [
            "zscan k 0",
            "zrevrank k 9",
            "zadd k 2 7 0 new",
            "zrem k 3 20",
            "zpopmin k 9",
        ] {
            bucket.reply(line);
        }
        bucket.memory.sweep();
        bucket.reply("zpopmax k 99");
        bucket.memory.records = intact.clone();
        bucket.memory.records.insert(name.clone(), record);
        bucket.memory.change_leader();
        for line in [
            "zremrangebyrank k 1 8",
            "zadd k 1 a 1 b 1 c 1 d 1 e",
            "zrange k 0 -1",
            "zpopmin k 3",
        ] {
            bucket.reply(line);
        }
        bucket.memory.sweep();
    }
}

#[test]
fn a_node_that_is_its_own_child_gives_an_error() {
    let mut bucket = Bucket::new();
    bucket.run("rpush k a b c d e");
    let is_first_leaf = |name: &Bytes| !bucket.others.contains(name) && name.ends_with(&1u64.to_be_bytes());
    let leaf = bucket
        .memory
        .records
        .keys()
        .find(|name| is_first_leaf(name))
        .unwrap()
        .clone();
    for record in [&[1, 1, 0, 1, 4][..], &[65, 1, 2, 0, 4, 0, 0, 0, 0, 0, 0, 1]] {
        bucket
            .memory
            .records
            .insert(leaf.clone(), Bytes::copy_from_slice(record));
        bucket.memory.change_leader();
        assert_eq!(bucket.reply("lindex k 0"), Error::DAMAGED.into());
    }
}

#[test]
fn a_scan_gives_each_lasting_member_once_while_others_come_and_go() {
    let mut bucket = Bucket::new();
    let mut lasting: Vec<String> = (0..200).map(text).collect();
    bucket.run(format!("sadd k {}", lasting.join(" ")));
    let mut cursor = "0".to_owned();
    let mut seen = Vec::new();
    let mut pages = 0;
    while pages == 0 || cursor != "0" {
        let mut page = bucket.run(format!("sscan k {cursor} count 3 match x*"));
        cursor = page.remove(0);
        seen.extend(page);
        pages += 1;
        bucket.run(format!("sadd k {pages}"));
        bucket.run(format!("srem k {}", pages / 2));
        assert!(pages < 200);
    }
    seen.sort();
    lasting.sort();
    assert!(pages > 30);
    assert_eq!(seen, lasting);
}
