//! Commands that wait: until the cluster is settled (no partition moves, all writes that were kept for absent
//! replicas, the *hints*, are delivered, and each data centre has the others' writes from before the wait), until nodes
//! have left, or until a node may stop.

use std::io::IsTerminal;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Value, json};
use torc_frontends::http::api::{
    BucketGroupView, ClusterState, ClusterView, DataCentreView, GroupState, HintsForView, NodeLiveness, NodeRow,
    NodeState, StatusView,
};
use torc_host::data_dir::departure::Departure;
use torc_host::escaping::one_line;
use torc_host::http_client::Endpoint;

use super::reports::Reports;
use super::status::{group_line, not_ready, work};
use crate::failure::Failure;
use crate::flags::values;
use crate::session::Session;
use crate::session::members::{Members, listed, on_machine};
use crate::terminal::{note, print_line};

/// How often the nodes are asked.
const POLL: Duration = Duration::from_millis(250);
/// How often the remaining work is printed: as a plain line, and beside a bar.
const LINE_EVERY: Duration = Duration::from_secs(5);
const MESSAGE_EVERY: Duration = Duration::from_secs(1);
/// How long a node may take from closing its socket to its end.
const STOP_TIME_MAX: Duration = Duration::from_secs(30);

/// `torc cluster wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Wait only until all nodes are ready and every hint is delivered, even if partitions move
    #[arg(long)]
    hints: bool,

    /// Give up after this long: seconds, or a time such as 1h
    #[arg(long, value_name = "TIME", default_value = "600", value_parser = values::duration)]
    timeout: Duration,
}

/// The cluster as last seen. If the node that is asked leaves or restarts, the other members are asked.
pub(super) struct Watch(Option<ClusterView>);

impl Watch {
    pub(super) fn new(session: &mut Session) -> Result<Self, Failure> {
        session.cluster().map(Some).map(Self)
    }

    fn members(&self) -> impl Iterator<Item = &NodeRow> {
        self.0.iter().flat_map(listed)
    }

    fn refresh(&mut self, session: &mut Session) -> Result<&ClusterView, Failure> {
        let members = Members::of(session);
        let of_others = || self.members().find_map(|node| members.read(node, "/v1/cluster").ok());
        let cluster = session.cluster().or_else(|failure| of_others().ok_or(failure))?;
        Ok(self.0.insert(cluster))
    }

    /// Refreshes the view, and waits for a node that is starting until `timeout` has passed since `started`.
    fn look_until(
        &mut self,
        started: Instant,
        timeout: Duration,
        progress: &mut WaitProgress,
        session: &mut Session,
    ) -> Result<ClusterView, Failure> {
        loop {
            if !timeout.is_zero() {
                session.nodes.give_up_within(timeout.saturating_sub(started.elapsed()));
            }
            match self.refresh(session) {
                Err(why) if started.elapsed() < timeout && session.may_come_up(&why) => {
                    progress.suspend(|| session.announce_wait(&why));
                    progress.show(0, || why.message().to_owned());
                }
                seen => return seen.cloned(),
            }
            std::thread::sleep(POLL);
        }
    }
}

pub(super) fn run(args: &WaitArgs, session: &mut Session) -> Result<(), Failure> {
    let started = Instant::now();
    let mut progress = WaitProgress::new();
    let mut watch = Watch(None);
    let is_late = || started.elapsed() >= args.timeout;
    loop {
        let cluster = &watch.look_until(started, args.timeout, &mut progress, session)?;
        let members = Members::of(session);
        let is_still =
            cluster.state == ClusterState::Settled || (cluster.state == ClusterState::Aborted && cluster.at_rest);
        let left = (is_still || args.hints).then(|| left_at_nodes(cluster, &members, args, started));
        if left.as_ref().is_some_and(|left| left.words.is_empty()) {
            drop(progress);
            let state = &cluster.state;
            let text = format!("{state}: all nodes are ready, and every hint is delivered");
            session.tell(&json!({ "pending": 0, "state": state }), &text);
            return Ok(());
        }
        let what = || {
            left.as_ref()
                .map_or_else(|| what_moves(cluster, &members), |left| left.words.join("; "))
        };
        if is_late() {
            let message = format!(
                "after {} s: {}. The cluster goes on; see `torc cluster status`",
                args.timeout.as_secs_f64(),
                what()
            );
            return Err(Failure::local("timeout", message));
        }
        progress.show(
            left.as_ref().map_or_else(|| copies_left(cluster), |left| left.count),
            what,
        );
        std::thread::sleep(POLL);
    }
}

pub(super) fn until_left(names: &[String], mut watch: Watch, session: &mut Session) -> Result<(), Failure> {
    let mut progress = WaitProgress::new();
    // Nodes are tracked by id, because a new node may take a name as soon as it is free.
    let named = watch.members().filter(|node| names.contains(&node.name));
    let ids: Vec<String> = named.map(|node| node.id.clone()).collect();
    // Leaving nodes that were last seen dead and still held records. Only `torc cluster remove` takes such a node off
    // the list.
    let mut lost: Vec<NodeRow> = Vec::new();
    loop {
        let cluster = match watch.refresh(session) {
            Ok(cluster) => cluster,
            Err(_) if have_left_here(names, session) => break,
            Err(failure) => return Err(failure.with_advice("the change goes on without this command")),
        };
        let is_member = |node: &&NodeRow| listed(cluster).any(|member| member.id == node.id);
        let is_lost = |node: &&NodeRow| ids.contains(&node.id) && is_dead_with_records(node);
        let lost_now = Vec::from_iter(cluster.nodes.iter().filter(is_lost).cloned());
        if let Some(node) = lost.iter().chain(&lost_now).find(|node| !is_member(node)) {
            let name = &node.name;
            let message = format!(
                "{name} was lost before it had handed over, and is removed now; keep its directory, which may hold the \
                 only copy of some records"
            );
            return Err(Failure::local("removed", message));
        }
        lost = lost_now;
        let Some(node) = listed(cluster).find(|node| ids.contains(&node.id)) else {
            break;
        };
        if node.state != NodeState::Leaving {
            let message = format!("{} stays: somebody has called the change off", node.name);
            return Err(Failure::local("aborted", message));
        }
        progress.show(copies_left(cluster), || what_moves(cluster, &Members::of(session)));
        std::thread::sleep(POLL);
    }
    drop(progress);
    if !session.json {
        print_line(&format!("{} left the cluster.", names.join(", ")));
    }
    Ok(())
}

/// True if the data directories on this machine say that these nodes have left. A command that uses the admin socket (a
/// node's local Unix socket) has no other way to know: the socket closes with its node, and no other member would let
/// the caller in. The directory of a machine's further node is the first one's plus the suffix of its name, as
/// `torc setup` makes them.
fn have_left_here(names: &[String], session: &Session) -> bool {
    let (Endpoint::Unix(socket), Some(first)) = (session.nodes.endpoint(), names.iter().min()) else {
        return false;
    };
    let give_up = Instant::now() + STOP_TIME_MAX;
    names.iter().all(|name| {
        let Some(suffix) = name.strip_prefix(first.as_str()) else {
            return false;
        };
        let mut dir = socket.parent().unwrap_or(socket).as_os_str().to_owned();
        dir.push(suffix);
        let dir = Path::new(&dir);
        while dir.is_dir() && Departure::of(dir).is_none() && Instant::now() < give_up {
            std::thread::sleep(POLL);
        }
        Departure::of(dir) == Some(Departure::Left)
    })
}

fn is_dead_with_records(node: &NodeRow) -> bool {
    let is_dead = node.liveness == NodeLiveness::Dead || node.state == NodeState::Removed;
    is_dead && (node.moves.holds != 0 || node.moves.to_clear != 0)
}

/// What `may-stop` is asked about, by name.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stopping<'a> {
    Node(&'a str),
    Machine(&'a str),
}

pub(super) fn may_stop(stopping: Stopping<'_>, timeout: Duration, session: &mut Session) -> Result<(), Failure> {
    let started = Instant::now();
    let mut progress = WaitProgress::new();
    let cluster = Watch(None).look_until(started, timeout, &mut progress, session)?;
    let (name, path, mut nodes) = match stopping {
        Stopping::Node(name) => {
            let Some(node) = listed(&cluster).find(|node| node.name == name) else {
                let message = match on_machine(&cluster, name) {
                    Ok(_) => format!("no member is named '{name}'; for the machine, write --machine {name}"),
                    Err(_) => format!("no member is named '{name}'; `torc cluster status` lists them"),
                };
                return Err(Failure::local("not_found", message));
            };
            (name.to_owned(), "/v1/cluster/may_stop", vec![node])
        }
        Stopping::Machine(name) => {
            let nodes = on_machine(&cluster, name)?;
            (format!("machine {name}"), "/v1/cluster/machine_may_stop", nodes)
        }
    };
    // Another node may answer at a dead one's address.
    nodes.retain(|node| node.liveness != NodeLiveness::Dead);
    if nodes.is_empty() {
        let message = format!("{name} is down; start it before you stop another node");
        return Err(Failure::local("unreachable", message));
    }
    let answer = loop {
        // Each node knows the voters of its own groups best, so all must agree.
        match nodes
            .iter()
            .try_fold(Value::Null, |_, node| ask_to_stop(node, path, session))
        {
            // Waiting cures neither of these.
            Err(why) if why.error["error"] == "change_refused" || why.error["error"] == "unreachable" => {
                return Err(why);
            }
            Err(why) if started.elapsed() < timeout => progress.show(0, || why.message().to_owned()),
            answer => break answer?,
        }
        std::thread::sleep(POLL);
    };
    drop(progress);
    session.tell(
        &answer,
        &format!("{name} may stop: the other nodes make every bucket's quorums"),
    );
    Ok(())
}

fn ask_to_stop(node: &NodeRow, path: &str, session: &Session) -> Result<Value, Failure> {
    match Members::of(session).ask(node, path) {
        Err(why) if why.error["error"] == "unreachable" => {
            let name = &node.name;
            let why = why.message();
            let message =
                format!("{name} is down, or out of reach from here ({why}); start it before you stop another node");
            Err(Failure::local("unreachable", message))
        }
        answer => answer,
    }
}

/// What keeps the cluster from being settled: `count` is the number of undelivered hints, and `words` has a phrase for
/// each obstacle, including members that gave no status.
#[derive(Debug, Default)]
struct Left {
    count: u64,
    words: Vec<String>,
}

/// Describes the work that is left, for which it asks every member.
fn what_moves(cluster: &ClusterView, members: &Members) -> String {
    let mut words = work(cluster, &Reports::gather(cluster, members));
    // A stopped group is named too, because its partition moves only once it has a leader.
    words.extend(
        cluster
            .groups
            .iter()
            .filter(|group| group.state == GroupState::Stopped)
            .map(group_line),
    );
    if words.is_empty() {
        words.push("the leader has yet to finish planning".into());
    }
    words.join("; ")
}

fn copies_left(cluster: &ClusterView) -> u64 {
    let copies = cluster
        .nodes
        .iter()
        .map(|node| u64::from(node.moves.to_take) + u64::from(node.moves.to_give));
    copies.sum()
}

/// Asks each member what keeps the cluster from being settled: its readiness, its Raft groups, its hints, and the
/// data centres that lack its writes from before `started`.
fn left_at_nodes(cluster: &ClusterView, members: &Members, args: &WaitArgs, started: Instant) -> Left {
    let mut left = Left::default();
    let mut unheard = None;
    for node in listed(cluster) {
        let name = &node.name;
        let waited = started.elapsed();
        let status: StatusView = match members
            .ask(node, "/readyz")
            .and_then(|_| members.read(node, "/v1/status"))
        {
            Ok(status) => status,
            Err(why) => {
                left.words.push(not_ready(node, &why));
                continue;
            }
        };
        // The node that says that all is settled may not have heard of the newest change.
        if !args.hints && status.group.ring_epoch != cluster.ring_epoch {
            left.words.push(format!("{name} acts on another ring"));
        }
        // `may-stop` goes by what a node has heard of the others, which lags. So the wait also lasts until each node
        // has heard that all its peers are ready.
        if let Some(peer) = status.queues.peers.iter().find(|peer| !peer.says_ready) {
            unheard.get_or_insert(format!("{name} has yet to hear that {} is ready", peer.node));
        }
        let is_settled =
            |group: &BucketGroupView| args.hints || matches!(group.state, GroupState::Serving | GroupState::Unused);
        for line in status.groups.iter().filter(|group| !is_settled(group)).map(group_line) {
            if !left.words.contains(&line) {
                left.words.push(line);
            }
        }
        // A node that is down is left out of how far its data centre is behind.
        if let Some(peer) = status.queues.peers.iter().find(|peer| !peer.reachable)
            && !status.data_centres.is_empty()
        {
            unheard.get_or_insert(format!("{name} can't reach {}", peer.node));
        }
        for DataCentreView { dc, behind_ms } in &status.data_centres {
            if !args.hints && Duration::from_millis(*behind_ms) > waited {
                left.words
                    .push(format!("{dc} is {} s behind {name}", behind_ms / 1_000));
            }
        }
        for HintsForView { replica, records, .. } in &status.hints.replicas {
            left.count += records;
            left.words.push(format!("{name} keeps {records} records for {replica}"));
        }
    }
    if left.words.is_empty() {
        left.words.extend(unheard);
    }
    left
}

/// The wait's progress, on stderr: a bar on a terminal, a plain line every few seconds elsewhere.
struct WaitProgress {
    bar: Option<ProgressBar>,
    /// The most that ever was left.
    most: u64,
    /// When to print the remaining work next.
    due: Instant,
}

impl WaitProgress {
    fn new() -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let style = ProgressStyle::with_template("[{bar:30}] {percent:>3} % {wide_msg}");
            let style = style.expect("the template is constant");
            ProgressBar::new(1).with_style(style.progress_chars("=> "))
        });
        let due = Instant::now() + if bar.is_some() { Duration::ZERO } else { LINE_EVERY };
        Self { bar, most: 0, due }
    }

    /// Hides the bar while `print` writes to stderr.
    fn suspend(&self, print: impl FnOnce()) {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Shows that `count` replicas or records are left. `what` may ask the members, so it is called only when a line is
    /// due.
    fn show(&mut self, count: u64, what: impl FnOnce() -> String) {
        self.most = self.most.max(count);
        let what = (Instant::now() >= self.due).then(what);
        if let Some(bar) = &self.bar {
            // One more for the end of the wait, so that the bar is never full before.
            bar.set_length(self.most + 1);
            bar.set_position(self.most - count);
        }
        match (what, &self.bar) {
            (Some(what), Some(bar)) => {
                bar.set_message(one_line(what));
                self.due = Instant::now() + MESSAGE_EVERY;
            }
            (Some(what), None) => {
                note(&format!("waiting: {what}"));
                self.due = Instant::now() + LINE_EVERY;
            }
            (None, _) => {}
        }
    }
}

impl Drop for WaitProgress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
