//! The supervisor of `torc dev`: starts the nodes, says when all of them serve, adds more, reports those that die,
//! drops those that have left, and stops everything at the end. It also carries out the *orders* of the *lab*, the web
//! console of `--lab` in which a user kills, pauses and wipes nodes.

use std::process::{ExitCode, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::Signal;
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{Signal as SignalStream, SignalKind, signal};
use tokio::time::sleep;

use super::cluster_file::{self, Entry};
use super::control::Listener;
use super::databases;
use super::etcd;
use super::lab::{Act, Lab, Order, Orders};
use super::plan::ClusterPlan;
use super::process::{Process, ended, first_death, last_words};
use super::{DevArgs, STOP_TIME_MAX, by_hand, control, ready, secure};
use crate::client::address::DEV_ADDRESS;

const RESTART_AFTER: Duration = Duration::from_secs(1);
/// How often it checks whether somebody has started a dead node by hand.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Runs a plan.
pub(crate) struct Supervisor {
    plan: ClusterPlan,
    restart: bool,
    processes: Vec<Process>,
    /// A node has failed at some time, so a temporary directory is kept for inspection.
    crashed: bool,
    lab: Option<(Arc<Lab>, Orders)>,
}

impl Supervisor {
    pub(crate) fn new(plan: ClusterPlan, restart: bool) -> Self {
        Self {
            plan,
            restart,
            processes: Vec::new(),
            crashed: false,
            lab: None,
        }
    }

    /// Runs until SIGINT or SIGTERM.
    pub(crate) async fn run(mut self, args: &DevArgs, as_json: bool) -> anyhow::Result<ExitCode> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let started = tokio::select! {
            started = self.start(args, as_json) => started.map(Some),
            () = stopped(&mut interrupt, &mut terminate) => Ok(None),
        };
        let result = match started {
            Ok(Some(requests)) => self.watch(&requests.socket, &mut interrupt, &mut terminate).await,
            Ok(None) => Ok(()),
            Err(error) => {
                self.crashed = !error.is::<databases::Refused>();
                Err(error)
            }
        };
        self.stop().await;
        if self.plan.temporary && !self.crashed {
            let _ = std::fs::remove_dir_all(&self.plan.dir);
        } else if self.plan.temporary {
            eprintln!(
                "torc dev: a node died; its data and log are kept in {}",
                self.plan.dir.display()
            );
        }
        result.map(|()| ExitCode::SUCCESS)
    }

    /// Starts all nodes and waits until they are ready. Gives the socket of `torc dev --add`.
    async fn start(&mut self, args: &DevArgs, as_json: bool) -> anyhow::Result<Listener> {
        let requests = control::listen(self.plan.base_port)?;
        if args.lab {
            self.lab = Some(Lab::open(self.plan.base_port).await?);
        }
        for node in self.plan.nodes.clone() {
            self.processes.push(Process::start(node)?);
        }
        let give_up = Instant::now() + ready::TIME_MAX;
        while !ready::is_ready(&self.entries(), give_up).await? {
            let (at, status) = tokio::select! {
                died = first_death(&mut self.processes) => died,
                () = sleep(ready::POLL) => continue,
            };
            let Process { plan, child, .. } = &mut self.processes[at];
            *child = None;
            if !plan.has_departed() {
                bail!(
                    "{} {} before it served:\n{}",
                    plan.name,
                    ended(status?),
                    last_words(&plan.dir)
                );
            }
            self.drop_node(at)?;
        }
        self.write_cluster_file()?;
        let entries = self.entries();
        if let Some(first) = entries.first()
            && !args.database.is_empty()
        {
            databases::set(&args.database, first).await?;
        }
        if let Some((asked, first)) = args.redis.zip(entries.first()) {
            databases::warn_if_ignored(asked, first).await;
        }
        etcd::wait_for_bucket(&entries).await?;
        let login = match entries.first() {
            Some(first) if self.plan.token_file.is_some() => {
                Some(secure::Login::make(&self.plan.dir, first, &entries).await?)
            }
            _ => None,
        };
        let lab = self.lab.as_ref().map(|(lab, _)| &lab.url);
        if as_json {
            let mut told = serde_json::json!({ "nodes": entries });
            if let Some(login) = &login {
                told["login"] = serde_json::json!(login);
            }
            if let Some(url) = lab {
                told["lab"] = serde_json::json!(url);
            }
            println!("{told}");
        } else {
            cluster_file::print(&entries);
            if let Some(first) = entries.first() {
                databases::print_modes(first).await;
            }
            etcd::print_endpoints(&entries);
            if let Some(login) = &login {
                login.print(&entries[0]);
            } else if let Some(first) = entries.first().filter(|first| first.http != DEV_ADDRESS) {
                println!("torc finds it after: export TORC_ADDR={}", first.http);
            }
            match (lab, entries.first()) {
                (Some(url), _) => println!("The lab: {url}"),
                (None, _) if login.is_some() => println!("The console: torc console"),
                (None, Some(first)) => println!("The console: http://{}/console/", first.http),
                (None, None) => {}
            }
            if self.plan.temporary {
                println!("The data is deleted when the cluster stops; `--dir` keeps it");
            }
            if let Some(notice) = torc_host::build_profile::speed_notice() {
                println!("{notice}");
            }
        }
        println!("ready");
        Ok(requests)
    }

    /// Starts nodes until there are `count`, and gives them without waiting until they serve. It stops none: a node
    /// ends by itself once it has left the cluster.
    ///
    /// # Errors
    /// Why the next node could not be started. Those before it run.
    pub(crate) fn have_nodes(&mut self, count: usize) -> anyhow::Result<Vec<Entry>> {
        let mut started = Vec::new();
        while self.processes.len() < count {
            let node = self.plan.add()?;
            let process = Process::start(node.clone()).inspect_err(|_| drop(self.plan.remove(&node)))?;
            let entry = process.entry();
            eprintln!(
                "torc dev: {} joins (pid {}, HTTP {})",
                entry.name, entry.pid, entry.http
            );
            started.push(entry);
            self.processes.push(process);
            self.write_cluster_file()?;
        }
        Ok(started)
    }

    fn drop_node(&mut self, at: usize) -> anyhow::Result<()> {
        let process = self.processes.remove(at);
        eprintln!("torc dev: {} is no member any more", process.plan.name);
        self.plan.remove(&process.plan)?;
        self.write_cluster_file()
    }

    fn entries(&self) -> Vec<Entry> {
        self.processes.iter().map(Process::entry).collect()
    }

    fn write_cluster_file(&self) -> anyhow::Result<()> {
        cluster_file::write(&self.plan.dir, self.entries()).context("cannot write cluster.json")
    }

    async fn watch(
        &mut self,
        requests: &UnixListener,
        interrupt: &mut SignalStream,
        terminate: &mut SignalStream,
    ) -> anyhow::Result<()> {
        loop {
            self.tell_lab();
            let order = async {
                match &mut self.lab {
                    Some((_, orders)) => orders.recv().await,
                    None => None,
                }
            };
            let restart_at = self.processes.iter().filter_map(|process| process.restart_at).min();
            let restart = async {
                match restart_at {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            let has_dead = self.processes.iter().any(|process| process.child.is_none());
            let check = async {
                if !has_dead {
                    std::future::pending::<()>().await;
                }
                sleep(CHECK_EVERY).await;
            };
            let died = tokio::select! {
                () = stopped(interrupt, terminate) => return Ok(()),
                () = restart => None,
                () = check => None,
                Ok((stream, _)) = requests.accept() => {
                    self.on_change_request(stream).await;
                    None
                }
                Some((order, done)) = order => {
                    let result = self.on_order(order).await;
                    self.tell_lab();
                    let _ = done.send(result);
                    None
                }
                died = first_death(&mut self.processes) => Some(died),
            };
            match died {
                Some((at, _)) if self.processes[at].plan.has_departed() => self.drop_node(at)?,
                Some((at, status)) => self.on_death(at, status),
                None => {
                    self.restart_due()?;
                    self.look_for_others()?;
                    self.drop_removed().await?;
                }
            }
        }
    }

    async fn on_change_request(&mut self, stream: UnixStream) {
        let one_more = self.processes.len() + 1;
        let answered = control::answer(stream, |count| self.have_nodes(count.map_or(one_more, usize::from)));
        if let Err(error) = answered.await {
            eprintln!("torc dev: a request to add nodes is not answered: {error:#}");
        }
    }

    fn tell_lab(&self) {
        if let Some((lab, _)) = &self.lab {
            lab.follow(&self.processes);
        }
    }

    async fn on_order(&mut self, order: Order) -> anyhow::Result<()> {
        let Order::Node(name, act) = order else {
            return self.have_nodes(self.processes.len() + 1).map(drop);
        };
        let is_other = |process: &Process| process.plan.name != name && process.is_running();
        if act == Act::Wipe && !self.processes.iter().any(is_other) {
            bail!("no other node runs that could give {name} its data back; start or add one first");
        }
        let process = self.processes.iter_mut().find(|process| process.plan.name == name);
        act.apply(process.context("the lab has no node of this name")?).await?;
        self.write_cluster_file()
    }

    /// Drops the dead nodes that the cluster has removed. A dead node can't say that it was removed, so a living one is
    /// asked.
    async fn drop_removed(&mut self) -> anyhow::Result<()> {
        let is_dead = |process: &Process| !process.is_running() && process.restart_at.is_none();
        if self.processes.iter().any(is_dead)
            && let Some(living) = self
                .processes
                .iter()
                .find(|process| process.is_running() && !process.is_paused)
            && let Ok(members) = ready::members(&living.entry()).await
        {
            let is_member = |process: &Process| members.iter().any(|row| row.name == process.plan.name);
            while let Some(at) = self
                .processes
                .iter()
                .position(|process| is_dead(process) && !is_member(process))
            {
                self.drop_node(at)?;
            }
        }
        Ok(())
    }

    fn on_death(&mut self, at: usize, status: std::io::Result<ExitStatus>) {
        let process = &mut self.processes[at];
        process.child = None;
        process.is_paused = false;
        let how = status.map_or_else(|error| format!("was lost ({error})"), ended);
        let name = &process.plan.name;
        self.crashed = true;
        if self.restart {
            eprintln!(
                "torc dev: {name} (pid {}) {how}; it comes back in a second",
                process.pid
            );
            process.restart_at = Some(Instant::now() + RESTART_AFTER);
        } else {
            let config = process.plan.config();
            eprintln!(
                "torc dev: {name} (pid {}) {how}; start it again with: torc serve --config {}",
                process.pid,
                config.display()
            );
        }
        let words = last_words(&process.plan.dir);
        if !words.is_empty() {
            eprintln!("{words}");
        }
    }

    /// Nodes that were started by hand belong to the cluster: `cluster.json` names them, and they end with it.
    fn look_for_others(&mut self) -> anyhow::Result<()> {
        let mut has_changed = false;
        for process in self.processes.iter_mut().filter(|process| process.child.is_none()) {
            let name = &process.plan.name;
            let holder = by_hand::holder(&process.plan.dir);
            if holder == process.by_hand {
                continue;
            }
            match holder {
                Some(pid) => {
                    eprintln!("torc dev: {name} is back (pid {pid}), started by hand");
                    process.pid = pid.as_raw_nonzero().get().cast_unsigned();
                }
                None => eprintln!("torc dev: {name} (pid {}), started by hand, has ended", process.pid),
            }
            process.by_hand = holder;
            has_changed = true;
        }
        if has_changed { self.write_cluster_file() } else { Ok(()) }
    }

    fn restart_due(&mut self) -> anyhow::Result<()> {
        let now = Instant::now();
        let mut has_changed = false;
        for process in &mut self.processes {
            if process.restart_at.is_some_and(|at| at <= now) {
                *process = Process::start(process.plan.clone())?;
                eprintln!("torc dev: {} is back (pid {})", process.plan.name, process.pid);
                has_changed = true;
            }
        }
        if has_changed { self.write_cluster_file() } else { Ok(()) }
    }

    /// Asks all nodes to stop, and kills those that do not.
    async fn stop(&mut self) {
        for process in &self.processes {
            process.signal(Signal::TERM);
            // A paused node takes note only once it runs.
            process.signal(Signal::CONT);
        }
        let give_up = Instant::now() + STOP_TIME_MAX;
        for process in &mut self.processes {
            let Some(child) = &mut process.child else {
                if let Some(pid) = by_hand::holder(&process.plan.dir) {
                    by_hand::end(&process.plan.dir, pid, STOP_TIME_MAX);
                }
                continue;
            };
            let left = give_up.saturating_duration_since(Instant::now());
            match tokio::time::timeout(left, child.wait()).await {
                Ok(Ok(status)) if status.success() => {}
                Ok(status) => {
                    self.crashed = true;
                    let how = status.map_or_else(|error| format!("was lost ({error})"), ended);
                    eprintln!(
                        "torc dev: {} {how} while it stopped\n{}",
                        process.plan.name,
                        last_words(&process.plan.dir)
                    );
                }
                Err(_) => {
                    self.crashed = true;
                    eprintln!(
                        "torc dev: {} did not stop within {} s and was killed",
                        process.plan.name,
                        STOP_TIME_MAX.as_secs()
                    );
                    let _ = child.kill().await;
                }
            }
        }
    }
}

async fn stopped(interrupt: &mut SignalStream, terminate: &mut SignalStream) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}
