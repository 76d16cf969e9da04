//! Buckets whose counters and sets merge.

mod commands;
mod data;
mod data_centres;
mod programs;
mod resets;
mod restarts;
mod site_trouble;
