//! Clients that send back changed what the nodes of a cluster in memory gave them, and a peer whose words arrive
//! changed: see `torc_sim::fuzzing::claims`, whose tests play random scripts too.
#![no_main]

use libfuzzer_sys::fuzz_target;
use torc_sim::fuzzing::claims::{play, play_beside_a_broken_peer};

fuzz_target!(|data: &[u8]| {
    let played = match data.split_first() {
        Some((0, script)) => play_beside_a_broken_peer(script),
        Some((_, script)) => play(script),
        None => Ok(()),
    };
    if let Err(why) = played {
        panic!("{why}");
    }
});
