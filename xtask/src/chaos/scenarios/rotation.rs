//! Rotations of the token, one after another, while the faults go on. Each goes round all nodes three times: the new
//! token is appended, moved to the top, and left alone. A round ends when every node that runs shows its fingerprints.
//! A node that is down reads its file when it starts.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, ensure};

use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::{Cluster, REST_TIME_MAX};

/// Rotates for as long as `faults` takes, and finishes the rotation that is under way then.
pub fn during(cluster: &Cluster, faults: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let is_over = AtomicBool::new(false);
    let first = agreed(cluster, 1)?;
    let (rotated, ended) = std::thread::scope(|scope| {
        let rotations = scope.spawn(|| {
            let mut count = 0;
            while !is_over.load(Ordering::Relaxed) {
                rotate(cluster).inspect_err(|error| cluster.note(format!("the rotation failed: {error:#}")))?;
                count += 1;
            }
            anyhow::Ok(count)
        });
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(faults));
        is_over.store(true, Ordering::Relaxed);
        (rotations.join().expect("no rotation panics"), ended)
    });
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let count = rotated.context("the token was not rotated")?;
    cluster.await_rest()?;
    let last = agreed(cluster, 1)?;
    ensure!(last != first, "the nodes still have the token {first:?}");
    cluster.note(format!(
        "the token was rotated {count} times; all members have only {last:?}"
    ));
    Ok(())
}

fn rotate(cluster: &Cluster) -> anyhow::Result<()> {
    let node = &cluster.nodes()[0];
    let old = node.token()?;
    let new = node.draw_token()?;
    let before = agreed(cluster, 1)?;
    hand_out(cluster, &[&old, &new])?;
    let both = agreed(cluster, 2)?;
    ensure!(both[..1] == before, "the nodes had {before:?}, and have {both:?}");
    cluster.note(format!("all nodes trust the token {} too", both[1]));
    for (tokens, shown, what) in [
        (&[&*new, &old][..], &[&*both[1], &both[0]][..], "issues at all nodes"),
        (&[&new], &[&both[1]], "is the only one"),
    ] {
        hand_out(cluster, tokens)?;
        await_all(cluster, |fingerprints| fingerprints == shown)?;
        cluster.note(format!("the token {} {what}", both[1]));
    }
    Ok(())
}

fn hand_out(cluster: &Cluster, tokens: &[&str]) -> anyhow::Result<()> {
    cluster.nodes().iter().try_for_each(|node| node.hold_tokens(tokens))
}

fn agreed(cluster: &Cluster, count: usize) -> anyhow::Result<Vec<String>> {
    await_all(cluster, |fingerprints| fingerprints.len() == count)
}

/// Waits until all nodes that run show the same fingerprints, and these are the wanted ones. A node that is paused or
/// has yet to learn the operator's key is waited for.
fn await_all(cluster: &Cluster, is_wanted: impl Fn(&[String]) -> bool) -> anyhow::Result<Vec<String>> {
    retry_for(REST_TIME_MAX, || {
        let mut agreed = None;
        for node in cluster.nodes().iter().filter(|node| node.memory_bytes() > 0) {
            let shown: Vec<String> = serde_json::from_value(node.ask("/v1/security")?["tokens"].take())?;
            let is_as_others = *agreed.get_or_insert_with(|| shown.clone()) == shown;
            ensure!(
                is_as_others && is_wanted(&shown),
                "{} has the tokens {shown:?}",
                node.name
            );
        }
        agreed.context("no node runs")
    })
}
