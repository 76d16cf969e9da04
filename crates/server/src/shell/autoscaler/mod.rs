//! Runs the autoscaler, which decides from the load how many nodes the cluster should have, and reports on it in the
//! log, the status and the metrics. Its decision is an *order*, which an *executor* (a command, a webhook or
//! Kubernetes) carries out by starting or stopping machines.

mod executor;
mod kubernetes;
mod pods;

use std::rc::Rc;
use std::time::Duration;

use torc_core::cluster::ChangeRequest;
use torc_core::cluster::scaling::{Action, Order, Scaler, State};
use torc_frontends::http::api::{ScalingState, ScalingView};

use crate::shell::measures::exposition::Exposition;
use crate::shell::state::Shell;
pub(crate) use pods::start_founders;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Runs the autoscaler until the node stops. Returns at once if scaling is off.
pub(crate) async fn drive(shell: Rc<Shell>) {
    let config = &shell.shared.config.scaling;
    let Some(mode) = config.mode() else { return };
    let mut scaler = Scaler::new(mode, config.limits(), shell.shared.clock.now().time);
    let mut excess = pods::stateful_set(config).map(|name| {
        tokio::task::spawn_local(pods::tend(Rc::clone(&shell), name.to_owned()));
        pods::Excess::default()
    });
    while !shell.shared.is_draining() {
        let action = next_step(&shell, &mut scaler);
        match action.or_else(|| excess.as_mut()?.check(&shell, scaler.state()).map(Action::Drain)) {
            Some(Action::Propose(command)) => shell.engine.borrow_mut().propose(command),
            Some(Action::Drain(change_request)) => drain(&shell, change_request).await,
            Some(Action::Execute(order)) => execute(&shell, &mut scaler, &order).await,
            None => {}
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

fn next_step(shell: &Shell, scaler: &mut Scaler) -> Option<Action> {
    let engine = shell.engine.borrow();
    let node = engine.node();
    let now = shell.shared.clock.now().time;
    let action = scaler.check(
        now,
        node.group().is_leading(),
        node.ring().cluster(),
        &node.liveness_view(),
    );
    let state = scaler.state();
    let mut scaling = shell.scaling.borrow_mut();
    if scaling.state.replace(state) != Some(state) {
        let (_, description) = describe(shell, state);
        tracing::info!("autoscaler: {description}");
    }
    if state == State::Following {
        scaling.failure = None;
    }
    action
}

async fn drain(shell: &Shell, change_request: ChangeRequest) {
    let ring = shell.shared.ring();
    let liveness = shell.engine.borrow().node().liveness_view();
    match tokio::task::spawn_blocking(move || change_request.preview(ring.cluster(), &liveness)).await {
        Ok(Ok(preview)) if !shell.shared.is_draining() => shell.engine.borrow_mut().propose(preview.command),
        Ok(Ok(_)) => {}
        Ok(Err(objection)) => tracing::warn!(?objection, "autoscaler: all nodes stay: there is no plan for fewer"),
        Err(error) => tracing::error!(%error, "no plan could be made"),
    }
}

async fn execute(shell: &Shell, scaler: &mut Scaler, order: &Order) {
    let Some(executor) = shell.shared.config.scaling.executor() else {
        return;
    };
    let nodes = order.nodes;
    let epoch = shell.shared.ring().cluster().epoch();
    tracing::info!(removed = ?order.removed, "autoscaler: it orders {nodes} nodes");
    let result = executor::execute(&executor, order, epoch, executor::TIME_MAX).await;
    let failure = result
        .err()
        .map(|error| format!("the order of {nodes} nodes failed, and will be repeated: {error:#}"));
    let mut scaling = shell.scaling.borrow_mut();
    if let Some(failure) = &failure {
        tracing::warn!("autoscaler: {failure}");
        scaling.orders_failed += 1;
    } else {
        scaler.on_executed(order);
        scaling.orders_done += 1;
    }
    scaling.failure = failure;
}

/// A state's name, and a description for people.
fn describe(shell: &Shell, state: State) -> (ScalingState, String) {
    let ring = shell.shared.ring();
    let name = |node| ring.member(node).map_or("a former member", |member| &member.name);
    match state {
        State::Following => (
            ScalingState::Following,
            "the leader of the cluster group decides".to_owned(),
        ),
        State::Missing(node) => (
            ScalingState::Waiting,
            format!("it waits until {} answers and is ready", name(node)),
        ),
        State::Changing(nodes) => (
            ScalingState::Changing,
            format!("it waits until the ring has settled with {nodes} nodes"),
        ),
        State::Watching => (ScalingState::Watching, "it watches the load".to_owned()),
        State::Hot(node) => (
            ScalingState::Hot,
            format!(
                "{} is above the limits, and no nodes are added: look at its hot keys, its disk and `scaling.max`",
                name(node)
            ),
        ),
        State::Proposing(nodes) => (
            ScalingState::Proposing,
            format!("there should be {nodes} nodes: start more with --join, or run `torc cluster leave`"),
        ),
    }
}

/// The autoscaler's part of `/v1/status`; `None` if scaling is off.
pub(crate) fn view(shell: &Shell) -> Option<ScalingView> {
    let scaling = shell.scaling.borrow();
    let nodes_wanted = match scaling.state? {
        State::Following => None,
        State::Changing(nodes) | State::Proposing(nodes) => Some(nodes),
        State::Missing(_) | State::Watching | State::Hot(_) => Some(shell.shared.ring().members().len()),
    };
    let (state, message) = describe(shell, scaling.state?);
    Some(ScalingView {
        state,
        message,
        nodes_wanted,
        failure: scaling.failure.clone(),
    })
}

/// Adds the autoscaler's metrics.
pub(crate) fn expose(shell: &Shell, exposition: &mut Exposition) {
    let wanted = view(shell).and_then(|view| view.nodes_wanted).unwrap_or(0);
    let help = "How many nodes the autoscaler wants; 0 if it is off or another node leads";
    exposition.gauge("torc_scaling_nodes_wanted", help, wanted as f64);
    let scaling = shell.scaling.borrow();
    let orders = [("done", scaling.orders_done), ("failed", scaling.orders_failed)];
    let orders = orders.map(|(outcome, count)| (vec![("outcome", outcome.into())], count));
    exposition.counters(
        "torc_scaling_orders",
        "Orders given to the autoscaler's executor",
        orders.into(),
    );
}
