//! The commands that list a group's pending entries, and give them to another consumer.

use bytes::Bytes;

use crate::collection::Collection;
use crate::collection::groups::{Consumer, Group, Pending};
use crate::collection::stream_id::StreamId;
use crate::commands::arguments::End;
use crate::commands::streams::groups::open;
use crate::commands::streams::read::{bound, entry, rank_of};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// XAUTOCLAIM examines this many pending entries for each one that it may take, as in Redis.
const ATTEMPTS_PER_CLAIM: i64 = 10;

/// A consumer that takes entries over.
struct Claim<'a> {
    stream: Collection<'a>,
    group: Group,
    consumer: Consumer,
    /// Only entries whose last delivery is at least this long ago are claimed.
    idle_ms_min: u64,
    /// The time of delivery that claimed entries get.
    delivered_ms: u64,
    /// The delivery count that RETRYCOUNT sets.
    deliveries: Option<u64>,
    /// JUSTID: the reply has the ids without the entries' fields.
    is_ids_only: bool,
    taken: Vec<Reply>,
}

pub(crate) async fn xpending(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (idle_ms_min, range) = match &words[3..] {
        [] => return summary(tx, words).await,
        [name, ms, range @ ..] if name.is("idle") && !range.is_empty() => (ms.integer()?.max(0) as u64, range),
        range => (0, range),
    };
    let [low, high, count, consumer @ ..] = range else {
        return Err(Error::SYNTAX);
    };
    let count = count.integer()?.max(0) as usize;
    let low = bound(low, End::Low)?;
    let high = bound(high, End::High)?;
    let (mut stream, group) = open(tx, &words[1], &words[2], "").await?;
    let list = match consumer {
        [] => group.pending(),
        [name] => match stream.consumer(&group, name).await? {
            Some(consumer) => consumer.pending(),
            None => return Ok(Reply::Array(Vec::new())),
        },
        _ => return Err(Error::SYNTAX),
    };
    let mut rows = Vec::new();
    for rank in stream.listed(list, &low.to_bytes()).await? {
        let pending = stream.pending_at(&group, rank).await?;
        if pending.id > high || rows.len() >= count {
            break;
        }
        let idle_ms = tx.context().wall_ms.saturating_sub(pending.delivered_ms);
        if idle_ms >= idle_ms_min {
            rows.push(row(tx, pending, idle_ms)?);
        }
    }
    Ok(Reply::Array(rows))
}

/// A pending entry in a reply: id, consumer, a time, and how often it was delivered.
pub(super) fn row(tx: &Tx, pending: Pending, ms: u64) -> Result<Reply> {
    tx.hold(pending.consumer.len() + size_of::<[Reply; 5]>())?;
    let consumer = Reply::Bulk(pending.consumer);
    let deliveries = Reply::unsigned(pending.deliveries);
    Ok(Reply::Array(vec![
        pending.id.reply(),
        consumer,
        Reply::unsigned(ms),
        deliveries,
    ]))
}

async fn summary(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (mut stream, group) = open(tx, &words[1], &words[2], "").await?;
    let ranks = stream.listed(group.pending(), &Bytes::new()).await?;
    if ranks.is_empty() {
        return Ok(Reply::Array(vec![
            Reply::unsigned(0),
            Reply::Nil,
            Reply::Nil,
            Reply::NilArray,
        ]));
    }
    let mut reply = vec![Reply::unsigned(ranks.end - ranks.start)];
    for rank in [ranks.start, ranks.end - 1] {
        reply.push(stream.pending_at(&group, rank).await?.id.reply());
    }
    let mut consumers = Vec::new();
    for rank in stream.listed(group.consumers(), &Bytes::new()).await? {
        let consumer = stream.consumer_at(rank).await?;
        if let count @ 1.. = stream.count_of(consumer.pending()).await? {
            consumers.push(Reply::Array(vec![
                Reply::Bulk(consumer.name),
                Reply::bulk(count.to_string()),
            ]));
        }
    }
    reply.push(Reply::Array(consumers));
    Ok(Reply::Array(reply))
}

pub(crate) async fn xclaim(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut claim = Claim::begin(tx, words).await?;
    let ids = Vec::from_iter(words[5..].iter().map_while(|word| StreamId::parse(word, 0).ok()));
    let mut options = &words[5 + ids.len()..];
    let mut is_forced = false;
    let now_ms = tx.context().wall_ms;
    while let Some(name) = options.split_off_first() {
        let upper = name.shown().to_uppercase();
        let mut value = || options.split_off_first().ok_or_else(|| unknown(name));
        let invalid = || Error::new(format!("ERR Invalid {upper} option argument for XCLAIM"));
        let natural = |word: &Bytes| Ok::<_, Error>(u64::try_from(number::integer(word).ok_or_else(invalid)?).ok());
        match upper.as_str() {
            "FORCE" => is_forced = true,
            "JUSTID" => claim.is_ids_only = true,
            "IDLE" => {
                claim.delivered_ms = natural(value()?)?
                    .and_then(|ms| now_ms.checked_sub(ms))
                    .unwrap_or(now_ms)
            }
            "TIME" => claim.delivered_ms = natural(value()?)?.unwrap_or(now_ms).min(now_ms),
            "RETRYCOUNT" => claim.deliveries = natural(value()?)?,
            "LASTID" => {
                claim.group.last = claim.group.last.max(StreamId::parse(value()?, 0)?);
                claim.stream.put_group(&claim.group).await?;
            }
            _ => return Err(unknown(name)),
        }
    }
    for id in ids {
        match (
            rank_of(&mut claim.stream, id).await?,
            claim.stream.pending(&claim.group, id).await?,
        ) {
            (None, _) => _ = claim.stream.acknowledge(&claim.group, id).await?,
            (Some(rank), Some(pending)) if claim.is_due(&pending) => claim.take(rank, id, pending.deliveries).await?,
            (Some(rank), None) if is_forced => claim.take(rank, id, 1).await?,
            (Some(_), _) => {}
        }
    }
    claim.end().await
}

fn unknown(option: &[u8]) -> Error {
    Error::new(format!("ERR Unrecognized XCLAIM option '{}'", option.shown()))
}

pub(crate) async fn xautoclaim(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut from = Some(bound(&words[5], End::Low)?);
    let mut options = &words[6..];
    let mut count = 100;
    let mut is_ids_only = false;
    while let Some(name) = options.split_off_first() {
        if name.is("justid") {
            is_ids_only = true;
        } else {
            if !name.is("count") {
                return Err(Error::SYNTAX);
            }
            let word = options.split_off_first().ok_or(Error::SYNTAX)?;
            let given = number::integer(word).filter(|count| (1..=i64::MAX / 16).contains(count));
            count = given.ok_or(Error::fixed("ERR COUNT must be > 0"))?;
        }
    }
    let mut claim = Claim {
        is_ids_only,
        ..Claim::begin(tx, words).await?
    };
    let mut attempts = count * ATTEMPTS_PER_CLAIM;
    let mut deleted = Vec::new();
    let next = loop {
        let Some(id) = from else { break StreamId(0) };
        let Some(pending) = claim
            .stream
            .next_pending(&claim.group, claim.group.pending(), id)
            .await?
        else {
            break StreamId(0);
        };
        if attempts == 0 || claim.taken.len() + deleted.len() >= count as usize {
            break pending.id;
        }
        attempts -= 1;
        from = pending.id.next();
        match rank_of(&mut claim.stream, pending.id).await? {
            Some(rank) if claim.is_due(&pending) => claim.take(rank, pending.id, pending.deliveries).await?,
            Some(_) => {}
            None => {
                tx.hold(size_of::<Reply>())?;
                claim.stream.acknowledge(&claim.group, pending.id).await?;
                deleted.push(pending.id.reply());
            }
        }
    };
    Ok(Reply::Array(vec![
        next.reply(),
        claim.end().await?,
        Reply::Array(deleted),
    ]))
}

impl<'a> Claim<'a> {
    /// Reads `COMMAND key group consumer min-idle-time`, and opens the stream, the group and the consumer.
    async fn begin(tx: &'a Tx, words: &'a [Bytes]) -> Result<Self> {
        let (mut stream, group) = open(tx, &words[1], &words[2], "").await?;
        let invalid = || {
            format!(
                "ERR Invalid min-idle-time argument for {}",
                words[0].shown().to_uppercase()
            )
        };
        let idle_ms_min = number::integer(&words[4]).ok_or_else(|| Error::new(invalid()))?.max(0) as u64;
        Ok(Self {
            consumer: stream.join(&group, &words[3]).await?,
            stream,
            group,
            idle_ms_min,
            delivered_ms: tx.context().wall_ms,
            deliveries: None,
            is_ids_only: false,
            taken: Vec::new(),
        })
    }

    fn is_due(&self, pending: &Pending) -> bool {
        self.stream.tx.context().wall_ms.saturating_sub(pending.delivered_ms) >= self.idle_ms_min
    }

    /// Gives the entry at a rank of the stream to the consumer. `before` is its delivery count so far.
    async fn take(&mut self, rank: u64, id: StreamId, before: u64) -> Result<()> {
        let deliveries = self
            .deliveries
            .unwrap_or(before.saturating_add((!self.is_ids_only).into()));
        self.stream
            .assign(&self.group, &self.consumer, id, self.delivered_ms, deliveries)
            .await?;
        self.stream.tx.hold(size_of::<Reply>())?;
        let reply = if self.is_ids_only {
            id.reply()
        } else {
            entry(&mut self.stream, rank).await?.reply
        };
        self.taken.push(reply);
        Ok(())
    }

    async fn end(mut self) -> Result<Reply> {
        self.consumer.seen_ms = self.stream.tx.context().wall_ms;
        if !self.taken.is_empty() {
            self.consumer.active_ms = Some(self.consumer.seen_ms);
        }
        self.stream.put_consumer(&self.group, &self.consumer).await?;
        self.stream.save().await?;
        Ok(Reply::Array(self.taken))
    }
}
