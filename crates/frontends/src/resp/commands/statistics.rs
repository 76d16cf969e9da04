//! SLOWLOG, LATENCY, and the sections of INFO that count commands. All are about this node's clients.

use std::sync::atomic::Ordering::Relaxed;

use torc_core::access::Need;
use torc_redis::Reply;

use crate::resp::access;
use crate::resp::commands::all::{self, COMMANDS};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::statistics::{SlowCommand, Spike, Statistics};
use crate::resp::table::CommandSpec;
use crate::resp::wire::refused::Refused;

/// The only event of LATENCY that Torc records: a slow command.
const EVENT: &str = "command";

/// `SLOWLOG GET [count] | LEN | RESET`
pub(crate) fn slowlog(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let shared = call.session.shared.clone();
    let log = &shared.statistics.slow_log;
    match (call.args.at(1).to_ascii_lowercase().as_slice(), call.args.len()) {
        (b"len", 2) => call.reply.integer(log.kept().commands.len() as i64),
        (b"reset", 2) => {
            call.need(Need::Admin)?;
            log.kept().commands.clear();
            call.reply.ok();
        }
        (b"get", 2 | 3) => {
            let count = if call.args.len() == 3 {
                call.args.integer(2).ok().filter(|count| *count >= -1)
            } else {
                Some(10)
            };
            let count = count.ok_or(Refused::of("ERR count should be greater than or equal to -1"))?;
            let entry = |(id, command): &(u64, SlowCommand)| {
                let shown = if access::has(call.host, Need::Read(&command.bucket)) {
                    usize::MAX
                } else {
                    1
                };
                let words = command.words.iter().take(shown).cloned().map(Reply::bulk);
                let numbers = [*id, command.at_seconds, command.time_us].map(Reply::unsigned);
                let rest = [
                    Reply::Array(words.collect()),
                    Reply::bulk(command.address.clone()),
                    Reply::bulk(command.client_name.clone()),
                ];
                Reply::Array(numbers.into_iter().chain(rest).collect())
            };
            let entries = log.kept().commands.iter().take(count as usize).map(entry).collect();
            call.reply.reply(&Reply::Array(entries));
        }
        (b"help", 2) => call
            .reply
            .lines(&["SLOWLOG GET [<count>]", "SLOWLOG LEN", "SLOWLOG RESET"]),
        (b"len" | b"reset" | b"get" | b"help", _) => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(CommandPlan::Replied)
}

/// `LATENCY LATEST | HISTORY event | RESET [event …] | HISTOGRAM [command …] | DOCTOR`
pub(crate) fn latency(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let shared = call.session.shared.clone();
    let statistics = &shared.statistics;
    let args = call.args;
    let kept = || statistics.slow_log.kept();
    let reply = match (args.at(1).to_ascii_lowercase().as_slice(), args.len()) {
        (b"latest", 2) => {
            let kept = kept();
            let row = |spike: &Spike| {
                let numbers = [spike.at_seconds, spike.time_ms, kept.spike_ms_max].map(Reply::unsigned);
                Reply::Array([Reply::bulk(EVENT)].into_iter().chain(numbers).collect())
            };
            Reply::Array(kept.spikes.back().map(row).into_iter().collect())
        }
        (b"history", 3) => {
            let row = |spike: &Spike| Reply::Array([spike.at_seconds, spike.time_ms].map(Reply::unsigned).into());
            if args.is(2, EVENT) {
                Reply::Array(kept().spikes.iter().map(row).collect())
            } else {
                Reply::Array(Vec::new())
            }
        }
        (b"reset", words) => {
            call.need(Need::Admin)?;
            let mut kept = kept();
            let is_reset = (words == 2 || (2..words).any(|index| args.is(index, EVENT))) && !kept.spikes.is_empty();
            if is_reset {
                (kept.spikes, kept.spike_ms_max) = Default::default();
            }
            Reply::flag(is_reset)
        }
        (b"histogram", words) => {
            let named = Vec::from_iter(args.words().skip(2).filter_map(|name| Some(all::find(name)?.number)));
            let shown = called(statistics).filter(|spec| words == 2 || named.contains(&spec.number));
            Reply::Map(
                shown
                    .map(|spec| (Reply::bulk(spec.name), histogram(statistics, spec)))
                    .collect(),
            )
        }
        (b"doctor", 2) => {
            let kept = kept();
            Reply::Verbatim(match statistics.slow_log.spike_ms.load(Relaxed) {
                0 => "txt:No spikes are recorded; CONFIG SET latency-monitor-threshold MILLISECONDS begins that.\n"
                    .into(),
                ms => format!(
                    "txt:Of late, {} seconds had a command of {ms} ms or more. The slowest took {} ms. `torc status` \
                     names slow disks and peers.\n",
                    kept.spikes.len(),
                    kept.spike_ms_max
                )
                .into(),
            })
        }
        (b"help", 2) => Reply::Array(
            [
                "LATENCY DOCTOR",
                "LATENCY HISTOGRAM [<command> ...]",
                "LATENCY HISTORY <event>",
                "LATENCY LATEST",
                "LATENCY RESET [<event> ...]",
            ]
            .map(Reply::status)
            .into(),
        ),
        (b"latest" | b"history" | b"doctor" | b"help", _) => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    };
    call.reply.reply(&reply);
    Ok(CommandPlan::Replied)
}

fn histogram(statistics: &Statistics, spec: &CommandSpec) -> Reply {
    let buckets = statistics.of(spec).cumulative();
    let calls = Reply::unsigned(buckets.last().map_or(0, |last| last.calls));
    let pairs = buckets
        .into_iter()
        .map(|step| (Reply::unsigned(step.bound_us), Reply::unsigned(step.calls)));
    Reply::fields([("calls", calls), ("histogram_usec", Reply::Map(pairs.collect()))])
}

fn called(statistics: &Statistics) -> impl Iterator<Item = &'static CommandSpec> {
    COMMANDS.iter().filter(|spec| statistics.of(spec).calls() > 0)
}

pub(super) fn commands_processed(statistics: &Statistics) -> u64 {
    COMMANDS.iter().map(|spec| statistics.of(spec).calls()).sum()
}

/// The lines of `Commandstats`.
pub(super) fn of_commands(statistics: &Statistics) -> Vec<String> {
    let line = |spec: &CommandSpec| {
        let counts = statistics.of(spec);
        let [time_us, rejected, failed] =
            [&counts.time_us, &counts.rejected, &counts.failed].map(|count| count.load(Relaxed));
        let name = spec.name;
        let calls = counts.calls();
        let mean_us = time_us as f64 / calls.max(1) as f64;
        (calls + rejected > 0).then(|| {
            format!(
                "cmdstat_{name}:calls={calls},usec={time_us},usec_per_call={mean_us:.2},rejected_calls={rejected},\
                 failed_calls={failed}"
            )
        })
    };
    COMMANDS.iter().filter_map(line).collect()
}

/// The lines of `Errorstats`.
pub(super) fn of_errors(statistics: &Statistics) -> Vec<String> {
    statistics
        .errors()
        .into_iter()
        .map(|(kind, count)| format!("errorstat_{kind}:count={count}"))
        .collect()
}

/// The lines of `Latencystats`. A percentile is rounded up to a power of two.
pub(super) fn of_latencies(statistics: &Statistics) -> Vec<String> {
    let line = |spec: &CommandSpec| {
        let buckets = statistics.of(spec).cumulative();
        let calls = buckets.last().map_or(0, |last| last.calls);
        let bound = |per_mille: u64| {
            buckets
                .iter()
                .find(|bucket| bucket.calls * 1_000 >= calls * per_mille)
                .map_or(0, |bucket| bucket.bound_us)
        };
        format!(
            "latency_percentiles_usec_{}:p50={},p99={},p99.9={}",
            spec.name,
            bound(500),
            bound(990),
            bound(999)
        )
    };
    called(statistics).map(line).collect()
}
