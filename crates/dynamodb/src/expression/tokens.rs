//! The lexer for all kinds of expressions. It never fails: a stray character becomes a token that no grammar accepts.

use crate::expression::condition::Test;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The name of an attribute or a function.
    Name,
    /// `#name`
    NamePlaceholder,
    /// `:value`
    ValuePlaceholder,
    /// An integer without leading zeros.
    Digits,
    Comparator(Test),
    /// A keyword, normalized to upper case.
    Keyword(&'static str),
    Symbol(char),
    End,
}

const KEYWORDS: [&str; 9] = ["AND", "OR", "NOT", "BETWEEN", "IN", "SET", "REMOVE", "ADD", "DELETE"];
/// The longer comparators come first, so that `<=` is not read as `<`.
const COMPARATORS: [Test; 6] = [Test::Ne, Test::Le, Test::Ge, Test::Eq, Test::Lt, Test::Gt];

#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub kind: Kind,
    pub text: &'a str,
    pub start: usize,
}

/// Splits a text into tokens, of which the last is `End`.
pub(super) fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\r']);
        let start = text.len() - rest.len();
        let (kind, length) = first_token(rest);
        let text;
        (text, rest) = rest.split_at(length);
        tokens.push(Token { kind, text, start });
        if kind == Kind::End {
            return tokens;
        }
    }
}

/// The number of letters, digits and underscores with which the text begins.
pub(super) fn word_length(text: &str) -> usize {
    (text.bytes())
        .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
        .count()
}

fn first_token(text: &str) -> (Kind, usize) {
    let Some(first) = text.chars().next() else {
        return (Kind::End, 0);
    };
    match first {
        'a'..='z' | 'A'..='Z' => {
            let word = &text[..word_length(text)];
            let keyword = KEYWORDS.into_iter().find(|keyword| keyword.eq_ignore_ascii_case(word));
            (keyword.map_or(Kind::Name, Kind::Keyword), word.len())
        }
        '#' | ':' => match (first, word_length(&text[1..])) {
            (_, 0) => (Kind::Symbol(first), 1),
            ('#', length) => (Kind::NamePlaceholder, 1 + length),
            (_, length) => (Kind::ValuePlaceholder, 1 + length),
        },
        '0' => (Kind::Digits, 1),
        '1'..='9' => (Kind::Digits, text.bytes().take_while(u8::is_ascii_digit).count()),
        _ => match COMPARATORS.into_iter().find(|test| text.starts_with(test.name())) {
            Some(test) => (Kind::Comparator(test), test.name().len()),
            None => (Kind::Symbol(first), first.len_utf8()),
        },
    }
}
