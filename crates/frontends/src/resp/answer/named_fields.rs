//! Replies about the fields of a hash, or the members of a set, that a command names.

use std::borrow::Cow;

use bytes::Bytes;
use torc_core::model::command::Command;
use torc_core::model::keyspace::{KeyKind, KeyView, Want};

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::field::Field;
use crate::resp::answer::{Answer, Next, kind_of};
use crate::resp::host::scope::Scope;
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

/// What a view says about the fields that a command names.
pub(super) enum Named {
    /// One for each name, or none at all if the key is absent.
    Fields(Vec<Field>),
    /// The key's head is that of the other kind of collection, but a head outlives its last field. A view with
    /// `Want::Head` tells whether the key exists.
    Unsure,
}

impl Named {
    /// Interprets a view for a command on a key of this kind. A view with `Want::Head` is never `Unsure`.
    ///
    /// # Errors
    /// WRONGTYPE.
    pub(super) fn of(view: KeyView, kind: KeyKind) -> Result<Self, Cow<'static, str>> {
        let is_own_kind = kind_of(&view) == Some(kind);
        let fields = match view {
            KeyView::Absent => return Ok(Self::Fields(Vec::new())),
            KeyView::String { .. } => return Err(Refused::WRONG_TYPE.0),
            KeyView::Hash { fields, .. } | KeyView::Set { fields, .. } => fields,
        };
        if is_own_kind {
            Ok(Self::Fields(fields))
        } else if fields.is_empty() || fields.iter().any(|(_, value)| value.is_some()) {
            Err(Refused::WRONG_TYPE.0)
        } else {
            Ok(Self::Unsure)
        }
    }
}

/// What is answered about a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FieldPart {
    /// Its value, or nil.
    Value,
    /// 0 or 1.
    Exists,
    /// The length of its value.
    Length,
}

impl FieldPart {
    pub(super) fn write(self, value: Option<&[u8]>, reply: &mut Writer<'_>) {
        match self {
            Self::Value => reply.bulk_or_nil(value),
            Self::Exists => reply.integer(i64::from(value.is_some())),
            Self::Length => reply.integer(value.map_or(0, |value| value.len() as i64)),
        }
    }
}

/// A command about one field or member, under way.
#[derive(Debug)]
pub(crate) struct OneField {
    scope: Scope,
    key: Bytes,
    kind: KeyKind,
    part: FieldPart,
}

impl OneField {
    /// Returns the core's command, and the `Answer` for its outcome.
    pub(crate) fn start(scope: Scope, key: Bytes, kind: KeyKind, field: Bytes, part: FieldPart) -> (Command, Answer) {
        let command = scope.view(key.clone(), Want::Fields(vec![field]));
        (command, Answer::OneField(Box::new(Self { scope, key, kind, part })))
    }

    pub(super) fn on(self: Box<Self>, view: KeyView, cx: &mut AnswerContext<'_>) -> Result<Next, Cow<'static, str>> {
        let Named::Fields(fields) = Named::of(view, self.kind)? else {
            let command = self.scope.view(self.key.clone(), Want::Head);
            return Ok(Next::Ask(command, Answer::OneField(self)));
        };
        let value = fields.first().and_then(|field| field.1.as_deref());
        self.part.write(value, &mut cx.reply);
        Ok(Next::Done)
    }
}
