//! Enters each request of a client into the accounts of its bucket and its tables.

use torc_core::model::command::Command;
use torc_core::model::outcome::{Cause, Failure, Outcome};
use torc_frontends::requests::Verdict;

use crate::shell::engine::waiters::Subject;
use crate::shell::measures::accounts::{Account, Accounts};

/// What a request in flight was charged. A batch counts for the bucket of its first command.
#[derive(Clone, Copy, Debug, Default)]
pub struct Charge {
    requests: u32,
    bytes: u32,
}

impl Charge {
    #[inline]
    pub fn begin(command: &Command, subject: &Subject, accounts: &mut Accounts) -> Self {
        let mut charge = Self::default();
        for item in command.items() {
            charge.requests += item.requests();
            charge.bytes += match item {
                Command::Call(call) => call.job.as_bytes().len() as u32,
                other => other.payload_bytes() as u32,
            };
        }
        charge.each(subject, accounts, |account| {
            account.requests += u64::from(charge.requests);
            account.bytes_in_flight += u64::from(charge.bytes);
        });
        charge
    }

    #[inline]
    pub fn end(self, subject: &Subject, outcome: &Outcome, took_us: u64, accounts: &mut Accounts) {
        let is_error = matches!(outcome, Outcome::Failed(failure) if is_error(failure));
        self.each(subject, accounts, |account| {
            account.errors += u64::from(is_error) * u64::from(self.requests);
            account.time_us += took_us * u64::from(self.requests);
            account.bytes_in_flight = account.bytes_in_flight.saturating_sub(self.bytes.into());
        });
    }

    #[inline]
    fn each(self, subject: &Subject, accounts: &mut Accounts, change: impl Fn(&mut Account)) {
        let (Some(bucket), 1..) = (subject.bucket, self.requests) else {
            return;
        };
        change(accounts.of_bucket(bucket));
        for table in subject.job().map_or(&[][..], |job| job.tables()) {
            accounts.of_table(&table.name).into_iter().for_each(&change);
        }
    }
}

fn is_error(failure: &Failure) -> bool {
    let is_of_quota = matches!(failure.cause, Cause::Full { .. } | Cause::TooManyRequests { .. });
    is_of_quota || Verdict::of_failure(failure) != Verdict::Refused
}
