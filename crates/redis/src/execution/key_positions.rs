//! Which words of a command are keys.

use crate::protocol::word::Word;

/// True if the command has Redis's flag `movablekeys`: the positions of its keys depend on its arguments.
pub fn are_movable(name: &str) -> bool {
    matches!(
        name,
        "xread" | "xreadgroup" | "sort" | "georadius" | "georadiusbymember" | "migrate" | "msetex"
    ) || count_at(name).is_some()
}

/// The indexes of the keys among a command's words; `None` if the command is malformed. It must have as many words as
/// its arity says. `name` and `fixed` are the fields `name` and `keys` of its [`Spec`](crate::Spec).
pub fn key_positions(name: &str, fixed: (i8, i8, i8), args: &[&[u8]]) -> Option<Vec<usize>> {
    let words = args.len();
    let mut keys = fixed_keys(fixed, args.len());
    match name {
        "xread" | "xreadgroup" => {
            // After STREAMS come as many ids as keys.
            let options = if name == "xread" { 1 } else { 4 };
            let first = (options..words).find(|index| args[*index].is("streams"))? + 1;
            if first >= words || !(words - first).is_multiple_of(2) {
                return None;
            }
            keys = (first..first + (words - first) / 2).collect();
        }
        "sort" => keys.extend(target(args, 2, &["store"], &["by", "get"])),
        "georadius" | "georadiusbymember" => keys.extend(target(args, 5, &["store", "storedist"], &[])),
        "migrate" if args[3].is_empty() => {
            keys = ((6..words).find(|index| args[*index].is("keys"))? + 1..words).collect()
        }
        "msetex" => {
            let count = usize::try_from(args[1].integer().ok()?).ok()?;
            keys = (2..words - 1).step_by(2).take(count).collect();
            if keys.len() < count {
                return None;
            }
        }
        name if let Some(at) = count_at(name) => {
            let count = usize::try_from(args[at].integer().ok()?)
                .ok()
                .filter(|count| *count < words - at)?;
            keys.retain(|index| *index < at);
            keys.extend(at + 1..=at + count);
        }
        _ => {}
    }
    Some(keys)
}

/// The key positions that the table knows, in a command of `words` arguments.
fn fixed_keys(fixed: (i8, i8, i8), words: usize) -> Vec<usize> {
    let [first, last, step] = <[i8; 3]>::from(fixed).map(|position| usize::from(position.unsigned_abs()));
    if first == 0 {
        return Vec::new();
    }
    let last = if fixed.1 < 0 { words - last } else { last.min(words - 1) };
    (first..=last).step_by(step).collect()
}

/// The position of the key that follows the last of the `stores` options, searching from `index` on. The argument of
/// one of the `others` options is skipped, since it may be spelt like an option.
fn target(args: &[&[u8]], mut index: usize, stores: &[&str], others: &[&str]) -> Option<usize> {
    let mut target = None;
    while index + 1 < args.len() {
        let is_among = |names: &[&str]| names.iter().any(|name| args[index].is(name));
        if is_among(stores) {
            target = Some(index + 1);
        }
        index += 1 + usize::from(is_among(stores) || is_among(others));
    }
    target
}

/// The position of the argument that says how many keys follow it.
fn count_at(name: &str) -> Option<usize> {
    match name {
        "lmpop" | "sintercard" | "zdiff" | "zinter" | "zintercard" | "zmpop" | "zunion" => Some(1),
        "blmpop" | "bzmpop" | "zdiffstore" | "zinterstore" | "zunionstore" => Some(2),
        _ => (name.starts_with("eval") || name.starts_with("fcall")).then_some(2),
    }
}
