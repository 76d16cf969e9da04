//! Requests and their responses, as JSON, on a pool in memory.

mod harness;
mod items;
mod items_batches;
mod items_transactions;
mod pages;
mod pages_add_up;
mod retries;
