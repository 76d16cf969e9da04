//! Multi-key and multi-field commands in an available bucket. They run in *parts* of a bounded number of keys or
//! fields, each after the previous one is done, and are answered as one. So no node, here or at the keys' replicas, has
//! more than a part to do at a time, and other clients get a turn in between.

use std::borrow::Cow;
use std::ops::Range;

use torc_core::base::limits::{BATCH_ITEMS_MAX, PAGE_BYTES_MAX, STEP_RECORDS_MAX};
use torc_core::model::command::{Command, CommandBatch, Ttl};
use torc_core::model::keyspace::{KeyKind, KeyView, Update, UpdateReply, Want};
use torc_core::model::outcome::{Cause, Certainty, Failure, Found, Outcome};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::items::Items;
use crate::resp::answer::named_fields::{FieldPart, Named};
use crate::resp::answer::{Answer, Next, delete_found, record_written};
use crate::resp::host::scope::Scope;
use crate::resp::wire::args::{Args, OwnedArgs};
use crate::resp::wire::refused::{Refused, of_failure};

/// The command that runs in parts, and the reply that it builds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Gathering {
    /// MGET: an array of strings.
    Get,
    /// MSET: OK.
    Set,
    /// DEL: the number of keys that existed.
    Delete,
    /// EXISTS: the number of keys that exist.
    Exists,
    /// HMGET: an array of values.
    GetFields,
    /// HSET: the number of new fields.
    SetFields,
    /// HMSET: OK.
    SetFieldsOk,
    /// HDEL: the number of fields that existed.
    DeleteFields,
    /// SMISMEMBER: an array of 0 and 1.
    FindMembers,
    /// SADD: the number of new members.
    AddMembers,
    /// SREM: the number of members that existed.
    RemoveMembers,
}

impl Gathering {
    /// The index of the first key or field, after the command's name and, for fields, their key.
    fn first(self) -> usize {
        if self.is_of_fields() { 2 } else { 1 }
    }

    /// The arguments per item: a key or field, and the value that comes with it.
    fn words(self) -> usize {
        match self {
            Self::Set | Self::SetFields | Self::SetFieldsOk => 2,
            Self::Get | Self::Delete | Self::Exists | Self::GetFields | Self::DeleteFields => 1,
            Self::FindMembers | Self::AddMembers | Self::RemoveMembers => 1,
        }
    }

    /// The type of the key whose fields the command names; `None` if it names keys. A set's fields are its members.
    fn collection(self) -> Option<KeyKind> {
        match self {
            Self::GetFields | Self::SetFields | Self::SetFieldsOk | Self::DeleteFields => Some(KeyKind::Hash),
            Self::FindMembers | Self::AddMembers | Self::RemoveMembers => Some(KeyKind::Set),
            Self::Get | Self::Set | Self::Delete | Self::Exists => None,
        }
    }

    fn is_of_fields(self) -> bool {
        self.collection().is_some()
    }

    /// Most keys or fields of a part.
    fn items_max(self) -> usize {
        if self.is_of_fields() {
            STEP_RECORDS_MAX as usize
        } else {
            BATCH_ITEMS_MAX
        }
    }

    /// The end of the part that begins at argument `start`.
    fn end_of_part(self, args: Args<'_>, start: usize, items_max: usize) -> usize {
        let mut end = start;
        let mut bytes = 0;
        for _ in 0..items_max {
            if end >= args.len() || bytes >= PAGE_BYTES_MAX {
                break;
            }
            let next = end + self.words();
            bytes += (end..next).map(|index| args.at(index).len()).sum::<usize>();
            end = next;
        }
        end
    }
}

/// A multi-key or multi-field command in progress.
#[derive(Debug)]
pub(crate) struct Gather {
    what: Gathering,
    scope: Scope,
    words: OwnedArgs,
    /// The arguments of the part that was submitted last.
    part: Range<usize>,
    /// A part that ended at this argument was too large for the replicas, so the fields up to here go in smaller parts.
    long_until: usize,
    /// The most fields in a part before `long_until`.
    long_items_max: usize,
    /// Commands that complete the last part, and run before the next: the deletes of what DEL has found in a bucket
    /// with siblings, or the view that settles [`Named::Unsure`].
    follow_ups: Vec<Command>,
    reply: Items,
    /// The integer reply so far.
    sum: i64,
    /// How many keys or fields are written, which an error must tell the client.
    written: usize,
    failure: Option<Failure>,
}

impl Gather {
    /// Returns the core's command for the first part, and the `Answer` (a state machine) that submits the others.
    pub(crate) fn start(what: Gathering, scope: Scope, args: Args<'_>) -> (Command, Answer) {
        let mut gather = Self {
            what,
            scope,
            words: args.shared(),
            part: what.first()..what.first(),
            long_until: 0,
            long_items_max: 0,
            follow_ups: Vec::new(),
            reply: Items::default(),
            sum: 0,
            written: 0,
            failure: None,
        };
        let first = gather.ask_next();
        (first, Answer::Gather(Box::new(gather)))
    }

    fn ask_next(&mut self) -> Command {
        let args = self.words.args();
        let start = self.part.end;
        let items_max = if start < self.long_until {
            self.long_items_max
        } else {
            self.what.items_max()
        };
        self.part = start..self.what.end_of_part(args, start, items_max);
        let word = |index| args.bytes(index);
        let words = || self.part.clone();
        let pairs = || words().step_by(2).map(|index| (word(index), word(index + 1)));
        let scope = &self.scope;
        let batch = |commands| Command::Batch(CommandBatch { commands });
        match self.what {
            Gathering::Get => batch(words().map(|index| scope.get(word(index))).collect()),
            Gathering::Set => {
                let set = |(key, value)| scope.set(key, value, Ttl::BucketDefault);
                batch(pairs().map(set).collect())
            }
            Gathering::Delete if scope.keeps_siblings => batch(words().map(|index| scope.get(word(index))).collect()),
            Gathering::Delete => batch(words().map(|index| scope.update(word(index), Update::Del)).collect()),
            Gathering::Exists => batch(words().map(|index| scope.existence(word(index))).collect()),
            Gathering::GetFields | Gathering::FindMembers => {
                scope.view(word(1), Want::Fields(words().map(word).collect()))
            }
            Gathering::SetFields | Gathering::SetFieldsOk => scope.update(word(1), Update::HashSet(pairs().collect())),
            Gathering::DeleteFields => scope.update(word(1), Update::HashDel(words().map(word).collect())),
            Gathering::AddMembers => scope.update(word(1), Update::SetAdd(words().map(word).collect())),
            Gathering::RemoveMembers => scope.update(word(1), Update::SetRemove(words().map(word).collect())),
        }
    }

    /// True if the part that was submitted is the whole command.
    pub(crate) fn is_one_part(&self) -> bool {
        self.part == (self.what.first()..self.words.args().len())
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// The memory gathered for the reply.
    pub(crate) fn held_bytes(&self) -> usize {
        self.reply.held_bytes()
    }

    /// Handles the outcome of a part.
    pub(crate) fn on(
        mut self: Box<Self>,
        outcome: Outcome,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        let items = self.part.len() / self.what.words();
        match outcome {
            // The fields hold more than replicas send at once, and nothing was done. Retry with half as many.
            Outcome::Failed(Failure {
                cause: Cause::ResultTooLarge { .. },
                certainty: Certainty::NotApplied,
            }) if self.what.is_of_fields() && items > 1 => {
                self.long_until = self.long_until.max(self.part.end);
                self.long_items_max = items / 2;
                self.part.end = self.part.start;
            }
            Outcome::Batch(outcomes) => {
                if self.what == Gathering::Get {
                    let found: usize = outcomes.iter().map(Outcome::found_bytes).sum();
                    cx.check_length(self.held_bytes() + found)?;
                }
                for (index, outcome) in outcomes.into_iter().enumerate() {
                    self.item(index, outcome, cx)?;
                }
            }
            outcome => self.item(0, outcome, cx)?,
        }
        // Nothing after a failure is tried, since its outcome could not be reported.
        if let Some(failure) = &self.failure {
            return Err(self.line_of(failure));
        }
        let next = if !self.follow_ups.is_empty() {
            let commands = std::mem::take(&mut self.follow_ups);
            Command::Batch(CommandBatch { commands })
        } else if self.part.end < self.words.args().len() {
            self.ask_next()
        } else {
            self.finish(cx);
            return Ok(Next::Done);
        };
        Ok(Next::Ask(next, Answer::Gather(self)))
    }

    fn finish(self: Box<Self>, cx: &mut AnswerContext<'_>) {
        match self.what {
            Gathering::Get | Gathering::GetFields | Gathering::FindMembers => self.reply.write(false, &mut cx.reply),
            Gathering::Set | Gathering::SetFieldsOk => cx.reply.ok(),
            Gathering::Delete
            | Gathering::Exists
            | Gathering::SetFields
            | Gathering::DeleteFields
            | Gathering::AddMembers
            | Gathering::RemoveMembers => {
                cx.reply.integer(self.sum);
            }
        }
    }

    /// The error line for a failure. If earlier parts were written, the outcome counts as unknown.
    fn line_of(&self, failure: &Failure) -> Cow<'static, str> {
        if self.written == 0 {
            return of_failure(failure);
        }
        let unknown = Failure {
            cause: failure.cause.clone(),
            certainty: Certainty::Unknown,
        };
        let written = self.written;
        let what = self.what;
        let items = (self.words.args().len() - what.first()) / what.words();
        let named = match what.collection() {
            None => "keys",
            Some(KeyKind::Set) => "members",
            Some(_) => "fields",
        };
        format!("{}; {written} of {items} {named} were written", of_failure(&unknown)).into()
    }

    fn item(&mut self, index: usize, outcome: Outcome, cx: &mut AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        match outcome {
            Outcome::Found(found) => self.on_found(index, *found, cx)?,
            Outcome::Written(written) => {
                record_written(written.answered, cx.session);
                self.written += 1;
                self.sum += 1;
            }
            Outcome::Updated(reply, answered) => {
                record_written(answered, cx.session);
                self.written += if self.what.is_of_fields() {
                    self.part.len() / self.what.words()
                } else {
                    1
                };
                if let UpdateReply::Integer(number) = reply {
                    self.sum += number;
                }
            }
            Outcome::View(view, _) if let Some(kind) = self.what.collection() => self.on_fields(*view, kind, cx)?,
            Outcome::View(view, _) => self.sum += i64::from(*view != KeyView::Absent),
            Outcome::Failed(failure) => self.fail(failure),
            other @ (Outcome::Listed(_)
            | Outcome::Keys(_)
            | Outcome::Batch(_)
            | Outcome::Inspected(_)
            | Outcome::Parts(_)
            | Outcome::Replies(..)) => {
                let text = format!("the node answered a part of a command with {other:?}");
                self.fail(Failure::refused(Cause::Unavailable(text)));
            }
        }
        Ok(())
    }

    fn on_found(&mut self, index: usize, found: Found, cx: &mut AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        match self.what {
            Gathering::Get if found.siblings.len() > 1 => return Err(Refused::SIBLINGS.0),
            Gathering::Get => {
                let value = found.siblings.first().map(|sibling| &sibling.value.data[..]);
                self.reply.add(cx.reply.protocol, |writer| writer.bulk_or_nil(value))?;
            }
            Gathering::Delete if !found.siblings.is_empty() => {
                let args = self.words.args();
                let at = self.part.start + index;
                // A part's keys are all read before any is deleted, so a key that it repeats is found again.
                let is_repeated = (self.part.start..at).any(|earlier| args.at(earlier) == args.at(at));
                if !is_repeated {
                    let delete = delete_found(self.scope.target(args.bytes(at)), found.context, self.scope.options);
                    self.follow_ups.push(delete);
                }
            }
            Gathering::Delete => {}
            _ => self.sum += i64::from(!found.siblings.is_empty()),
        }
        Ok(())
    }

    fn on_fields(&mut self, view: KeyView, kind: KeyKind, cx: &mut AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        let Named::Fields(fields) = Named::of(view, kind)? else {
            let key = self.words.args().bytes(1);
            self.follow_ups.push(self.scope.view(key, Want::Head));
            return Ok(());
        };
        let part = if kind == KeyKind::Set {
            FieldPart::Exists
        } else {
            FieldPart::Value
        };
        let values = fields.iter().filter_map(|field| field.1.as_deref());
        cx.check_length(self.held_bytes() + values.map(<[u8]>::len).sum::<usize>())?;
        for index in 0..self.part.len() {
            let value = fields.get(index).and_then(|field| field.1.as_deref());
            self.reply.add(cx.reply.protocol, |writer| part.write(value, writer))?;
        }
        Ok(())
    }

    /// Keeps the worst failure: one with an unknown result outranks one that certainly did nothing.
    fn fail(&mut self, failure: Failure) {
        let is_worse = self
            .failure
            .as_ref()
            .is_none_or(|known| known.certainty == Certainty::NotApplied && failure.certainty == Certainty::Unknown);
        if is_worse {
            self.failure = Some(failure);
        }
    }
}
