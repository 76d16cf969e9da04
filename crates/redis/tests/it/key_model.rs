//! Keys against a plain map, amid aborts, short pages, sweeps and changes of leader.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
use proptest::sample::select;
use torc_redis::{Memory, Reply};

use crate::lines::{pipeline, records_in, shown, transaction};

/// A value that is too long for the bucket.
const LONG: &str = "123456789";

#[derive(Clone, Debug)]
enum Event {
    Job {
        commands: Vec<String>,
        is_transaction: bool,
    },
    Pass(u64),
    Sweep,
    NewLeader,
}

/// Each key's number and last millisecond.
#[derive(Default)]
struct Model(BTreeMap<String, (u64, Option<u64>)>);

impl Model {
    fn run(&mut self, command: &str, now: u64) -> Reply {
        let keys = &mut self.0;
        keys.retain(|_, (_, end)| end.is_none_or(|end| end >= now));
        let number = |word: &str| word.parse::<u64>().unwrap();
        match command.split(' ').collect::<Vec<_>>()[..] {
            ["get", key] => return Reply::optional(keys.get(key).map(|(value, _)| value.to_string().into())),
            ["pttl", key] => {
                return Reply::Integer(
                    keys.get(key)
                        .map_or(-2, |(_, end)| end.map_or(-1, |end| (end - now) as i64)),
                );
            }
            ["keys", "*"] => return Reply::Array(keys.keys().cloned().map(Reply::bulk).collect()),
            ["del", key] => return Reply::flag(keys.remove(key).is_some()),
            ["persist", key] => return Reply::flag(keys.get_mut(key).and_then(|(_, end)| end.take()).is_some()),
            ["pexpire", key, ms] => {
                return Reply::flag(
                    keys.get_mut(key)
                        .map(|(_, end)| *end = Some(now + number(ms)))
                        .is_some(),
                );
            }
            ["incr", key] => {
                keys.entry(key.into()).or_default().0 += 1;
                return Reply::unsigned(keys[key].0);
            }
            ["set", key, value] => drop(keys.insert(key.into(), (number(value), None))),
            ["set", key, value, "px", ms] => drop(keys.insert(key.into(), (number(value), Some(now + number(ms))))),
            ["rename", from, to] if keys.contains_key(from) => {
                let value = keys.remove(from).unwrap();
                keys.insert(to.into(), value);
            }
            ["copy", from, to, "replace"] if from != to => {
                return Reply::flag(
                    keys.get(from)
                        .copied()
                        .map(|value| keys.insert(to.into(), value))
                        .is_some(),
                );
            }
            ["flushdb"] => keys.clear(),
            _ => return Reply::error("ERR"),
        }
        Reply::OK
    }
}

fn command() -> impl Strategy<Value = String> {
    let forms = &[
        "get A",
        "pttl A",
        "keys *",
        "del A",
        "persist A",
        "pexpire A N",
        "incr A",
        "set A N",
        "set A N px N",
        "set B 0 px N",
        "rename A B",
        "copy A B replace",
        "flushdb",
        "mset A N B L",
    ];
    let key = || select(&["", "a", "b", "c"]);
    (select(forms), key(), key(), 1..6_u8).prop_map(|(form, first, second, number)| {
        form.replace('A', first)
            .replace('B', second)
            .replace('N', &number.to_string())
            .replace('L', LONG)
    })
}

fn event() -> impl Strategy<Value = Event> {
    let job = (vec(command(), 1..6), any::<bool>()).prop_map(|(commands, is_transaction)| Event::Job {
        commands,
        is_transaction,
    });
    prop_oneof![6 => job, 3 => (1..4_u64).prop_map(Event::Pass), 2 => Just(Event::Sweep), 1 => Just(Event::NewLeader)]
}

fn compare(memory: &mut Memory, model: &mut Model, commands: &[String], is_transaction: bool) {
    let line = commands.join("; ");
    let mut replies = memory.replies(&if is_transaction {
        transaction(&line)
    } else {
        pipeline(&line)
    });
    if let (true, [Reply::Array(inner)]) = (is_transaction, &replies[..]) {
        replies = inner.clone();
    }
    let is_aborted = replies.pop_if(|last| *last == Memory::aborted()).is_some();
    assert!(is_aborted || replies.len() == commands.len());
    for (command, mut reply) in commands.iter().zip(replies) {
        match &mut reply {
            Reply::Array(keys) => keys.sort_by_key(|key| shown(std::slice::from_ref(key))),
            Reply::Error(text) => text.truncate(3),
            _ => {}
        }
        assert_eq!(reply, model.run(command, memory.context.time_ms), "{command}");
    }
}

proptest! {
    #[test]
    fn keys_behave_like_a_map_and_the_sweep_leaves_no_dead_record(
        events in vec((event(), 2..12_usize), 1..30),
        page_records_max in 1..5_u32,
    ) {
        let mut memory = Memory::new(None);
        let mut model = Model::default();
        memory.page_records_max = page_records_max;
        memory.context.value_bytes_max = LONG.len() as u32 - 1;
        for (event, steps) in events {
            memory.abort_after = Some(steps);
            match event {
                Event::Job { commands, is_transaction } => compare(&mut memory, &mut model, &commands, is_transaction),
                Event::Pass(ms) => memory.pass(ms),
                Event::Sweep => drop(memory.sweep_once()),
                Event::NewLeader => memory.change_leader(),
            }
        }
        memory.abort_after = None;
        while !memory.database().sweep_failures().is_empty() {
            memory.sweep();
            memory.pass(250);
        }
        memory.sweep();
        let records = b"HXN".map(|space| records_in(&memory, space));
        compare(&mut memory, &mut model, &["keys *".to_owned()], false);
        let expiring = model.0.values().filter(|(_, end)| end.is_some()).count();
        assert_eq!(records, [model.0.len(), expiring, 0]);
        assert_eq!(memory.run(&["dbsize"]), Reply::count(model.0.len()));
    }
}
