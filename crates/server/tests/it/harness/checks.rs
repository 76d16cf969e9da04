//! Several checks on one cluster, within one test. CI gives each test a process of its own, so tests can't share one.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::cluster::Cluster;

/// Longer than a client waits for an answer, whose error says more. Two such times fit into CI's limit for a test.
const CHECK_TIME_MAX: Duration = Duration::from_secs(90);

/// A function that is given a running cluster, and fails by a panic.
pub struct Check {
    name: &'static str,
    function: Box<dyn FnOnce(&Cluster) + Send>,
    time_max: Duration,
}

impl Check {
    /// The check takes the function's path as its name.
    pub fn new(function: impl FnOnce(&Cluster) + Send + 'static) -> Self {
        Self {
            name: std::any::type_name_of_val(&function),
            function: Box::new(function),
            time_max: CHECK_TIME_MAX,
        }
    }

    /// Runs it in a thread of its name. The thread of a check that is late runs on, since nothing can end a thread.
    fn run(self, cluster: Arc<Cluster>) -> Outcome {
        let (running, ended) = mpsc::channel::<()>();
        let thread = std::thread::Builder::new().name(self.name.to_owned()).spawn(move || {
            // A return and a panic both drop the sender, which ends the wait below.
            let _running = running;
            (self.function)(&cluster);
        });
        let thread = thread.expect("a thread");
        if ended.recv_timeout(self.time_max) == Err(RecvTimeoutError::Timeout) {
            return Outcome::TimedOut;
        }
        match thread.join() {
            Ok(()) => Outcome::Passed,
            Err(_) => Outcome::Failed,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    Failed,
    TimedOut,
}

impl Cluster {
    /// Runs all checks one after another, and ends the cluster. Panics with the names of those that failed or hung.
    pub fn run_checks(self, checks: impl IntoIterator<Item = Check>) {
        let cluster = Arc::new(self);
        let mut failures = Vec::new();
        for check in checks {
            let name = check.name;
            let began = Instant::now();
            let outcome = check.run(Arc::clone(&cluster));
            println!("check {name}: {outcome:?} after {:.1} s", began.elapsed().as_secs_f64());
            if outcome != Outcome::Passed {
                failures.push(format!("{name}: {outcome:?}"));
            }
        }
        if Arc::strong_count(&cluster) > 1 {
            cluster.abandon();
        }
        assert!(failures.is_empty(), "checks did not pass:\n{}", failures.join("\n"));
    }

    /// Cleans up in place of a drop, which never comes while a hanging check holds the cluster.
    fn abandon(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            node.signal(Signal::KILL);
            eprintln!("--- log of {}\n{}", node.name, node.log());
        }
        let _ = std::fs::remove_dir_all(self.dir.path());
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;
    use crate::harness::{Settings, eventually};

    const WAIT: Duration = Duration::from_secs(20);

    static END_OF_HANG: Barrier = Barrier::new(2);
    static HAS_PASSED: AtomicBool = AtomicBool::new(false);

    fn fails(_: &Cluster) {
        panic!("this check fails on purpose");
    }

    fn hangs(_: &Cluster) {
        END_OF_HANG.wait();
    }

    fn passes(cluster: &Cluster) {
        cluster[0].get("/readyz").expect(200);
        HAS_PASSED.store(true, Ordering::SeqCst);
    }

    #[test]
    #[ignore = "takes seconds: cargo xtask ci tests"]
    fn a_failing_and_a_hanging_check_are_named_the_next_one_runs_and_nothing_is_left() {
        let cluster = Cluster::start(&Settings {
            nodes: 1,
            ..Settings::default()
        });
        let address = cluster[0].http_address();
        let pid = cluster[0].pid();
        let dir = cluster.dir.path().to_owned();
        let hanging = Check {
            time_max: Duration::from_millis(100),
            ..Check::new(hangs)
        };
        let checks = [Check::new(fails), hanging, Check::new(passes)];

        let panic = catch_unwind(AssertUnwindSafe(|| cluster.run_checks(checks))).expect_err("the group fails");
        let module = module_path!();
        let expected = format!("checks did not pass:\n{module}::fails: Failed\n{module}::hangs: TimedOut");
        assert_eq!(panic.downcast_ref::<String>(), Some(&expected));
        assert!(HAS_PASSED.load(Ordering::SeqCst));
        eventually("the node is dead", WAIT, || TcpStream::connect(&address).is_err());
        assert!(!dir.exists());

        END_OF_HANG.wait();
        let pid = rustix::process::Pid::from_raw(pid.cast_signed()).expect("a pid");
        eventually("the node is reaped", WAIT, || {
            rustix::process::test_kill_process(pid).is_err()
        });
    }
}
