//! Commands and replies as lines of text.

use torc_redis::{Job, JobBuilder, Memory, Reply};

/// Commands with `; ` between them.
pub fn job(mut builder: JobBuilder, commands: &str) -> Job {
    for command in commands.split("; ") {
        builder.push(command.split(' ').collect::<Vec<_>>());
    }
    builder.finish()
}

pub fn pipeline(commands: &str) -> Job {
    job(JobBuilder::pipeline(), commands)
}

pub fn transaction(commands: &str) -> Job {
    job(JobBuilder::transaction(&[]), commands)
}

pub fn ask(memory: &mut Memory, commands: &str) -> String {
    shown(&memory.replies(&pipeline(commands)))
}

/// Each line is `commands -> replies`.
#[track_caller]
pub fn tell(memory: &mut Memory, story: &str) {
    for line in story.trim().lines() {
        let (commands, expected) = line.trim().split_once(" -> ").expect("an arrow");
        assert_eq!(ask(memory, commands), expected, "{commands}");
    }
}

pub fn shown(replies: &[Reply]) -> String {
    let one = |reply: &Reply| match reply {
        Reply::Nil | Reply::NilArray => "nil".to_owned(),
        Reply::Status(text) | Reply::Error(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::Bulk(text) => text.escape_ascii().to_string(),
        Reply::Integer(number) => number.to_string(),
        Reply::Array(items) => format!("[{}]", shown(items)),
        Reply::Map(pairs) => shown(&pairs.iter().cloned().flat_map(<[Reply; 2]>::from).collect::<Vec<_>>()),
        other => format!("{other:?}"),
    };
    replies.iter().map(one).collect::<Vec<_>>().join(" ")
}

/// How many records lie in a space, such as `H` for heads.
pub fn records_in(memory: &Memory, space: u8) -> usize {
    memory.records.keys().filter(|name| name[2] == space).count()
}
