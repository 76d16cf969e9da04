//! The encoding of a Redis job: the batch of commands that a connection sends to the leader at once.
//!
//! ```text
//! body of a job:  only in a transaction: count, (key, revision)... | command...
//! command:        count of words | word...
//! ```
//! In a pipeline, the command `torc.exec COUNT` makes a *nested* transaction of the next commands. The whole is one
//! operation with one reply.

use bytes::Bytes;
use torc_txn::codec::{Reader, put_bytes, put_number};
use torc_txn::{Job, JobWriter, Language};

use crate::commands::table::{find, reads_no_value};
use crate::execution::command_reader::CommandReader;
use crate::execution::flags::SCRIPT;
use crate::execution::key_positions::{are_movable, key_positions};
use crate::execution::spec::{NONE, ONE, Spec};
use crate::jobs::language::Redis;
use crate::limits::{PREFETCH_WORDS_MAX, WORDS_MAX};
use crate::memcached;
use crate::protocol::caller::Caller;
use crate::protocol::number;
use crate::protocol::reply::Reply;

/// The name of the command that begins a nested transaction.
pub const NESTED_EXEC: &str = "torc.exec";
/// About how many keys a pipeline has.
const USUAL_KEYS: usize = 16;

/// A job as a pipeline or a transaction.
///
/// Each command of a pipeline is all or nothing. A pipeline may end early: it then has fewer replies, at least one,
/// and the caller submits the rest. A transaction has one reply: an array, `NilArray` if a watched key has changed, or
/// an error if it has met a limit and written nothing.
pub trait RedisJob {
    /// A job of one command.
    fn of(words: &[&[u8]]) -> Self;
    /// The watched keys of a transaction, each with the revision that `TORC.WATCH` answered.
    fn watched(&self) -> Vec<(Bytes, u64)>;
    /// The words of each command, with those that begin and make up nested transactions.
    fn commands(&self) -> impl Iterator<Item = Vec<Bytes>>;
    /// The name of each command.
    fn names(&self) -> impl Iterator<Item = &[u8]>;
    /// The pipeline without its first `commands` commands. Here and below, a nested transaction counts as one.
    fn after(&self, commands: usize) -> Self;
    /// A pipeline of only those commands for whose index `is_wanted` is true.
    fn only(&self, is_wanted: impl Fn(usize) -> bool) -> Self;
    /// How many commands it has.
    fn count(&self) -> usize;
}

impl RedisJob for Job {
    fn of(words: &[&[u8]]) -> Self {
        let mut builder = JobBuilder::pipeline();
        builder.push(words);
        builder.finish()
    }

    fn watched(&self) -> Vec<(Bytes, u64)> {
        let mut watched = Vec::new();
        open(self, |key, revision| {
            watched.push((self.as_bytes().slice_ref(key), revision))
        });
        watched
    }

    fn commands(&self) -> impl Iterator<Item = Vec<Bytes>> {
        commands_from(self, 0)
    }

    fn names(&self) -> impl Iterator<Item = &[u8]> {
        let mut reader = open(self, |_, _| {});
        std::iter::from_fn(move || {
            let reader = reader.as_mut()?;
            let words = reader.number()?;
            let name = reader.slice()?;
            (1..words).try_for_each(|_| reader.slice().map(drop))?;
            Some(Caller::name_in(name))
        })
    }

    fn after(&self, commands: usize) -> Self {
        let rest = open(self, |_, _| {}).and_then(|mut reader| {
            (0..commands).try_for_each(|_| skip_operation(&mut reader))?;
            Some(reader.rest())
        });
        let mut writer = JobWriter::new(Redis::ID);
        if self.may_write() {
            writer.set_may_write();
        }
        writer.out().extend_from_slice(&rest.unwrap_or_default());
        writer.finish().declaring(first_key)
    }

    fn only(&self, is_wanted: impl Fn(usize) -> bool) -> Self {
        let mut operations = Operations::new(self.body());
        let mut writer = JobWriter::new(Redis::ID);
        let mut position = 0;
        while let Some(command) = operations.read(None) {
            if is_wanted(position) {
                command.append_to(&mut writer);
            }
            position += 1;
        }
        writer.finish().declaring(first_key)
    }

    fn count(&self) -> usize {
        let mut reader = open(self, |_, _| {});
        std::iter::from_fn(|| skip_operation(reader.as_mut()?)).count()
    }
}

/// [`RedisJob::commands`] from the index `first` on. The earlier ones are not decoded.
pub fn commands_from(job: &Job, first: usize) -> impl Iterator<Item = Vec<Bytes>> {
    let reader = open(job, |_, _| {}).and_then(|mut reader| {
        (0..first).try_for_each(|_| skip_command(&mut reader).map(drop))?;
        Some(reader)
    });
    let mut commands = reader.map(CommandReader::new);
    std::iter::from_fn(move || {
        let mut words = Vec::new();
        commands.as_mut()?.read(&mut words).then_some(words)
    })
}

/// Pairs the replies of a job's commands with their names, and with their indexes in [`RedisJob::commands`]. A nested
/// transaction gives its own reply first, and then those of its commands, unless it has failed as a whole.
pub fn answered<'a>(job: &'a Job, replies: &'a [Reply]) -> impl Iterator<Item = (usize, &'a [u8], &'a Reply)> {
    let mut reader = open(job, |_, _| {});
    let mut replies = replies.iter();
    let mut nested = [].iter();
    let mut next_index = 0;
    std::iter::from_fn(move || {
        let reply = nested.next().or_else(|| replies.next())?;
        let reader = reader.as_mut()?;
        let index = next_index;
        let (name, length) = skip_command(reader)?;
        next_index += 1;
        match reply {
            Reply::Array(inner) if length > 0 => nested = inner.iter(),
            _ => {
                (0..length).try_for_each(|_| skip_command(reader).map(drop))?;
                next_index += length;
            }
        }
        Some((index, Caller::name_in(name), reply))
    })
}

/// How many commands follow as a nested transaction; 0 if these words begin none.
#[inline]
pub(crate) fn nested_length(words: &[impl AsRef<[u8]>]) -> usize {
    match words {
        [name, count] if name.as_ref() == NESTED_EXEC.as_bytes() => {
            number::integer(count.as_ref()).map_or(0, |count| count.clamp(0, WORDS_MAX as i64) as usize)
        }
        _ => 0,
    }
}

pub(crate) fn commands_of(job: &Job) -> CommandReader<'_> {
    static NONE: Bytes = Bytes::new();
    CommandReader::new(open(job, |_, _| {}).unwrap_or_else(|| Reader::new(&NONE)))
}

/// Checks a job that another node has sent.
pub(crate) fn checked(job: Job) -> Option<Job> {
    let mut reader = open(&job, |_, _| {})?;
    while !reader.is_empty() {
        skip_operation(&mut reader)?;
    }
    Some(job.declaring(first_key))
}

/// Reads the name of a command, and returns the positions of its keys in the form of [`Spec::keys`]. For a script, that
/// covers only the first key.
fn key_range_of(reader: &mut Reader<'_>) -> Option<(i8, i8, i8)> {
    let name = reader.slice()?;
    Some(match find(name).or_else(|| find(Caller::name_in(name))) {
        Some(spec) if spec.has(SCRIPT) => {
            let mut rest = reader.clone();
            let count = rest.slice().and_then(|_| rest.slice());
            if matches!(count, None | Some(b"0")) {
                NONE
            } else {
                (3, 3, 1)
            }
        }
        Some(spec) => spec.keys,
        None => NONE,
    })
}

/// The first key of the first command, if it has a fixed position.
fn first_key(job: &Job) -> Option<&[u8]> {
    let mut reader = open(job, |_, _| {})?;
    let mut after_first = reader.clone();
    if after_first.left().get(2..2 + NESTED_EXEC.len()) == Some(NESTED_EXEC.as_bytes()) {
        skip_command(&mut after_first)?;
        reader = after_first;
    }
    let words = reader.number()?;
    let position = u64::try_from(key_range_of(&mut reader)?.0)
        .ok()
        .filter(|position| (1..words).contains(position))?;
    for _ in 1..position {
        reader.slice()?;
    }
    reader.slice()
}

/// The keys to prefetch: those with fixed positions, except the job's first key and any that repeats the one before it.
pub(crate) fn later_keys(job: &Job) -> Vec<&[u8]> {
    let mut keys = Vec::new();
    let mut last = None::<&[u8]>;
    let mut read_all = || {
        let mut reader = open(job, |_, _| {})?;
        let mut words_left = PREFETCH_WORDS_MAX;
        loop {
            let words = count(&mut reader).filter(|words| *words > 0)? as i64;
            let positions = key_range_of(&mut reader)?;
            let first = i64::from(positions.0);
            let end = i64::from(positions.1);
            let step = i64::from(positions.2);
            let end = if end < 0 { words + end } else { end };
            words_left = words_left.checked_sub(1)?;
            for position in 1..words {
                let word = reader.slice()?;
                words_left = words_left.checked_sub(1)?;
                let is_key = (first..=end).contains(&position) && (step == 1 || (position - first) % step.max(1) == 0);
                if is_key && last.replace(word).is_some_and(|before| before != word) {
                    if keys.is_empty() {
                        keys.reserve(USUAL_KEYS);
                    }
                    keys.push(word);
                }
            }
        }
    };
    let _: Option<()> = read_all();
    keys
}

/// True if none of the commands that [`later_keys`] looks at reads a value.
pub(crate) fn reads_only_fronts(job: &Job) -> bool {
    let Some(mut reader) = open(job, |_, _| {}) else {
        return false;
    };
    let names = std::iter::from_fn(|| Some(skip_command(&mut reader)?.0));
    names.take(PREFETCH_WORDS_MAX / 2).all(reads_no_value)
}

/// For a bucket of several Raft groups: passes the keys of each command to `visit` until that returns false. Returns
/// the job up to there, if it differs from `job`. See [`Language::declare`].
pub(crate) fn declare<'a>(job: &'a Job, visit: &mut dyn FnMut(&[&'a [u8]]) -> bool) -> Option<Job> {
    let mut keys = Vec::new();
    let mut may_write = false;
    let mut operations = Operations::new(open(job, |key, _| keys.push(key))?);
    while let Some(operation) = operations.read(Some(&mut keys)) {
        if !job.is_transaction() {
            if !visit(&keys) {
                let left = operation.encoded.len() + operations.reader.left().len();
                return Some(job.without_last(left, may_write).declaring(first_key));
            }
            keys.clear();
        }
        may_write |= operation.may_write;
    }
    if job.is_transaction() {
        visit(&keys);
    }
    // The rest of a pipeline may have no write left, and then its flag `may_write` is cleared. With that flag, a DBSIZE
    // or KEYS in it would lock all hash slots.
    (job.may_write() && !may_write).then(|| job.without_last(0, false).declaring(first_key))
}

/// Divides a pipeline into jobs that may run in parallel; `part_of` maps a command's keys to the index of its job. See
/// [`Language::divide`].
pub(crate) fn divide<'a>(job: &'a Job, part_of: &mut dyn FnMut(&[&'a [u8]]) -> Option<usize>) -> Vec<Job> {
    let mut operations = Operations::new(job.body());
    let mut keys = Vec::new();
    let mut parts = Vec::new();
    while let Some(operation) = operations.read(Some(&mut keys)).filter(|it| !it.is_barrier) {
        let Some(part) = part_of(&keys) else { break };
        if part == parts.len() {
            parts.push(JobWriter::new(Redis::ID));
        }
        operation.append_to(&mut parts[part]);
        keys.clear();
    }
    let parts = parts.into_iter().map(|part| part.finish().declaring(first_key));
    (parts.map(|part| if job.is_no_touch() { part.without_touch() } else { part })).collect()
}

/// Reads the operations of a job without copying them.
struct Operations<'a> {
    reader: Reader<'a>,
    /// The words of the command that was read last.
    words: Vec<&'a [u8]>,
}

/// A command, or a nested transaction.
struct Operation<'a> {
    encoded: &'a [u8],
    may_write: bool,
    /// It keeps its order with all other operations, since it is a transaction or may use keys that it does not name.
    is_barrier: bool,
}

impl<'a> Operations<'a> {
    fn new(reader: Reader<'a>) -> Self {
        let words = Vec::new();
        Self { reader, words }
    }

    /// Reads the next operation, and adds the keys that it names to `keys`.
    fn read(&mut self, mut keys: Option<&mut Vec<&'a [u8]>>) -> Option<Operation<'a>> {
        let left = self.reader.left();
        let spec = self.read_command(keys.as_deref_mut())?;
        let length = nested_length(&self.words);
        let mut may_write = spec.is_some_and(Spec::may_write);
        for _ in 0..length {
            may_write |= self.read_command(keys.as_deref_mut())?.is_some_and(Spec::may_write);
        }
        let computes_keys = spec.is_some_and(|spec| spec.has(SCRIPT) || matches!(spec.name, "sort" | "sort_ro"));
        Some(Operation {
            encoded: &left[..left.len() - self.reader.left().len()],
            may_write,
            is_barrier: length > 0 || computes_keys,
        })
    }

    fn read_command(&mut self, keys: Option<&mut Vec<&'a [u8]>>) -> Option<Option<&'static Spec>> {
        self.words.clear();
        for _ in 0..count(&mut self.reader)? {
            self.words.push(self.reader.slice()?);
        }
        let spec = self.words.first().and_then(|name| find(Caller::name_in(name)));
        if let Some((spec, keys)) = spec.zip(keys) {
            add_keys(spec, &self.words, keys);
        }
        Some(spec)
    }
}

/// Adds the keys that a command names.
fn add_keys<'a>(spec: &Spec, words: &[&'a [u8]], keys: &mut Vec<&'a [u8]>) {
    if !spec.takes(words.len()) {
        return;
    }
    if spec.keys == ONE && !are_movable(spec.name) {
        keys.extend(words.get(1));
    } else if spec.name.starts_with("torc.mc") {
        keys.extend(memcached::keys_in(words[1]));
    } else {
        let positions = key_positions(spec.name, spec.keys, words).unwrap_or_default();
        keys.extend(positions.into_iter().filter_map(|position| words.get(position)));
    }
}

impl Operation<'_> {
    fn append_to(&self, writer: &mut JobWriter) {
        if self.may_write {
            writer.set_may_write();
        }
        writer.out().extend_from_slice(self.encoded);
    }
}

/// Returns a reader at the job's first command, after passing each watched key to `on_watched`.
fn open<'a>(job: &'a Job, mut on_watched: impl FnMut(&'a [u8], u64)) -> Option<Reader<'a>> {
    let mut reader = job.body();
    if job.is_transaction() {
        for _ in 0..count(&mut reader)? {
            on_watched(reader.slice()?, reader.number()?);
        }
    }
    Some(reader)
}

fn count(reader: &mut Reader<'_>) -> Option<u64> {
    reader.number().filter(|&count| count <= WORDS_MAX as u64)
}

/// Returns the command's name, and the length of the nested transaction that it begins.
fn skip_command<'a>(reader: &mut Reader<'a>) -> Option<(&'a [u8], usize)> {
    let words = count(reader)?;
    let mut first = [&[][..]; 2];
    for position in 0..words as usize {
        let word = reader.slice()?;
        if let Some(place) = first.get_mut(position) {
            *place = word;
        }
    }
    Some((first[0], if words == 2 { nested_length(&first) } else { 0 }))
}

fn skip_operation(reader: &mut Reader<'_>) -> Option<()> {
    let (_, length) = skip_command(reader)?;
    (0..length).try_for_each(|_| skip_command(reader).map(drop))
}

/// Builds a job. The caller keeps it within its [`JobLimits`](torc_txn::JobLimits) and `WORDS_MAX`.
#[derive(Clone, Debug)]
pub struct JobBuilder {
    writer: JobWriter,
    commands: usize,
    /// The commands of nested transactions, beyond one for each.
    nested: usize,
}

impl JobBuilder {
    /// Commands that run one after the other.
    pub fn pipeline() -> Self {
        Self {
            writer: JobWriter::new(Redis::ID),
            commands: 0,
            nested: 0,
        }
    }

    /// Commands that run as one, unless a watched key has changed after its revision.
    pub fn transaction(watched: &[(Bytes, u64)]) -> Self {
        let mut writer = JobWriter::new(Redis::ID);
        writer.set_transaction();
        put_number(writer.out(), watched.len() as u64);
        for (key, revision) in watched {
            put_bytes(writer.out(), key);
            put_number(writer.out(), *revision);
        }
        Self {
            writer,
            commands: 0,
            nested: 0,
        }
    }

    /// Adds a command, its name first.
    pub fn push(&mut self, words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: ExactSizeIterator>) {
        self.push_for(None, words);
    }

    /// Adds a command with the rights of its caller.
    pub fn push_for(
        &mut self,
        caller: Option<&Caller>,
        words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: ExactSizeIterator>,
    ) {
        let words = words.into_iter();
        put_number(self.writer.out(), words.len() as u64);
        for (position, word) in words.enumerate() {
            if position == 0 && find(word.as_ref()).is_some_and(Spec::may_write) {
                self.writer.set_may_write();
            }
            match caller {
                Some(caller) if position == 0 => put_bytes(self.writer.out(), &caller.sign(word.as_ref())),
                _ => put_bytes(self.writer.out(), word.as_ref()),
            }
        }
        self.commands += 1;
    }

    /// Nests a transaction in this pipeline, where it counts as one command. It must have commands, and watch no keys.
    pub fn push_transaction(&mut self, transaction: &Job) {
        let length = transaction.count();
        let commands = open(transaction, |_, _| panic!("a nested transaction watches no keys"));
        self.push([NESTED_EXEC, itoa::Buffer::new().format(length)]);
        self.writer.out().extend(commands.map_or(&[][..], |it| it.left()));
        if transaction.may_write() {
            self.writer.set_may_write();
        }
        self.nested += length - 1;
    }

    /// Makes room for so many more bytes, so that a large job is not copied as it grows.
    pub fn reserve(&mut self, bytes: usize) {
        self.writer.out().reserve(bytes);
    }

    /// The size of the job so far.
    pub fn bytes(&self) -> usize {
        self.writer.bytes()
    }

    /// How many commands it has so far.
    pub fn commands(&self) -> usize {
        self.commands
    }

    pub fn finish(self) -> Job {
        let requests = (self.commands + self.nested) as u32;
        self.writer.finish().declaring(first_key).counting(requests)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_keys_are_those_with_fixed_places_after_the_first() {
        let mut builder = JobBuilder::pipeline();
        for line in [
            "get a",
            "incr a",
            "mset b 1 c 2",
            "ping d",
            "unknown e",
            "mget f g",
            "set h i",
        ] {
            builder.push(Vec::from_iter(line.split(' ')));
        }
        assert_eq!(later_keys(&builder.finish()), [b"b", b"c", b"f", b"g", b"h"]);
    }

    #[test]
    fn a_command_without_words_ends_the_search_for_keys() {
        // If the search went on out of step, it would read this word as a command of 2^63 words.
        let mut builder = JobBuilder::pipeline();
        builder.push([""; 0]);
        builder.push([b"\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01\x04mget"]);
        assert!(later_keys(&checked(builder.finish()).unwrap()).is_empty());
    }
}
