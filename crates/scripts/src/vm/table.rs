//! A Lua table: an array for the keys 1 to n, and a hash table that keeps the other keys in order of arrival.
//!
//! The array is sized as in "The Implementation of Lua 5.0", section 4, because `#` of a table with holes depends on
//! it. Every probe counts as work, so keys that collide slow the script down but not the node.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::metering::heap::{self, Holder};
use crate::metering::meter::{self, Held};
use crate::vm::value::{Value, hash_of};
use crate::vm::{Result, Vm};

/// The index that ends a chain of colliding entries.
const NONE: u32 = u32::MAX;

/// A table. Its methods ignore metamethods and the flags `is_frozen` and `is_cycle_candidate`. Scripts change a table
/// only through `Vm::raw_set`, which respects the flags.
pub(crate) struct Table {
    pub id: u64,
    /// Scripts may not change the table.
    pub is_frozen: Cell<bool>,
    /// The table is already listed among the objects that are emptied when the script ends, to break reference cycles.
    pub is_cycle_candidate: Cell<bool>,
    parts: RefCell<Parts>,
}

#[derive(Default)]
struct Parts {
    array: Vec<Value>,
    /// A removed key stays, with nil, until the next resize: `next` must still find it.
    entries: Vec<Entry>,
    /// The first entry of each hash chain. Its length is also the capacity of `entries`.
    chains: Box<[u32]>,
    meta: Option<Rc<Table>>,
    held: Held,
}

#[derive(Clone)]
struct Entry {
    key: Value,
    value: Value,
    hash: u32,
    next: u32,
}

impl Table {
    pub(crate) fn new() -> Rc<Table> {
        Table::list(Vec::new())
    }

    pub(crate) fn list(array: Vec<Value>) -> Rc<Table> {
        Table::with_room(array, 0)
    }

    /// A table with this array, and room for `keys` other keys.
    pub(crate) fn with_room(array: Vec<Value>, keys: usize) -> Rc<Table> {
        let mut parts = Parts {
            array,
            ..Parts::default()
        };
        parts.make_room(keys);
        meter::work_on(bytes_of(parts.array.len(), keys));
        Rc::new(Table {
            id: heap::new_id(),
            is_frozen: Cell::new(false),
            is_cycle_candidate: Cell::new(false),
            parts: RefCell::new(parts),
        })
    }

    /// A table with one field.
    pub(crate) fn of(name: &str, value: impl Into<Value>) -> Rc<Table> {
        let table = Table::with_room(Vec::new(), 1);
        table.set(name, value);
        table
    }

    pub(crate) fn frozen(self: Rc<Table>) -> Rc<Table> {
        self.is_frozen.set(true);
        self
    }

    /// Replaces its contents and its metatable by those of `other`.
    pub(crate) fn copy_from(&self, other: &Table) {
        let mut parts = self.parts.borrow_mut();
        let other = other.parts.borrow();
        parts.array.clone_from(&other.array);
        parts.make_room(other.chains.len());
        parts.entries.extend_from_slice(&other.entries);
        parts.chains.copy_from_slice(&other.chains);
        parts.meta.clone_from(&other.meta);
    }

    pub(crate) fn meta(&self) -> Option<Rc<Table>> {
        self.parts.borrow().meta.clone()
    }

    pub(crate) fn set_meta(&self, meta: Option<Rc<Table>>) {
        self.parts.borrow_mut().meta = meta;
    }

    pub(crate) fn get(&self, key: &Value) -> Value {
        let parts = self.parts.borrow();
        match parts.in_array(key) {
            Some(index) => parts.array[index].clone(),
            None => parts.value(parts.find(hash(key), |other| other == key)),
        }
    }

    pub(crate) fn at(&self, position: impl Into<Value>) -> Value {
        self.get(&position.into())
    }

    pub(crate) fn field(&self, name: &str) -> Value {
        let parts = self.parts.borrow();
        let name = name.as_bytes();
        if parts.entries.is_empty() {
            return Value::Nil;
        }
        parts.value(parts.find(
            hash_of(name) as u32,
            |key| matches!(key, Value::Text(key) if **key == *name),
        ))
    }

    /// Sets a key, which must be neither nil nor NaN. This can't pause, so the table must be small or have room for the
    /// key.
    pub(crate) fn set(&self, key: impl Into<Value>, value: impl Into<Value>) {
        let set = self.parts.borrow_mut().set(None, key.into(), value.into());
        assert!(set.is_ok(), "only a script can be stopped");
    }

    /// Like [`Table::set`], for a table of any size: a resize can pause. After an error the script is over, and the
    /// table may only be dropped.
    pub(crate) fn set_in(&self, vm: &Vm, key: Value, value: Value) -> Result<()> {
        self.parts.borrow_mut().set(Some(vm), key, value)
    }

    /// Lua's `#`: a position that has a value while the next one has none.
    pub(crate) fn border(&self) -> usize {
        let is_set = |position: usize| {
            meter::work(1);
            !self.at(position).is_nil()
        };
        let mut set = 0;
        let mut unset = self.parts.borrow().array.len();
        if unset == 0 || is_set(unset) {
            set = unset;
            unset += 1;
            while is_set(unset) {
                if unset > 1 << 30 {
                    return (1..).take_while(|&position| is_set(position)).count();
                }
                set = unset;
                unset *= 2;
            }
        }
        while unset - set > 1 {
            let middle = set.midpoint(unset);
            *(if is_set(middle) { &mut set } else { &mut unset }) = middle;
        }
        set
    }

    pub(crate) fn pairs(&self) -> Pairs<'_> {
        Pairs {
            table: self,
            position: 0,
        }
    }

    /// The pairs after a key, for `next`; `None` if the table does not have the key.
    pub(crate) fn pairs_after(&self, key: &Value) -> Option<Pairs<'_>> {
        let parts = self.parts.borrow();
        let position = match parts.in_array(key) {
            Some(index) => index + 1,
            None if key.is_nil() => 0,
            None => parts.array.len() + parts.find(hash(key), |other| other == key)? + 1,
        };
        Some(Pairs { table: self, position })
    }
}

impl Holder for Table {
    fn empty(&self) {
        let Parts {
            array, entries, meta, ..
        } = self.parts.take();
        heap::free(array);
        heap::free(entries);
        heap::free(meta);
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        self.empty();
    }
}

/// Keys with their values. The table may change between two of them.
pub(crate) struct Pairs<'a> {
    table: &'a Table,
    position: usize,
}

impl Iterator for Pairs<'_> {
    type Item = (Value, Value);

    fn next(&mut self) -> Option<(Value, Value)> {
        let parts = self.table.parts.borrow();
        loop {
            meter::work(1);
            self.position += 1;
            match parts.array.get(self.position - 1) {
                Some(Value::Nil) => {}
                Some(value) => return Some((self.position.into(), value.clone())),
                None => match parts.entries.get(self.position - 1 - parts.array.len())? {
                    Entry { value: Value::Nil, .. } => {}
                    Entry { key, value, .. } => return Some((key.clone(), value.clone())),
                },
            }
        }
    }
}

impl Parts {
    fn in_array(&self, key: &Value) -> Option<usize> {
        Some(key.to_position()? - 1).filter(|&index| index < self.array.len())
    }

    fn find(&self, hash: u32, is_key: impl Fn(&Value) -> bool) -> Option<usize> {
        let mut index = self.chains[hash as usize & self.chains.len().checked_sub(1)?] as usize;
        loop {
            meter::work(1);
            let entry = self.entries.get(index)?;
            if entry.hash == hash && is_key(&entry.key) {
                return Some(index);
            }
            index = entry.next as usize;
        }
    }

    fn value(&self, entry: Option<usize>) -> Value {
        entry.map_or(Value::Nil, |index| self.entries[index].value.clone())
    }

    fn set(&mut self, vm: Option<&Vm>, key: Value, value: Value) -> Result<()> {
        if let Some(index) = self.in_array(&key) {
            self.array[index] = value;
            return Ok(());
        }
        let hash = hash(&key);
        if let Some(index) = self.find(hash, |other| *other == key) {
            self.entries[index].value = value;
        } else if !value.is_nil() {
            if self.entries.len() == self.chains.len() {
                self.resize_for(vm, &key)?;
            }
            self.add(key, hash, value);
        }
        Ok(())
    }

    /// Adds a key that the table lacks. There must be room for it.
    fn add(&mut self, key: Value, hash: u32, value: Value) {
        if let Some(index) = self.in_array(&key) {
            self.array[index] = value;
            return;
        }
        let chain = hash as usize & (self.chains.len() - 1);
        let next = std::mem::replace(&mut self.chains[chain], self.entries.len() as u32);
        self.entries.push(Entry { key, value, hash, next });
    }

    fn resize_for(&mut self, vm: Option<&Vm>, key: &Value) -> Result<()> {
        let tick = || vm.map_or(Ok(()), Vm::tick);
        let (size, keys) = self.sizes_with(key, tick)?;
        let growth = bytes_of(size, keys).saturating_sub(bytes_of(self.array.len(), self.chains.len()));
        vm.map_or(Ok(()), |vm| vm.reserve(growth))?;
        let mut cut = Vec::new().into_iter();
        if size != self.array.len() {
            cut = std::mem::replace(&mut self.array, Vec::with_capacity(size)).into_iter();
        }
        while self.array.len() < size {
            tick()?;
            self.array.push(cut.next().unwrap_or_default());
        }
        let entries = std::mem::take(&mut self.entries);
        self.make_room(keys);
        let cut = (size + 1..)
            .zip(cut)
            .map(|(position, value)| (position.into(), hash(&position.into()), value));
        for (key, hash, value) in cut.chain(entries.into_iter().map(|entry| (entry.key, entry.hash, entry.value))) {
            tick()?;
            if !value.is_nil() {
                self.add(key, hash, value);
            }
        }
        Ok(())
    }

    /// The size of the array, and the number of other keys to make room for, if this key is added.
    fn sizes_with(&self, key: &Value, tick: impl Fn() -> Result<()>) -> Result<(usize, usize)> {
        let mut by_power = [0; 27];
        let mut count = 0;
        let mut has_removed = false;
        let mut note = |position: Option<usize>| {
            count += 1;
            if let Some(position) = position.filter(|&position| position <= 1 << 26) {
                by_power[position.next_power_of_two().ilog2() as usize] += 1;
            }
        };
        note(key.to_position());
        for (position, value) in (1..).zip(&self.array) {
            tick()?;
            if !value.is_nil() {
                note(Some(position));
            }
        }
        for entry in &self.entries {
            tick()?;
            match entry.value {
                Value::Nil => has_removed = true,
                _ => note(entry.key.to_position()),
            }
        }
        let (size, inside) = array_size(by_power);
        let keys = count - inside;
        // A table whose keys come and go gets spare room, or each new key would cost a resize.
        Ok((size, keys + if has_removed { keys / 4 + size / 32 } else { 0 }))
    }

    /// Replaces the hash part by an empty one with room for `keys` keys.
    fn make_room(&mut self, keys: usize) {
        self.array.shrink_to_fit();
        self.entries = Vec::with_capacity(room_for(keys));
        self.chains = vec![NONE; room_for(keys)].into();
        self.held = Held::untouched(bytes_of(self.array.len(), keys));
    }
}

fn room_for(keys: usize) -> usize {
    if keys == 0 { 0 } else { keys.next_power_of_two() }
}

/// The memory of an `Rc<Table>` with an array of this size and so many other keys.
fn bytes_of(size: usize, keys: usize) -> usize {
    size_of::<(Table, [usize; 3])>()
        + size * size_of::<Value>()
        + room_for(keys) * (size_of::<Entry>() + size_of::<u32>())
}

/// The size for the array: the largest power of two n for which more than half of the keys 1 to n are in use. Returns
/// it with the number of those keys. `by_power[i]` counts the integer keys whose next power of two is 2^i.
fn array_size(by_power: [usize; 27]) -> (usize, usize) {
    let mut best = (0, 0);
    let mut inside = 0;
    for (power, count) in by_power.into_iter().enumerate() {
        inside += count;
        if inside * 2 > 1 << power {
            best = (1 << power, inside);
        }
    }
    best
}

fn hash(key: &Value) -> u32 {
    let bits = match key {
        Value::Text(text) => return text.hash() as u32,
        Value::Number(number) => (number + 0.0).to_bits(), // The sum turns -0 into 0.
        other => other.id().unwrap_or(0),
    };
    ((bits ^ bits >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32
}
