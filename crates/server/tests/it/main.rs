//! The `torc` program from outside: real processes, real sockets, one file a story.

mod harness;

mod anti_entropy;
mod commands;
mod crashes;
mod curl;
mod damage;
mod departures;
mod dev;
mod directories;
mod durability;
mod exports;
mod greedy;
mod hints;
mod hostile;
mod joining;
mod large_values;
mod limits;
mod liveness;
mod log_files;
mod memory;
mod monitoring;
mod no_space;
mod overload;
mod quorums;
mod reaping;
mod redis_clients;
mod restarts;
mod retries;
mod scaling;
mod shards;
mod time_to_live;
mod tour;
mod vector_clocks;
mod web_pages;
mod wiped;
