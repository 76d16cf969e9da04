//! `torc cluster upgrade`: holds an upgrade, so that nodes can go back to the previous release, and finalizes it.

use std::io::IsTerminal;
use std::time::UNIX_EPOCH;

use clap::Subcommand;
use http::Method;
use serde_json::{Value, json};
use torc_core::base::time::Wall;
use torc_core::cluster::{UPGRADE_MARKER, has_upgrade_marker_form, upgrade_marker};
use torc_frontends::http::api::{UpgradeState, UpgradeView};
use torc_host::escaping::one_line;

use crate::client::paths::bucket_path;
use crate::failure::{Failure, Intent};
use crate::flags::consent::Consent;
use crate::session::{Session, typed};

/// `torc cluster upgrade`.
#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Keep the previous release's features and formats, so that every node can go back to it
    Hold,
    /// End the hold: the upgrade is final once all nodes run the new release
    Finalize(Consent),
}

pub(super) fn run(command: &UpgradeCommand, session: &mut Session) -> Result<(), Failure> {
    let Some(upgrade) = session.cluster()?.upgrade else {
        let text = "this node's release is too old for a rolling upgrade, or a hold; stop all nodes, and then start \
                    them on this release";
        return Err(Failure::local("change_refused", text));
    };
    let is_old_node = is_of_earlier_release(&upgrade);
    let path = match command {
        UpgradeCommand::Hold if is_old_node => return hold_at_old_node(session),
        UpgradeCommand::Hold => "/v1/cluster/upgrade/hold",
        UpgradeCommand::Finalize(_) if is_old_node => {
            let text = "this node still runs an earlier release; upgrade all nodes, and then finalize";
            return Err(Failure::local("change_refused", text));
        }
        UpgradeCommand::Finalize(consent) => {
            // The command has no plan to show and only one effect, so a script is not asked.
            let is_final = upgrade.state == UpgradeState::Final;
            if std::io::stdin().is_terminal() && !session.json && !is_final {
                consent.ask(
                    "No node can go back to the previous release afterwards. Finalize?",
                    false,
                )?;
            }
            "/v1/cluster/upgrade/finalize"
        }
    };
    let answer = session.send(Intent::Change, Method::POST, path, &[], &Value::Null)?;
    session.tell(&answer, &one_line(line(&typed(&answer)?)));
    Ok(())
}

/// True if the node knows nothing of the upgrade to this program's release: its own, to an earlier one, is final.
fn is_of_earlier_release(upgrade: &UpgradeView) -> bool {
    let numbers = |release: &str| Vec::from_iter(release.split('.').take(2).map(|part| part.parse::<u32>().ok()));
    upgrade.state == UpgradeState::Final && numbers(&upgrade.release_in_force) < numbers(env!("CARGO_PKG_VERSION"))
}

/// An old node can't hold this release's upgrade, but it can create the bucket that records a hold. The upgrade is not
/// final, or the cluster would refuse that node.
fn hold_at_old_node(session: &mut Session) -> Result<(), Failure> {
    let now = Wall(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64);
    let marker = upgrade_marker(now);
    let listed = session.json_of("/v1/buckets")?;
    let mut buckets = listed["buckets"].as_array().into_iter().flatten();
    let existing = buckets.find(|bucket| bucket["name"] == UPGRADE_MARKER);
    let settings = match existing.and_then(|bucket| bucket["value_bytes_max"].as_u64()) {
        // Any bucket of this name holds the upgrade. This one may have a user's data, so it must not become a marker.
        Some(limit) if !has_upgrade_marker_form(UPGRADE_MARKER, limit) => json!({}),
        // A repeated hold keeps its date.
        Some(limit) if limit == u64::from(marker.value_bytes_max) => json!({"value_bytes_max": limit}),
        _ => json!({"mode": "consistent", "value_bytes_max": marker.value_bytes_max, "ttl": marker.ttl_seconds}),
    };
    session.send(Intent::Change, Method::PUT, &bucket_path(&marker.name), &[], &settings)?;
    let text = format!(
        "The upgrade is held until `torc cluster upgrade finalize`. Old nodes show the hold as the bucket '{}': don't \
         drop it.",
        marker.name
    );
    session.tell(&json!({"state": UpgradeState::Held}), &text);
    Ok(())
}

/// Says which release is in force, and what keeps the upgrade from being final.
pub(super) fn line(upgrade: &UpgradeView) -> String {
    let in_force = format!("Release {} is in force.", upgrade.release_in_force);
    match (&upgrade.state, &upgrade.held_since) {
        (UpgradeState::Held, Some(since)) => {
            format!("{in_force} The upgrade is held since {since}; `torc cluster upgrade finalize` ends the hold.")
        }
        (UpgradeState::Held, None) => {
            format!("{in_force} The upgrade is held by this node's `upgrade_hold`, or by a bucket '{UPGRADE_MARKER}'.")
        }
        (UpgradeState::Pending, _) => format!(
            "{in_force} The upgrade becomes final when these nodes are up with the new release: {}.",
            upgrade.waits_for.join(", ")
        ),
        _ => in_force,
    }
}
