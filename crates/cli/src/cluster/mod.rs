//! `torc cluster`: shows and changes the membership.

mod change;
mod pin;
mod reports;
mod security;
mod status;
mod upgrade;
mod wait;

use std::time::Duration;

use clap::Subcommand;
use torc_frontends::http::api::ChangeBody;

use crate::failure::Failure;
use crate::flags::consent::Consent;
use crate::flags::values;
use crate::session::Session;
use change::{ChangeArgs, Going};
pub(crate) use change::{plan, shared_buckets};
pub(crate) use status::group_sizes;
use upgrade::UpgradeCommand;
use wait::{Stopping, WaitArgs};

/// `torc cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show the nodes, what moves, and what is in the way
    Status,
    /// Show what a change would move, and change nothing
    Plan(ChangeArgs),
    /// Begin a change; without options, go on after an abort
    Apply {
        #[command(flatten)]
        change_request: ChangeArgs,
        /// Refuse if the cluster has changed since the plan of this epoch
        #[arg(long)]
        epoch: Option<u64>,
        #[command(flatten)]
        consent: Consent,
    },
    /// Call off the change that is under way; nodes that were leaving stay
    Abort(Consent),
    /// Let running nodes hand over their data and go
    Leave {
        #[command(flatten)]
        going: Going,
        /// Return once the change has begun
        #[arg(long)]
        no_wait: bool,
        #[command(flatten)]
        consent: Consent,
    },
    /// Put a new node in the place of another, lost or running
    Replace {
        /// The node that goes
        old: String,
        /// The member that gets its capacity [default: a node that is joining, or the next one that joins]
        new: Option<String>,
        #[command(flatten)]
        consent: Consent,
    },
    /// Remove lost nodes for good; the others rebuild their replicas
    Remove {
        #[command(flatten)]
        going: Going,
        #[command(flatten)]
        consent: Consent,
    },
    /// Change a node's share
    SetCapacity {
        /// The node
        name: String,
        /// Its share, relative to the others
        capacity: u32,
        #[command(flatten)]
        consent: Consent,
    },
    /// Choose the bucket that Redis clients reach with SELECT; new connections begin in database 0
    SetDatabase {
        /// The database: 0 to 15
        number: u8,
        /// The bucket
        bucket: String,
    },
    /// Keep the buckets that have no placement in one data centre, or bring them back there
    Pin {
        /// The data centre [default: the cluster's only one]
        dc: Option<String>,
        #[command(flatten)]
        consent: Consent,
    },
    /// Wait until nothing moves, all nodes are ready, every hint is delivered, and all data centres have caught up
    Wait(WaitArgs),
    /// Say whether a node or a machine may stop now without a request failing
    MayStop {
        /// The node
        #[arg(required_unless_present = "machine")]
        name: Option<String>,
        /// All nodes of this machine at once
        #[arg(long, conflicts_with = "name")]
        machine: Option<String>,
        /// Wait this long for a yes: seconds, or a time such as 5m
        #[arg(long, value_name = "TIME", default_value = "0", value_parser = values::duration)]
        timeout: Duration,
    },
    /// Found the cluster group or consistent buckets anew when a majority of their voters is lost for good
    Rescue(Consent),
    /// Finish securing a cluster that began without a token: make the clients' CA, and permit users
    Secure(Consent),
    /// Hold an upgrade so that it can be undone, or make it final
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
}

pub(crate) fn run(command: &ClusterCommand, session: &mut Session) -> Result<(), Failure> {
    let none = ChangeBody::default();
    match command {
        ClusterCommand::Status => status::run(session),
        ClusterCommand::Plan(change_request) => change::plan(&change_request.body(session)?, session).map(drop),
        ClusterCommand::Apply {
            change_request,
            epoch,
            consent,
        } => {
            let epoch = *epoch;
            let body = change_request.body(session)?;
            change::begin(ChangeBody { epoch, ..body }, consent, session)
        }
        ClusterCommand::Abort(consent) => change::abort(consent, session),
        ClusterCommand::Leave {
            going,
            no_wait,
            consent,
        } => {
            let watch = wait::Watch::new(session)?;
            let names = going.names(session)?;
            let leave = names.clone();
            change::begin(ChangeBody { leave, ..none }, consent, session)?;
            if *no_wait {
                Ok(())
            } else {
                wait::until_left(&names, watch, session)
            }
        }
        ClusterCommand::Replace { old, new, consent } => {
            let replace = [(old.clone(), new.clone())].into();
            change::begin(ChangeBody { replace, ..none }, consent, session)
        }
        ClusterCommand::Remove { going, consent } => {
            let remove = going.names(session)?;
            change::begin(ChangeBody { remove, ..none }, consent, session)
        }
        ClusterCommand::SetCapacity {
            name,
            capacity,
            consent,
        } => {
            let capacity = [(name.clone(), *capacity)].into();
            change::begin(ChangeBody { capacity, ..none }, consent, session)
        }
        ClusterCommand::SetDatabase { number, bucket } => change::set_database(*number, bucket, session),
        ClusterCommand::Pin { dc, consent } => pin::run(dc.as_deref(), consent, session),
        ClusterCommand::Wait(args) => wait::run(args, session),
        ClusterCommand::MayStop { name, machine, timeout } => {
            let stopping = match machine {
                Some(machine) => Stopping::Machine(machine.trim()),
                None => Stopping::Node(name.as_deref().unwrap_or_default()),
            };
            wait::may_stop(stopping, *timeout, session)
        }
        ClusterCommand::Rescue(consent) => change::rescue(consent, session),
        ClusterCommand::Secure(consent) => security::secure(consent, session),
        ClusterCommand::Upgrade(command) => upgrade::run(command, session),
    }
}
