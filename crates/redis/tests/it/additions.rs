//! Additions to one collection in a pipeline, which run as one operation.

use proptest::prelude::*;
use torc_redis::{Job, JobBuilder, Memory, RedisJob, Reply};

fn job(lines: &[String]) -> Job {
    let mut builder = JobBuilder::pipeline();
    for line in lines {
        builder.push(Vec::from_iter(line.split(' ')));
    }
    builder.finish()
}

/// Runs the lines as a pipeline. As a connection does, it sends again what a job has left undone.
fn pipelined(memory: &mut Memory, lines: &[String]) -> Vec<Reply> {
    let whole = job(lines);
    let mut replies = Vec::new();
    while replies.len() < lines.len() {
        replies.extend(memory.replies(&whole.after(replies.len())));
    }
    replies
}

fn everything(memory: &mut Memory) -> Vec<Reply> {
    let reads = ["lrange K 0 -1", "smembers K", "hgetall K", "zrange K 0 -1 withscores"];
    let lines = ["a", "b"].map(|key| reads.map(|read| read.replace('K', key)));
    memory.replies(&job(lines.as_flattened()))
}

/// Several commands of one form, of which a few are wrong.
fn commands() -> impl Strategy<Value = Vec<String>> {
    let forms = &[
        "lpush K X",
        "rpush K X X",
        "sadd K X",
        "hset K X X",
        "hset K X X X",
        "zadd K N X",
        "zadd K xx ch N X",
        "zadd K incr N X",
        "del K",
    ][..];
    let key = prop::sample::select(&["a", "b"][..]);
    (
        prop::sample::select(forms),
        key,
        prop::collection::vec(0..200_usize, 1..40),
    )
        .prop_map(|(form, key, numbers)| {
            let line = |number: usize| match number {
                0 => form[..form.find('K').unwrap() + 1].to_owned(),
                1 => form.replace('N', "nonsense"),
                _ => (form.replace('N', &(number % 7).to_string()))
                    .replace('X', &number.to_string().repeat(number / 3 + 1)),
            };
            numbers
                .into_iter()
                .map(|number| line(number).replace('K', key))
                .collect()
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_pipeline_answers_and_leaves_what_single_commands_do(lines in prop::collection::vec(commands(), 1..12)) {
        let lines = lines.concat();
        let mut together = Memory::new(None);
        let mut alone = Memory::new(None);
        let singly: Vec<_> = lines.chunks(1).flat_map(|line| alone.replies(&job(line))).collect();
        prop_assert_eq!(pipelined(&mut together, &lines), singly);
        prop_assert_eq!(everything(&mut together), everything(&mut alone));
    }
}

#[test]
fn additions_share_a_revision_up_to_a_number_of_words() {
    let mut memory = Memory::new(None);
    let revision = |memory: &mut Memory| match memory.run(&["torc.watch", "a"]) {
        Reply::Integer(revision) => revision,
        other => panic!("{other:?}"),
    };
    let before = revision(&mut memory);
    pipelined(&mut memory, &vec!["lpush a x".to_owned(); 200]);
    assert_eq!(revision(&mut memory) - before, 2);
}
