//! Value files: where the long values of records lie. The tables hold only a [`mod@pointer`] to each. A pointer has
//! the value's *number*, which rises with each value and is never reused. A file holds a range of numbers, and can be
//! rewritten without its dead values. So space comes back, and damage is mended, without a change of any table.

pub(crate) mod choice;
pub(crate) mod file;
pub(crate) mod file_name;
pub(crate) mod folder;
pub(crate) mod frame;
mod index;
pub(crate) mod pointer;
pub(crate) mod reader;
mod saving;
pub(crate) mod set;
pub(crate) mod writer;
