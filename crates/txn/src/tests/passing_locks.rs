//! Jobs that read many groups without blocking writers.

use std::rc::Rc;

use crate::coordinator::commit::Coordinator;
use crate::coordinator::commit::passing_locks::{AGAIN_MS, lock};
use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::fuzzing::group;
use crate::language::ListedPage;
use crate::model::slots::{SLOTS, SlotRange};
use crate::protocol::locks::LockMode;
use crate::protocol::requests::{Reads, Request};
use crate::tests::groups::{drive, equal_groups};

#[test]
fn whoever_needs_all_slots_locks_none_while_a_group_is_down() {
    let map = Rc::new(Map::new([(0, 0), (SLOTS / 2, 1)], false));
    let context = group(SlotRange::ALL).context;
    let mut task = CoordinatorTask::new(map.clone(), context, async |link| {
        let all = SlotRange::ALL.into();
        let reads = Reads::default();
        assert!(
            Coordinator::new(link, None)
                .lock(&all, LockMode::Exclusive, &reads)
                .await
                .is_none()
        );
    });
    for now_ms in [0, 1, 1 + AGAIN_MS] {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else { continue };
            assert_eq!(call.job.as_bytes(), Request::Serves.job().as_bytes());
            task.on_answer(call.number.expect("it waits"), None);
        }
    }
    assert!(task.is_over());
}

#[test]
fn a_page_of_scan_asks_few_groups_and_statistics_ask_all() {
    // Each group has 128 slots.
    for (page, asked, is_bucket) in [
        (ListedPage::Scan(0), 0..32, false),
        (ListedPage::Scan(1_300), 10..42, false),
        (ListedPage::Scan(SLOTS - 200), 126..128, false),
        (ListedPage::Statistics, 0..128, true),
    ] {
        let count = asked.clone().count();
        let called = drive(&mut equal_groups(128), async move |link| {
            let locks = lock(&link, page).await.expect("all groups answer");
            assert_eq!((locks.grants.len(), locks.is_bucket), (count, is_bucket));
        });
        assert_eq!(called, Vec::from_iter(asked), "{page:?}");
    }
}
