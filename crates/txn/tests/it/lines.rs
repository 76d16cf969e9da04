//! A language whose jobs are lines of words, and whose replies are lines too.

use std::rc::Rc;

use bytes::Bytes;
use torc_txn::codec::put_bytes;
use torc_txn::kv::{self, Revisions, Value, Write};
use torc_txn::{Done, Ending, Error, Job, JobWriter, Language, LanguageId, Languages, Memory, Result, Tx, Walk};

pub struct Lines<const ID: u8>;

impl<const ID: u8> Language for Lines<ID> {
    const ID: LanguageId = LanguageId(ID);

    fn check(&self, job: Job) -> Option<Job> {
        str::from_utf8(job.body().slice()?).ok()?;
        Some(job.declaring(first_key))
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        for line in str::from_utf8(job.body().slice().unwrap()).unwrap().split("; ") {
            let words: Vec<&str> = line.split(' ').collect();
            let reply = match tx.operation(operation(&tx, ID, &words)).await {
                Err(error) if !job.is_transaction() => format!("{error:?}"),
                result => result?,
            };
            tx.reply(|out, _| {
                out.extend(format!("{reply}\n").bytes());
                true
            })?;
            if !job.is_transaction() {
                tx.settle();
            }
        }
        Ok(())
    }

    fn refuse(&self, error: Error, replies: &mut Vec<u8>) {
        replies.extend(format!("{error:?}\n").bytes());
    }
}

fn first_key(job: &Job) -> Option<&[u8]> {
    job.body().slice()?.split(|byte| b" ;".contains(byte)).nth(1)
}

async fn operation(tx: &Tx, language: u8, words: &[&str]) -> Result<String> {
    let bytes = |word: &str| Bytes::copy_from_slice(word.as_bytes());
    let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
    let number = |word: &str| word.parse::<u64>().unwrap();
    let name = |word: &str| bytes(&format!("raw name {word}"));
    let option = |name| words.iter().find_map(|word| word.strip_prefix(name)).unwrap_or("");
    let write = || Write {
        key: words[1].as_bytes(),
        if_match: Revisions(option("if=").as_bytes()),
        if_none_match: Revisions(option("unless=").as_bytes()),
        request_id: option("id=").as_bytes(),
    };
    let written = |written: kv::Written| format!("{}@{}", written.is_done, written.revision);
    Ok(match *words {
        ["language"] => language.to_string(),
        ["get", key] => kv::get(tx, key.as_bytes())
            .await?
            .map_or("none".into(), |found| text(found.data)),
        ["put", _, data, ..] => {
            let data = &bytes(data);
            let content_type = &Bytes::new();
            let ttl_ms = option("ttl=").parse().unwrap_or(0);
            written(
                kv::put(
                    tx,
                    write(),
                    Value {
                        data,
                        content_type,
                        ttl_ms,
                    },
                )
                .await?,
            )
        }
        ["delete", ..] => written(kv::delete(tx, write()).await?),
        ["list", count, ref from @ ..] => {
            let listing = kv::list(tx, number(count) as u32, from.first().map(|key| key.as_bytes())).await?;
            let keys: String = listing.items.into_iter().map(text).collect();
            format!("{keys}>{}", text(listing.next.unwrap_or_default()))
        }
        ["lock", name, owner] => format!("{:?}", kv::lock(tx, name.as_bytes(), &bytes(owner), 10).await?),
        ["renew", name, token] => kv::renew(tx, name.as_bytes(), number(token), 10).await?.to_string(),
        ["unlock", name, token] => kv::unlock(tx, name.as_bytes(), number(token)).await?.to_string(),
        ["write", word, ref fails @ ..] => {
            tx.put(name(word), bytes(word));
            return if fails.is_empty() {
                Ok("ok".into())
            } else {
                Err(Error::Malformed)
            };
        }
        ["erase", word] => {
            tx.delete(name(word));
            "ok".into()
        }
        [way @ ("forwards" | "backwards"), start, end] => {
            let begin = if way == "forwards" { Walk::new } else { Walk::backwards };
            let mut walk = begin(name(start), name(end), 1);
            let mut found = String::new();
            while let Some((_, record)) = walk.next(tx).await {
                found += &text(record);
            }
            format!("<{found}>")
        }
        _ => panic!("no operation: {words:?}"),
    })
}

pub fn languages() -> Languages {
    Languages::default().with(Lines::<0>).with(Lines::<7>)
}

pub fn memory() -> Memory {
    Memory::new(languages())
}

/// A job in language 7 that may write.
pub fn job(lines: &str) -> Job {
    job_in(7, JobWriter::set_may_write, lines)
}

pub fn job_in(language: u8, set_flags: impl FnOnce(&mut JobWriter), lines: &str) -> Job {
    let mut writer = JobWriter::new(LanguageId(language));
    set_flags(&mut writer);
    put_bytes(writer.out(), lines.as_bytes());
    writer.finish().declaring(first_key)
}

pub fn shown(done: &Done) -> String {
    let Ending::Answered(replies) = &done.ending else {
        panic!("no answer: {done:?}")
    };
    str::from_utf8(&replies.0)
        .unwrap()
        .lines()
        .collect::<Vec<_>>()
        .join("; ")
}

pub fn ask(memory: &mut Memory, lines: &str) -> String {
    shown(&memory.call(&job(lines)))
}
