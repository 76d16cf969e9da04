//! Scenarios in which a `DEL` or an expiry of a merging bucket meets writes that it has not seen. The replicas `A` and
//! `B` are cut off from one another, and hear of the other's writes only where a story says so.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::{Record, ShareLimits};
use torc_core::model::command::{Clear, Command, Import, Keys, KeysStart, KeysWant, Target, ViewKey};
use torc_core::model::keyspace::{ExpireIf, ExpiryChange, KeyView, Position, Update, Want};
use torc_core::model::outcome::{KeyItem, Outcome};
use torc_core::model::quorum::QuorumSize::{self, All, One};

use crate::scenarios::fixture::{A, B, BUCKET, Fixture, TARGET, id};
use crate::scenarios::programs::transaction;
use crate::setup::merging::MergingPlan;
use crate::setup::releases::ReleasePlan;
use crate::world::lifecycle::Death;

/// A node is back in use after so many milliseconds.
const RESTART_MS: u64 = 5_000;

pub(crate) fn resets_spare_what_they_have_not_seen(seed: u64) {
    play(seed, "B incr 1, sync, B incr 10, A del, B incr 100, = 110");
    play(
        seed,
        "B incr 1, sync, A getset 0, B incr 10, sync, A getset 0, B incr 100, = 100",
    );
    play(seed, "A hset a, sync, B hset b, A del, = b:1");
    play(seed, "B hincr a 1, sync, B hincr a 10, A hdel a, = a:10");
    play(seed, "B hincr a 1, sync, A del, B hincr a 10, = a:10");
    play(
        seed,
        "B hincr a 1, sync, A expire 20, wait 30, B hincr a 10, send a, = a:10",
    );
    play(
        seed,
        "A incr 1, A expire 30, sync, A set 10, wait 30, B incr 100, = 110",
    );
}

pub(crate) fn a_renewal_is_cut_off(seed: u64) {
    let renewed = "A expire 40, sync, A expire 900";
    play(
        seed,
        &format!("A incr 1, {renewed}, A incr 10, wait 40, A incr 100, B incr 1000, = 1110"),
    );
    play(
        seed,
        &format!("A hset a, {renewed}, A hset b, wait 40, A hset c, B hset d, = b:1 c:1 d:1"),
    );
    play(
        seed,
        &format!("B incr 1, sync, {renewed}, B incr 10, sync, wait 40, = 11"),
    );
    play(
        seed,
        "B incr 1, B expire 40, sync, B incr 10, A expire 900, wait 40, = 11",
    );
    play(
        seed,
        &format!("A hincr a 1, {renewed}, wait 40, A hincr a 10, send a, = a:11"),
    );
}

pub(crate) fn a_key_is_created_on_both_sides(seed: u64) {
    play(seed, "A hset a, A expire 10, wait 10, B hincr b 1, = b:1");
    play(seed, "A hset a, A expire 10, wait 10, B hincr b 1, B expire 900, = b:1");
    play(seed, "A hset a, A expire 60, B hset b, = a:1 b:1, wait 60, =");
    play(seed, "A incr 1, A expire 10, wait 10, B incr 10, B persist, = 10");
}

pub(crate) fn writes_outlive_a_del_and_still_expire(seed: u64) {
    play(
        seed,
        "B incr 1, B expire 90, sync, A del, B incr 10, sync, B incr 100, = 110, wait 90, =",
    );
    play(
        seed,
        "B hset a, B expire 90, sync, A del, B hset b, sync, B hset c, = b:1 c:1, wait 90, =",
    );
}

pub(crate) fn a_key_begins_its_next_life(seed: u64) {
    play(
        seed,
        "A hset a, A expire 20, sync, wait 20, A hset b, A hincr c 1, B hset d, = b:1 c:1 d:1",
    );
    play(
        seed,
        "A incr 1, A expire 20, sync, wait 20, A incr 10, B incr 100, = 110, wait 900, = 110",
    );
}

pub(crate) fn a_set_comes_between_a_reset_and_an_increment(seed: u64) {
    play(seed, "A incr 1, A del, sync, B set 10, A incr 100, = 110");
}

/// The field sorts after the page that a `DEL` reads.
pub(crate) fn a_field_arrives_without_its_head(seed: u64) {
    let others = String::from_iter(('a'..='j').map(|field| format!("A hset {field}, ")));
    play(seed, &format!("{others}B hset z, send z, A del, ="));
}

pub(crate) fn a_head_arrives_without_its_field(seed: u64) {
    play(seed, "A hincr a 1, B hincr b 10, send, A drain, = b:10");
}

pub(crate) fn an_export_is_older_than_an_expiry(seed: u64) {
    for conflict in [Conflict::Lww, Conflict::Merge] {
        let story = |rest: &str| Story::new(seed, conflict).play(&format!("A hset a, {rest}"));
        story("export, A hset b, A expire 5, wait 5, import, = a:1");
        story("export, A hset b, A expire 5, wait 5, import backwards, = a:1");
        story("A expire 90, export, A del, import backwards, = a:1, wait 90, =");
        story("A expire 30, export, A del, wait 30, import, =");
    }
    play(
        seed,
        "A hset a, A expire 30, export, A del, wait 30, import backwards, =",
    );
    play(
        seed,
        "A hincr a 1, export, A hincr a 10, import, = a:11, A del, import, import, = a:1",
    );
    play(
        seed,
        "A incr 1, export, A incr 10, import, = 11, A del, import, import, = 1",
    );
}

/// A deleted share of a field has no lifetime, and must not make the field's last for ever.
pub(crate) fn an_export_has_a_deleted_share(seed: u64) {
    let hash = "A hincr a 1, A del, sync, B hincr a 7, B expire 30, sync";
    play(seed, &format!("{hash}, export, wait 30, =, import, ="));
    play(seed, &format!("{hash}, export, A del, import, = a:7, wait 30, ="));
}

/// The export comes from another cluster, in which less time has passed.
pub(crate) fn an_import_meets_a_newer_hash(seed: u64) {
    for older in ["A set 1", "A incr 1", "A hset a, A expire 60"] {
        let mut source = Story::new(seed, Conflict::Merge);
        source.play(&format!("{older}, export"));
        let mut target = Story::new(seed, Conflict::Merge);
        target.exported = source.exported;
        target.play("wait 30, B hset b, sync, import, wait 60, = b:1");
    }
}

pub(crate) fn an_export_follows_a_flush(seed: u64) {
    let mut source = Story::new(seed, Conflict::Merge);
    source.play("wait 30, flush, A hset a, export");
    let mut target = Story::new(seed, Conflict::Merge);
    target.exported = source.exported;
    target.play("B hset b, sync, wait 60, import, = a:1 b:1");
}

pub(crate) fn a_field_outlives_the_expiry_of_its_head(seed: u64) {
    play(seed, "A hset a, A expire 10, B hset b, wait 10, = b:1");
}

/// Of the shares that are old enough for a fold, one has a time to live and one has none.
pub(crate) fn a_fold_meets_an_expired_share(seed: u64) {
    let shares = "A incr 1, A expire 200, B incr 10, B del, B incr 100, sync, heal, restart";
    play(
        seed,
        &format!("{shares}, A incr 1000, wait 15, A incr 10000, = 11101, wait 200, = 11100"),
    );
}

/// An `EXPIRE` waits for a slow replica while the fold asks for hints. It might cover only a part of the shares.
pub(crate) fn a_fold_meets_a_reset(seed: u64) {
    for is_met in [false, true] {
        let mut story = Story::new(seed, Conflict::Merge);
        story.play("heal, A incr 1, restart, A incr 10, restart, A incr 100, wait 15");
        let fixture = &mut story.fixture;
        fixture.world.network.slow_down(B, 50_000);
        fixture.update(A, update_of(&["incr", "1000"], fixture), One);
        if is_met {
            let mut expire = fixture.to_update(update_of(&["expire", "900"], fixture), All);
            if let Command::Update(update) = &mut expire {
                update.options.read = Some(All);
            }
            fixture.outcome_of(A, expire);
        }
        fixture.pass_ms(500);
        let counter = fixture.world.current(A, &fixture.name()).and_then(|it| it.as_lww());
        let fold = counter.and_then(|counter| counter.observed.as_ref()?.fold);
        assert_eq!(fold.is_none(), is_met);
    }
}

#[track_caller]
fn play(seed: u64, story: &str) {
    Story::new(seed, Conflict::Merge).play(story);
}

struct Story {
    fixture: Fixture,
    is_cut: bool,
    exported: Vec<(Target, Record)>,
}

impl Story {
    /// A third share has the first two folded.
    fn new(seed: u64, conflict: Conflict) -> Self {
        let bucket = Bucket {
            n: 2,
            ..Bucket::available(BucketId(1), BUCKET, conflict)
        };
        let mut fixture = Fixture::with_setup(seed, TARGET + 1, bucket, |setup| {
            setup.releases = ReleasePlan::PRESENT;
            setup.merging = Some(MergingPlan {
                shares: ShareLimits {
                    open: 1,
                    folded_from: 2,
                },
                quorums: None,
                is_strict: true,
                has_flushes: false,
            });
        });
        fixture.move_to(&[A, B]);
        Self {
            fixture,
            is_cut: false,
            exported: Vec::new(),
        }
    }

    /// The steps have commas between them:
    /// - `A` or `B`, and a command: that replica runs it alone, unless the story has said `heal`.
    /// - `sync`: both get all records. `send`: both get the head, or the field that is named, and nothing else.
    /// - `=`: after a `sync`, the key shows what follows.
    /// - `wait` and a number of seconds; `restart` of `A`; `flush`; `export`.
    /// - `import`; `import backwards`, record by record.
    #[track_caller]
    fn play(&mut self, story: &str) {
        let mut is_healed = false;
        for step in story.split(", ") {
            let words = Vec::from_iter(step.split(' '));
            if words[0] != "wait" {
                self.set_cut(matches!(words[0], "A" | "B") && !is_healed);
            }
            let fixture = &mut self.fixture;
            match words[..] {
                ["A", ref command @ ..] => fixture.update(A, update_of(command, fixture), One),
                ["B", ref command @ ..] => fixture.update(B, update_of(command, fixture), One),
                ["wait", seconds] => fixture.pass_ms(1_000 * number(seconds) as u64),
                ["heal"] => is_healed = true,
                ["restart"] => {
                    fixture.world.kill(A, Death::Process, 50_000);
                    fixture.pass_ms(RESTART_MS);
                }
                ["sync"] => _ = self.shown(All),
                ["send", ref field @ ..] => self.send(field.first()),
                ["flush"] => self.flush(),
                ["export"] => self.export(),
                ["import", ref order @ ..] => self.import(order == ["backwards"]),
                ["=", ref expected @ ..] => {
                    self.shown(All);
                    assert_eq!(self.shown(All), expected, "at `{step}` of: {story}");
                    assert_eq!(self.shown(One), expected, "at one replica, at `{step}` of: {story}");
                    let listed = self.list(KeysWant::Keys(100)).len();
                    assert_eq!(listed, expected.len().min(1), "the keys, at `{step}` of: {story}");
                }
                _ => panic!("there is no step `{step}`"),
            }
        }
    }

    fn set_cut(&mut self, is_cut: bool) {
        if std::mem::replace(&mut self.is_cut, is_cut) == is_cut {
            return;
        }
        self.fixture.world.network.calm();
        if is_cut {
            self.fixture.world.network.cut(A, B);
            self.fixture.world.network.cut(B, A);
        }
        self.fixture.until(|fixture| {
            let has_noticed = |(host, peer)| fixture.node(host).is_reachable(id(peer)) != is_cut;
            [(A, B), (B, A)].into_iter().all(has_noticed)
        });
    }

    /// Reads the key, which repairs it. A counter is its total, and a hash its fields, each as `name:value`.
    fn shown(&mut self, r: QuorumSize) -> Vec<String> {
        let Command::Get(get) = self.fixture.to_read(r) else {
            unreachable!("a read is a get")
        };
        let view = ViewKey {
            target: get.target,
            want: Want::AllFields(Position::default()),
            options: get.options,
        };
        let Outcome::View(view, _) = self.fixture.outcome_of(A, Command::View(view)) else {
            panic!("the key can't be read")
        };
        self.fixture.pass_ms(50);
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        match *view {
            KeyView::Absent => Vec::new(),
            KeyView::String { value, .. } => vec![text(&value)],
            KeyView::Hash { fields, .. } | KeyView::Set { fields, .. } => {
                let shown = fields
                    .iter()
                    .filter_map(|(name, value)| Some((text(name), text(value.as_ref()?))));
                shown.map(|(name, value)| format!("{name}:{value}")).collect()
            }
        }
    }

    fn send(&mut self, field: Option<&&str>) {
        let mut read = self.fixture.to_read(All);
        if let (Command::Get(get), Some(field)) = (&mut read, field) {
            get.target.sort = format!("\x01{field}").into();
        }
        self.fixture.outcome_of(A, read);
        self.fixture.pass_ms(50);
    }

    fn flush(&mut self) {
        let bucket = self.fixture.bucket;
        let options = *self.fixture.to_read(All).options().expect("a get has options");
        let outcome = self.fixture.outcome_of(A, Command::Clear(Clear { bucket, options }));
        assert!(!matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
    }

    fn list(&mut self, want: KeysWant) -> Vec<KeyItem> {
        let bucket = self.fixture.bucket;
        let mut options = *self.fixture.to_read(All).options().expect("a get has options");
        options.strict = matches!(want, KeysWant::Whole(_));
        let keys = Keys {
            bucket,
            start: KeysStart::Beginning,
            want,
            options,
        };
        let Outcome::Keys(page) = self.fixture.outcome_of(A, Command::Keys(keys)) else {
            panic!("the bucket can't be listed")
        };
        page.items
    }

    fn export(&mut self) {
        let bucket = self.fixture.bucket;
        for item in self.list(KeysWant::Whole(100)) {
            let key = item.key;
            let sort = item.sort;
            let record = item.record.expect("an export has records").as_ref().clone();
            self.exported.push((Target { bucket, key, sort }, record));
        }
    }

    fn import(&mut self, is_backwards: bool) {
        let options = *self.fixture.to_read(All).options().expect("a get has options");
        let together = if is_backwards { 1 } else { self.exported.len() };
        for records in self.exported.chunks(together).rev().map(<[_]>::to_vec) {
            let import = Command::Import(Import { records, options });
            assert!(matches!(self.fixture.outcome_of(A, import), Outcome::Written(_)));
        }
    }
}

fn update_of(words: &[&str], fixture: &Fixture) -> Update {
    let bytes = |word: &str| Bytes::copy_from_slice(word.as_bytes());
    match *words {
        ["incr", by] => Update::Incr {
            by: number(by),
            expires_at: None,
        },
        ["hincr", field, by] => Update::HashIncr {
            field: bytes(field),
            by: number(by),
        },
        [command @ ("set" | "getset"), value] => Update::Set {
            value: bytes(value),
            expiry: ExpiryChange::Clear,
            return_old: command == "getset",
        },
        ["hset", field] => Update::HashSet(vec![(bytes(field), bytes("1"))]),
        ["hdel", field] => Update::HashDel(vec![bytes(field)]),
        ["del"] => Update::Del,
        ["drain"] => Update::Program(Box::new(transaction(&[&["HGETALL", "k"], &["DEL", "k"]]))),
        ["expire", seconds] => Update::Expire {
            at: fixture.wall_after_ms(1_000 * number(seconds) as u64),
            condition: ExpireIf::Always,
        },
        ["persist"] => Update::Persist,
        _ => panic!("there is no command {words:?}"),
    }
}

fn number(word: &str) -> i64 {
    word.parse().expect("a story has numbers there")
}
