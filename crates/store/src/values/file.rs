//! One value file: reads of its values, and what is known of its garbage. A damaged file stays in use for its intact
//! values. If its index is corrupt, the values are found by reading the whole file once.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::base::lock::lock;
use crate::disk::bad_files::{BadFiles, Verdict};
use crate::disk::errors::{damaged, is_absent, is_media_error};
use crate::disk::files::is_displaced;
use crate::disk::page_cache::{self, Wait};
use crate::disk::read_errors::ReadErrors;
use crate::values::file_name::FileName;
use crate::values::frame::{self, Frame, HEAD_BYTES, Head, Kind};
use crate::values::index::{self, Directory, Slot, TRAILER_BYTES};
use crate::values::pointer::Pointer;
use crate::values::reader::{FrameReader, Frames, Remains};

/// About the memory of a cached page of an index, with the cache's own bookkeeping.
const PAGE_BYTES_USUAL: u64 = 1 << 10;
const PAGE_OVERHEAD_BYTES: u64 = 128;

/// What all value files of a store share.
pub(crate) struct Common {
    pub dir: PathBuf,
    /// The value files that are suspected or damaged.
    pub bad_files: BadFiles,
    errors: Arc<ReadErrors>,
    /// By the id of the file and the position in its directory.
    pages: Cache<(u64, usize), Arc<[u8]>, PageWeight>,
    directories_bytes: AtomicU64,
    /// The files that may be open, in the order in which they were opened.
    opened: Mutex<VecDeque<Weak<ValueFile>>>,
    pub(super) open_files_max: usize,
    next_id: AtomicU64,
}

#[derive(Clone)]
struct PageWeight;

pub(crate) struct ValueFile {
    pub name: FileName,
    pub path: PathBuf,
    /// The file's length when it was written or first seen.
    pub bytes: u64,
    /// The estimated bytes of its dead values.
    pub garbage: AtomicU64,
    /// The folder's count of flushes when the garbage was last measured; 0 if it has not been since the start.
    pub measured_at: AtomicU64,
    id: u64,
    pub(super) handle: Mutex<Option<Arc<File>>>,
    directory: OnceLock<Directory>,
    /// The slots of all intact values, once the index has proven corrupt.
    found: Mutex<Option<Vec<Slot>>>,
    common: Arc<Common>,
}

impl Weighter<(u64, usize), Arc<[u8]>> for PageWeight {
    fn weight(&self, _: &(u64, usize), page: &Arc<[u8]>) -> u64 {
        page.len() as u64 + PAGE_OVERHEAD_BYTES
    }
}

impl Common {
    pub(super) fn new(dir: PathBuf, cache_bytes: u64, open_files_max: usize, errors: &Arc<ReadErrors>) -> Self {
        Self {
            dir,
            bad_files: BadFiles::default(),
            errors: Arc::clone(errors),
            pages: Cache::with_weighter((cache_bytes / PAGE_BYTES_USUAL) as usize, cache_bytes, PageWeight),
            directories_bytes: AtomicU64::new(0),
            opened: Mutex::default(),
            open_files_max,
            next_id: AtomicU64::new(0),
        }
    }

    /// Frees the places of deleted files among the open ones.
    pub(super) fn forget_deleted(&self) {
        lock(&self.opened).retain(|file| file.strong_count() > 0);
    }

    /// The memory that indexes take.
    pub(crate) fn index_bytes(&self) -> u64 {
        self.pages.weight() + self.directories_bytes.load(Relaxed)
    }
}

impl ValueFile {
    pub(super) fn new(name: FileName, bytes: u64, common: &Arc<Common>) -> Arc<Self> {
        Arc::new(Self {
            name,
            path: common.dir.join(name.to_string()),
            bytes,
            garbage: AtomicU64::new(0),
            measured_at: AtomicU64::new(0),
            id: common.next_id.fetch_add(1, Relaxed),
            handle: Mutex::default(),
            directory: OnceLock::new(),
            found: Mutex::default(),
            common: Arc::clone(common),
        })
    }

    pub(crate) fn garbage_bytes(&self) -> u64 {
        self.garbage.load(Relaxed).min(self.bytes)
    }

    /// True if the file is suspected or damaged.
    pub(crate) fn is_bad(&self) -> bool {
        self.common.bad_files.contains(&self.path)
    }

    /// Counts and logs the file as damaged, once. A file that the cleaner has replaced is forgotten with its deletion.
    pub(crate) fn record_damage(&self, error: &io::Error) {
        if self.common.bad_files.record(&self.path, Verdict::Damaged) {
            tracing::error!(file = %self.path.display(), %error, "a file of the tables is damaged");
        }
    }

    /// Reads the value of a *name* (storage key). It is damaged if the error's kind is `InvalidData`.
    pub(super) fn read(self: &Arc<Self>, name: &[u8], pointer: &Pointer<'_>, wait: Wait) -> io::Result<Vec<u8>> {
        let read = || {
            let bytes = self.read_place(self.locate(pointer.number, wait)?, wait)?;
            let frame = Frame::decode(&bytes).filter(|frame| frame.number == pointer.number && frame.name == name);
            let frame = frame.ok_or_else(|| damaged("a value does not have its checksum"))?;
            frame.value(pointer.bytes as usize)
        };
        read().map_err(|error| self.noted(error))
    }

    /// Has the kernel fetch a value, without waiting for that.
    pub(super) fn fetch(self: &Arc<Self>, number: u64) {
        if let (Ok(place), Ok(file)) = (self.locate(number, Wait::Never), self.open(Wait::IfUnknown)) {
            page_cache::fetch(&file, place.start, place.end - place.start);
        }
    }

    /// The number and the name of the value at an offset, unverified. `None` if no value lies there.
    pub(crate) fn value_at(self: &Arc<Self>, offset: u64) -> io::Result<Option<(u64, Vec<u8>)>> {
        let is_around = |slot: &Slot| slot.place.contains(&offset);
        let slot = self.slot(|directory| directory.page_at(offset), is_around, Wait::Always)?;
        let Some(Slot { number, place }) = slot else {
            return Ok(None);
        };
        let name_at = place.start + HEAD_BYTES as u64;
        let head = Head::decode(&self.read_place(place.start..name_at, Wait::Always)?);
        let name_end = name_at + head.map_or(0, |head| head.name_bytes as u64);
        Ok(Some((number, self.read_place(name_at..name_end, Wait::Always)?)))
    }

    /// Begins to verify the file at a frame. Its values come from [`Self::read_on`].
    pub(crate) fn reader(&self, offset: u64) -> io::Result<FrameReader> {
        FrameReader::open(&self.path, self.name, offset).map_err(|error| self.noted_at_path(error))
    }

    /// About `bytes` of the next values; `None` at the end of the file.
    pub(crate) fn read_on(&self, reader: &mut FrameReader, bytes: usize) -> io::Result<Option<Frames>> {
        reader.next(bytes).map_err(|error| self.noted_at_path(error))
    }

    /// Verifies the file that is at the path now. If that is intact, reads go to it from now on.
    pub(crate) fn verify(&self) -> io::Result<()> {
        let mut reader = self.reader(0)?;
        while self.read_on(&mut reader, 1 << 20)?.is_some() {}
        lock(&self.handle).take_if(|own| is_displaced(own, &self.path));
        self.forget_found();
        self.common.bad_files.forget(|path| path == self.path);
        Ok(())
    }

    /// Makes the next read that misses the index search the file again.
    pub(crate) fn forget_found(&self) {
        *lock(&self.found) = None;
    }

    /// All values that can still be read; none if the file is missing.
    pub(crate) fn remains(self: &Arc<Self>) -> io::Result<Remains> {
        match self.open(Wait::Always) {
            Err(error) if is_absent(&error) => Ok(Remains::default()),
            file => Remains::read(&*file?, self.name, |error| self.common.errors.record(&self.path, error)),
        }
    }

    /// True if the file has lost its name, but is still open and whole.
    pub(super) fn is_savable(&self) -> bool {
        let is_whole = |own: &File| own.metadata().is_ok_and(|found| found.len() >= self.bytes);
        let handle = lock(&self.handle).clone();
        handle.is_some_and(|own| is_displaced(&own, &self.path) && is_whole(&own))
    }

    /// The file's handle. Beyond the bound on open files, the one that was opened first is closed.
    pub(super) fn open(self: &Arc<Self>, wait: Wait) -> io::Result<Arc<File>> {
        if let Some(file) = &*lock(&self.handle) {
            return Ok(Arc::clone(file));
        }
        wait.allow_unknown()?;
        Ok(self.hold(File::open(&self.path)?))
    }

    pub(super) fn hold(self: &Arc<Self>, file: File) -> Arc<File> {
        page_cache::advise_random(&file);
        let file = Arc::new(file);
        if lock(&self.handle).replace(Arc::clone(&file)).is_none() {
            let mut opened = lock(&self.common.opened);
            opened.push_back(Arc::downgrade(self));
            let surplus = opened.len().saturating_sub(self.common.open_files_max);
            for closed in opened.drain(..surplus).filter_map(|file| file.upgrade()) {
                *lock(&closed.handle) = None;
            }
        }
        file
    }

    pub(super) fn set_directory(&self, directory: Directory) -> &Directory {
        self.directory.get_or_init(|| {
            let bytes = size_of_val(&directory.0[..]) as u64;
            self.common.directories_bytes.fetch_add(bytes, Relaxed);
            directory
        })
    }

    /// Notes the file for its repair if the error says so, and makes damage of whatever loses the value.
    fn noted(&self, error: io::Error) -> io::Error {
        let is_of_media = is_media_error(&error);
        let error = self.common.errors.record(&self.path, error);
        let is_lost = is_absent(&error) || matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof);
        if is_lost || is_of_media {
            self.common.bad_files.record(&self.path, Verdict::Suspected);
        }
        if is_lost && error.kind() != ErrorKind::InvalidData {
            return damaged(format_args!("{} is missing or cut", self.path.display()));
        }
        error
    }

    /// Like [`Self::noted`], for a read by the path. That proves nothing while the file can still be put back.
    fn noted_at_path(&self, error: io::Error) -> io::Error {
        if self.is_savable() {
            return io::Error::new(ErrorKind::ResourceBusy, "a value file is not in its place");
        }
        self.noted(error)
    }

    fn locate(self: &Arc<Self>, number: u64, wait: Wait) -> io::Result<Range<u64>> {
        let slot = self.slot(
            |directory| directory.page_of(number),
            |slot| slot.number == number,
            wait,
        );
        let place = match slot {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(error),
            Err(error) => self.search(number, self.noted(error), wait)?,
            Ok(slot) => slot.map(|slot| slot.place),
        };
        place.ok_or_else(|| damaged("a value is missing in its file"))
    }

    /// Finds a value without the index, if `error` says that the index is corrupt.
    fn search(self: &Arc<Self>, number: u64, error: io::Error, wait: Wait) -> io::Result<Option<Range<u64>>> {
        if error.kind() != ErrorKind::InvalidData {
            return Err(error);
        } else if wait != Wait::Always {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.open(wait)?;
        let mut found = lock(&self.found);
        if found.is_none() {
            let Remains { frames, offsets, .. } = self.remains()?;
            let slots = frames.iter().zip(offsets).map(|(frame, offset)| Slot {
                number: frame.number,
                place: offset..offset + frame.whole.len() as u64,
            });
            *found = Some(slots.collect());
        }
        let slots = found.as_deref().unwrap_or_default();
        let at = slots.binary_search_by_key(&number, |slot| slot.number);
        Ok(at.ok().map(|at| slots[at].place.clone()))
    }

    fn slot(
        self: &Arc<Self>,
        choose_page: impl FnOnce(&Directory) -> Option<usize>,
        is_wanted: impl FnMut(&Slot) -> bool,
        wait: Wait,
    ) -> io::Result<Option<Slot>> {
        let directory = self.directory(wait)?;
        let Some(at) = choose_page(directory) else {
            return Ok(None);
        };
        let listed = &directory.0[at];
        let page = match self.common.pages.get(&(self.id, at)) {
            Some(page) => page,
            None => {
                let is_listed = |frame: &Frame<'_>| frame.kind == Kind::Page && frame.number == listed.number;
                let payload = |frame: &Frame<'_>| is_listed(frame).then(|| Arc::<[u8]>::from(frame.payload));
                let page = self.read_index(listed.place.clone(), wait, payload)?;
                self.common.pages.insert((self.id, at), Arc::clone(&page));
                page
            }
        };
        Ok(index::slots(&page, listed.number, directory.start_of(at)).find(is_wanted))
    }

    fn directory(self: &Arc<Self>, wait: Wait) -> io::Result<&Directory> {
        if let Some(directory) = self.directory.get() {
            return Ok(directory);
        }
        let end = self.open(wait)?.metadata()?.len();
        let trailer_at = end.saturating_sub(TRAILER_BYTES);
        let directory_at = self.read_index(trailer_at..end, wait, |it| index::decode_trailer(it, self.name))?;
        let directory = self.read_index(directory_at..trailer_at, wait, Directory::decode)?;
        Ok(self.set_directory(directory))
    }

    fn read_index<T>(
        self: &Arc<Self>,
        place: Range<u64>,
        wait: Wait,
        decode: impl FnOnce(&Frame<'_>) -> Option<T>,
    ) -> io::Result<T> {
        let bytes = self.read_place(place, wait)?;
        let decoded = Frame::decode(&bytes).and_then(|frame| decode(&frame));
        decoded.ok_or_else(|| damaged("the index of a value file does not have its checksum"))
    }

    fn read_place(self: &Arc<Self>, place: Range<u64>, wait: Wait) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; frame::BYTES_MAX.min(place.end.saturating_sub(place.start) as usize)];
        page_cache::read_at(&*self.open(wait)?, &mut bytes, place.start, wait)?;
        Ok(bytes)
    }
}

impl Drop for ValueFile {
    fn drop(&mut self) {
        let pages = self.directory.get().map_or(&[][..], |directory| &directory.0);
        for at in 0..pages.len() {
            self.common.pages.remove(&(self.id, at));
        }
        let bytes = size_of_val(pages) as u64;
        self.common.directories_bytes.fetch_sub(bytes, Relaxed);
    }
}
