//! Lets a long command end in order on Ctrl-C.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use tokio::signal::unix::{SignalKind, signal};

use crate::failure::FAILED;

/// After the first Ctrl-C or SIGTERM the flag is set. The second one ends the program.
pub(crate) fn catch_signals() -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&flag);
    let listen = async move {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        loop {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
            if shared.swap(true, Relaxed) {
                std::process::exit(FAILED.into());
            }
        }
    };
    // Without a runtime, a signal ends the program as usual.
    std::thread::spawn(|| -> io::Result<()> {
        tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?
            .block_on(listen)
    });
    flag
}
