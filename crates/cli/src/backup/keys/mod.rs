//! `torc restore --key` and `--prefix`. The nodes restore the bucket into a temporary one, and this program copies the
//! chosen keys from there into the live bucket, as a client's new writes.

mod available;
mod consistent;
mod copy;

use serde_json::json;
use torc_core::access::TABLE_PREFIX;
use torc_frontends::http::api::{BucketApi, BucketMode, BucketView, ConflictRule};
use torc_host::files::secrets;

pub(super) use copy::{Choice, KeyCopy};

use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::session::{Session, buckets};
use copy::Counts;

impl KeyCopy {
    /// Fails if `live` can't take single keys.
    pub(super) fn new(live: &str, choice: Choice, replaces: bool, session: &mut Session) -> Result<Self, Failure> {
        if live.starts_with(TABLE_PREFIX) || buckets::read(live, session)?.api == Some(BucketApi::Etcd) {
            let why = "--key and --prefix take neither a table nor an etcd bucket; restore it with --as, and copy \
                       from there with its own client";
            return Err(Failure::local("wrong_mode", why));
        }
        if choice.keys.iter().any(Vec::is_empty) {
            return Err(Failure::local("bad_request", "--key is empty"));
        }
        let random = secrets::draw().map_err(|error| Failure::local("no_randomness", error.to_string()))?;
        Ok(Self {
            temporary: format!("restoring-{}", String::from_utf8_lossy(&random.expose()[..12])),
            live: live.to_owned(),
            choice,
            replaces,
        })
    }

    /// The plan in one sentence.
    pub(super) fn describe(&self) -> String {
        let fate = match self.replaces {
            true => "they REPLACE the keys of their names",
            false => "keys that exist stay as they are",
        };
        format!(
            "The chosen keys are copied into {} from {}, which is then dropped; {fate}.",
            self.live, self.temporary
        )
    }

    /// Copies the keys if the temporary bucket is `restored`, and drops that in any case.
    pub(super) fn finish(
        &self,
        restored: Result<(), Failure>,
        notes: &[String],
        session: &mut Session,
    ) -> Result<(), Failure> {
        let copied = restored.and_then(|()| self.copy(session));
        let path = bucket_path(&self.temporary);
        let dropped = session
            .with_retries(|session| session.send(Intent::Change, http::Method::DELETE, &path, &[], &json!(null)));
        let left = dropped.err().filter(|why| why.error["error"] != "no_such_bucket");
        let advice = format!("run `torc bucket drop {}`", self.temporary);
        let counts = match (copied, left) {
            (Ok(counts), None) => counts,
            (Err(failure), None) => return Err(failure),
            (Err(failure), Some(_)) => return Err(failure.with_advice(&advice)),
            (Ok(_), Some(left)) => return Err(left.with_advice(&format!("the keys are copied; {advice}"))),
        };
        self.check(&counts)?;
        let mut words = format!("Keys restored: {}.", counts.restored);
        if counts.kept > 0 {
            words += &format!(" Keys that exist, and stay without --replace: {}.", counts.kept);
        }
        let summary = json!({"restored": counts.restored, "kept": counts.kept});
        session.tell(&super::following::with_notes(summary, notes), &words);
        Ok(())
    }

    fn copy(&self, session: &mut Session) -> Result<Counts, Failure> {
        let saved = buckets::read(&self.temporary, session)?;
        let live = buckets::read(&self.live, session)?;
        let kind = |view: &BucketView| (view.mode == BucketMode::Available).then(|| view.conflict.clone());
        if kind(&saved) != kind(&live) || saved.api != live.api {
            let why = format!(
                "the backup has another kind of bucket under the name '{}'; restore it with --as",
                self.live
            );
            return Err(Failure::local("wrong_mode", why));
        }
        let copied = match kind(&live) {
            None => consistent::copy(self, session),
            Some(conflict) => available::copy(self, conflict == ConflictRule::Siblings, session),
        };
        copied.map_err(|failure| failure.with_advice("some keys may be restored, and a large one only in part"))
    }

    /// Fails if the command named something that it has not brought back.
    fn check(&self, counts: &Counts) -> Result<(), Failure> {
        let named = |key: &[u8]| format!("\"{}\"", key.escape_ascii());
        let mut flaws = Vec::new();
        for key in &self.choice.keys {
            match counts.named.get(key) {
                Some(true) => {}
                Some(false) => flaws.push(format!("{} exists, and only --replace replaces it", named(key))),
                None => flaws.push(format!("{} is not in the backup, or has expired", named(key))),
            }
        }
        if flaws.is_empty() && counts.restored + counts.kept == 0 {
            flaws.push("the backup has no key with that prefix".into());
        }
        if flaws.is_empty() {
            return Ok(());
        }
        let why = format!("{}; keys restored: {}", flaws.join("; "), counts.restored);
        let mut failure = Failure::local("not_restored", why);
        if counts.restored > 0 {
            failure.error["outcome"] = "unknown".into();
        }
        Err(failure)
    }
}
