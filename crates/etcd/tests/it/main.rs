//! etcd's API on a bucket in memory.

mod authority;
mod bucket;
mod compaction;
mod damage;
mod deleted_keys;
mod deletions;
mod gateway;
mod leases;
mod loads;
mod long_ranges;
mod ranges;
mod snapshots;
mod stored;
mod txns;
mod watches;
