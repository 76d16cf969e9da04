//! Tells a login from an item in the first `set` of an anonymous memcached client.
//!
//! A key must not be stored where everybody can read it, even if it is mistyped. But a digest looks just like a *drawn*
//! key (the 64 hex digits that Torc makes), and clients store digests. So only `USER WORD` is judged by its looks. Any
//! other value is a login only if a real key is found in it.

use std::ops::RangeInclusive;

use torc_core::access::Rights;

use crate::resp::host::Host;

/// The lengths that a password from `--key-file` or `password_file` may have.
const PASSWORD_BYTES: RangeInclusive<usize> = 16..=1_024;
const NAME_BYTES_MAX: usize = 64;
const KEY_DIGITS: usize = 64;
/// Room for a separator, quotes and a line break. A key amid more text is part of a document.
const STRAY_BYTES_MAX: usize = 8;
/// A user's name makes a login likelier, so there is also room for a comment, or for spaces between the key's digits.
const STRAY_BYTES_AFTER_USER_MAX: usize = 32;
const HEX_DIGITS: [u8; 16] = *b"0123456789abcdef";

/// Splits `USER KEY`. A value without a space is a key alone.
pub(super) fn user_and_key(value: &[u8]) -> (Option<&[u8]>, &[u8]) {
    memchr::memchr(b' ', value).map_or((None, value), |at| (Some(&value[..at]), &value[at + 1..]))
}

/// True if the value is a login, which the caller then tries and audits. An item that was compared with the real keys
/// is audited here, once, so that guesses show.
pub(super) fn is_login(value: &[u8], host: &mut dyn Host) -> bool {
    // A key that the client has read from a file may end with a newline.
    let value = value.trim_ascii();
    looks_like_login(value, host) || has_real_key(value, host)
}

/// True for a user's name and one word that may be a key of that user, be it right, mistyped or revoked.
fn looks_like_login(value: &[u8], host: &dyn Host) -> bool {
    let (Some(name), word) = user_and_key(value) else {
        return false;
    };
    let word = word.trim_ascii();
    if !may_be_password(word) || word.contains(&b' ') {
        return false;
    }
    let mut users = host.users().into_iter();
    let user = users.find(|user| user.name.as_bytes() == name && user.rights != Rights::Anonymous);
    user.is_some_and(|user| resembles_drawn_key(word) || !host.has_only_drawn_keys(&user.name))
}

fn has_real_key(value: &[u8], host: &mut dyn Host) -> bool {
    let digits = trailing_digits(value);
    if let Some(digits) = &digits
        && is_near_key(digits, |key| host.is_key(key))
    {
        return true;
    }
    let after_user = digits_after_user(value, host);
    if after_user.as_deref().is_some_and(|key| host.is_key(key)) {
        return true;
    }
    let Some(guess) = verbatim_guess(value).or(digits.as_deref()).or(after_user.as_deref()) else {
        return false;
    };
    // Only this call audits. It also changes the client's identity, whether it succeeds or not.
    let is_known = host.authenticate(None, guess);
    host.forget_identity();
    is_known
}

/// The `KEY` of `USER KEY`, whoever `USER` is, if it has the form of a drawn key or of a password.
fn verbatim_guess(value: &[u8]) -> Option<&[u8]> {
    let (user, key) = user_and_key(value);
    let key = key.trim_ascii();
    let may_be_drawn = key.len() == KEY_DIGITS && key.iter().all(u8::is_ascii_hexdigit);
    (may_be_drawn || may_be_password(key) && user.is_some_and(has_only_name_bytes)).then_some(key)
}

/// The hex digits at the end of a value that is little more than a name and a drawn key, in lower case. There are at
/// least `KEY_DIGITS - 1`, and the first may belong to the name.
fn trailing_digits(value: &[u8]) -> Option<Vec<u8>> {
    let (name, rest) = value.split_at(value.len().saturating_sub(KEY_DIGITS + STRAY_BYTES_MAX));
    if name.len() > NAME_BYTES_MAX || !has_only_name_bytes(name) {
        return None;
    }
    let mut digits = rest.to_ascii_lowercase();
    digits.retain(u8::is_ascii_hexdigit);
    (digits.len() >= KEY_DIGITS - 1).then_some(digits)
}

/// The first `KEY_DIGITS` hex digits after a user's name, if little other text follows that name.
fn digits_after_user(value: &[u8], host: &dyn Host) -> Option<Vec<u8>> {
    let name_bytes = value.iter().take_while(|byte| is_name_byte(byte)).count();
    let (name, rest) = value.split_at(name_bytes);
    if rest.len() > KEY_DIGITS + STRAY_BYTES_AFTER_USER_MAX {
        return None;
    }
    let digits = Vec::from_iter(rest.iter().copied().filter(u8::is_ascii_hexdigit).take(KEY_DIGITS));
    let is_user = || host.users().iter().any(|user| user.name.as_bytes() == name);
    (digits.len() == KEY_DIGITS && is_user()).then_some(digits)
}

/// True if the digits contain a key, or end with a key that has one typo. A node knows only the hashes of keys, so this
/// tries each correction: fewer than 2,200, at most once for a connection.
fn is_near_key(digits: &[u8], is_key: impl Fn(&[u8]) -> bool) -> bool {
    let last = |count: usize| digits.rchunks_exact(count).next();
    let with_any_digit = |before: &[u8], after: &[u8]| {
        let mut key = [before, b"0", after].concat();
        HEX_DIGITS.into_iter().any(|digit| {
            key[before.len()] = digit;
            is_key(&key)
        })
    };
    let lacks_one = |typed: &[u8]| (0..KEY_DIGITS).any(|at| with_any_digit(&typed[..at], &typed[at..]));
    let has_one_wrong = |typed: &[u8]| (0..KEY_DIGITS).any(|at| with_any_digit(&typed[..at], &typed[at + 1..]));
    let has_one_extra = |typed: &[u8]| (0..KEY_DIGITS).any(|at| is_key(&[&typed[..at], &typed[at + 1..]].concat()));
    let has_two_swapped = |typed: &[u8]| {
        (1..KEY_DIGITS).any(|at| {
            let mut key = typed.to_vec();
            key.swap(at - 1, at);
            is_key(&key)
        })
    };
    digits.windows(KEY_DIGITS).any(&is_key)
        || last(KEY_DIGITS - 1).is_some_and(lacks_one)
        || last(KEY_DIGITS).is_some_and(has_one_wrong)
        || last(KEY_DIGITS).is_some_and(has_two_swapped)
        || last(KEY_DIGITS + 1).is_some_and(has_one_extra)
}

fn has_only_name_bytes(text: &[u8]) -> bool {
    text.iter().all(is_name_byte)
}

fn is_name_byte(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-@".contains(byte)
}

fn may_be_password(text: &[u8]) -> bool {
    PASSWORD_BYTES.contains(&text.len()) && !text.iter().any(u8::is_ascii_control)
}

/// True if a word may be one of Torc's keys of 64 hex digits that is cut short, quoted or mistyped. The bounds let
/// timestamps and UUIDs pass as values.
fn resembles_drawn_key(word: &[u8]) -> bool {
    const DIGITS_IN_A_ROW_MIN: usize = 16;
    const DIGITS_AMONG_64_MIN: usize = 40;
    let digits = |part: &[u8]| part.iter().filter(|byte| byte.is_ascii_hexdigit()).count();
    let mut rows = word.split(|byte| !byte.is_ascii_hexdigit());
    let mut windows = word.windows(word.len().clamp(1, KEY_DIGITS));
    rows.any(|row| row.len() >= DIGITS_IN_A_ROW_MIN) || windows.any(|window| digits(window) >= DIGITS_AMONG_64_MIN)
}
