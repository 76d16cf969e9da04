//! The syntax trees of recent scripts. The key is the text, so two texts with one SHA-1 can't be confused.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

use crate::limits::CACHE_BYTES_MAX;
use crate::metering::meter;
use crate::syntax;
use crate::vm::syntax_tree::Chunk;
use crate::vm::value::Text;
use crate::vm::{Result, Vm};

/// The text's length, the chunk's name, and the text. The length comes first because it is quick to compare.
type Key = (usize, &'static str, Bytes);

#[derive(Default)]
pub(crate) struct Cache(RefCell<Halves>);

/// Two generations of trees. When the young half is full, it replaces the old one. A tree that is used becomes young.
#[derive(Default)]
struct Halves {
    young: BTreeMap<Key, Cached>,
    old: BTreeMap<Key, Cached>,
    young_bytes: usize,
}

struct Cached {
    chunk: Rc<Chunk>,
    /// The memory of the tree and of its key.
    bytes: usize,
}

impl Cache {
    pub(crate) fn compile(&self, vm: &Vm, source: &'static str, text: &Bytes) -> Result<Rc<Chunk>> {
        meter::work_on(text.len() / 8);
        let key = (text.len(), source, text.clone());
        if let Some(Cached { chunk, .. }) = self.0.borrow().young.get(&key) {
            return Ok(chunk.clone());
        }
        let old = self.0.borrow_mut().old.remove(&key);
        let room = meter::room();
        let Cached { chunk, bytes } = match old {
            Some(old) => old,
            None => Cached {
                chunk: syntax::compile(vm, &Text::new(source), text)?,
                bytes: room.abs_diff(meter::room()) + text.len() + size_of::<Key>(),
            },
        };
        if bytes <= CACHE_BYTES_MAX / 2 {
            // A copy, since the text may be a slice of a large request, which it would keep in memory. What the cache
            // frees is not credited to the script's memory budget.
            let key = (text.len(), source, Bytes::copy_from_slice(text));
            meter::measure(&mut 0, || self.0.borrow_mut().add(key, chunk.clone(), bytes));
        }
        Ok(chunk)
    }
}

impl Halves {
    fn add(&mut self, key: Key, chunk: Rc<Chunk>, bytes: usize) {
        if self.young_bytes + bytes > CACHE_BYTES_MAX / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += bytes;
        self.young.insert(key, Cached { chunk, bytes });
    }
}
