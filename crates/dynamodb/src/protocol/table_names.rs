//! Which names a table or an index may have.

use crate::limits::TABLE_NAME_BYTES_MAX;

/// True if a table or an index can have this name.
pub fn is_table_name(text: &str) -> bool {
    (3..=TABLE_NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_table_name_byte)
}

pub(crate) fn is_table_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-')
}
