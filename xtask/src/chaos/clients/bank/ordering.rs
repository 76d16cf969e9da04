//! Checks a pipeline against the order that its bucket promises. Each write appends its number to its keys, so a value
//! tells which commands have run, how often, and in which order.
//!
//! A command with an unknown outcome may run late or never, but not before an acknowledged one that precedes it.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};

const ENTRY_BYTES: usize = 4;

/// A bucket's `pipeline_order`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    Connection,
    Key,
}

/// A command of a pipeline. Keys are given by their indexes.
#[derive(Clone, Copy, Debug)]
pub enum Command {
    Append(usize),
    Get(usize),
    /// An `MSET` of two keys in different groups, which nothing else writes.
    Mset([usize; 2]),
    /// A transaction that appends to a key, and then reads all keys.
    Transaction(usize),
    /// A script that appends to a key, and then reads all keys.
    Script(usize),
}

/// The values of some keys at one moment.
pub type View = BTreeMap<usize, String>;

#[derive(Clone, Debug)]
pub enum Outcome {
    /// The length of the value after an `APPEND`.
    Length(usize),
    /// The command was acknowledged, with whatever it read.
    Saw(View),
    /// A reply that this kind of command never has.
    Misfit(String),
    Refused,
    Unknown,
}

pub struct Pipeline {
    pub order: Order,
    pub commands: Vec<Command>,
    pub outcomes: Vec<Outcome>,
    /// What another connection saw of all keys meanwhile.
    pub views: Vec<View>,
}

/// What the command with this number writes.
pub fn entry(number: usize) -> String {
    format!("{number:03},")
}

fn numbers(value: &str) -> anyhow::Result<Vec<usize>> {
    Ok(value.split_terminator(',').map(str::parse).collect::<Result<_, _>>()?)
}

impl Command {
    fn written(&self) -> &[usize] {
        match self {
            Self::Append(key) | Self::Transaction(key) | Self::Script(key) => std::slice::from_ref(key),
            Self::Mset(keys) => keys,
            Self::Get(_) => &[],
        }
    }

    fn is_barrier(self) -> bool {
        !matches!(self, Self::Append(_) | Self::Get(_))
    }
}

impl Outcome {
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Length(_) | Self::Saw(_))
    }
}

impl Pipeline {
    /// `last` has all keys, as they were after all replies and views.
    pub fn check(&self, last: &View) -> anyhow::Result<()> {
        for (key, value) in last {
            self.check_value(*key, value)?;
        }
        self.check_view(last, last, self.commands.len())?;
        for (number, (command, outcome)) in self.commands.iter().zip(&self.outcomes).enumerate() {
            match outcome {
                Outcome::Length(length) => {
                    let found = last[&command.written()[0]].get(length.saturating_sub(ENTRY_BYTES)..*length);
                    ensure!(
                        found == Some(&entry(number)),
                        "command {number} has the reply of {found:?}"
                    );
                }
                Outcome::Saw(view) => {
                    let latest = self.check_view(view, last, number + 1)?;
                    ensure!(latest <= Some(number), "command {number} saw a later command: {view:?}");
                }
                Outcome::Misfit(reply) => bail!("command {number}, {command:?}, has the reply {reply}"),
                Outcome::Refused | Outcome::Unknown => {}
            }
        }
        for view in &self.views {
            if let Some(latest) = self.check_view(view, last, 0)? {
                self.check_view(view, last, self.settled_by(latest))?;
            }
        }
        Ok(())
    }

    /// Each command is there once at most, and not behind a later one if it was acknowledged.
    fn check_value(&self, key: usize, value: &str) -> anyhow::Result<()> {
        let numbers = numbers(value)?;
        for (at, &number) in numbers.iter().enumerate() {
            let is_sent = self.commands.get(number).is_some_and(|it| it.written().contains(&key));
            ensure!(is_sent, "key {key} has {number}, which was not sent to it");
            let earlier = &numbers[..at];
            let outcome = &self.outcomes[number];
            ensure!(!earlier.contains(&number), "command {number} ran twice: {value}");
            ensure!(
                !matches!(outcome, Outcome::Refused),
                "command {number} was refused, and ran"
            );
            let is_overtaken = outcome.is_done() && earlier.iter().any(|other| *other > number);
            ensure!(!is_overtaken, "command {number} was overtaken: {value}");
        }
        Ok(())
    }

    /// The view is an earlier state, with all acknowledged writes before `end`. Returns the latest command in it.
    fn check_view(&self, view: &View, last: &View, end: usize) -> anyhow::Result<Option<usize>> {
        let mut latest = None;
        for (key, value) in view {
            let is_earlier_state = last.get(key).is_some_and(|last| last.starts_with(value));
            ensure!(
                is_earlier_state,
                "key {key} was {value}, and ends as {:?}",
                last.get(key)
            );
            let numbers = numbers(value)?;
            let is_due =
                |number: &usize| self.outcomes[*number].is_done() && self.commands[*number].written().contains(key);
            if let Some(missing) = (0..end).filter(is_due).find(|number| !numbers.contains(number)) {
                bail!("command {missing} is missing where all before {end} must show: {view:?}");
            }
            latest = latest.max(numbers.into_iter().max());
        }
        Ok(latest)
    }

    /// Once the command `latest` is visible, all commands before the returned number must be visible too.
    fn settled_by(&self, latest: usize) -> usize {
        let is_barrier = |number: &usize| self.order == Order::Connection || self.commands[*number].is_barrier();
        let barrier = (0..=latest).rev().find(is_barrier);
        barrier.map_or(0, |barrier| barrier + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::Command::{Append, Get, Mset};
    use super::*;

    fn view(values: [&str; 4]) -> View {
        values.map(str::to_owned).into_iter().enumerate().collect()
    }

    const LAST: [&str; 4] = ["000,004,", "001,", "003,", "003,"];

    fn valid(order: Order) -> Pipeline {
        let length = Outcome::Length;
        let saw = Outcome::Saw;
        Pipeline {
            order,
            commands: vec![Append(0), Append(1), Get(0), Mset([2, 3]), Append(0)],
            outcomes: vec![
                length(4),
                length(4),
                saw([(0, entry(0))].into()),
                saw(View::new()),
                length(8),
            ],
            views: vec![view([""; 4]), view(["000,", "001,", "", ""])],
        }
    }

    #[track_caller]
    fn assert_finds(pipeline: &Pipeline, last: [&str; 4], words: &str) {
        let anomaly = pipeline.check(&view(last)).expect_err(words).to_string();
        assert!(anomaly.contains(words), "{anomaly}");
    }

    #[test]
    fn a_write_that_is_lost_doubled_or_overtaken_is_found_unless_its_outcome_is_unknown() {
        let mut pipeline = valid(Order::Key);
        pipeline.check(&view(LAST)).expect("it is valid");
        let overtaken = ["004,000,", "001,", "003,", "003,"];
        assert_finds(&pipeline, ["000,004,", "", "003,", "003,"], "1 is missing");
        assert_finds(&pipeline, ["000,004,", "001,001,", "003,", "003,"], "twice");
        assert_finds(&pipeline, overtaken, "overtaken");
        pipeline.outcomes[0] = Outcome::Refused;
        assert_finds(&pipeline, LAST, "refused");
        pipeline.outcomes[0] = Outcome::Unknown;
        pipeline.outcomes[2] = Outcome::Unknown;
        assert_finds(&pipeline, overtaken, "has the reply of");
        pipeline.outcomes[4] = Outcome::Length(4);
        pipeline.views = Vec::new();
        pipeline.check(&view(overtaken)).expect("it may run late");
    }

    #[test]
    fn a_read_sees_all_before_it_and_nothing_after() {
        let mut pipeline = valid(Order::Key);
        for (value, words) in [("", "0 is missing"), ("000,004,", "later command"), ("001,", "ends as")] {
            pipeline.outcomes[2] = Outcome::Saw([(0, value.into())].into());
            assert_finds(&pipeline, LAST, words);
        }
    }

    #[test]
    fn only_the_order_key_lets_keys_overtake_one_another_and_none_passes_a_barrier() {
        let seeing = |order, values| Pipeline {
            views: vec![view(values)],
            ..valid(order)
        };
        let ahead = ["", "001,", "", ""];
        seeing(Order::Key, ahead).check(&view(LAST)).expect("the keys differ");
        assert_finds(&seeing(Order::Connection, ahead), LAST, "0 is missing");
        assert_finds(&seeing(Order::Key, ["000,", "", "003,", "003,"]), LAST, "1 is missing");
        assert_finds(&seeing(Order::Key, ["000,004,", "001,", "", ""]), LAST, "3 is missing");
        assert_finds(&seeing(Order::Key, ["000,", "001,", "003,", ""]), LAST, "3 is missing");
    }
}
