//! Checker of strict serializability in a split bucket, whose keys are shared out among several Raft groups. A write
//! appends its call's number and its *revision* (the bucket's write counter) to lists, so the lists in the end say
//! which calls ran, and in which order on each list. That gives what each call depends on, and those dependencies and
//! real time must have no cycle.

use std::collections::{BTreeMap, BTreeSet};

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate, Shape};
use crate::languages::lists::{Script, Step};

/// One append to a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ListEntry {
    /// The number of the call that has made it.
    pub call: usize,
    pub revision: u64,
}

/// The entries of each list, by the list's number.
pub(super) type Versions = Vec<Vec<ListEntry>>;
/// By list and entry: a time by which the list's Raft group had applied the entry, in microseconds. A transaction over
/// several groups is answered before they have applied it.
pub(super) type Applied = Vec<Vec<u64>>;

/// The entries in an answer about a list. The answer has the list's number, a revision, and then a call's number and a
/// revision for each entry.
pub(super) fn entries_in(answer: &[i64]) -> Vec<ListEntry> {
    let pairs = answer[2..].chunks(2);
    pairs
        .map(|pair| ListEntry {
            call: pair[0] as usize,
            revision: pair[1] as u64,
        })
        .collect()
}

/// The lists as `last` has seen them, a call that has appended to every one.
pub(super) fn versions_in(last: &Call) -> Versions {
    let CallFate::Ran(_, answers) = &last.fate else {
        unreachable!("it was answered");
    };
    answers.iter().map(|answer| entries_in(answer)).collect()
}

/// Works out when each entry had been applied. The history must have passed [`check`].
pub(super) fn applied(calls: &[Call], jobs: &[Script], versions: &Versions) -> Applied {
    let mut applied = Vec::from_iter(versions.iter().map(|entries| vec![u64::MAX; entries.len()]));
    for (call, job) in calls.iter().zip(jobs) {
        let (CallFate::Ran(_, answers), false) = (&call.fate, matches!(call.shape, Shape::Stale)) else {
            continue;
        };
        for (step, answer) in job.steps.iter().zip(answers) {
            // A call's own append may not be applied yet when it is answered, if other groups take part.
            let unapplied = match step {
                Step::Read(_) => 0,
                Step::Append(_) if job.steps.len() == 1 => 0,
                Step::Append(_) | Step::Chase(..) => 1,
                _ => continue,
            };
            for at in &mut applied[answer[0] as usize][..entries_in(answer).len() - unapplied] {
                *at = call.ended_us.min(*at);
            }
        }
    }
    applied
}

pub(super) fn check(calls: &[Call], jobs: &[Script], versions: &Versions) -> Result<(), Violation> {
    let mut appended = BTreeMap::<usize, Vec<u64>>::new();
    let mut edges = BTreeSet::new();
    for entries in versions {
        for entry in entries {
            appended.entry(entry.call).or_default().push(entry.revision);
        }
        for pair in entries.windows(2) {
            if pair[0].revision >= pair[1].revision {
                return Violation::new("revisions", format!("they don't rise in a list: {pair:?}"));
            }
            edges.insert((pair[0].call, pair[1].call));
        }
    }
    for (call, job) in calls.iter().zip(jobs) {
        let is_append = |step: &&Step| matches!(step, Step::Append(_) | Step::Chase(..));
        let due = job.steps.iter().filter(is_append).count();
        let done = appended.get(&call.number);
        let problem = match (&call.fate, done.map_or(0, Vec::len)) {
            (_, count) if count > due => Some(("once", "it ran twice")),
            (CallFate::NotApplied | CallFate::Nil, 1..) => Some(("outcomes", "it was refused, and ran")),
            (_, count @ 1..) if count < due => Some(("atomicity", "only a part of it is applied")),
            (CallFate::Ran(..), 0) if due > 0 => Some(("durability", "it is lost")),
            _ => None,
        };
        if let Some((property, what)) = problem {
            return Violation::new(property, format!("{what}: {call}"));
        }
        add_reads(call, job, done.map(|revisions| revisions[0]), versions, &mut edges)?;
    }
    match find_cycle(calls, &edges) {
        Some(call) => Violation::new("real time", format!("no serial order has a place for {}", calls[call])),
        None => Ok(()),
    }
}

/// Adds the edges of a call's reads: it comes after the last append that it has seen, and before the next unless it is
/// stale.
fn add_reads(
    call: &Call,
    job: &Script,
    revision: Option<u64>,
    versions: &Versions,
    edges: &mut BTreeSet<(usize, usize)>,
) -> Result<(), Violation> {
    let CallFate::Ran(_, answers) = &call.fate else {
        return Ok(());
    };
    let is_of_list = |(step, _): &(&Step, _)| matches!(step, Step::Read(_) | Step::Append(_) | Step::Chase(..));
    for (_, answer) in job.steps.iter().zip(answers).filter(is_of_list) {
        let seen = entries_in(answer);
        let all = &versions[answer[0] as usize];
        if !all.starts_with(&seen) {
            return Violation::new(
                "durable reads",
                format!("it has seen what never was, or is lost: {call}"),
            );
        }
        let before = seen.last().filter(|last| last.call != call.number);
        let next = all.get(seen.len());
        edges.extend(before.map(|before| (before.call, call.number)));
        let next = if matches!(call.shape, Shape::Stale) { None } else { next };
        edges.extend(next.map(|next| (call.number, next.call)));
        // The revisions must be a serial order too, since backups rely on that.
        let is_out_of_order =
            |own| before.is_some_and(|it| it.revision >= own) || next.is_some_and(|next| next.revision <= own);
        if revision.is_some_and(is_out_of_order) {
            return Violation::new(
                "revisions",
                format!("it is not between {before:?} and {next:?}: {call}"),
            );
        }
    }
    Ok(())
}

/// Finds a call that lies on a cycle, or after one. Real time enters the graph as a chain of the moments at which calls
/// begin and end.
fn find_cycle(calls: &[Call], edges: &BTreeSet<(usize, usize)>) -> Option<usize> {
    let of_call = |call: &Call| [(call.began_us, false, call.number), (call.ended_us, true, call.number)];
    let mut moments = Vec::from_iter(calls.iter().flat_map(of_call));
    moments.sort_unstable();
    let mut next = vec![Vec::new(); calls.len() + moments.len() + 1];
    edges.iter().for_each(|(from, to)| next[*from].push(*to));
    for (moment, (_, is_end, call)) in (calls.len()..).zip(moments) {
        next[moment].push(moment + 1);
        if is_end {
            next[call].push(moment);
        } else {
            next[moment].push(call);
        }
    }
    let mut awaited = vec![0; next.len()];
    next.iter().flatten().for_each(|to| awaited[*to] += 1);
    let mut free = Vec::from_iter((0..next.len()).filter(|node| awaited[*node] == 0));
    while let Some(node) = free.pop() {
        for &to in &next[node] {
            awaited[to] -= 1;
            free.extend((awaited[to] == 0).then_some(to));
        }
    }
    (0..calls.len()).find(|call| awaited[*call] > 0)
}
