//! The lab: its buttons, and each experiment to its end.

use rustix::process::Signal;

use super::look_at;
use crate::console::Lab;
use crate::harness::Browser;

/// An experiment's steps check what the cluster answers. Here is what the nodes' cards must show after each one, and
/// how often.
type Experiment = (&'static str, &'static [(&'static str, usize)]);

const HANDOFF: Experiment = (
    "Hinted handoff",
    &[("tea", 2), ("killed", 1), ("1 hint for", 1), ("milk", 2)],
);
const SIBLINGS: Experiment = (
    "Siblings",
    &[("bread", 3), ("diverged", 3), ("bread, jam", 3), ("bread, jam, tea", 3)],
);
const QUORUMS: Experiment = ("Quorums", &[("old\n", 3), ("old\n", 1), ("newer", 2), ("newer", 3)]);
const MINORITY: Experiment = ("A minority", &[("100\n", 3), ("cut off", 1), ("80\n", 2), ("80\n", 3)]);
const MERKLE: Experiment = ("Merkle repair", &[("1 hint for", 1), ("hint for", 0), ("v2", 2)]);

fn run(flags: &[&str], experiments: &[Experiment]) {
    let lab = Lab::start(flags);
    let browser = Browser::start();
    browser.open(&lab.url.0);
    follow(&browser, experiments);
    assert_eq!(lab.dev.end(Signal::TERM), Some(0));
}

fn follow(browser: &Browser, experiments: &[Experiment]) {
    for (title, shown) in experiments {
        browser.click(title);
        browser.sees(".guide", &format!("0 of {} steps", shown.len()));
        for (done, (shown, times)) in (1..).zip(*shown) {
            browser.until("the step can be taken", || {
                browser.count(".guide > button:not([aria-disabled])") == 1
            });
            browser.click_within("//*[@class='stack guide']", browser.text(".guide > button").trim());
            browser.until("the step is done", || {
                assert_eq!(browser.text(".guide [role=alert]"), "", "step {done} of {title}");
                browser.count(".steps li") == done
            });
            browser.until(shown, || browser.text(".machines").matches(shown).count() == *times);
            browser.screenshot(&format!("lab {title} {done}"));
        }
        browser.click("All experiments");
    }
    browser.until("all are ticked off", || {
        browser.count(".experiments .done") == experiments.len() as u64
    });
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn handoff_siblings_and_quorums_happen_as_they_are_explained() {
    run(&[], &[HANDOFF, SIBLINGS, QUORUMS]);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_minority_a_merkle_repair_and_a_join_happen_as_they_are_explained() {
    let join: Experiment = ("A node joins", &[("running", 3), ("running", 4), ("joining", 0)]);
    run(&[], &[MINORITY, MERKLE, join]);
}

/// There a replica's fallback is in its own data centre, and may not be the first of the list.
#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_experiments_of_one_data_centre_work_in_two() {
    let join: Experiment = ("A node joins", &[("running", 6), ("running", 7), ("joining", 0)]);
    run(&["--dcs", "2"], &[HANDOFF, SIBLINGS, QUORUMS, MINORITY, MERKLE, join]);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn two_data_centres_count_apart_and_add_up_as_it_is_explained() {
    let lab = Lab::start(&["--dcs", "2"]);
    let browser = Browser::start();
    browser.open(&lab.url.0);
    let counting: Experiment = (
        "Two data centres",
        &[("+10", 6), ("dc cut off", 3), ("diverged", 6), ("18\ntotal", 6)],
    );
    follow(&browser, &[counting]);

    // The client is at n1, in dc1.
    browser.click("Cut off dc1");
    browser.sees("[data-node=n1] header", "dc cut off");
    browser.click("Add 1");
    browser.sees("main", "n1 answers INCRBY 1 with 19.");
    browser.until("dc2 is behind", || {
        browser.text(".machines").matches("behind").count() == 3
    });
    look_at(&browser, "lab-two-data-centres");
    browser.click("Reconnect dc1");
    browser.until("all run", || browser.count(".machine.good") == 6);
    assert_eq!(lab.dev.end(Signal::TERM), Some(0));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn nodes_are_killed_paused_and_slowed_and_all_is_healed() {
    let lab = Lab::start(&[]);
    let browser = Browser::start();
    browser.open(&lab.url.0);
    browser.click("Write");
    browser.until("all replicas have it", || {
        browser.text(".machines").matches("hello").count() == 3
    });
    for (width, scheme) in [(375, "light"), (375, "dark"), (1440, "dark"), (1440, "light")] {
        browser.emulate(width, scheme);
        assert_eq!(
            browser.value("document.documentElement.scrollWidth <= innerWidth"),
            true
        );
        browser.screenshot(&format!("lab-{width}-{scheme}"));
    }
    for (node, label, shown) in [
        ("n1", "Kill", "killed"),
        ("n2", "Pause", "paused"),
        ("n3", "Slow disk", "slow disk"),
    ] {
        browser.click_within(&format!("//*[@data-node='{node}']"), label);
        browser.sees(&format!("[data-node={node}] header"), shown);
    }
    assert!(rustix::process::test_kill_process(lab.dev.pids()[0]).is_err());
    browser.click("Read");
    browser.sees("main", "n1 is not running");
    browser.click("Heal all");
    browser.until("all run", || browser.count(".machine.good") == 3);
    browser.click("Two data centres");
    browser.sees(".guide [role=alert]", "torc dev --lab --dcs 2");
    browser.click("Overview");
    browser.sees(".verdict h2", "Healthy");
    assert_eq!(lab.dev.end(Signal::TERM), Some(0));
}
