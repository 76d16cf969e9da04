//! Requests and their responses, as JSON, on a bucket in memory.

mod arns;
mod backups;
mod bounds;
mod expressions;
mod expressions_errors;
mod expressions_legacy;
mod expressions_queries;
mod harness;
mod items;
mod items_batches;
mod items_transactions;
mod pages;
mod pages_add_up;
mod partiql;
mod partiql_batches;
mod partiql_errors;
mod retries;
mod streams;
mod tables;
mod tables_model;
mod tables_settings;
mod tables_sweep;
mod tables_sweep_split;
