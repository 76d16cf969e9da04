//! One `lsm-tree` tree: its configuration, and its recovery from errors. A *name* is a storage key, a *merge* is a
//! compaction, and *blob files* (blobs) hold the long values of older data outside the tables.
//!
//! After an error the manifest on disk is in an unknown state: it may have been switched already, and the next change
//! would overwrite it. So the tree is reopened before anything else is written, which also removes half-written files.
//! Reads continue meanwhile, on the files that they know.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use lsm_tree::config::{
    BlockSizePolicy, BloomConstructionPolicy, CompressionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy,
    RestartIntervalPolicy,
};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, KvSeparationOptions, SequenceNumberCounter,
    TableId,
};
use torc_core::model::outline::LONG_BYTES;

use crate::base::lock::lock;
use crate::disk::bad_files::Verdict;
use crate::disk::errors::is_out_of_resources;
use crate::disk::read_errors::ReadErrors;
use crate::tables::blob_links::BlobLinks;
use crate::tables::blob_sync::SyncingFilter;
use crate::tables::error::{guard, unusable};
use crate::tables::folders::numbers_in;
use crate::tables::footers;
use crate::tables::foreign;
use crate::tables::held_files::HeldFiles;
use crate::tables::kept;
use crate::tables::lookup::NEWEST;
use crate::tables::manifest::{self, BEFORE, CURRENT, Replacement};
use crate::tables::merge_control::MergeControl;
use crate::tables::runs::TreeSnapshot;
use crate::tables::table_sizes::TableSizes;
use crate::tables::trash;
use crate::values::folder::ValueFolder;

/// A flush writes one run: tables whose names do not overlap. With this many unmerged runs, commits stall.
pub(crate) const RUNS_MAX: usize = 32;
/// With more unmerged runs, merges no longer rest (pause in favour of clients).
const RESTING_RUNS_MAX: usize = 12;
/// The size of a block, unless indexes need too much memory.
pub(super) const BLOCK_BYTES: u32 = 4 << 10;

/// What is known of a tree's garbage.
#[derive(Default)]
pub(super) struct GarbageEstimate {
    /// How many bytes each table replaces in older ones. The estimate is kept until the table itself is merged.
    pub replaced: BTreeMap<TableId, u64>,
    /// Garbage in blob files that merges have left, because it is too small a part of each file.
    pub values_left: u64,
}

/// The state of a tree at the last merge that was forced to free disk space. While the state stays the same, another
/// such merge would free nothing, and is skipped.
#[derive(Clone, Copy)]
pub(super) struct Reclaimed {
    /// The garbage in blob files. One merge finds such garbage, and only the next one removes it.
    pub stale_blob_bytes: u64,
    /// [`Tree::move_parts`] at that time.
    pub move_parts: u64,
    pub was_merged_wholly: bool,
}

pub(super) struct Tree {
    /// Absolute, like the paths by which `lsm-tree` knows its files.
    pub dir: PathBuf,
    /// Opens the tree of `lsm-tree`, given `move_parts` and `block_bytes`.
    open: Box<dyn Fn(u64, u32) -> io::Result<AnyTree> + Send + Sync>,
    /// Each flush takes a sequence number from here. Of two versions of a name, the one with the higher number wins.
    pub numbers: SequenceNumberCounter,
    pub control: MergeControl,
    current: RwLock<Arc<TreeSnapshot>>,
    /// The files of `current`. One that is replaced under its own name gets its old contents back.
    pub held: Arc<Mutex<HeldFiles>>,
    /// Incremented after each replacement of `current`.
    pub changes: AtomicU64,
    /// Each scan holds a clone of this `Arc`, so its reference count tells whether scans are running.
    pub scans: Mutex<Arc<()>>,
    /// Some scans may have begun before the tree was reopened, and so may be reading files that it has deleted.
    has_earlier_scans: AtomicBool,
    /// The last try to empty the trash (the folder in which replaced files wait for gradual deletion) has failed.
    pub is_trash_stuck: AtomicBool,
    /// Held while `current` is replaced.
    publishing: Mutex<()>,
    /// Held during a merge, and by work that must not run beside one.
    pub merging: Mutex<()>,
    /// Held shared while tables are written, and exclusively while the tree is reopened.
    writing: RwLock<()>,
    must_reopen: AtomicBool,
    /// The directory may not be this tree's any more, so nothing is written there.
    pub is_frozen: AtomicBool,
    /// The highest number of a blob file that any reopening of the tree has seen.
    last_blobs: AtomicU64,
    /// Of the blob files that are worth rewriting, a merge takes one in this many.
    pub move_parts: AtomicU64,
    /// The size of the blocks of new tables, uncompressed.
    block_bytes: AtomicU32,
    pub table_sizes: TableSizes,
    /// How much of the filters of merged tables may stay in memory, from the next change on.
    pub filter_bytes_max: AtomicU64,
    /// The tree's state when its space was last reclaimed; `None` after a flush.
    pub reclaimed: Mutex<Option<Reclaimed>>,
    pub estimate: Mutex<GarbageEstimate>,
    /// Which blob files each table points to.
    pub links: Arc<BlobLinks>,
    /// The tree of facts has no value files: its long values stay in its tables.
    pub values: Option<Arc<ValueFolder>>,
    /// Flushes put long values into blob files, as in format 8. Only tests ask for that.
    pub writes_blob_files: bool,
    errors: Arc<ReadErrors>,
}

impl Tree {
    /// Opens the tree, with a bound on the files that stay open for later reads.
    pub(crate) fn open(
        dir: &Path,
        cache: Arc<Cache>,
        open_files_max: usize,
        filter_bytes_max: u64,
        values: Option<Arc<ValueFolder>>,
        writes_blob_files: bool,
        errors: &Arc<ReadErrors>,
    ) -> io::Result<Self> {
        let manifest_number = exists(dir)?.then(|| manifest::verify_and_sync(dir)).transpose()?;
        let _hidden = manifest_number.map(|number| foreign::hide(dir, number)).transpose()?;
        let unmarked = manifest_number
            .map(|number| kept::keep_unlisted(dir, number))
            .transpose()?;
        trash::remove(dir);
        let footers = match manifest_number {
            Some(number) => footers::rebuild(dir, number, BLOCK_BYTES)?,
            None => footers::Outcome::default(),
        };
        let numbers = SequenceNumberCounter::default();
        let control = MergeControl::default();
        let path = dir.to_owned();
        let counter = numbers.clone();
        let held = Arc::new(Mutex::new(HeldFiles::default()));
        let links = Arc::new(BlobLinks::new(&control, errors));
        let filter = Arc::new(SyncingFilter::new(&control, &std::path::absolute(dir)?, &held, &links));
        let open = move |parts, block_bytes| {
            let config = config(&path, &counter, open_files_max).use_cache(Arc::clone(&cache));
            let config = config.with_kv_separation(Some(blob_options(writes_blob_files, parts)));
            let config = config.data_block_size_policy(BlockSizePolicy::all(block_bytes));
            guard(|| config.with_compaction_filter_factory(Some(filter.clone())).open())
        };
        let tree = open(1, BLOCK_BYTES).map_err(|error| footers.failure.unwrap_or(error))?;
        skip_numbers(&tree, unmarked.unwrap_or_default())?;
        for file in footers.rebuilt {
            errors
                .bad_files
                .record(&tree.tree_config().path.join(file), Verdict::Damaged);
        }
        numbers.set(tree.get_highest_persisted_seqno().map_or(1, |highest| highest + 1));
        let current = TreeSnapshot::new(tree, None, filter_bytes_max, values.as_deref(), errors);
        links.follow(&current);
        *lock(&held) = HeldFiles::of(&current);
        Ok(Self {
            dir: current.tree.tree_config().path.clone(),
            open: Box::new(open),
            numbers,
            control,
            held,
            current: RwLock::new(current),
            changes: AtomicU64::new(0),
            scans: Mutex::default(),
            has_earlier_scans: AtomicBool::new(false),
            is_trash_stuck: AtomicBool::new(false),
            publishing: Mutex::default(),
            merging: Mutex::default(),
            writing: RwLock::default(),
            must_reopen: AtomicBool::new(false),
            is_frozen: AtomicBool::new(false),
            last_blobs: AtomicU64::new(0),
            move_parts: AtomicU64::new(1),
            block_bytes: AtomicU32::new(BLOCK_BYTES),
            table_sizes: TableSizes::default(),
            filter_bytes_max: AtomicU64::new(filter_bytes_max),
            reclaimed: Mutex::default(),
            estimate: Mutex::default(),
            links,
            values,
            writes_blob_files,
            errors: Arc::clone(errors),
        })
    }

    /// A snapshot of the current tables.
    pub(crate) fn read(&self) -> Arc<TreeSnapshot> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Sets `move_parts` to at least `parts`. That reopens the tree, so a small decrease is ignored.
    pub(crate) fn move_values_in(&self, parts: f64) {
        let before = self.move_parts.load(Relaxed);
        let now = (parts.ceil() as u64).next_power_of_two();
        if now > before || now < before && parts < before as f64 / 4.0 {
            self.reconfigure(|| self.move_parts.store(now, Relaxed));
        }
    }

    pub(crate) fn block_bytes(&self) -> u32 {
        self.block_bytes.load(Relaxed)
    }

    /// Ends the merge that is under way. No other begins while the guard is held.
    pub(crate) fn stop_merge(&self) -> MutexGuard<'_, ()> {
        self.control.must_stop.store(true, Relaxed);
        let no_merge = lock(&self.merging);
        self.control.must_stop.store(false, Relaxed);
        no_merge
    }

    /// New tables get blocks of at least this size from now on.
    pub(crate) fn grow_blocks_to(&self, bytes: u32) {
        if bytes > self.block_bytes.load(Relaxed) {
            self.reconfigure(|| self.block_bytes.store(bytes, Relaxed));
        }
    }

    /// Changes the configuration, which needs a reopening. The reopened tree knows nothing of earlier scans, and would
    /// delete their files, both when it opens and when it merges. So only the merger calls this, and it waits for those
    /// scans. It must hold no lock, since a scan may wait behind the discarding of a damaged table.
    fn reconfigure(&self, change: impl FnOnce()) {
        let begun_scans = || std::mem::take(&mut *lock(&self.scans));
        drop_last(begun_scans());
        change();
        self.must_reopen.store(true, Relaxed);
        // If it fails, the next write tries again, and says why.
        let _ = self.write(|_| Ok(()));
        drop_last(begun_scans());
    }

    /// Publishes a new snapshot after a change, and puts the files that it has replaced into the trash.
    fn changed(&self, tree: AnyTree) {
        // A flush and a merge may end together. The older snapshot must not replace the newer one.
        let alone = lock(&self.publishing);
        let now = TreeSnapshot::new(
            tree,
            Some(&self.read()),
            self.filter_bytes_max.load(Relaxed),
            self.values.as_deref(),
            &self.errors,
        );
        self.links.follow(&now);
        lock(&self.held).follow(&now);
        self.control.is_behind.store(now.unmerged >= RUNS_MAX, Relaxed);
        self.control.must_hurry.store(now.unmerged > RESTING_RUNS_MAX, Relaxed);
        self.publish(now, alone);
    }

    fn publish(&self, now: Arc<TreeSnapshot>, alone: MutexGuard<'_, ()>) {
        let before = std::mem::replace(&mut *self.current.write().unwrap_or_else(PoisonError::into_inner), now);
        self.changes.fetch_add(1, Release);
        trash::add_replaced(&self.dir, &before, &self.read());
        drop(alone);
        // The last owner of the old snapshot deletes the replaced files. That may take long, so wait until it is this
        // thread and not a reader.
        drop_last(before);
    }

    /// Gives readers the value files that are in force now.
    pub(crate) fn publish_values(&self) {
        let _no_reopening = self.prevent_reopening();
        let alone = lock(&self.publishing);
        let values = self.values.as_deref().map(ValueFolder::files);
        let now = self.read().with_values(values.unwrap_or_default());
        self.links.follow_unchanged(&now);
        self.publish(now, alone);
    }

    /// False while a failed change leaves open which tables a start would find, or nothing may be written.
    pub(crate) fn is_settled(&self) -> bool {
        !self.must_reopen.load(Relaxed) && !self.is_frozen.load(Relaxed)
    }

    pub(crate) fn prevent_reopening(&self) -> RwLockReadGuard<'_, ()> {
        self.writing.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Frees the space of replaced files that nobody reads any more. It does so gradually while merges may rest.
    pub(crate) fn empty_trash(&self) {
        let _no_reopening = self.prevent_reopening();
        if Arc::strong_count(&lock(&self.scans)) == 1 {
            self.has_earlier_scans.store(false, Relaxed);
        }
        let may_shrink = || !self.has_earlier_scans.load(Relaxed) && !self.must_reopen.load(Relaxed);
        let is_gradual = || may_shrink() && self.control.may_rest() && !self.control.must_end();
        let emptied = trash::empty(&self.dir, is_gradual);
        let was_stuck = self.is_trash_stuck.swap(emptied.is_err(), Relaxed);
        if let (Err(error), false) = (emptied, was_stuck) {
            tracing::warn!(%error, dir = %self.dir.display(), "a replaced file can't be deleted from the folder trash");
        }
    }

    /// Runs `work`, which changes the tables, and publishes a new snapshot. If an earlier change has failed, the tree
    /// is reopened first.
    pub(crate) fn write<T>(&self, work: impl FnOnce(&AnyTree) -> lsm_tree::Result<T>) -> io::Result<T> {
        if self.is_frozen.load(Relaxed) {
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "files of the store are missing",
            ));
        }
        let _writing = loop {
            let writing = self.writing.read().unwrap_or_else(PoisonError::into_inner);
            if !self.must_reopen.load(Relaxed) {
                break writing;
            }
            drop(writing);
            let _alone = self.writing.write().unwrap_or_else(PoisonError::into_inner);
            if self.must_reopen.load(Relaxed) {
                match self.reopen() {
                    Err(error) if is_out_of_resources(&error) => return Err(error),
                    // A damaged table may keep the tree from opening. The tree in memory is then used, if it matches
                    // the manifest.
                    Err(error) if !self.is_newest() => return Err(error),
                    Err(_) | Ok(()) => {}
                }
                self.must_reopen.store(false, Relaxed);
                self.control.must_stop.store(false, Relaxed);
            }
        };
        let tree = self.read().tree.clone();
        self.forget_before();
        // A flush or merge beside this one may have made the link already.
        let _ = std::fs::hard_link(self.dir.join(CURRENT), self.dir.join(BEFORE));
        let done = guard(|| forget_gone_blobs(&tree).and_then(|()| work(&tree)));
        if done.is_ok() {
            self.forget_before();
            self.changed(tree);
        } else {
            self.must_reopen.store(true, Relaxed);
            self.control.must_stop.store(true, Relaxed);
            // A change may fail after it has come into force. Its files must then be held like any others.
            let published = self.read().version_id;
            if guard(|| Ok(tree.current_version().id())).is_ok_and(|version| version != published) {
                self.changed(tree);
            }
        }
        done
    }

    pub(crate) fn table_path(&self, id: TableId) -> PathBuf {
        self.dir.join(format!("tables/{id}"))
    }

    /// Puts new tables in the places of old ones, and then deletes the files that go. `lsm-tree` can't do this, so the
    /// manifest is edited and the tree reopened. A running scan may fail.
    pub(crate) fn replace(&self, replacement: &Replacement) -> io::Result<()> {
        let _alone = self.writing.write().unwrap_or_else(PoisonError::into_inner);
        // Whatever fails from here on, the next write reopens the tree, which removes the files that are not listed.
        self.must_reopen.store(true, Relaxed);
        let number = manifest::verify(&self.dir)?;
        let tree = self.read().tree.clone();
        lock(&self.held).hold_merged(&self.dir)?;
        let mut copies = replacement.tables.values().flatten();
        if number != tree.current_version().id() || !copies.all(|copy| self.table_path(copy.id).exists()) {
            return Err(unusable("another change of them has failed during a repair"));
        }
        manifest::write_next(&self.dir, number, &tree, replacement)?;
        if let Err(error) = manifest::switch_to(&self.dir, number + 1).and_then(|()| self.reopen()) {
            // If the tree does not reopen, the one in memory can continue only with its own manifest, so switch back.
            // If `lsm-tree` has already deleted the old table, it has deleted that manifest first, and this fails.
            let _ = manifest::switch_to(&self.dir, number);
            return Err(error);
        }
        self.must_reopen.store(false, Relaxed);
        self.control.must_stop.store(false, Relaxed);
        Ok(())
    }

    fn reopen(&self) -> io::Result<()> {
        self.has_earlier_scans.store(true, Relaxed);
        let number = manifest::verify_and_sync(&self.dir)?;
        if number < self.read().version_id {
            return Err(unusable(
                "an older list of tables has taken the place of the current one",
            ));
        }
        let _hidden = foreign::hide(&self.dir, number)?;
        let [unmarked_table, unmarked_blobs] = kept::keep_unlisted(&self.dir, number)?;
        // The last reader of a replaced file deletes it by its name. So no new file may get an old number.
        let numbers = numbers_in(&self.dir.join("blobs"))?;
        let last_blobs = numbers.into_iter().fold(self.last_blobs.load(Relaxed), u64::max);
        self.last_blobs.store(last_blobs, Relaxed);
        let last_table = self.read().tree.next_table_id();
        let tree = (self.open)(self.move_parts.load(Relaxed), self.block_bytes.load(Relaxed))?;
        let next_table = unmarked_table.max(last_table);
        let next_blobs = unmarked_blobs.max(last_blobs + 1);
        skip_numbers(&tree, [next_table, next_blobs])?;
        self.changed(tree);
        Ok(())
    }

    /// A small file that always exists. Reading it shows whether the disk works at all.
    pub(crate) fn control_file(&self) -> PathBuf {
        self.dir.join(CURRENT)
    }

    /// True if the manifest on the disk is the one that is known in memory.
    fn is_newest(&self) -> bool {
        manifest::verify(&self.dir).is_ok_and(|number| number == self.read().tree.current_version().id())
    }

    /// Removes the link to the manifest that was in force before a change.
    fn forget_before(&self) {
        // If the link stays, it is used only when the current manifest is broken.
        let _ = std::fs::remove_file(self.dir.join(BEFORE));
    }
}

/// Makes a tree that was just opened give its new tables and blob files at least these numbers.
fn skip_numbers(tree: &AnyTree, [next_table, next_blobs]: [u64; 2]) -> io::Result<()> {
    while tree.next_table_id() < next_table {
        tree.get_next_table_id();
    }
    let known = tree.current_version().blob_files.list_ids().max().copied();
    for _ in known.map_or(0, |known| known + 1)..next_blobs {
        // An empty flush uses up the next number for a blob file, and writes nothing.
        guard(|| tree.flush_to_tables(std::iter::empty()))?;
    }
    Ok(())
}

/// Waits until no other thread holds the `Arc`, and drops it.
fn drop_last<T>(held: Arc<T>) {
    while Arc::strong_count(&held) > 1 {
        std::thread::sleep(Duration::from_micros(100));
    }
}

/// When tables are dropped, the manifest keeps counting the garbage of their deleted blob files. A reopened tree gives
/// those numbers to new files, which would seem to be all garbage and be deleted. So the counts are removed before any
/// file is written.
fn forget_gone_blobs(tree: &AnyTree) -> lsm_tree::Result<()> {
    let version = tree.current_version();
    let mut gone = version.gc_stats().clone();
    gone.retain(|number, _| !version.blob_files.contains_key(*number));
    if gone.is_empty() {
        return Ok(());
    }
    // Whenever `lsm-tree` is told of garbage, it drops the counts of the files that it no longer has.
    tree.register_tables(&[], None, Some(gone), &[], NEWEST)
}

/// True if a tree was made in `dir`, completely.
pub(super) fn exists(dir: &Path) -> io::Result<bool> {
    dir.join(CURRENT).try_exists()
}

/// A manifest records that its tree may have blob files, and `lsm-tree` refuses to open it without these options. The
/// threshold is not recorded, so one that no value reaches keeps flushes from writing any.
fn blob_options(writes_blob_files: bool, parts: u64) -> KvSeparationOptions {
    KvSeparationOptions::default()
        .separation_threshold(if writes_blob_files { LONG_BYTES as u32 } else { u32::MAX })
        .compression(CompressionType::Lz4)
        // A file is worth rewriting once a quarter of it is garbage. The oldest ones come first.
        .age_cutoff(1.0 / parts as f32)
}

fn config(dir: &Path, numbers: &SequenceNumberCounter, open_files_max: usize) -> Config {
    let first = FilterPolicyEntry::Bloom(BloomConstructionPolicy::FalsePositiveRate(0.0001));
    let others = FilterPolicyEntry::Bloom(BloomConstructionPolicy::BitsPerKey(10.0));
    Config::new(dir, numbers.clone(), SequenceNumberCounter::default())
        .use_descriptor_table(Some(Arc::new(DescriptorTable::new(open_files_max))))
        .data_block_restart_interval_policy(RestartIntervalPolicy::new([10, 16]))
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        // Indexes are partitioned, and only their tops stay in memory. A whole index of long names would take half as
        // much memory as the names.
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        // The filters of level 0 stay in memory whole. The others are partitioned, so that they fit into the block
        // cache.
        .filter_block_partitioning_policy(PartitioningPolicy::new([false, true]))
        .filter_policy(FilterPolicy::new([first, others]))
}
