//! Tests of COMMAND DOCS, and of the usages against the command table.

use std::collections::BTreeSet;

use crate::resp::commands::all::COMMANDS;
use crate::resp::table::usage::{Argument, USAGES};
use crate::resp::tests::node::Client;

fn fewest_words(argument: &Argument) -> usize {
    if argument.flags.contains(&"optional") {
        return 0;
    }
    let inner = argument.arguments.iter().map(fewest_words);
    let after_token = match argument.kind {
        "pure-token" => 0,
        "oneof" => inner.min().expect("alternatives"),
        "block" => inner.sum(),
        _ => 1,
    };
    usize::from(argument.token.is_some()) + after_token
}

fn varies(argument: &Argument) -> bool {
    !argument.flags.is_empty() || argument.arguments.iter().any(varies)
}

#[test]
fn every_command_has_a_usage_that_agrees_with_its_arity() {
    let commands = BTreeSet::from_iter(COMMANDS.iter().map(|spec| spec.name));
    let described = BTreeSet::from_iter(USAGES.keys().map(String::as_str));
    let unmatched = Vec::from_iter(commands.symmetric_difference(&described));
    assert!(unmatched.is_empty(), "usage.txt and the table differ in {unmatched:?}");
    for spec in COMMANDS.iter() {
        let usage = &USAGES[spec.name];
        for (name, subcommand) in &usage.subcommands {
            assert!(spec.arity < 0 && subcommand.summary.is_some(), "{name}");
        }
        // QUIT ignores any arguments.
        if usage.subcommands.is_empty() && spec.name != "quit" {
            let words = 1 + usage.arguments.iter().map(fewest_words).sum::<usize>();
            assert_eq!(words, usize::from(spec.arity.unsigned_abs()), "{}", spec.name);
            assert_eq!(usage.arguments.iter().any(varies), spec.arity < 0, "{}", spec.name);
        }
    }
}

#[test]
fn the_reply_has_the_types_of_redis_7_in_both_protocols() {
    let resp3 = "%1 $12 xinfo|stream %4 $7 summary $18 Describes a stream $5 since $5 1.0.0 $5 group $6 stream \
        $9 arguments *2 \
        %2 $4 name $3 key $4 type $3 key \
        %4 $4 name $10 full-count $4 type $5 block $5 flags ~1 +optional $9 arguments *2 \
        %3 $4 name $4 full $4 type $10 pure-token $5 token $4 FULL \
        %4 $4 name $5 count $4 type $7 integer $5 token $5 COUNT $5 flags ~1 +optional ";
    let mut resp2 = resp3.replace('~', "*");
    for pairs in 1..=4 {
        resp2 = resp2.replace(&format!("%{pairs}"), &format!("*{}", 2 * pairs));
    }
    let mut client = Client::new();
    assert_eq!(client.ask("COMMAND DOCS XINFO|stream").replace("\r\n", " "), resp2);
    client.ask("HELLO 3");
    assert_eq!(client.ask("COMMAND DOCS XINFO|stream").replace("\r\n", " "), resp3);
}

#[test]
fn repeated_and_unknown_names_add_nothing_to_the_reply() {
    let mut client = Client::new();
    let once = client.ask("COMMAND DOCS client");
    assert!(once.contains("subcommands") && once.contains("client|kill"), "{once}");
    assert_eq!(client.ask("COMMAND DOCS client none CLIENT client|none get| |"), once);
}
