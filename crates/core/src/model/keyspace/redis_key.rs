//! A reference model of one key on a single Redis 7 server, without clocks or registers. This crate's tests and the
//! simulator check nodes against it; no node uses it.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::time::Wall;
use crate::model::keyspace::{ExpireIf, ExpiryChange, KeyView, Steps, Update, UpdateReply, Want};
use crate::model::outcome::Cause;

#[derive(Clone, Debug)]
enum Content {
    String(Bytes),
    Hash(BTreeMap<Bytes, Bytes>),
    /// The values are empty.
    Set(BTreeMap<Bytes, Bytes>),
}

#[derive(Clone, Debug, Default)]
pub struct RedisKey {
    content: Option<Content>,
    expires_at: Option<Wall>,
}

impl RedisKey {
    /// Deletes the key if it has expired by now.
    pub(crate) fn pass_time(&mut self, wall: Wall) {
        if self.expires_at.is_some_and(|at| at <= wall) {
            *self = Self::default();
        }
    }

    fn string(&self) -> Result<Option<Bytes>, Cause> {
        match &self.content {
            None => Ok(None),
            Some(Content::String(bytes)) => Ok(Some(bytes.clone())),
            Some(_) => Err(Cause::WrongType),
        }
    }

    fn hash(&self) -> Result<BTreeMap<Bytes, Bytes>, Cause> {
        match &self.content {
            None => Ok(BTreeMap::new()),
            Some(Content::Hash(hash)) => Ok(hash.clone()),
            Some(_) => Err(Cause::WrongType),
        }
    }

    fn set(&self) -> Result<BTreeMap<Bytes, Bytes>, Cause> {
        match &self.content {
            None => Ok(BTreeMap::new()),
            Some(Content::Set(set)) => Ok(set.clone()),
            Some(_) => Err(Cause::WrongType),
        }
    }

    /// For each member 1 if it is new, else 0.
    fn add_members(&mut self, members: &[Bytes]) -> Result<Vec<u8>, Cause> {
        let mut set = self.set()?;
        let add = |member: &Bytes| u8::from(set.insert(member.clone(), Bytes::new()).is_none());
        let added = members.iter().map(add).collect();
        self.content = Some(Content::Set(set));
        Ok(added)
    }

    /// Keeps what is left of a hash or a set without these names, and returns how many it had.
    fn remove(
        &mut self,
        mut all: BTreeMap<Bytes, Bytes>,
        names: &[Bytes],
        content: fn(BTreeMap<Bytes, Bytes>) -> Content,
    ) -> usize {
        let removed = names.iter().filter(|name| all.remove(*name).is_some()).count();
        if all.is_empty() {
            *self = Self::default();
        } else {
            self.content = Some(content(all));
        }
        removed
    }

    fn expire(&mut self, change: ExpiryChange, wall: Wall) {
        match change {
            ExpiryChange::Keep => {}
            ExpiryChange::Clear => self.expires_at = None,
            ExpiryChange::At(at) => self.expires_at = Some(at),
        }
        self.pass_time(wall);
    }

    /// Applies an update and returns its reply.
    ///
    /// # Errors
    /// `WrongType`, `ValueTooLarge`, and `BadRequest` for an increment. Then nothing has changed.
    pub fn update(&mut self, update: &Update, wall: Wall, value_bytes_max: u32) -> Result<UpdateReply, Cause> {
        let limit = u64::from(value_bytes_max);
        let check_size = |bytes: usize| match bytes as u64 {
            actual if actual > limit => Err(Cause::ValueTooLarge { limit, actual }),
            _ => Ok(()),
        };
        let number = match update {
            Update::Set {
                value,
                expiry,
                return_old,
            } => {
                let old = if *return_old { self.string()? } else { None };
                check_size(value.len())?;
                self.content = Some(Content::String(value.clone()));
                self.expire(*expiry, wall);
                return Ok(if *return_old {
                    UpdateReply::Value(old)
                } else {
                    UpdateReply::Done
                });
            }
            Update::Append(data) => {
                let text = [self.string()?.unwrap_or_default(), data.clone()].concat();
                if self.content.is_none() || !data.is_empty() {
                    check_size(text.len())?;
                }
                let length = text.len();
                self.content = Some(Content::String(text.into()));
                length
            }
            Update::SetRange { offset, data } => {
                let mut text = self.string()?.unwrap_or_default().to_vec();
                if !data.is_empty() {
                    let offset = *offset as usize;
                    let end = offset + data.len();
                    check_size(end)?;
                    text.resize(end.max(text.len()), 0);
                    text[offset..end].copy_from_slice(data);
                    self.content = Some(Content::String(text.clone().into()));
                }
                text.len()
            }
            Update::GetDel => {
                let old = self.string()?;
                *self = Self::default();
                return Ok(UpdateReply::Value(old));
            }
            Update::GetEx(change) => {
                let old = self.string()?;
                if old.is_some() {
                    self.expire(*change, wall);
                }
                return Ok(UpdateReply::Value(old));
            }
            Update::Chain(Steps(steps)) => {
                let mut replies = Vec::new();
                for step in steps {
                    match self.update(step, wall, value_bytes_max) {
                        Ok(reply) => replies.push(reply),
                        Err(cause) if replies.is_empty() => return Err(cause),
                        Err(_) => break,
                    }
                }
                return Ok(UpdateReply::Chain(Steps(replies)));
            }
            Update::Program(_) => return Err(Cause::BadRequest("the model runs no programs".into())),
            Update::Del => usize::from(std::mem::take(self).content.is_some()),
            Update::Expire { at, condition } => {
                // No expiry counts as infinitely late.
                let current = self.expires_at.unwrap_or(Wall(u64::MAX));
                let holds = match condition {
                    ExpireIf::Always => true,
                    ExpireIf::None => self.expires_at.is_none(),
                    ExpireIf::Some => self.expires_at.is_some(),
                    ExpireIf::Later => *at > current,
                    ExpireIf::Earlier => *at < current,
                    ExpireIf::SomeEarlier => self.expires_at.is_some() && *at < current,
                };
                let expires = holds && self.content.is_some();
                if expires {
                    self.expire(ExpiryChange::At(*at), wall);
                }
                usize::from(expires)
            }
            Update::Persist => usize::from(self.expires_at.take().is_some()),
            Update::HashSet(pairs) => {
                pairs.iter().try_for_each(|(_, value)| check_size(value.len()))?;
                let mut hash = self.hash()?;
                let before = hash.len();
                hash.extend(pairs.iter().cloned());
                let added = hash.len() - before;
                self.content = Some(Content::Hash(hash));
                added
            }
            Update::HashSetEach(pairs) => {
                pairs.iter().try_for_each(|(_, value)| check_size(value.len()))?;
                let mut hash = self.hash()?;
                let set = |(field, value)| u8::from(hash.insert(field, value).is_none());
                let added = pairs.iter().cloned().map(set).collect();
                self.content = Some(Content::Hash(hash));
                return Ok(UpdateReply::Value(Some(added)));
            }
            Update::HashDel(fields) => self.remove(self.hash()?, fields, Content::Hash),
            Update::Incr { by, expires_at } => {
                let old = self.string()?;
                let total = add(old.as_ref(), *by, "value is not an integer or out of range")?;
                self.content = Some(Content::String(total.to_string().into()));
                if let (None, Some(at)) = (old, expires_at) {
                    self.expire(ExpiryChange::At(*at), wall);
                }
                return Ok(UpdateReply::Integer(total));
            }
            Update::HashIncr { field, by } => {
                let mut hash = self.hash()?;
                let total = add(hash.get(field), *by, "hash value is not an integer")?;
                hash.insert(field.clone(), total.to_string().into());
                self.content = Some(Content::Hash(hash));
                return Ok(UpdateReply::Integer(total));
            }
            Update::SetAdd(members) => self.add_members(members)?.into_iter().map(usize::from).sum(),
            Update::SetAddEach(members) => return Ok(UpdateReply::Value(Some(self.add_members(members)?.into()))),
            Update::SetRemove(members) => self.remove(self.set()?, members, Content::Set),
        };
        Ok(UpdateReply::Integer(number as i64))
    }

    /// What a client sees of it, in one part.
    #[must_use]
    pub fn view(&self, want: &Want) -> KeyView {
        let expires_at = self.expires_at;
        match &self.content {
            None => KeyView::Absent,
            Some(Content::String(value)) => KeyView::String {
                value: value.clone(),
                expires_at,
            },
            Some(content @ (Content::Hash(hash) | Content::Set(hash))) => {
                let fields = match want {
                    Want::Head => Vec::new(),
                    Want::Fields(wanted) => wanted
                        .iter()
                        .map(|field| (field.clone(), hash.get(field).cloned()))
                        .collect(),
                    Want::AllFields(_) => hash
                        .iter()
                        .map(|(field, value)| (field.clone(), Some(value.clone())))
                        .collect(),
                };
                let next = None;
                match content {
                    Content::Set(_) => KeyView::Set {
                        fields,
                        next,
                        expires_at,
                    },
                    _ => KeyView::Hash {
                        fields,
                        next,
                        expires_at,
                    },
                }
            }
        }
    }
}

fn add(old: Option<&Bytes>, by: i64, not_an_integer: &str) -> Result<i64, Cause> {
    let number = |text: &Bytes| {
        let number: i64 = str::from_utf8(text).ok()?.parse().ok()?;
        (number.to_string() == *text).then_some(number)
    };
    let old = old.map_or(Some(0), number);
    let total = old.ok_or(not_an_integer).map(|old| old.checked_add(by));
    let total = total.and_then(|total| total.ok_or("increment or decrement would overflow"));
    total.map_err(|text| Cause::BadRequest(text.into()))
}
