//! Admission: finds a command in the table and checks the client's grants (its rights, such as `write:carts`). An
//! unauthenticated client may send only a few bytes, and learns nothing about commands other than those that
//! authenticate.

use torc_core::access::{Denied, Need, Permit, Rights, allows};

use super::Connection;
use crate::resp::access::{self, NO_KEY};
use crate::resp::commands::all;
use crate::resp::commands::transactions;
use crate::resp::host::Host;
use crate::resp::table::needs::Needs;
use crate::resp::table::{AT_ONCE, CommandSpec, SUBSCRIBED, unsupported};
use crate::resp::wire::args::Args;
use crate::resp::wire::refused::Refused;

/// The most arguments of a command that the connection answers itself. Such a command can't pause for other clients.
const OWN_WORDS_MAX: usize = 1 << 14;
/// The most bytes that a client may send before it has authenticated.
const UNAUTHENTICATED_BYTES_MAX: usize = 16 << 10;
/// Each unauthenticated command counts at least this many bytes, so that the error replies left unread are bounded too.
const UNAUTHENTICATED_COMMAND_BYTES_MIN: usize = 64;

impl Connection {
    /// Looks a command up and checks the client's grants. `bytes` is the command's size on the wire.
    #[inline]
    pub(super) fn admit(
        &mut self,
        args: Args<'_>,
        bytes: usize,
        host: &mut dyn Host,
    ) -> Result<(&'static CommandSpec, Permit), Refused> {
        let rights = &host.identity().rights;
        if matches!(rights, Rights::Unauthenticated) {
            return self.admit_unauthenticated(args, bytes, host);
        }
        let is_open = matches!(rights, Rights::Open);
        let spec = self.look_up(args).inspect_err(|_| {
            if args.is(0, "watch") {
                self.session.watches.fail();
            }
        })?;
        let decided = if is_open {
            // This covers every command, and needs no bucket's name.
            allows(rights, Need::Admin)
        } else if let Some(transaction) = self.session.transaction.as_ref()
            && !spec.has(AT_ONCE)
        {
            transactions::check(spec, args, transaction.choice(), &self.session, host)
        } else {
            let bucket = self.session.bucket_name(host.catalog());
            access::check(spec, args, rights, bucket, &self.session.channels.roster)
        };
        match decided {
            Ok(permit) => Ok((spec, permit)),
            Err(denied) => {
                if spec.name == "watch" {
                    self.session.watches.fail();
                }
                Err(access::refusal(spec, &denied, host))
            }
        }
    }

    #[cold]
    fn admit_unauthenticated(
        &mut self,
        args: Args<'_>,
        bytes: usize,
        host: &mut dyn Host,
    ) -> Result<(&'static CommandSpec, Permit), Refused> {
        self.session.unauthenticated_bytes += bytes.max(UNAUTHENTICATED_COMMAND_BYTES_MIN);
        if self.session.unauthenticated_bytes > UNAUTHENTICATED_BYTES_MAX {
            self.is_closing = true;
            return Err(Refused::of(too_much()));
        }
        let found = all::find(args.at(0));
        let needs_no_key = found.is_some_and(|spec| spec.needs == Needs::Nothing);
        match allows(
            &Rights::Unauthenticated,
            if needs_no_key { Need::Nothing } else { Need::Key },
        ) {
            Ok(permit) => Ok((self.look_up(args)?, permit)),
            Err(denied) => {
                // An unknown name is not logged: it may be a secret key in the wrong place.
                host.on_denied(found.map_or("unknown", |spec| spec.name), &denied);
                Err(Refused::of(NO_KEY))
            }
        }
    }

    /// Counts input that held no command towards an unauthenticated client's limit.
    pub(super) fn count_skipped(&mut self, bytes: usize, host: &dyn Host) {
        if host.identity().rights == Rights::Unauthenticated {
            self.session.unauthenticated_bytes += bytes;
        }
    }

    /// Closes the connection if the client is unauthenticated, and a partial command of `bytes` bytes would exceed its
    /// limit. Returns true if it did.
    pub(super) fn close_if_unauthenticated_beyond_limit(&mut self, bytes: usize, host: &mut dyn Host) -> bool {
        let is_over = self.session.unauthenticated_bytes.saturating_add(bytes) > UNAUTHENTICATED_BYTES_MAX
            && host.identity().rights == Rights::Unauthenticated;
        if is_over {
            host.on_denied("unknown", &Denied::Unauthenticated);
            self.close(too_much());
        }
        is_over
    }

    #[inline]
    fn look_up(&self, args: Args<'_>) -> Result<&'static CommandSpec, Refused> {
        let Some(spec) = all::find(args.at(0)) else {
            return Err(unsupported::refusal(args.at(0)).unwrap_or_else(|| unknown_command(args)));
        };
        if !spec.takes(args.len()) {
            return Err(Refused::arity(spec.name));
        }
        if args.len() > OWN_WORDS_MAX && spec.is_own() {
            return Err(Refused::of(format!(
                "TOOLARGE '{}' may have {OWN_WORDS_MAX} words; split it into several commands",
                spec.name
            )));
        }
        if self.session.only_listens() && !spec.has(SUBSCRIBED) {
            return Err(Refused::of(format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in \
                 this context",
                spec.name
            )));
        }
        Ok(spec)
    }
}

fn too_much() -> String {
    format!("{NO_KEY} A client may send {UNAUTHENTICATED_BYTES_MAX} bytes before AUTH")
}

fn unknown_command(args: Args<'_>) -> Refused {
    let mut text = format!("ERR unknown command '{}', with args beginning with: ", args.shown(0));
    for index in 1..args.len() {
        if text.len() >= 128 {
            break;
        }
        text.push_str(&format!("'{}' ", args.shown(index)));
    }
    Refused::of(text)
}
