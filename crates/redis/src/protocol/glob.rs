//! Redis's glob patterns: `*`, `?`, `[a-c]`, `[^x]`, and `\` before a literal. After a mismatch the matcher backtracks
//! only to the last star, so no pattern takes exponential time.

/// A longer [`infix`] would hardly rule out more texts.
const INFIX_BYTES_MAX: usize = 256;

/// True if all of `text` matches `pattern`. For a client's pattern, bound [`steps_max`] first.
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    matches_within(pattern, text, &mut { usize::MAX }) == Some(true)
}

/// Like [`matches()`], within a budget of steps, which it decreases. `None` if the budget runs out first.
pub fn matches_within(pattern: &[u8], text: &[u8], steps: &mut usize) -> Option<bool> {
    Matching::default().advance(pattern, text, steps)
}

/// The most steps that matching a text of this length can take. The part of a pattern between two stars is tried at
/// every byte of the text.
pub fn steps_max(pattern: &[u8], text_bytes: usize) -> usize {
    let tail = pattern.splitn(2, |&byte| byte == b'*').nth(1).unwrap_or_default();
    let tries = if tail.contains(&b'*') { text_bytes } else { tail.len() };
    pattern.len() + 1 + tries * (tail.len() + 1)
}

/// Bytes that every matching text contains: the longest run of plain characters before the first class or escape. Only
/// the pattern's first [`INFIX_BYTES_MAX`] are searched.
pub(crate) fn infix(pattern: &[u8]) -> &[u8] {
    let front = &pattern[..pattern.len().min(INFIX_BYTES_MAX)];
    let plain = front.split(|byte| b"[\\".contains(byte)).next().unwrap_or_default();
    let runs = plain.split(|byte| b"*?".contains(byte));
    runs.max_by_key(|run| run.len()).unwrap_or_default()
}

/// A match in progress. It can be interrupted, because its steps may be as many as the product of both lengths.
#[derive(Default)]
pub(crate) struct Matching {
    at: usize,
    read: usize,
    last_star: Option<Star>,
}

/// Where matching resumes after a mismatch.
struct Star {
    /// The position in the pattern just after the star.
    after: usize,
    /// The end of the text that the star has swallowed so far.
    swallowed: usize,
}

impl Matching {
    /// Examines about `steps` more bytes of the pattern, and decreases `steps`. `None` if the match is still undecided.
    pub(crate) fn advance(&mut self, pattern: &[u8], text: &[u8], steps: &mut usize) -> Option<bool> {
        while *steps > 0 {
            *steps -= 1;
            if pattern.get(self.at) == Some(&b'*') {
                self.at += 1;
                // What follows the last star can only match the end of the text.
                let rest = &pattern[self.at..];
                let unread = text.len() - self.read;
                if rest.len() < unread && !rest.contains(&b'*') {
                    self.read = text.len() - rest.len();
                }
                self.last_star = Some(Star {
                    after: self.at,
                    swallowed: self.read,
                });
                continue;
            }
            let (is_match, next) = match text.get(self.read) {
                None => return Some(self.at >= pattern.len()),
                Some(&byte) => one(pattern, self.at, byte),
            };
            *steps = steps.saturating_sub((next - self.at).saturating_sub(1));
            if is_match {
                self.at = next;
                self.read += 1;
                continue;
            }
            let Some(Star { after, swallowed }) = &mut self.last_star else {
                return Some(false);
            };
            *swallowed += 1;
            self.at = *after;
            self.read = *swallowed;
        }
        None
    }
}

/// Whether the part of the pattern at `at` matches the byte, and where that part ends.
fn one(pattern: &[u8], at: usize, byte: u8) -> (bool, usize) {
    match pattern[at..] {
        [] => (false, at),
        [b'?', ..] => (true, at + 1),
        [b'[', ..] => class(pattern, at + 1, byte),
        [b'\\', literal, ..] => (literal == byte, at + 2),
        [literal, ..] => (literal == byte, at + 1),
    }
}

/// Matches a byte against a class `[…]`. A class that is not closed ends with the pattern.
fn class(pattern: &[u8], mut at: usize, byte: u8) -> (bool, usize) {
    let is_negated = pattern.get(at) == Some(&b'^');
    if is_negated {
        at += 1;
    }
    let mut is_in = false;
    loop {
        match pattern.get(at) {
            None => break,
            Some(b']') => {
                at += 1;
                break;
            }
            Some(b'\\') if at + 1 < pattern.len() => {
                is_in |= pattern[at + 1] == byte;
                at += 2;
            }
            Some(&low) if pattern.get(at + 1) == Some(&b'-') && at + 2 < pattern.len() => {
                let high = pattern[at + 2];
                is_in |= (low.min(high)..=low.max(high)).contains(&byte);
                at += 3;
            }
            Some(&literal) => {
                is_in |= literal == byte;
                at += 1;
            }
        }
    }
    (is_in != is_negated, at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        let yes = [
            ("*", ""),
            ("", ""),
            ("h?llo", "hello"),
            ("h*o", "hello"),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("h[b-a]llo", "hallo"),
            (r"\*", "*"),
            ("a*b*c", "axxbxbyc"),
            ("foo*", "foo"),
            ("[abc", "a"),
        ];
        for (pattern, text) in yes {
            assert!(matches(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
        let no = [
            ("", "a"),
            ("?", ""),
            ("h[^e]llo", "hello"),
            ("a*b", "a"),
            (r"\*", "a"),
            ("h[a-b]llo", "hcllo"),
            ("a*b*c", "axxbxby"),
        ];
        for (pattern, text) in no {
            assert!(!matches(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
    }

    fn by_definition(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([b'*', rest @ ..], _) => (0..=text.len()).any(|at| by_definition(rest, &text[at..])),
            (_, []) => pattern.is_empty(),
            (_, [byte, rest @ ..]) => {
                matches!(one(pattern, 0, *byte), (true, next) if by_definition(&pattern[next..], rest))
            }
        }
    }

    #[test]
    fn every_short_pattern_is_decided_rightly_within_its_steps() {
        for number in 0..6_usize.pow(5) {
            let pattern = [1, 6, 36, 216, 1_296].map(|unit| br"ab*[]\"[number / unit % 6]);
            for text in ["", "ab", "b*a", "abababab", "aaaaaaaaaaaaaaab"].map(str::as_bytes) {
                let decided = matches_within(&pattern, text, &mut steps_max(&pattern, text.len()));
                assert_eq!(
                    decided,
                    Some(by_definition(&pattern, text)),
                    "{}",
                    pattern.escape_ascii()
                );
            }
        }
    }

    #[test]
    fn every_text_that_matches_has_the_infix_of_the_pattern() {
        assert_eq!(infix(b"*:user:?*:cart[ab]longer-than-that"), b":user:");
        for number in 0..7_usize.pow(5) {
            let pattern = [1, 7, 49, 343, 2_401].map(|unit| br"ab*?[]\"[number / unit % 7]);
            let infix = infix(&pattern);
            for text in ["", "a", "ab", "b*a", "aab", "abab", "a]b", "babba"].map(str::as_bytes) {
                let has_infix = (0..=text.len()).any(|at| text[at..].starts_with(infix));
                assert!(has_infix || !matches(&pattern, text), "{}", pattern.escape_ascii());
            }
        }
    }

    #[test]
    fn many_stars_take_no_exponential_time() {
        let pattern = "a*".repeat(200) + "b";
        assert!(!matches(pattern.as_bytes(), "a".repeat(20_000).as_bytes()));
    }
}
