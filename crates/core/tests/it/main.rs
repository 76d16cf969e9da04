//! Integration tests on a few whole nodes, whose network and disks are perfect and instant unless a test says
//! otherwise: the core's logic without the simulator's random faults.

mod anti_entropy;
mod ask;
mod asked_runs;
mod at_once;
mod basics;
mod boots;
mod claims;
mod clears;
mod clock_jumps;
mod cluster;
mod consistent;
mod contexts;
mod damage;
mod data_centres;
mod disk;
mod fallbacks;
mod full_disks;
mod group;
mod large_commands;
mod late_writes;
mod load_traces;
mod long_answers;
mod moves;
mod old_disks;
mod operator;
mod outbid_updates;
mod overload;
mod paces;
mod placements;
mod reading_first;
mod repeats;
mod ring_changes;
mod shared_updates;
mod silent_replicas;
mod walks;
