//! Lua's values.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use crate::limits::ERROR_BYTES_MAX;
use crate::metering::heap::{self, Holder};
use crate::metering::meter::{self, Held};
use crate::number;
use crate::vm::call::Native;
use crate::vm::syntax_tree::Chunk;
use crate::vm::table::Table;
use crate::vm::thread::Thread;

#[derive(Clone, Default)]
#[repr(u64)] // Values then move as two whole words.
pub(crate) enum Value {
    #[default]
    Nil,
    Bool(bool),
    Number(f64),
    Text(Text),
    Table(Rc<Table>),
    Function(Rc<Function>),
    Thread(Rc<Thread>),
    /// `cjson.null`, the only userdata.
    Null,
}

impl Value {
    pub(crate) fn is_nil(&self) -> bool {
        matches!(self, Value::Nil)
    }

    pub(crate) fn is_true(&self) -> bool {
        !matches!(self, Value::Nil | Value::Bool(false))
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Value::Nil => "nil",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::Text(_) => "string",
            Value::Table(_) => "table",
            Value::Function(_) => "function",
            Value::Thread(_) => "thread",
            Value::Null => "userdata",
        }
    }

    /// Only values that can refer to others have an id.
    pub(crate) fn id(&self) -> Option<u64> {
        match self {
            Value::Table(table) => Some(table.id),
            Value::Function(function) => Some(function.id),
            Value::Thread(thread) => Some(thread.id),
            _ => None,
        }
    }

    /// A number, or a string that spells one.
    pub(crate) fn to_number(&self) -> Option<f64> {
        match self {
            Value::Number(number) => Some(*number),
            Value::Text(text) => number::parse(text),
            _ => None,
        }
    }

    /// A string, or a number as Lua prints it.
    pub(crate) fn to_text(&self) -> Option<Text> {
        match self {
            Value::Text(text) => Some(text.clone()),
            Value::Number(number) => Some(Text::new(number::general(*number, 14))),
            _ => None,
        }
    }

    /// The value as a position in an array, if it is a whole number of at least 1.
    pub(crate) fn to_position(&self) -> Option<usize> {
        match *self {
            Value::Number(number) if number >= 1.0 && number as usize as f64 == number => Some(number as usize),
            _ => None,
        }
    }
}

/// Lua's `rawequal`.
impl PartialEq for Value {
    fn eq(&self, other: &Value) -> bool {
        match (self, other) {
            (Value::Nil, Value::Nil) | (Value::Null, Value::Null) => true,
            (Value::Bool(a), Value::Bool(b)) => a == b,
            (Value::Number(a), Value::Number(b)) => a == b,
            (Value::Text(a), Value::Text(b)) => a == b,
            _ => self.id().is_some() && self.id() == other.id(),
        }
    }
}

macro_rules! conversions {
    ($($name:ident: $from:ty => $value:expr,)*) => {$(
        impl From<$from> for Value {
            fn from($name: $from) -> Value {
                $value
            }
        }
    )*};
}

conversions! {
    flag: bool => Value::Bool(flag),
    number: f64 => Value::Number(number),
    number: i32 => Value::Number(number.into()),
    number: i64 => Value::Number(number as f64),
    number: usize => Value::Number(number as f64),
    text: Text => Value::Text(text),
    text: &str => Value::Text(Text::new(text)),
    text: String => Value::Text(Text::new(text)),
    text: &[u8] => Value::Text(Text::new(text)),
    text: Vec<u8> => Value::Text(Text::new(text)),
    table: Rc<Table> => Value::Table(table),
}

/// A string: any bytes.
#[derive(Clone)]
pub(crate) struct Text(Rc<TextData>);

struct TextData {
    bytes: Box<[u8]>,
    /// The cached hash; 0 until a table first needs it.
    hash: Cell<u64>,
    _held: Held,
}

impl Text {
    pub(crate) fn new(bytes: impl Into<Vec<u8>>) -> Text {
        let bytes = bytes.into().into_boxed_slice();
        Text(Rc::new(TextData {
            _held: Held::shared::<TextData>(bytes.len()),
            hash: Cell::new(0),
            bytes,
        }))
    }

    pub(crate) fn hash(&self) -> u64 {
        if self.0.hash.get() == 0 {
            self.0.hash.set(hash_of(self));
        }
        self.0.hash.get()
    }
}

pub(crate) fn hash_of(bytes: &[u8]) -> u64 {
    meter::work_on(bytes.len());
    twox_hash::XxHash3_64::oneshot(bytes).max(1)
}

impl Deref for Text {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Text) -> bool {
        if Rc::ptr_eq(&self.0, &other.0) || self.len() != other.len() {
            return self.len() == other.len();
        }
        meter::work_on(self.len());
        **self == **other
    }
}

/// For error messages.
impl fmt::Display for Text {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self[..self.len().min(ERROR_BYTES_MAX)];
        meter::work(shown.len());
        out.write_str(&String::from_utf8_lossy(shown))
    }
}

pub(crate) struct Function {
    id: u64,
    pub code: Code,
    pub upvalues: Vec<Rc<Upvalue>>,
    _held: Held,
}

pub(crate) enum Code {
    /// A Lua function: its chunk, and the index of its body there.
    Lua(Rc<Chunk>, usize),
    /// A Rust function, and the value that each call of it gets as `Call::bound`.
    Native(Native, Value),
}

impl Function {
    pub(crate) fn value(code: Code, upvalues: Vec<Rc<Upvalue>>) -> Value {
        let _held = Held::shared::<Function>(size_of_val(&upvalues[..]));
        Value::Function(Rc::new(Function {
            id: heap::new_id(),
            code,
            upvalues,
            _held,
        }))
    }

    pub(crate) fn native(native: Native, bound: Value) -> Value {
        Function::value(Code::Native(native, bound), Vec::new())
    }
}

/// A local variable that an inner function uses.
pub(crate) struct Upvalue {
    pub value: RefCell<Value>,
    _held: Held,
}

impl Upvalue {
    pub(crate) fn new(value: Value) -> Rc<Upvalue> {
        Rc::new(Upvalue {
            value: RefCell::new(value),
            _held: Held::shared::<Upvalue>(0),
        })
    }
}

impl Holder for Upvalue {
    fn empty(&self) {
        heap::free([self.value.take()]);
    }
}

impl Drop for Upvalue {
    fn drop(&mut self) {
        self.empty();
    }
}
