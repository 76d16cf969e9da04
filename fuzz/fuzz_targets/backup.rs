//! What a backup's target may hold, and the jobs and replies of the change feed. No bytes panic.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use torc_txn::feed::{Call, Copier, FEED_LANGUAGE, Watcher};
use torc_txn::{JobWriter, Languages, Memory, Replies};

fuzz_target!(|data: &[u8]| {
    torc_backup::read_untrusted(data);
    let replies = Replies(Bytes::copy_from_slice(data));
    drop(Watcher::after(0).on_replies(&replies));
    let mut copier = Copier::whole(1);
    (0..4).for_each(|_| drop(copier.on_replies(&replies)));

    let mut memory = Memory::new(Languages::default());
    for body in data.split(|byte| *byte == b'\n').take(8) {
        let mut writer = JobWriter::new(FEED_LANGUAGE);
        if !matches!(body, [2 | 3, ..] | [1, 0]) {
            writer.set_may_write();
        }
        writer.out().extend_from_slice(body);
        memory.call(&writer.finish());
        memory.pass(1_000);
        memory.sweep_once();
    }
    memory.call(&Call::Page(Bytes::new()).job());
});
