//! The keeper: a thread that checks that the store could be opened again from its directory. An open file stays
//! usable when it is deleted, so nothing else would notice before the next start. The keeper puts back what the store
//! still has, and holds commits up until it has.

use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Release;
use std::time::{Duration, Instant};

use crate::api::missing_files::{FilesState, MissingFiles};
use crate::base::lock::lock;
use crate::damage::reports::{Reports, withdraw};
use crate::damage::start_obstacles::StartObstacles;
use crate::directory::Directory;
use crate::disk::errors::is_absent;
use crate::disk::files::sync_parent;
use crate::disk::missing::{Missing, Prospect};
use crate::disk::replace::remove_unfinished;
use crate::shared::state::Shared;
use crate::tables::trees::Tables;

/// The pause after a check is this multiple of its duration, within the bounds: a terabyte may have 36,000 files.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// A request for a check cuts the pause short, but never below one in so many parts of it.
const PAUSE_PARTS: u32 = 16;
/// How often the start reserve is filled up.
const RESERVE_PERIOD: Duration = Duration::from_secs(5);
/// A check saves files at most this often, since their deletion may still be under way.
const SAVES_MAX: usize = 3;

pub(crate) struct Keeper {
    pub directory: Directory,
    /// Each before those within it.
    folders: Vec<Folder>,
    /// Hands the tables and blob files that can't be saved to the repair of corrupt files.
    reports: Reports,
}

struct Folder {
    path: PathBuf,
    /// As last seen. They may be what protects the cluster's secrets.
    permissions: Permissions,
}

/// Checks until the store is closed. Unparking the thread requests a check.
pub(crate) fn keep(shared: &Shared, keeper: &Mutex<Keeper>) {
    let mut pause = PAUSE_MIN;
    let mut filled_at = Instant::now();
    let mut obstacles = StartObstacles::default();
    loop {
        let rest = pause / PAUSE_PARTS;
        std::thread::sleep(rest);
        std::thread::park_timeout(pause.saturating_sub(rest));
        let mut keeper = lock(keeper);
        if shared.queue.is_closed() {
            return;
        }
        let begun = Instant::now();
        let is_complete = keeper.check(shared);
        if is_complete {
            publish_obstacle(shared, obstacles.check(shared));
        }
        *lock(&shared.files_checked_at) = Some(begun);
        pause = (PAUSE_FACTOR * begun.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX);
        if is_complete && let Err(error) = shared.log.unshare_newest() {
            tracing::debug!(%error, "the log can't be parted from its other hard link");
        }
        if is_complete && filled_at.elapsed() > RESERVE_PERIOD {
            shared.log.fill_reserve();
            filled_at = Instant::now();
        }
    }
}

impl Keeper {
    pub(crate) fn new(directory: Directory, tables: &Tables) -> Self {
        let paths = directory.folders().into_iter().chain(tables.folders());
        let folders = paths.map(|path| Folder {
            path,
            permissions: Permissions::from_mode(0o700),
        });
        Self {
            folders: folders.collect(),
            directory,
            reports: Reports::new("it was deleted or cut"),
        }
    }

    /// Deletes the copies that a crash has interrupted. Only a store that has opened is known to need none of them.
    pub(crate) fn remove_leftovers(&self) {
        self.folders.iter().for_each(|folder| remove_unfinished(&folder.path));
    }

    /// Looks for missing files, and saves what it can. True if the store could now be opened again.
    pub(crate) fn check(&mut self, shared: &Shared) -> bool {
        let found = self.missing(shared);
        let can_save = |missing: &[Missing]| missing.iter().any(|file| file.prospect == Prospect::Savable);
        if can_save(&found) && !shared.must_hold_commits() {
            publish(shared, &found, FilesState::Saving);
        }
        let mut left = found.clone();
        let mut saved = Ok(());
        for _ in 0..SAVES_MAX {
            if can_save(&left) {
                saved = self.save(shared);
                left = self.missing(shared);
            }
        }
        let state = match (left.iter().map(|file| file.prospect).max(), saved) {
            (None, _) => FilesState::Saved,
            (Some(Prospect::Lost), _) => FilesState::Lost,
            _ if !can_save(&left) => FilesState::AwaitingRepair,
            (_, Ok(())) => FilesState::Saving,
            (_, Err(error)) => FilesState::Unsaved(error.to_string()),
        };
        if state == FilesState::Lost && shared.log.mark_cut() {
            shared.out_of_service.store(true, Release);
        }
        shared
            .tables
            .freeze(matches!(state, FilesState::Unsaved(_) | FilesState::Lost));
        publish(shared, if left.is_empty() { &found } else { &left }, state);
        let gone = left.iter().filter(|file| file.prospect == Prospect::Repairable);
        self.reports
            .update(&shared.tables, gone.map(|file| file.path.clone()).collect());
        if left.is_empty() {
            // A read may have taken a file for corrupt while it was away.
            for file in found.iter() {
                withdraw(&shared.tables, &file.path);
                shared.tables.resume_merges();
            }
        }
        left.is_empty()
    }

    fn missing(&mut self, shared: &Shared) -> Vec<Missing> {
        let mut missing = shared.tables.missing();
        missing.extend(shared.log.missing());
        missing.extend(self.directory.missing());
        for folder in self.folders.iter_mut().rev() {
            match folder.path.metadata() {
                Ok(found) if found.is_dir() => folder.permissions = found.permissions(),
                Err(error) if !is_absent(&error) => {}
                Ok(_) | Err(_) => missing.push(Missing::savable(folder.path.clone())),
            }
        }
        missing
    }

    fn save(&mut self, shared: &Shared) -> io::Result<()> {
        self.directory.ensure_same_place()?;
        for Folder { path, permissions } in self.folders.iter().filter(|folder| !folder.path.is_dir()) {
            DirBuilder::new()
                .recursive(true)
                .mode(permissions.mode())
                .create(path)?;
            sync_parent(path)?;
        }
        // With its identity back first, a store that is half saved counts as damaged and never as new.
        self.directory.save()?;
        shared.log.save().and(shared.tables.save())
    }
}

/// Tells the other threads, and the log if the state is new. Without `missing`, the last files are meant.
fn publish(shared: &Shared, missing: &[Missing], state: FilesState) {
    let mut published = lock(&shared.missing_files);
    let is_new = published.as_ref().is_none_or(|before| before.state != state);
    if let Some(worst) = missing.iter().max_by_key(|file| file.prospect) {
        *published = Some(MissingFiles {
            example: worst.path.clone(),
            count: missing.len(),
            seen_at: Instant::now(),
            state,
        });
    } else if let Some(published) = &mut *published {
        published.state = state;
    }
    if is_new && let Some(published) = &*published {
        tracing::error!("{published}");
    }
}

fn publish_obstacle(shared: &Shared, obstacle: Option<String>) {
    let before = std::mem::replace(&mut *lock(&shared.start_obstacle), obstacle.clone());
    if obstacle != before
        && let Some(obstacle) = obstacle
    {
        tracing::error!("{obstacle}");
    }
}
