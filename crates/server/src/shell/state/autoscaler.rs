//! The autoscaler's last state and its counts of orders, kept for the status and the metrics. An *order* asks a
//! command, a webhook or Kubernetes to run a certain number of nodes.

use torc_core::cluster::scaling::State;

/// The autoscaler's state, as shown to operators.
#[derive(Debug, Default)]
pub struct Scaling {
    /// `None` if the autoscaler is off.
    pub state: Option<State>,
    /// Why the last order failed, if it did.
    pub failure: Option<String>,
    pub orders_done: u64,
    pub orders_failed: u64,
}
