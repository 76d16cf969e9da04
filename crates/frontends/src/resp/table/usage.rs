//! The arguments and subcommands of each command, for COMMAND DOCS. They are read from `usage.txt`, which is compiled
//! in and explains its notation. A mistake in it is a bug, and panics.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::SplitWhitespace;
use std::sync::LazyLock;

/// The names of the values of each type. All others are strings. redis-cli matches what is typed against the types.
const TYPES: &[(&str, &str)] = &[
    ("key", "key newkey source destination"),
    ("pattern", "pattern"),
    ("unix-time", "unix-seconds unix-ms"),
    (
        "double",
        "amount height latitude longitude radius score timeout weight width",
    ),
    (
        "integer",
        "bit client-id count cursor database end frequency idle-ms index length milliseconds number numfields numids \
         numkeys numlocal numreplicas offset port protocol rank seconds start step timeout-ms token ttl-ms",
    ),
];

/// The usage of each command, by its name in lower case.
pub(crate) static USAGES: LazyLock<BTreeMap<String, Usage>> = LazyLock::new(|| read(include_str!("usage.txt")));

/// What may follow the name of a command or subcommand.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    /// Only a subcommand has its summary here. That of a command is in the command table.
    pub summary: Option<String>,
    pub arguments: Vec<Argument>,
    /// By their full names, such as `client|kill`.
    pub subcommands: BTreeMap<String, Usage>,
}

/// An argument, in the terms of COMMAND DOCS.
#[derive(Debug, Default)]
pub(crate) struct Argument {
    pub name: String,
    /// `pure-token`, `oneof`, `block`, or the type of a value.
    pub kind: &'static str,
    /// The keyword that the argument begins with.
    pub token: Option<String>,
    /// Any of `optional`, `multiple` and `multiple_token`.
    pub flags: Vec<&'static str>,
    /// The alternatives of a `oneof`, or the parts of a `block`.
    pub arguments: Vec<Argument>,
}

type Words<'a> = Peekable<SplitWhitespace<'a>>;

fn read(text: &str) -> BTreeMap<String, Usage> {
    let mut commands = BTreeMap::<String, Usage>::new();
    let unwrapped = text.replace("\n ", " ");
    for line in unwrapped
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (syntax, summary) = line.split_once(" # ").unzip();
        let syntax = syntax.unwrap_or(line);
        let (names, syntax) = syntax.split_once(' ').unwrap_or((syntax, ""));
        for name in names.split(',') {
            let usage = Usage {
                summary: summary.map(str::to_owned),
                arguments: parse(syntax).unwrap_or_else(|| panic!("the usage of {name} is malformed")),
                subcommands: BTreeMap::new(),
            };
            let siblings = match name.split_once('|') {
                Some((parent, _)) => &mut commands.entry(parent.to_owned()).or_default().subcommands,
                None => &mut commands,
            };
            let earlier = siblings.insert(name.to_owned(), usage);
            assert!(earlier.is_none(), "{name} has two usages");
        }
    }
    commands
}

fn parse(syntax: &str) -> Option<Vec<Argument>> {
    let mut spaced = syntax.to_owned();
    for mark in ["[", "]", "(", ")", "|", "..."] {
        spaced = spaced.replace(mark, &format!(" {mark} "));
    }
    let mut words = spaced.split_whitespace().peekable();
    let arguments = sequence(&mut words)?;
    words.next().is_none().then_some(arguments)
}

/// Reads arguments up to the end of an alternative.
fn sequence(words: &mut Words<'_>) -> Option<Vec<Argument>> {
    let mut arguments = Vec::<Argument>::new();
    while let Some(word) = words.next_if(|word| !matches!(*word, "]" | ")" | "|")) {
        match word {
            "(" => arguments.push(alternatives(words, ")")?),
            "[" => {
                let mut argument = alternatives(words, "]")?;
                argument.flags.insert(0, "optional");
                arguments.push(argument);
            }
            "..." => {
                let repeated = arguments.last_mut()?;
                repeated.flags.push("multiple");
                if repeated.token.is_some() {
                    repeated.flags.push("multiple_token");
                }
            }
            _ => arguments.push(leaf(word)),
        }
    }
    Some(arguments)
}

/// Reads the inside of brackets, and the closing one.
fn alternatives(words: &mut Words<'_>, closing: &str) -> Option<Argument> {
    let mut choices = Vec::new();
    loop {
        choices.push(block(sequence(words)?)?);
        match words.next()? {
            "|" => {}
            word if word == closing => return group("oneof", "-or-", choices),
            _ => return None,
        }
    }
}

/// Makes one argument of a sequence. A keyword before a required value becomes the token of the rest.
fn block(mut parts: Vec<Argument>) -> Option<Argument> {
    let is_keyword = |part: &Argument| part.kind == "pure-token" && part.flags.is_empty();
    let is_required_value = |part: &Argument| part.token.is_none() && !part.flags.contains(&"optional");
    if parts.len() > 1 && is_keyword(&parts[0]) && is_required_value(&parts[1]) {
        let token = parts.remove(0).token;
        return group("block", "-", parts).map(|rest| Argument { token, ..rest });
    }
    group("block", "-", parts)
}

/// A `oneof` or `block` that is named after its arguments. A single argument stands for itself.
fn group(kind: &'static str, separator: &str, mut arguments: Vec<Argument>) -> Option<Argument> {
    if arguments.len() < 2 {
        return arguments.pop();
    }
    let names = arguments.iter().map(|part| part.token.as_deref().unwrap_or(&part.name));
    let name = Vec::from_iter(names).join(separator).to_ascii_lowercase();
    Some(Argument {
        name,
        kind,
        arguments,
        ..Argument::default()
    })
}

fn leaf(word: &str) -> Argument {
    let is_keyword = !word.starts_with(char::is_lowercase);
    let kind = match TYPES
        .iter()
        .find(|(_, names)| names.split(' ').any(|name| name == word))
    {
        Some((kind, _)) => kind,
        None if is_keyword => "pure-token",
        None => "string",
    };
    Argument {
        name: word.to_ascii_lowercase(),
        kind,
        token: is_keyword.then(|| word.to_owned()),
        ..Argument::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_syntax_is_refused() {
        for syntax in ["[a", "a]", "(a]", "[]", "(a|)", "a|b", "... a"] {
            assert!(parse(syntax).is_none(), "{syntax}");
        }
    }

    #[test]
    fn a_keyword_repeats_only_if_the_dots_follow_its_brackets() {
        let arguments = parse("[KEYS key...] [GET pattern]...").expect("well-formed");
        assert_eq!(arguments[0].flags, ["optional", "multiple"]);
        assert_eq!(arguments[1].flags, ["optional", "multiple", "multiple_token"]);
    }
}
