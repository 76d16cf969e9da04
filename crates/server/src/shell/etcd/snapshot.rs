//! Answers `Snapshot`. The bucket is read into a spool in the node's directory first, so a slow client can't be
//! overtaken by a compaction. A thread of its own then writes the [file](torc_etcd::snapshot) as the client reads it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::try_unfold;
use prost::Message;
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc};
use tokio::task::spawn_blocking;
use torc_core::base::id::BucketId;
use torc_etcd::client::{Call, Dump};
use torc_etcd::protocol::messages::cluster::SnapshotResponse;
use torc_etcd::snapshot::Writer;
use torc_etcd::{Code, Error, Reply, Result};

use super::bucket::Bucket;
use super::connection::Held;
use super::guard::Guard;
use super::responses::Answer;

/// The bytes of the file in one response. gRPC's clients take 4 MiB by default.
const BLOB_BYTES: usize = 256 << 10;

/// A node has one spool of a bucket at a time, since each takes as much disk as the bucket's keys and values.
static TURNS: Mutex<BTreeMap<BucketId, Arc<Mutex<()>>>> = Mutex::const_new(BTreeMap::new());
/// A node fills one spool at a time, so that each finds the free space that the others have left.
static SPOOLING: Mutex<()> = Mutex::const_new(());

/// Cuts the file into responses.
struct Blobs {
    sender: mpsc::Sender<SnapshotResponse>,
    remaining_bytes: u64,
}

pub async fn answer(bucket: Bucket, guard: Guard, held: Held) -> Result<Answer> {
    guard.audit_use()?;
    let turn = turn_of(bucket.id).await;
    let (writer, revision) = spool(&bucket, &held).await?;
    let (sender, blobs) = mpsc::channel(2);
    let written = spawn_blocking(move || {
        let _turn = turn;
        writer.finish(|remaining_bytes| {
            let blobs = Blobs {
                sender,
                remaining_bytes,
            };
            BufWriter::with_capacity(BLOB_BYTES, blobs)
        })
    });
    let state = (bucket, guard, held, blobs, written, revision);
    let responses = try_unfold(state, async |mut state| {
        let (bucket, guard, _, blobs, written, revision) = &mut state;
        guard.may_read()?;
        match blobs.recv().await {
            Some(blob) => Ok(Some((bucket.encoded(Reply::new(*revision, &blob)), state))),
            None => written
                .await
                .map_err(|_| Error::STOPPED)?
                .map(|_| None)
                .map_err(no_spool),
        }
    });
    Ok(Answer::Stream(responses.boxed_local()))
}

async fn turn_of(bucket: BucketId) -> OwnedMutexGuard<()> {
    let mut turns = TURNS.lock().await;
    turns.retain(|_, turn| Arc::strong_count(turn) > 1);
    let turn = Arc::clone(turns.entry(bucket).or_default());
    drop(turns);
    turn.lock_owned().await
}

/// Reads the bucket. Returns it with its revision.
async fn spool(bucket: &Bucket, held: &Held) -> Result<(Writer<File>, i64)> {
    let _alone = SPOOLING.lock().await;
    let dir = bucket.shard.shared.config.dir.clone();
    let (file, free) = on_disk(move || {
        let file = tempfile::tempfile_in(dir)?;
        let free = rustix::fs::fstatvfs(&file)?;
        Ok((file, free.f_bavail.saturating_mul(free.f_frsize)))
    })
    .await?;
    let mut writer = Writer::new(file);
    let mut spooled_bytes = 0;
    let mut cursor = Bytes::new();
    loop {
        let call = Call {
            job: Dump::job(&cursor),
            is_serializable: false,
        };
        let Dump { part, next } = Dump::of(bucket.call_patiently(call).await)?;
        spooled_bytes += part.encoded_len() as u64;
        if spooled_bytes > free / 2 {
            let text = "a snapshot may take half of the node's free disk, and this one is larger; use `torc export`";
            return Err(Error::new(Code::ResourceExhausted, text));
        } else if held.try_hold(writer.held_bytes() + 2 * part.encoded_len()).is_err() {
            let text = "the node has no memory for the index of a snapshot (limits.in_flight_bytes_max); try again, or \
                use `torc export`";
            return Err(Error::new(Code::ResourceExhausted, text));
        }
        let revision = part.revision;
        writer = on_disk(move || writer.add(&part).map(|()| writer)).await?;
        match next {
            Some(next) => cursor = next,
            None => return Ok((writer, revision)),
        }
    }
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T> {
    spawn_blocking(work)
        .await
        .map_err(|_| Error::STOPPED)?
        .map_err(no_spool)
}

fn no_spool(error: io::Error) -> Error {
    let text = format!("the temporary file of the snapshot, in the node's directory, has failed: {error}");
    Error::new(Code::Internal, text)
}

impl Write for Blobs {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(BLOB_BYTES);
        self.remaining_bytes -= length as u64;
        let response = SnapshotResponse {
            header: None,
            remaining_bytes: self.remaining_bytes,
            blob: Bytes::copy_from_slice(&bytes[..length]),
        };
        let sent = self.sender.blocking_send(response);
        sent.map(|()| length).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
