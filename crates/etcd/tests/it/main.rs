//! etcd's API on a bucket in memory.

mod bucket;
mod compaction;
mod damage;
mod gateway;
mod leases;
mod loads;
mod ranges;
mod stored;
mod txns;
mod watches;
