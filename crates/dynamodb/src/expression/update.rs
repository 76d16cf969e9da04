//! Compiled updates, and how they are applied. Everything that an update reads, even a position in a list, refers to
//! the old item.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize};

use crate::expression::messages;
use crate::expression::path::{Path, check_disjoint};
use crate::expression::projection::Projection;
use crate::limits::{ITEM_BYTES_MAX, NESTING_MAX, OPERATORS_MAX};
use crate::protocol::error::{Error, Result};
use crate::value::messages::nested_too_deeply;
use crate::value::{Item, Value};

/// A compiled update. No two of its targets overlap, so its cost is linear in its own size and the item's. The default
/// changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Update {
    actions: Vec<(Path, UpdateAction)>,
    /// The values that actions refer to by position. A value is stored once, however often it is used.
    constants: Vec<Value>,
    /// True for `AttributeUpdates`, which has its own error text for a value of the wrong type.
    is_legacy: bool,
}

/// What an update does to one target. The numbers are positions in the update's constants.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum UpdateAction {
    /// Sets the target to the result of a formula in postfix form.
    Set(Vec<FormulaTerm>),
    Remove,
    /// Adds to a number or a set, or to a list, which only `AttributeUpdates` allows.
    Add(usize),
    /// Deletes members from a set.
    Delete(usize),
}

/// One step of a formula in postfix form. A path or a constant pushes a value onto a stack; the operators replace the
/// top two.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum FormulaTerm {
    Path(Path),
    Constant(usize),
    IfNotExists,
    ListAppend,
    Plus,
    Minus,
}

/// An action whose value has been computed.
enum ResolvedAction<'a> {
    Set(Value),
    Remove,
    Add(&'a Value),
    Delete(&'a Value),
}

/// The bytes that an update may still copy. Everything it copies ends up in the new item, so an update that would make
/// the item too large fails before it has allocated much.
struct CopyBudget(usize);

impl CopyBudget {
    fn take(&mut self, bytes: usize) -> Result<()> {
        self.0 = self.0.checked_sub(bytes).ok_or_else(messages::update_too_large)?;
        Ok(())
    }

    /// Takes ownership of a value, and charges for it if that needs a copy. `shared` bytes of its size are not charged,
    /// since the result does not repeat them.
    fn copy(&mut self, value: Cow<'_, Value>, shared: usize) -> Result<Value> {
        if let Cow::Borrowed(value) = value {
            self.take(value.size().saturating_sub(shared))?;
        }
        Ok(value.into_owned())
    }
}

impl Update {
    /// Fails if targets overlap or conflict, or if there are too many operators.
    pub(crate) fn new(actions: Vec<(Path, UpdateAction)>, constants: Vec<Value>) -> Result<Self> {
        check_disjoint(actions.iter().map(|(path, _)| path))?;
        let terms = actions.iter().flat_map(|(_, action)| match action {
            UpdateAction::Set(terms) => terms.as_slice(),
            _ => &[],
        });
        let operators = terms.filter(|term| !matches!(term, FormulaTerm::Path(_) | FormulaTerm::Constant(_)));
        match operators.count() {
            ..=OPERATORS_MAX => Ok(Self {
                actions,
                constants,
                is_legacy: false,
            }),
            count => Err(messages::too_many_operators(count)),
        }
    }

    pub(super) fn legacy(self, is_legacy: bool) -> Self {
        Self { is_legacy, ..self }
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &Path> {
        self.actions.iter().map(|(path, _)| path)
    }

    /// The targets that are set to a constant, or to which one is added. Their types are known without the item.
    pub(crate) fn constants(&self) -> impl Iterator<Item = (&Path, &Value)> {
        self.actions.iter().filter_map(|(path, action)| {
            let position = match action {
                UpdateAction::Set(terms) => match terms[..] {
                    [FormulaTerm::Constant(position)] => position,
                    _ => return None,
                },
                UpdateAction::Add(position) => *position,
                UpdateAction::Remove | UpdateAction::Delete(_) => return None,
            };
            Some((path, self.constants.get(position)?))
        })
    }

    /// True if all actions are `REMOVE` or `DELETE`. Such an update does not create an item.
    pub(crate) fn only_removes(&self) -> bool {
        let removes =
            |(_, action): &(Path, UpdateAction)| matches!(action, UpdateAction::Remove | UpdateAction::Delete(_));
        !self.actions.is_empty() && self.actions.iter().all(removes)
    }

    /// What `UPDATED_OLD` returns of the old item, or `UPDATED_NEW` of the new one. As at AWS, that is whatever lies at
    /// the targets: after `REMOVE a[0]`, the element that has moved up.
    pub(crate) fn touched(&self, item: &Item) -> Item {
        Projection::new(self.targets().cloned().collect()).of(item)
    }

    /// Returns the new item. Its nesting is within the limit, but the caller must check its size, which may be up to
    /// twice the limit.
    pub(crate) fn apply(&self, old: &Item) -> Result<Item> {
        let mut budget = CopyBudget(ITEM_BYTES_MAX);
        let mut changes = Vec::with_capacity(self.actions.len());
        for (path, action) in &self.actions {
            let change = match action {
                UpdateAction::Set(terms) => ResolvedAction::Set(self.compute(terms, old, &mut budget)?),
                UpdateAction::Remove => ResolvedAction::Remove,
                UpdateAction::Add(position) => ResolvedAction::Add(self.constant(*position)?),
                UpdateAction::Delete(position) => ResolvedAction::Delete(self.constant(*position)?),
            };
            if let ResolvedAction::Add(value) = change {
                budget.take(value.size())?;
            }
            changes.push((path, change));
        }
        changes.sort_unstable_by_key(|(path, _)| *path);
        self.change_members(old.clone(), &mut changes, 0)
    }

    fn constant(&self, position: usize) -> Result<&Value> {
        self.constants.get(position).ok_or_else(messages::missing_operand)
    }

    fn compute(&self, terms: &[FormulaTerm], old: &Item, budget: &mut CopyBudget) -> Result<Value> {
        // A missing value is an error only once it is needed.
        let mut stack: Vec<Option<Cow<'_, Value>>> = Vec::new();
        for term in terms {
            let value = match term {
                FormulaTerm::Path(path) => path.get(old).map(Cow::Borrowed),
                FormulaTerm::Constant(position) => Some(Cow::Borrowed(self.constant(*position)?)),
                _ => match (term, stack.pop().flatten(), stack.pop().flatten()) {
                    (FormulaTerm::IfNotExists, right, left) => left.or(right),
                    (_, Some(right), Some(left)) => Some(Cow::Owned(combine(term, left, right, budget)?)),
                    _ => None,
                },
            };
            stack.push(value);
        }
        budget.copy(stack.pop().flatten().ok_or_else(messages::missing_operand)?, 0)
    }

    /// Applies changes to a map. They are sorted, and all lead into this map.
    fn change_members(&self, members: Item, changes: &mut [(&Path, ResolvedAction<'_>)], depth: usize) -> Result<Item> {
        let mut new = Vec::with_capacity(members.len() + 1);
        let mut rest = members.into_iter().peekable();
        for changes in changes.chunk_by_mut(|(one, _), (other, _)| one.key_at(depth) == other.key_at(depth)) {
            let name = changes[0].0.key_at(depth).ok_or_else(messages::invalid_target)?;
            new.extend(std::iter::from_fn(|| rest.next_if(|(own, _)| own.as_str() < name)));
            let (name, old) = (rest.next_if(|(own, _)| own == name))
                .map_or_else(|| (name.into(), None), |(name, old)| (name, Some(old)));
            new.extend(self.changed(old, changes, depth + 1)?.map(|value| (name, value)));
        }
        new.extend(rest);
        Ok(new.into())
    }

    /// Applies changes to a list. Values that are set beyond its end are appended, in the order of their indexes.
    fn change_list(
        &self,
        list: Vec<Value>,
        changes: &mut [(&Path, ResolvedAction<'_>)],
        depth: usize,
    ) -> Result<Vec<Value>> {
        let mut new = Vec::with_capacity(list.len() + 1);
        let mut rest = list.into_iter();
        let mut next = 0;
        for changes in changes.chunk_by_mut(|(one, _), (other, _)| one.index_at(depth) == other.index_at(depth)) {
            let index = changes[0].0.index_at(depth).ok_or_else(messages::invalid_target)?;
            new.extend(rest.by_ref().take(index - next));
            new.extend(self.changed(rest.next(), changes, depth + 1)?);
            next = index + 1;
        }
        new.extend(rest);
        Ok(new)
    }

    /// The new value at one position; `None` if it is removed. Either a single change targets this value, or all
    /// changes lead into it.
    fn changed(
        &self,
        old: Option<Value>,
        changes: &mut [(&Path, ResolvedAction<'_>)],
        depth: usize,
    ) -> Result<Option<Value>> {
        let (path, change) = &mut changes[0];
        if path.levels() > depth {
            return Ok(Some(match old {
                Some(Value::M(members)) => Value::M(self.change_members(members, changes, depth)?),
                Some(Value::L(list)) => Value::L(self.change_list(list, changes, depth)?),
                _ => return Err(messages::invalid_target()),
            }));
        }
        let new = match (std::mem::replace(change, ResolvedAction::Remove), old) {
            (ResolvedAction::Set(value), _) => Some(value),
            (ResolvedAction::Remove, _) | (ResolvedAction::Delete(_), None) => None,
            (ResolvedAction::Add(value), None) => Some(value.clone()),
            (ResolvedAction::Add(value), Some(old)) => Some(self.add(old, value)?),
            (ResolvedAction::Delete(value), Some(old)) => self.delete(old, value)?,
        };
        match new {
            Some(value) if depth - 1 + value.levels() > NESTING_MAX => Err(nested_too_deeply()),
            new => Ok(new),
        }
    }

    fn add(&self, old: Value, more: &Value) -> Result<Value> {
        Ok(match (old, more) {
            (Value::N(old), Value::N(more)) => Value::N(old.plus(*more)?),
            (Value::Ss(old), Value::Ss(more)) => Value::Ss(old.with(more)),
            (Value::Ns(old), Value::Ns(more)) => Value::Ns(old.with(more)),
            (Value::Bs(old), Value::Bs(more)) => Value::Bs(old.with(more)),
            (Value::L(old), Value::L(more)) => Value::L(old.into_iter().chain(more.iter().cloned()).collect()),
            _ => return Err(self.wrong_type()),
        })
    }

    /// Deletes members from a set; `None` if that empties it, which removes the attribute.
    fn delete(&self, old: Value, unwanted: &Value) -> Result<Option<Value>> {
        match (old, unwanted) {
            (Value::Ss(old), Value::Ss(unwanted)) => Ok(old.without(unwanted).map(Value::Ss)),
            (Value::Ns(old), Value::Ns(unwanted)) => Ok(old.without(unwanted).map(Value::Ns)),
            (Value::Bs(old), Value::Bs(unwanted)) => Ok(old.without(unwanted).map(Value::Bs)),
            _ => Err(self.wrong_type()),
        }
    }

    fn wrong_type(&self) -> Error {
        if self.is_legacy {
            messages::legacy_type_mismatch()
        } else {
            messages::operand_of_wrong_type()
        }
    }
}

fn combine(
    operator: &FormulaTerm,
    left: Cow<'_, Value>,
    right: Cow<'_, Value>,
    budget: &mut CopyBudget,
) -> Result<Value> {
    match (operator, &*left, &*right) {
        (FormulaTerm::Plus, Value::N(left), Value::N(right)) => left.plus(*right).map(Value::N),
        (FormulaTerm::Minus, Value::N(left), Value::N(right)) => left.plus(right.negated()).map(Value::N),
        (FormulaTerm::ListAppend, Value::L(_), Value::L(_)) => {
            let empty = Value::L(Vec::new()).size();
            let mut both = budget.copy(left, empty)?;
            if let (Value::L(left), Value::L(right)) = (&mut both, budget.copy(right, empty)?) {
                left.extend(right);
            }
            Ok(both)
        }
        _ => Err(messages::operand_of_wrong_type()),
    }
}

impl<'a> Deserialize<'a> for Update {
    fn deserialize<From: Deserializer<'a>>(from: From) -> std::result::Result<Self, From::Error> {
        let (actions, constants, is_legacy) = Deserialize::deserialize(from)?;
        let update = Self::new(actions, constants).map_err(|error| serde::de::Error::custom(error.message))?;
        Ok(update.legacy(is_legacy))
    }
}
