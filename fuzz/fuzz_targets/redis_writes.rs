//! What `torc load` reads of a Redis beside its snapshot: a manifest, commands, and the nodes of a cluster. No bytes
//! panic, a manifest names no file outside its folder, and a translated write has a name that Torc knows.
#![no_main]

#[allow(dead_code)]
#[path = "../../crates/cli/src/load/redis/aof.rs"]
mod aof;
#[path = "../../crates/cli/src/load/redis/derivation.rs"]
mod derivation;
#[allow(dead_code)]
#[path = "../../crates/cli/src/load/redis/open_results.rs"]
mod open_results;
#[allow(dead_code)]
#[path = "../../crates/cli/src/load/redis/topology.rs"]
mod topology;
#[allow(dead_code)]
#[path = "../../crates/cli/src/load/redis/translation.rs"]
mod translation;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use translation::{Effect, translate};

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    if let Ok(manifest) = aof::Manifest::parse(&text) {
        assert!(manifest.names().all(|name| !name.contains('/')));
    }
    if let Some(topology) = topology::Topology::parse(&text) {
        assert!(topology.agrees_with(&topology));
    }
    let mut rest = data;
    let commands = std::iter::from_fn(|| aof::next_command(&mut rest).ok().flatten());
    let spaced = Vec::from_iter(data.split(|byte| *byte == b' ').map(Bytes::copy_from_slice));
    let read = &mut |_: Vec<Bytes>| Some(spaced.clone());
    for effect in commands.map(aof::Logged::effect).chain([translate(spaced.clone())]) {
        let writes = match effect {
            Effect::Writes(writes) => writes,
            Effect::Derived(words) => derivation::derive(&words, read).unwrap_or_default(),
            _ => Vec::new(),
        };
        for words in writes {
            assert!(torc_redis::find(&words[0]).is_some());
            open_results::examine(&words, read);
        }
    }
});
