//! Loads what a Redis has saved: an RDB file, or append-only files. All is read once before anything is written.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use torc_redis::rdb::{self, Found};
use torc_txn::slots::slot_of;
use twox_hash::XxHash3_64;

use super::aof::{self, MANIFEST_BYTES_MAX, Manifest};
use super::replay::{KEEP_GOING, Replay, name_of};
use super::report::Report;
use super::target::Target;
use super::translation::{Effect, translate};
use super::{RedisArgs, compression, snapshot};
use crate::failure::Failure;
use crate::input::rereadable::Rereadable;
use crate::input::text::Text;
use crate::input::{gzip, unreadable};
use crate::terminal::progress::ProgressMeter;

/// How much is read of what follows an RDB file's end.
const TRAILING_BYTES_MAX: u64 = 1 << 20;
/// How many databases are noted. Far fewer are enough to refuse a load that does not choose one.
const DATABASES_NOTED_MAX: usize = 1_024;
/// How many imports of slots are noted. A cluster runs at most one for each slot.
const IMPORTS_NOTED_MAX: usize = 1 << 14;
/// How many libraries are compared before the load. Any further one is compared when it is loaded.
const LIBRARIES_NOTED_MAX: usize = 16;
/// The length of RDB's magic number.
const MAGIC_BYTES: u64 = 9;
/// The note in a snapshot with which the single append-only file of Redis 6 begins.
const PREAMBLE: &[u8] = b"\xfa\x0caof-preamble\xc0\x01";

pub(crate) enum Saved {
    Snapshot(Rereadable),
    /// In the order in which they are loaded.
    AppendOnly(Vec<Rereadable>),
}

/// What the files hold.
#[derive(Default)]
pub(crate) struct Contents {
    pub databases: BTreeSet<u64>,
    pub keys: u64,
    /// Writes follow the keys, or stand between them.
    pub has_writes: bool,
    /// Hashes of the names of the imports of slots that have begun and not ended.
    imports: BTreeSet<u64>,
    /// The slots in which a snapshot has keys.
    pub filled_slots: BTreeSet<u16>,
    /// A snapshot says that a shard of a cluster has saved it.
    pub is_of_shard: bool,
    /// The texts of a snapshot's first libraries of functions.
    pub libraries: Vec<Bytes>,
}

impl Contents {
    fn note(&mut self, database: u64) {
        if self.databases.len() < DATABASES_NOTED_MAX {
            self.databases.insert(database);
        }
    }

    /// Notes what a command does in the selected `database`.
    fn note_write(&mut self, database: u64, effect: &Effect, args: &RedisArgs) {
        self.has_writes = true;
        match effect {
            Effect::Writes(_) | Effect::Derived(_) if args.wants(database) => self.note(database),
            Effect::Transfer(transfer) if args.wants(transfer.database) => self.note(transfer.database),
            Effect::Import { name, is_over: true } => _ = self.imports.remove(&XxHash3_64::oneshot(name)),
            Effect::Import { name, .. } if self.imports.len() < IMPORTS_NOTED_MAX => {
                self.imports.insert(XxHash3_64::oneshot(name));
            }
            _ => {}
        }
    }
}

/// The manifest that `path` is, or that lies in that folder or in its `appendonlydir`.
pub(crate) fn manifest_at(path: &Path) -> Result<Option<PathBuf>, Failure> {
    let is_manifest = |path: &Path| name_in(path).ends_with(".manifest") && !name_in(path).starts_with("temp-");
    if !path.is_dir() {
        return Ok(name_in(path).ends_with(".aof.manifest").then(|| path.to_owned()));
    }
    for folder in [path, &path.join("appendonlydir")]
        .into_iter()
        .filter(|folder| folder.is_dir())
    {
        let mut found = entries(folder)?;
        found.retain(|path| is_manifest(path));
        if found.len() > 1 {
            return Err(refused(
                folder,
                "this append-only folder has several manifests; name one of them",
            ));
        } else if !found.is_empty() {
            return Ok(found.pop());
        }
    }
    if entries(path)?.iter().any(|path| aof::part(&name_in(path)).is_some()) {
        return Err(refused(
            path,
            "this append-only folder lacks its manifest; copy that too",
        ));
    }
    Ok(None)
}

/// A file's name as it was before `gzip`.
fn name_in(path: &Path) -> String {
    let path = gzip::without_ending(path);
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// What a folder holds, without hidden files such as those that macOS adds to a copy.
fn entries(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let listed = std::fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.map_err(|error| unreadable(&folder.display().to_string(), &error))?;
    paths.retain(|path| !name_in(path).starts_with('.'));
    Ok(paths)
}

fn refused(path: &Path, why: &str) -> Failure {
    Failure::local("unreadable", format!("{}: {why}", path.display()))
}

impl Saved {
    pub(crate) fn of_manifest(path: &Path) -> Result<Self, Failure> {
        let file = Rereadable::open(Some(path))?;
        let text = io::read_to_string(Text::new(file.content(), None).take(MANIFEST_BYTES_MAX + 1));
        let manifest = match text.map_err(|error| error.to_string()) {
            Ok(text) if text.len() as u64 > MANIFEST_BYTES_MAX => {
                Err(format!("it has more than {MANIFEST_BYTES_MAX} bytes"))
            }
            text => text.and_then(|text| Manifest::parse(&text)),
        };
        let manifest = manifest.map_err(|why| refused(path, &format!("no manifest of append-only files: {why}")))?;
        let folder = path.with_file_name(".");
        let own_name = name_in(path);
        let prefix = own_name.trim_end_matches("manifest");
        let is_newer = |path: &&PathBuf| name_in(path).starts_with(prefix) && manifest.is_older_than(&name_in(path));
        if let Some(newer) = entries(&folder)?.iter().find(is_newer) {
            let why = format!(
                "the manifest lacks {}; copy the append-only folder again, while Redis does not rewrite it",
                name_in(newer)
            );
            return Err(refused(path, &why));
        }
        let open = |name: &str| Rereadable::open(Some(&gzip::found(path.with_file_name(name))));
        manifest
            .names()
            .map(open)
            .collect::<Result<_, _>>()
            .map(Self::AppendOnly)
    }

    /// True if a file that begins with these bytes is one of Redis's.
    pub(crate) fn is_start(start: &[u8]) -> bool {
        let commands: [&[u8]; 3] = [b"*2\r\n$6\r\nSELECT\r\n", b"*3\r\n$8\r\nFUNCTION\r\n", b"#TS:"];
        is_snapshot(start) || commands.iter().any(|first| start.starts_with(first))
    }

    /// A single file, of which `is_start` holds. Commands alone don't show whether they are all, so the name decides.
    pub(crate) fn of_file(path: &Path, file: Rereadable, start: &[u8]) -> Result<Self, Failure> {
        let name = name_in(path);
        // Redis 7 takes the log of Redis 6 as its base, under the old name.
        let has_manifest = gzip::found(path.with_file_name(format!("{name}.manifest"))).exists();
        let why = if has_manifest || aof::part(&name).is_some() {
            "this is only a part of Redis's append-only log; name its folder"
        } else if name == "appendonly.aof" || memchr::memmem::find(start, PREAMBLE).is_some() {
            return Ok(Self::AppendOnly(vec![file]));
        } else if is_snapshot(start) {
            return Ok(Self::Snapshot(file));
        } else {
            "this may be only a part of Redis's append-only log; name its folder or, if it is the whole log of Redis \
             6, call it appendonly.aof"
        };
        Err(Failure::local("bad_line", format!("{}: {why}", file.name)))
    }

    /// Reads all, and fails if a file is damaged.
    pub(crate) fn check(&self, args: &RedisArgs) -> Result<Contents, Failure> {
        let mut contents = Contents::default();
        let mut progress = ProgressMeter::new("checked", None);
        let mut written = Contents::default();
        let mut count = |found: Found| {
            if let Found::Write { database, words } = found {
                // What Torc can't apply of these is refused when its turn comes.
                written.note_write(database, &translate(words), args);
                return Ok(());
            }
            contents.is_of_shard |= matches!(found, Found::Slot);
            if let Found::Library(piece) = &found
                && contents.libraries.len() < LIBRARIES_NOTED_MAX
            {
                contents.libraries.extend(piece.library_text().cloned());
            }
            if let Found::Key { database, key, piece } = found
                && args.wants(database)
            {
                contents.filled_slots.insert(slot_of(&key));
                contents.note(database);
                progress.add(piece.is_last.into(), 0);
            }
            Ok::<_, rdb::Damage>(())
        };
        let mut logged = Contents::default();
        let checked = match self {
            Self::Snapshot(file) => {
                let (_, mut content) = open(file)?;
                let read = rdb::read_file(&mut content, 0, &mut count);
                // The checksum of gzip follows that of the RDB file, which may have none. Damage that it finds is the
                // first cause.
                let rest = io::copy(&mut content.take(TRAILING_BYTES_MAX), &mut io::sink());
                let rest = rest.map_err(|error| damaged(file, &error.to_string()));
                let read = rest.and(read.map_err(|damage| snapshot::damaged(&file.name, &damage)));
                read.map_err(|failure| file.explain(failure))
            }
            Self::AppendOnly(files) => files.iter().enumerate().try_for_each(|(index, file)| {
                let (has_snapshot, mut content) = open(file)?;
                if has_snapshot && index == 0 {
                    let read = rdb::read_base(&mut content, 0, &mut count);
                    read.map_err(|damage| file.explain(snapshot::damaged(&file.name, &damage)))?;
                }
                check_commands(file, &mut content, args, &mut logged)
            }),
        };
        contents.keys = progress.finish(true);
        contents.has_writes = written.has_writes || logged.has_writes;
        contents.databases.extend(written.databases.union(&logged.databases));
        checked?;
        if !logged.imports.is_empty() {
            let why = "the append-only log ends while slots migrate to its server, so it has only some of their keys; \
                       copy it again after the migration";
            return Err(Failure::local("unreadable", why));
        }
        Ok(contents)
    }

    /// Loads what `check` has accepted. `keys` is how many it has counted.
    pub(crate) fn load(&self, keys: u64, target: &mut Target, report: &mut Report) -> Result<(), Failure> {
        let verb = if target.rehearsal.is_some() { "tried" } else { "loaded" };
        let mut progress = ProgressMeter::new(verb, Some(keys));
        let files = match self {
            Self::Snapshot(file) => std::slice::from_ref(file),
            Self::AppendOnly(files) => files,
        };
        let mut replay = Replay::new(target, report);
        let loaded = files.iter().try_for_each(|file| {
            let (has_snapshot, mut content) = open(file)?;
            if has_snapshot {
                snapshot::load(&mut content, &file.name, replay.target, &mut progress, replay.report)?;
            }
            if matches!(self, Self::Snapshot(_)) {
                return Ok(());
            }
            replay.turn_to(0)?;
            each_command(file, &mut content, &mut |effect| {
                replay.take(effect)?;
                if replay.is_full() { replay.flush() } else { Ok(()) }
            })?;
            replay.flush()
        });
        progress.finish(true);
        loaded.and_then(|()| replay.finish())
    }
}

fn is_snapshot(start: &[u8]) -> bool {
    rdb::is_file(start) || compression::is_start(start)
}

/// Whether a file begins with a snapshot, and its content.
pub(crate) fn open(file: &Rereadable) -> Result<(bool, impl BufRead), Failure> {
    let mut content = compression::unpacked(file.content()).map_err(|error| match error.kind() {
        ErrorKind::Unsupported => Failure::local("unsupported", format!("{}: {error}", file.name)),
        _ => damaged(file, &error.to_string()),
    })?;
    let mut start = Vec::new();
    let read = content.by_ref().take(MAGIC_BYTES).read_to_end(&mut start);
    read.map_err(|error| damaged(file, &error.to_string()))?;
    Ok((rdb::is_file(&start), BufReader::new(Cursor::new(start).chain(content))))
}

fn damaged(file: &Rereadable, why: &str) -> Failure {
    file.explain(Failure::local("damaged", format!("{} can't be read: {why}", file.name)))
}

/// Notes the databases that a file's commands write to, and refuses a command that Torc lacks.
fn check_commands(
    file: &Rereadable,
    content: &mut impl BufRead,
    args: &RedisArgs,
    contents: &mut Contents,
) -> Result<(), Failure> {
    let mut database = 0;
    each_command(file, content, &mut |effect| {
        contents.note_write(database, &effect, args);
        let lacking = match effect {
            Effect::Select(number) => {
                database = number;
                None
            }
            Effect::Swap(pair) if pair.into_iter().any(|database| args.wants(database)) => Some("SWAPDB".into()),
            Effect::Unknown(words) if args.wants(database) => Some(name_of(&words).escape_ascii().to_string()),
            Effect::TooLarge(words) if args.wants(database) && !args.keep_going => {
                let name = name_of(&words);
                let why = format!(
                    "{} has the write \"{}\": {}",
                    file.name,
                    name.escape_ascii(),
                    aof::too_large()
                );
                return Err(Failure::local("left_out", why).with_advice(KEEP_GOING));
            }
            _ => None,
        };
        match lacking {
            Some(name) if !args.keep_going => {
                let why = format!("{} has the write \"{name}\", which Torc can't apply", file.name);
                Err(Failure::local("left_out", why).with_advice(KEEP_GOING))
            }
            _ => Ok(()),
        }
    })
}

/// Gives the effect of each command to `take`, up to the file's end, which must not lie within a transaction.
fn each_command(
    file: &Rereadable,
    content: &mut impl BufRead,
    take: &mut dyn FnMut(Effect) -> Result<(), Failure>,
) -> Result<(), Failure> {
    const CUT: &str = "it is cut short; copy it again, or let `redis-check-aof --fix` drop its last write";
    let mut count = 0_u64;
    let mut is_in_transaction = false;
    let why = loop {
        match aof::next_command(content) {
            Ok(Some(logged)) => {
                let effect = logged.effect();
                is_in_transaction =
                    effect == Effect::BeginTransaction || (is_in_transaction && effect != Effect::EndTransaction);
                take(effect)?;
                count += 1;
            }
            Ok(None) if is_in_transaction => break CUT.to_owned(),
            Ok(None) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break CUT.to_owned(),
            Err(error) => break error.to_string(),
        }
    };
    Err(damaged(
        file,
        &format!("after {count} commands of this append-only file, {why}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn databases_beyond_the_limit_are_not_noted() {
        let mut contents = Contents::default();
        for database in 0..=DATABASES_NOTED_MAX as u64 {
            contents.note(database);
        }
        assert_eq!(contents.databases.len(), DATABASES_NOTED_MAX);
    }
}
