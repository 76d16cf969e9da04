//! HRANDFIELD and SRANDMEMBER: chooses random fields of a hash, or members of a set.

use std::borrow::Cow;

use torc_core::model::keyspace::KeyKind;

use crate::resp::answer::context::AnswerContext;
use crate::resp::answer::field::{Field, weight};
use crate::resp::answer::items::fits;
use crate::resp::wire::writer::Protocol;

/// Most fields of one answer: all of them are chosen and written at once.
pub(crate) const RANDOM_FIELDS_MAX: usize = 1 << 16;

#[derive(Debug)]
pub(crate) struct RandomFields {
    /// The count argument. `None` asks for one field, as a string. A negative count allows repeats.
    count: Option<i64>,
    /// WITHVALUES.
    with_values: bool,
    fields: Vec<Field>,
    bytes: usize,
}

impl RandomFields {
    pub(crate) fn new(count: Option<i64>, with_values: bool) -> Self {
        Self {
            count,
            with_values,
            fields: Vec::new(),
            bytes: 0,
        }
    }

    /// Adds fields to choose from.
    ///
    /// # Errors
    /// TOOLARGE.
    pub(crate) fn take(&mut self, part: Vec<Field>) -> Result<(), Cow<'static, str>> {
        self.bytes += part.iter().map(weight).sum::<usize>();
        self.fields.extend(part);
        fits(self.bytes)
    }

    /// The memory of the fields read so far.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes
    }

    /// Chooses the fields and writes them.
    ///
    /// # Errors
    /// TOOLARGE, BUSY.
    pub(crate) fn write(self, kind: Option<KeyKind>, cx: &mut AnswerContext<'_>) -> Result<(), Cow<'static, str>> {
        let Self { fields, count, .. } = &self;
        let Some(count) = *count else {
            let index = below(cx, fields.len());
            let name = fields.get(index).map(|field| &field.0[..]);
            cx.reply.bulk_or_nil(name);
            return Ok(());
        };
        if fields.is_empty() {
            cx.reply.array(0);
            return Ok(());
        }
        if count.min(fields.len() as i64) > RANDOM_FIELDS_MAX as i64 {
            let text = if kind == Some(KeyKind::Set) {
                format!("TOOLARGE SRANDMEMBER gives {RANDOM_FIELDS_MAX} members at most; use SSCAN or SMEMBERS")
            } else {
                format!("TOOLARGE HRANDFIELD gives {RANDOM_FIELDS_MAX} fields at most; use HSCAN or HGETALL")
            };
            return Err(text.into());
        }
        let chosen: Vec<usize> = if count < 0 {
            let count = count.unsigned_abs() as usize;
            (0..count).map(|_| below(cx, fields.len())).collect()
        } else {
            // The first `count` of a shuffle.
            let mut order: Vec<usize> = (0..fields.len()).collect();
            let count = (count as usize).min(order.len());
            for index in 0..count {
                let other = index + below(cx, order.len() - index);
                order.swap(index, other);
            }
            order.truncate(count);
            order
        };
        let shown_bytes = |&index: &usize| match &fields[index] {
            (name, Some(value)) if self.with_values => name.len() + value.len(),
            (name, _) => name.len(),
        };
        cx.check_length(chosen.iter().map(shown_bytes).sum())?;
        let in_pairs = self.with_values && cx.reply.protocol == Protocol::Resp3;
        let flat = if self.with_values && !in_pairs { 2 } else { 1 };
        cx.reply.array(chosen.len() * flat);
        for index in chosen {
            let (name, value) = &fields[index];
            if in_pairs {
                cx.reply.array(2);
            }
            cx.reply.bulk(name);
            if self.with_values {
                cx.reply.bulk(value.as_deref().unwrap_or_default());
            }
        }
        Ok(())
    }
}

/// A number below `bound`, each about as likely.
fn below(cx: &mut AnswerContext<'_>, bound: usize) -> usize {
    ((u128::from(cx.host.random()) * bound as u128) >> 64) as usize
}
