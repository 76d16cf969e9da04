//! Matches Lua's patterns (Lua 5.1 Reference Manual, section 5.4.1) by backtracking.
//!
//! A pattern may take exponential time. Each test of a byte calls `Vm::tick`, so the script pauses and can be ended.

use std::ops::Range;

use crate::library::native::one;
use crate::limits::CAPTURES_MAX;
use crate::metering::meter;
use crate::number;
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::value::Value;

pub(crate) struct Matcher<'a> {
    call: &'a Call<'a>,
    text: &'a [u8],
    captures: Vec<Capture>,
}

#[derive(Clone, Copy)]
enum Capture {
    Open(usize),
    Closed(usize, usize),
    Position(usize),
}

/// Where a match ends, if there is one.
type Matched = Result<Option<usize>>;

impl<'a> Matcher<'a> {
    pub(crate) fn new(call: &'a Call<'a>, text: &'a [u8]) -> Matcher<'a> {
        Matcher {
            call,
            text,
            captures: Vec::new(),
        }
    }

    /// The first match that begins at one of `starts`.
    pub(crate) fn search(
        &mut self,
        pattern: &[u8],
        starts: impl Iterator<Item = usize>,
    ) -> Result<Option<Range<usize>>> {
        for start in starts {
            self.captures.clear();
            if let Some(end) = self.follow(pattern, start)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    pub(crate) fn captures(&self) -> Results {
        (0..self.captures.len()).map(|index| self.capture(index, &[])).collect()
    }

    pub(crate) fn captures_or(&self, whole: &[u8]) -> Results {
        if self.captures.is_empty() {
            one(whole)
        } else {
            self.captures()
        }
    }

    /// The capture with this index, from 0. If the pattern has none, the whole match counts as the first.
    pub(crate) fn capture(&self, index: usize, whole: &[u8]) -> Result<Value> {
        self.call.vm.tick()?;
        match self.captures.get(index) {
            Some(&Capture::Closed(start, end)) => Ok(self.text[start..end].into()),
            Some(Capture::Position(at)) => Ok((at + 1).into()),
            Some(Capture::Open(_)) => Err(self.call.error("unfinished capture")),
            None if index == 0 => Ok(whole.into()),
            None => Err(self.call.error("invalid capture index")),
        }
    }

    fn follow(&mut self, mut pattern: &[u8], mut at: usize) -> Matched {
        loop {
            self.call.vm.descend()?;
            let (end, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', rest @ ..] => return self.open(Capture::Position(at), rest, at),
                [b'(', rest @ ..] => return self.open(Capture::Open(at), rest, at),
                [b')', rest @ ..] => return self.close(rest, at),
                [b'%', b'b', opener, closer, rest @ ..] => (self.balanced(*opener, *closer, at)?, rest),
                [b'%', b'b', ..] => return Err(self.call.error("unbalanced pattern")),
                [b'%', b'f', b'[', ..] => {
                    let (class, rest) = self.split_class(&pattern[2..])?;
                    let [before, here] = [at.wrapping_sub(1), at].map(|at| self.text.get(at).copied().unwrap_or(0));
                    (
                        (!self.contains(class, before)? && self.contains(class, here)?).then_some(at),
                        rest,
                    )
                }
                [b'%', b'f', ..] => return Err(self.call.error("missing '[' after '%f' in pattern")),
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.again(digit.wrapping_sub(b'1').into(), at)?, rest),
                _ => match self.split_class(pattern)? {
                    (class, [b'?', rest @ ..]) => return self.longest(class, 0, 1, rest, at),
                    (class, [b'*', rest @ ..]) => return self.longest(class, 0, usize::MAX, rest, at),
                    (class, [b'+', rest @ ..]) => return self.longest(class, 1, usize::MAX, rest, at),
                    (class, [b'-', rest @ ..]) => return self.shortest(class, rest, at),
                    (class, rest) => (self.is_at(class, at)?.then_some(at + 1), rest),
                },
            };
            let Some(end) = end else { return Ok(None) };
            pattern = rest;
            at = end;
        }
    }

    fn longest(&mut self, class: &[u8], least: usize, most: usize, rest: &[u8], at: usize) -> Matched {
        let mut count = 0;
        while count < most && self.is_at(class, at + count)? {
            count += 1;
        }
        (least..=count)
            .rev()
            .find_map(|count| self.follow(rest, at + count).transpose())
            .transpose()
    }

    fn shortest(&mut self, class: &[u8], rest: &[u8], mut at: usize) -> Matched {
        loop {
            match self.follow(rest, at)? {
                None if self.is_at(class, at)? => at += 1,
                end => return Ok(end),
            }
        }
    }

    fn open(&mut self, capture: Capture, rest: &[u8], at: usize) -> Matched {
        if self.captures.len() == CAPTURES_MAX {
            return Err(self.call.error("too many captures"));
        }
        self.captures.push(capture);
        let end = self.follow(rest, at)?;
        self.captures.pop_if(|_| end.is_none());
        Ok(end)
    }

    fn close(&mut self, rest: &[u8], at: usize) -> Matched {
        for index in (0..self.captures.len()).rev() {
            if let Capture::Open(start) = self.captures[index] {
                self.captures[index] = Capture::Closed(start, at);
                let end = self.follow(rest, at)?;
                if end.is_none() {
                    self.captures[index] = Capture::Open(start);
                }
                return Ok(end);
            }
        }
        Err(self.call.error("invalid pattern capture"))
    }

    /// Matches a back-reference such as `%1`: the text of a capture once more.
    fn again(&self, index: usize, at: usize) -> Matched {
        match self.captures.get(index) {
            Some(&Capture::Closed(start, end)) => {
                meter::work_on(end - start);
                Ok(self.text[at..]
                    .starts_with(&self.text[start..end])
                    .then_some(at + end - start))
            }
            Some(Capture::Position(_)) => Ok(None),
            Some(Capture::Open(_)) | None => Err(self.call.error("invalid capture index")),
        }
    }

    fn balanced(&self, opener: u8, closer: u8, at: usize) -> Matched {
        let mut depth = 0;
        for (end, &byte) in (at + 1..).zip(&self.text[at..]) {
            self.call.vm.tick()?;
            match depth {
                0 if byte != opener => break,
                1 if byte == closer => return Ok(Some(end)),
                2.. if byte == closer => depth -= 1,
                _ => depth += usize::from(byte == opener),
            }
        }
        Ok(None)
    }

    /// The class that the pattern begins with, such as `a`, `%d` or `[^,]`, and the rest.
    fn split_class<'p>(&self, pattern: &'p [u8]) -> Result<(&'p [u8], &'p [u8])> {
        let first = match pattern {
            [b'%'] => return Err(self.call.error("malformed pattern (ends with '%')")),
            [b'%', ..] => return Ok(pattern.split_at(2)),
            [b'[', b'^', ..] => 2,
            [b'[', ..] => 1,
            _ => return Ok(pattern.split_at(1)),
        };
        let mut at = first;
        loop {
            self.call.vm.tick()?;
            match pattern.get(at) {
                Some(b']') if at > first => return Ok(pattern.split_at(at + 1)),
                Some(byte) => at += 1 + usize::from(*byte == b'%'),
                None => return Err(self.call.error("malformed pattern (missing ']')")),
            }
        }
    }

    fn is_at(&self, class: &[u8], at: usize) -> Result<bool> {
        self.text.get(at).map_or(Ok(false), |&byte| self.contains(class, byte))
    }

    fn contains(&self, class: &[u8], byte: u8) -> Result<bool> {
        let (mut set, is_wanted) = match class {
            [b'.'] => (&[][..], false),
            [b'[', b'^', set @ .., _] => (set, false),
            [b'[', set @ .., _] => (set, true),
            single => (single, true),
        };
        loop {
            self.call.vm.tick()?;
            let is_found;
            (is_found, set) = match set {
                [] => return Ok(!is_wanted),
                [b'%', letter, rest @ ..] => (is_named(*letter, byte), rest),
                [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
                [single, rest @ ..] => (*single == byte, rest),
            };
            if is_found {
                return Ok(is_wanted);
            }
        }
    }
}

/// Whether `%letter` stands for the byte.
fn is_named(letter: u8, byte: u8) -> bool {
    let is_in_class = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => number::is_space(byte),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_in_class == letter.is_ascii_lowercase()
}
