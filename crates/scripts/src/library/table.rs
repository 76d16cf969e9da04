//! The library `table` (Lua 5.1 Reference Manual, section 5.5).

use crate::library::buffer::Buffer;
use crate::library::native::{Functions, none, one};
use crate::metering::meter::Held;
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::syntax_tree::Comparison;
use crate::vm::value::Value;

pub(crate) const FUNCTIONS: Functions = &[
    ("concat", concat),
    ("foreach", |call| for_each(call, call.table(1)?.pairs())),
    ("foreachi", for_each_item),
    ("getn", |call| one(call.table(1)?.border())),
    ("insert", insert),
    ("maxn", highest_key),
    ("remove", remove),
    ("setn", |call| Err(call.error("'setn' is obsolete"))),
    ("sort", sort),
];

fn concat(call: &Call) -> Results {
    let separator = call.optional(2, Call::text)?;
    let table = call.table(1)?;
    let first = call.integer_or(3, 1)?;
    let last = call.integer_or(4, table.border() as i64)?;
    let mut out = Buffer::new(call.vm);
    for position in first..=last {
        let item = table.at(position);
        let invalid = || {
            call.error(format!(
                "invalid value ({}) at index {position} in table for 'concat'",
                item.kind()
            ))
        };
        out.push(&*item.to_text().ok_or_else(invalid)?)?;
        let gap = if position < last { separator.as_deref() } else { None };
        out.push(gap.unwrap_or_default())?;
    }
    one(out)
}

fn for_each(call: &Call, pairs: impl Iterator<Item = (Value, Value)>) -> Results {
    let visit = call.function(2)?;
    for (key, value) in pairs {
        match call.vm.apply(&visit, &[&key, &value])? {
            Value::Nil => {}
            result => return one(result),
        }
    }
    none()
}

fn for_each_item(call: &Call) -> Results {
    let table = call.table(1)?;
    for_each(
        call,
        (1..=table.border()).map(|position| (position.into(), table.at(position))),
    )
}

fn highest_key(call: &Call) -> Results {
    let mut highest = 0.0;
    for (key, _) in call.table(1)?.pairs() {
        call.vm.tick()?;
        if let Value::Number(key) = key {
            highest = key.max(highest);
        }
    }
    one(highest)
}

fn insert(call: &Call) -> Results {
    let table = call.table(1)?;
    let end = table.border() as i64 + 1;
    let index = match call.count() {
        2 => end,
        3 => call.integer(2)?,
        _ => return Err(call.error("wrong number of arguments to 'insert'")),
    };
    for position in (index..end).rev() {
        call.vm.raw_set(table, (position + 1).into(), table.at(position))?;
    }
    call.vm.raw_set(table, index.into(), call.value(call.count()).clone())?;
    none()
}

fn remove(call: &Call) -> Results {
    let table = call.table(1)?;
    let last = table.border() as i64;
    let index = call.integer_or(2, last)?;
    if !(1..=last).contains(&index) {
        return none();
    }
    let removed = table.at(index);
    for position in index..=last {
        call.vm.raw_set(table, position.into(), table.at(position + 1))?;
    }
    one(removed)
}

/// Sorts a copy, so the order function may do anything to the table.
fn sort(call: &Call) -> Results {
    let vm = call.vm;
    let table = call.table(1)?;
    let order = call.optional(2, Call::function)?;
    let count = table.border();
    let _held = Held::list::<Value>(count + count / 2);
    let mut items = (1..=count)
        .map(|position| vm.tick().map(|()| table.at(position)))
        .collect::<Result<Vec<_>>>()?;
    merge_sort(&mut items, &|a, b| match &order {
        Some(order) => Ok(vm.apply(order, &[a, b])?.is_true()),
        None => vm.tick().and_then(|()| vm.compare(Comparison::Less, a, b)),
    })?;
    for (index, item) in items.into_iter().enumerate() {
        vm.raw_set(table, (index + 1).into(), item)?;
    }
    none()
}

/// A sort whose comparison may fail. Rust's own sorts don't allow that, and may panic if the order contradicts itself.
fn merge_sort(items: &mut [Value], is_less: &impl Fn(&Value, &Value) -> Result<bool>) -> Result<()> {
    let mut free = 0;
    let mut right = items.len() / 2;
    if right == 0 {
        return Ok(());
    }
    merge_sort(&mut items[..right], is_less)?;
    merge_sort(&mut items[right..], is_less)?;
    for left in items[..right].iter_mut().map(std::mem::take).collect::<Vec<_>>() {
        while right < items.len() && is_less(&items[right], &left)? {
            items.swap(free, right);
            free += 1;
            right += 1;
        }
        items[free] = left;
        free += 1;
    }
    Ok(())
}
