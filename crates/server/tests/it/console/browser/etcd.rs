//! Buckets that serve etcd's API: their keys are shown, and can't be changed.

use super::{MARKUP, at, look_at};
use crate::etcd::{Gateway, of_nodes};
use crate::harness::Browser;

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn keys_lie_in_folders_by_their_slashes_and_have_no_editor() {
    let cluster = of_nodes(1);
    let browser = Browser::start();
    let mut client = Gateway::at(&cluster[0], "k8s");
    for key in ["pods/default/web", "pods/default/db", "secrets/token"] {
        client.put(&format!("/registry/{key}"), &format!("{key} {MARKUP}"));
    }
    browser.open(&at(&cluster[0], "keys?bucket=k8s"));
    browser.sees("main", "3 keys in all");
    browser.click("web");
    browser.sees(".sibling pre", "pods/default/web <img");
    browser.sees(".key .tools", "Only etcd’s clients change the keys");
    assert!(!browser.text(".key").contains("Delete"));
    look_at(&browser, "etcd-key");

    browser.open(&at(&cluster[0], "keys?bucket=k8s&match=%2Fregistry%2Fsec"));
    browser.sees("main", "secrets/token");
    assert!(!browser.text("main").contains("pods"));
    browser.open(&at(&cluster[0], "buckets"));
    browser.click("k8s");
    browser.sees(".facts", "API\netcd");
    browser.sees(".commands", "torc load k8s --from etcd://");
    look_at(&browser, "etcd-bucket");
}
