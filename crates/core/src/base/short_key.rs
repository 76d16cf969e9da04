//! Keys as logs show them. A key is often a secret or personal, as in `session:TOKEN`, and a log has more readers than
//! the bucket. Only a line from which an operator must recover a record has its whole key.

use std::fmt;

/// Enough for the usual prefix, which tells what kind of key it is.
const SHOWN_BYTES_MAX: usize = 8;

/// Displays the beginning of a key, never more than half of it, and its length.
#[derive(Clone, Copy)]
pub struct ShortKey<'a>(pub &'a [u8]);

impl fmt::Display for ShortKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.0.len();
        let shown = &self.0[..SHOWN_BYTES_MAX.min(bytes / 2)];
        write!(f, "{}…({bytes} bytes)", shown.escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_long_key_nor_a_short_one_shows_whole() {
        let shown =
            ["session:0123456789abcdef", "code:4711", "k", "a\nbc"].map(|key| ShortKey(key.as_bytes()).to_string());
        assert_eq!(
            shown,
            ["session:…(24 bytes)", "code…(9 bytes)", "…(1 bytes)", "a\\n…(4 bytes)"]
        );
    }
}
