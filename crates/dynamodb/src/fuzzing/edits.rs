//! Small changes to JSON, text and bytes, chosen by the fuzzer's bytes.

use serde_json::{Value, json};

use super::samples::{SAMPLES, last_step, pointers};

/// Makes choices from the fuzzer's bytes. Once the bytes are used up, it always takes the first option.
pub(super) struct Dice<'a>(pub &'a [u8]);

impl Dice<'_> {
    fn byte(&mut self) -> u8 {
        self.0.split_off_first().map_or(0, |byte| *byte)
    }

    /// Chooses a number in `0..count`.
    pub(super) fn below(&mut self, count: usize) -> usize {
        let high = if count > 64 { self.byte() } else { 0 };
        usize::from(u16::from_be_bytes([high, self.byte()])) % count
    }

    pub(super) fn pick<'t, T>(&mut self, all: &'t [T]) -> &'t T {
        &all[self.below(all.len())]
    }

    fn text(&mut self) -> String {
        let bytes: Vec<u8> = (0..self.below(6)).map(|_| self.byte()).collect();
        String::from_utf8_lossy(&bytes).into()
    }
}

const NUMBERS: &[&str] = &[
    "0",
    "-1",
    "1e125",
    "-9.9e125",
    "1e-130",
    "99999999999999999999999999999999999999",
    "0.5",
];
/// Lengths around the limits of names and keys.
const LENGTHS: &[usize] = &[0, 1, 255, 256, 1_024, 1_025, 2_048, 2_049, 5_000];

/// Changes one value anywhere in a request, often to a part of another sample request.
pub(super) fn json(request: &mut Value, dice: &mut Dice<'_>) {
    let pointer = dice.pick(&pointers(request)).clone();
    let json = request.pointer_mut(&pointer).expect("it was found there");
    let (name, other) = dice.pick(&SAMPLES.parts).clone();
    match (dice.below(8), json) {
        (0, json) => *json = Value::Null,
        (1, json) => *json = other,
        (2..=4, Value::Object(members)) if members.contains_key("N") && dice.below(2) == 0 => {
            for _ in 0..*dice.pick(&[1, 30, 31, 32]) {
                let list = json!([std::mem::take(members)]);
                members.insert("L".into(), list);
            }
        }
        (2..=4, Value::Object(members)) => drop(members.insert(name, other)),
        (2, Value::Array(elements)) => elements.truncate(dice.below(2)),
        (3 | 4, Value::Array(elements)) => elements.extend_from_within(..elements.len().min(1)),
        (2 | 3, Value::String(text)) if last_step(&pointer) == "N" => *text = (*dice.pick(NUMBERS)).into(),
        (2, Value::String(old)) => *old = dice.pick(&["a", "\0", "é"]).repeat(*dice.pick(LENGTHS)),
        (3 | 4, Value::String(old)) => *old = text(old, dice),
        (2..=4, Value::Bool(value)) => *value = !*value,
        (2..=6, Value::Number(number)) => *number = (*dice.pick(&[0, 1, -1, 1 << 31, 999_999, i64::MAX])).into(),
        (_, json) => {
            let alike: Vec<_> = SAMPLES
                .parts
                .iter()
                .filter(|(name, _)| name == last_step(&pointer))
                .collect();
            *json = if alike.is_empty() {
                other
            } else {
                dice.pick(&alike).1.clone()
            };
        }
    }
}

/// Replaces some words of a text with words from itself, from other samples, or from the fuzzer's bytes.
pub(super) fn text(old: &str, dice: &mut Dice<'_>) -> String {
    let (index, pointer) = dice.pick(&SAMPLES.texts);
    let other = SAMPLES.requests[*index].body.pointer(pointer).and_then(Value::as_str);
    let donors = [words(old), words(other.unwrap_or_default()), vec![dice.text()]];
    let mut words = words(old);
    for _ in 0..=dice.below(2) {
        splice(&mut words, &donors[*dice.pick(&[0, 0, 0, 1, 1, 2])], dice);
    }
    words.concat()
}

/// Splits a text into runs of letters and digits, and single other characters.
fn words(text: &str) -> Vec<String> {
    let is_letter = |letter: &char| letter.is_alphanumeric() || "_:#".contains(*letter);
    let letters: Vec<char> = text.chars().collect();
    letters
        .chunk_by(|one, next| is_letter(one) && is_letter(next))
        .map(String::from_iter)
        .collect()
}

/// A copy of `old` with one or two small edits.
pub(super) fn bytes(old: &[u8], dice: &mut Dice<'_>) -> Vec<u8> {
    let mut bytes = old.to_vec();
    for _ in 0..=dice.below(2) {
        let at = dice.below(bytes.len() + 1);
        match (dice.below(6), bytes.get_mut(at)) {
            (0 | 1, Some(byte)) => *byte = dice.below(8) as u8,
            (2, Some(byte)) => *byte ^= 1 << dice.below(8),
            // A huge number in LEB128, with 1, 4 or 9 continuation bytes.
            (3, Some(_)) => drop(bytes.splice(at..=at, [0xff].repeat(*dice.pick(&[1, 4, 9])).into_iter().chain([1]))),
            (4, _) => splice(&mut bytes, dice.pick(&SAMPLES.jobs).1.as_bytes(), dice),
            _ => splice(&mut bytes, old, dice),
        }
    }
    bytes
}

/// Replaces a few elements with a few of the donor's, which are sometimes repeated many times.
fn splice<T: Clone>(all: &mut Vec<T>, donor: &[T], dice: &mut Dice<'_>) {
    let mut range = |length: usize| {
        let start = dice.below(length + 1);
        start..length.min(start + dice.pick(&[0, 1, 1, 1, 1, 2, 4, 12]))
    };
    let to = range(all.len());
    let from = range(donor.len());
    let times = if dice.below(16) == 15 { 500 } else { 1 };
    all.splice(to, donor[from.clone()].iter().cycle().take(from.len() * times).cloned());
}
