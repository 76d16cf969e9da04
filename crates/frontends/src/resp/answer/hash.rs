//! Replies about all fields of a hash, or all members of a set, in an available bucket. They are read in parts of a
//! bounded size.

use std::borrow::Cow;

use bytes::Bytes;
use torc_core::model::command::Command;
use torc_core::model::keyspace::{KeyKind, KeyView, Position, Want};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::encoding::Encoding;
use crate::resp::answer::field::{Field, weight};
use crate::resp::answer::hash_scan::HashScan;
use crate::resp::answer::items::Items;
use crate::resp::answer::random::RandomFields;
use crate::resp::answer::{Answer, Next, kind_of};
use crate::resp::host::scope::Scope;
use crate::resp::wire::refused::Refused;

/// Which parts of each field go into the reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HashPart {
    /// HGETALL.
    Both,
    /// HKEYS, SMEMBERS.
    Names,
    /// HVALS.
    Values,
}

/// What a command does with all fields of a hash.
#[derive(Debug)]
pub(crate) enum Fields {
    /// HGETALL, HKEYS, HVALS, SMEMBERS: the reply so far.
    Shown(HashPart, Items),
    /// HLEN, SCARD.
    Counted(i64),
    /// MEMORY USAGE, whose key may also be a string: the bytes so far.
    Measured(usize),
    /// OBJECT ENCODING, whose key may also be a string.
    Encoded(Encoding),
    /// HRANDFIELD, SRANDMEMBER.
    AtRandom(RandomFields),
    /// HSCAN, SSCAN.
    Scanned(HashScan),
}

/// The next part is requested only if this many parts of its size fit into the memory budget.
const PARTS_AHEAD: usize = 4;

/// A command about all fields of a hash, under way.
#[derive(Debug)]
pub(crate) struct AllFields {
    scope: Scope,
    key: Bytes,
    /// The type that the key must have; `None`: any.
    kind: Option<KeyKind>,
    fields: Fields,
    /// A reservation of several times what the current part may add to the reply. So if many clients want more than the
    /// budget, most are refused early and some get everything.
    part_bytes: usize,
}

impl AllFields {
    /// Returns the core's command for the first part, and the `Answer` (a state machine) that submits the others.
    pub(crate) fn start(scope: Scope, key: Bytes, kind: Option<KeyKind>, fields: Fields) -> (Command, Answer) {
        let position = match &fields {
            Fields::Scanned(scan) => scan.first_part(),
            Fields::Counted(_) if let Some(kind) = kind => Position::for_count(kind),
            Fields::Shown(..) | Fields::Counted(_) | Fields::Measured(_) | Fields::Encoded(_) | Fields::AtRandom(_) => {
                Position::default()
            }
        };
        let first = scope.view(key.clone(), Want::AllFields(position));
        let part_bytes = 0;
        let all = Self {
            scope,
            key,
            kind,
            fields,
            part_bytes,
        };
        (first, Answer::AllFields(Box::new(all)))
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// What was gathered for the reply, plus a reservation for the next parts.
    pub(crate) fn held_bytes(&self) -> usize {
        match &self.fields {
            Fields::Shown(_, items) => items.held_bytes() + self.part_bytes,
            Fields::Counted(_) | Fields::Measured(_) | Fields::Encoded(_) => 0,
            Fields::AtRandom(random) => random.held_bytes(),
            Fields::Scanned(scan) => scan.held_bytes(),
        }
    }

    /// Handles one part of the hash.
    pub(crate) fn on(
        mut self: Box<Self>,
        view: KeyView,
        cx: &mut AnswerContext<'_>,
    ) -> Result<Next, Cow<'static, str>> {
        if let Fields::Encoded(encoding) = &mut self.fields {
            encoding.take(&view);
        }
        let fits = self.kind.is_none() || self.kind == kind_of(&view);
        let (part, next) = match view {
            KeyView::String { value, .. } if fits => (vec![(Bytes::new(), Some(value))], None),
            KeyView::String { .. } => return Err(Refused::WRONG_TYPE.0),
            // After the first part, this means that the hash has expired meanwhile, so the fields read so far are
            // dropped.
            KeyView::Absent => {
                match &mut self.fields {
                    Fields::Shown(_, items) => *items = Items::default(),
                    Fields::Counted(count) => *count = 0,
                    Fields::Measured(bytes) => *bytes = 0,
                    Fields::Encoded(_) | Fields::AtRandom(_) | Fields::Scanned(_) => {}
                }
                (Vec::new(), None)
            }
            KeyView::Hash { fields, next, .. } | KeyView::Set { fields, next, .. } => (fields, next),
        };
        // A head outlives its last field, so only a field proves that the key exists with the other type.
        if !fits && !part.is_empty() {
            return Err(Refused::WRONG_TYPE.0);
        }
        self.take(part, cx)?;
        let next = match &mut self.fields {
            Fields::Scanned(scan) => scan.next_part(next),
            Fields::Encoded(encoding) if encoding.is_final() => None,
            Fields::Shown(..) | Fields::Counted(_) | Fields::Measured(_) | Fields::Encoded(_) | Fields::AtRandom(_) => {
                next
            }
        };
        if let Some(next) = next {
            self.part_bytes = PARTS_AHEAD * next.part_bytes_max();
            let command = self.scope.view(self.key.clone(), Want::AllFields(next));
            return Ok(Next::Ask(command, Answer::AllFields(self)));
        }
        match self.fields {
            Fields::Shown(_, items) if self.kind == Some(KeyKind::Set) => items.write_set(&mut cx.reply),
            Fields::Shown(part, items) => items.write(part == HashPart::Both, &mut cx.reply),
            Fields::Counted(count) => cx.reply.integer(count),
            Fields::Measured(0) => cx.reply.nil(),
            Fields::Measured(bytes) => cx.reply.integer(bytes as i64),
            Fields::Encoded(encoding) => cx.reply.bulk_or_nil(encoding.name.map(str::as_bytes)),
            Fields::AtRandom(random) => random.write(self.kind, cx)?,
            Fields::Scanned(scan) => scan.write(cx)?,
        }
        Ok(Next::Done)
    }

    fn take(&mut self, part: Vec<Field>, cx: &AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        match &mut self.fields {
            Fields::Shown(shown, items) => {
                for (name, value) in part {
                    items.add(cx.reply.protocol, |writer| {
                        if *shown != HashPart::Values {
                            writer.bulk(&name);
                        }
                        if *shown != HashPart::Names {
                            writer.bulk(value.as_deref().unwrap_or_default());
                        }
                    })?;
                }
            }
            Fields::Counted(count) => *count += part.len() as i64,
            // Each field is a record with the key in its name.
            Fields::Measured(bytes) => *bytes += part.iter().map(|field| self.key.len() + weight(field)).sum::<usize>(),
            Fields::Encoded(_) => {}
            Fields::AtRandom(random) => random.take(part)?,
            Fields::Scanned(scan) => scan.take(part),
        }
        Ok(())
    }
}
