//! The data files of a backup: *names* (storage keys), each with a value or a deletion, encoded by
//! `torc_txn::feed::put_write`. Files are packed and uploaded, or downloaded and unpacked, in the background while the
//! task continues.

use std::collections::VecDeque;

use tokio::task::JoinHandle;
use torc_txn::feed::{Write, put_write, take_write};

use crate::error::{Error, Result};
use crate::format::manifest::SavedFile;
use crate::task::worker::Worker;

/// A file ends once it has this many bytes. A task holds a few files in memory.
const FILE_BYTES: usize = 8 << 20;
/// The most records in a file, since a name has at least 8 bytes. Without this bound a forged file could unpack to
/// gigabytes of empty records.
const RECORDS_MAX: u64 = FILE_BYTES as u64 / 8;
const UPLOADS_MAX: usize = 2;

pub(crate) struct RecordWriter<'a> {
    worker: &'a Worker,
    folder: &'a str,
    id: &'a str,
    content: Vec<u8>,
    records: u64,
    uploads: VecDeque<JoinHandle<Result<SavedFile>>>,
    files: Vec<SavedFile>,
}

pub(crate) struct RecordReader<'a> {
    worker: &'a Worker,
    folder: &'a str,
    /// The files that are still to be read. After the first file, `download` is already fetching the next of these.
    files: &'a [SavedFile],
    download: Option<JoinHandle<Result<bytes::Bytes>>>,
    records: VecDeque<Write>,
}

impl<'a> RecordWriter<'a> {
    pub(crate) fn new(worker: &'a Worker, folder: &'a str, id: &'a str) -> Self {
        Self {
            worker,
            folder,
            id,
            content: Vec::new(),
            records: 0,
            uploads: VecDeque::new(),
            files: Vec::new(),
        }
    }

    pub(crate) async fn push(&mut self, name: &[u8], value: Option<&[u8]>) -> Result<()> {
        put_write(&mut self.content, name, value);
        self.records += 1;
        if self.content.len() >= FILE_BYTES {
            self.upload(UPLOADS_MAX).await?;
        }
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> Result<Vec<SavedFile>> {
        self.upload(0).await.map(|()| self.files)
    }

    /// Starts uploading the buffered records, and waits until at most `uploads_max` uploads are running.
    async fn upload(&mut self, uploads_max: usize) -> Result<()> {
        if self.records > 0 {
            let content = std::mem::take(&mut self.content);
            let records = std::mem::take(&mut self.records);
            let put = (self.worker.archive.clone()).put_file(self.folder.into(), self.id.into(), content, records);
            self.uploads.push_back(tokio::spawn(put));
        }
        while self.uploads.len() > uploads_max
            && let Some(upload) = self.uploads.pop_front()
        {
            let file = upload.await.expect("it does not panic")?;
            self.worker.count_stored(file.bytes);
            self.files.push(file);
        }
        Ok(())
    }
}

impl<'a> RecordReader<'a> {
    pub(crate) fn new(worker: &'a Worker, folder: &'a str, files: &'a [SavedFile]) -> Self {
        Self {
            worker,
            folder,
            files,
            download: None,
            records: VecDeque::new(),
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Write>> {
        self.next_if(|_| true).await
    }

    /// Takes the next record if `is_wanted` accepts its name, and otherwise leaves it for the next call.
    pub(crate) async fn next_if(&mut self, is_wanted: impl FnOnce(&[u8]) -> bool) -> Result<Option<Write>> {
        while self.records.is_empty()
            && let Some((file, rest)) = self.files.split_first()
        {
            let archive = &self.worker.archive;
            let folder = self.folder;
            let fetch = |file: &SavedFile| tokio::spawn(archive.clone().file(folder.into(), file.clone()));
            let download = self.download.take().unwrap_or_else(|| fetch(file));
            self.download = rest.first().map(fetch);
            self.files = rest;
            let content = download.await.expect("it does not panic")?;
            let mut reader = torc_txn::codec::Reader::new(&content);
            let records = (0..file.records.min(RECORDS_MAX))
                .map(|_| take_write(&mut reader))
                .collect::<Option<Vec<_>>>();
            let records = records.filter(|records| records.len() as u64 == file.records && reader.is_empty());
            let path = format!("{folder}/{}", file.name);
            self.records = records.ok_or_else(|| Error::damaged(&path, "lacks records"))?.into();
            self.worker.count_stored(file.bytes);
        }
        Ok(self.records.pop_front_if(|(name, _)| is_wanted(name)))
    }

    pub(crate) fn skip_rest(&mut self) {
        self.files = &[];
        self.records = VecDeque::new();
    }

    /// The error for a record that can't be decoded.
    pub(crate) fn unreadable(&self) -> Error {
        let name = format!("{}/*.data", self.folder);
        Error::damaged(&name, "has a record that this release can't read")
    }
}
