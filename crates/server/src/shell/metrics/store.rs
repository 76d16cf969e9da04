//! Metrics of the store.

use torc_store::{SYNC_BUCKET_BOUNDS_US, StoreStats};

use crate::shell::measures::exposition::{Exposition, Histogram, Labels};

pub(super) fn store(stats: &StoreStats, exposition: &mut Exposition) {
    for (name, help, value) in [
        ("torc_store_commits", "Commits answered as done", stats.commits),
        ("torc_store_records_written", "Records written", stats.records_written),
        ("torc_store_batches", "Batches that carried the commits", stats.batches),
        (
            "torc_store_syncs",
            "Batches and intervals that were synced",
            stats.syncs,
        ),
        (
            "torc_store_stalls",
            "Times the write-ahead log waited for flushes, merges or cleaning",
            stats.stalls,
        ),
        ("torc_store_slow_batches", "Batches over 50 ms", stats.slow_batches),
        (
            "torc_store_damaged_records",
            "Records that failed their checksum",
            stats.damaged_records,
        ),
        (
            "torc_store_read_errors",
            "Reads of files that failed with an I/O error",
            stats.read_errors,
        ),
        (
            "torc_store_damaged_segments",
            "Segments of the write-ahead log that were found damaged",
            stats.damaged_segments,
        ),
        (
            "torc_store_cache_hits",
            "Reads answered by the record cache",
            stats.cache_hits,
        ),
        (
            "torc_store_cache_misses",
            "Reads that went to the write-ahead log or to tables",
            stats.cache_misses,
        ),
        (
            "torc_store_flushes",
            "Segments of the write-ahead log flushed to tables",
            stats.flushes,
        ),
        ("torc_store_merges", "Merges of tables", stats.merges),
        (
            "torc_store_cleaner_read_bytes",
            "Value files that the cleaner has replaced",
            stats.cleaner_read_bytes,
        ),
        (
            "torc_store_cleaner_written_bytes",
            "Live values that the cleaner has copied",
            stats.cleaner_written_bytes,
        ),
        (
            "torc_store_memtables_rotated",
            "Another name of torc_store_flushes_total",
            stats.flushes,
        ),
        (
            "torc_store_compactions",
            "Another name of torc_store_merges_total",
            stats.merges,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    exposition.counter_of(
        "torc_store_stalled_seconds",
        "How long the write-ahead log has waited for flushes, merges or cleaning",
        stats.stalled_us as f64 / 1e6,
    );
    for (name, help, value) in [
        (
            "torc_store_disk_bytes",
            "Tables and write-ahead log on disk",
            stats.disk_bytes as f64,
        ),
        (
            "torc_store_log_bytes",
            "The write-ahead log on disk",
            stats.log_bytes as f64,
        ),
        (
            "torc_store_values_bytes",
            "Files of long values on disk",
            stats.values_bytes as f64,
        ),
        (
            "torc_store_values_garbage_bytes",
            "Estimate of the dead values in those files",
            stats.values_garbage_bytes as f64,
        ),
        (
            "torc_store_unconverted_bytes",
            "Files of long values that are still in the form of format 8",
            stats.unconverted_bytes as f64,
        ),
        (
            "torc_store_journal_bytes",
            "Another name of torc_store_log_bytes",
            stats.log_bytes as f64,
        ),
        (
            "torc_store_memtable_bytes",
            "Another name of torc_store_names_bytes",
            stats.names_bytes as f64,
        ),
        (
            "torc_store_free_bytes",
            "Free space of the file system",
            stats.free_bytes as f64,
        ),
        (
            "torc_store_free_bytes_min",
            "Free space under which clients' values are refused",
            stats.free_bytes_min as f64,
        ),
        (
            "torc_store_cache_bytes",
            "Weight of the record cache",
            stats.cache_bytes as f64,
        ),
        (
            "torc_store_cache_entries",
            "Records in the cache, absent ones included",
            stats.cache_entries as f64,
        ),
        (
            "torc_store_memory_bytes",
            "Weight of the records of memory buckets",
            stats.memory_bytes as f64,
        ),
        (
            "torc_store_names_bytes",
            "Size of the memtables: keys that are in no table yet",
            stats.names_bytes as f64,
        ),
        (
            "torc_store_queue_depth",
            "Commits that wait for the write-ahead log",
            stats.queue_depth as f64,
        ),
        (
            "torc_store_unreadable_files",
            "Files whose I/O errors have not passed, and that are not replaced yet",
            stats.unreadable_files as f64,
        ),
        (
            "torc_store_out_of_service",
            "1 once a write or sync has failed",
            f64::from(u8::from(stats.out_of_service)),
        ),
    ] {
        exposition.gauge(name, help, value);
    }
    let times = &stats.sync_times;
    let bounds = SYNC_BUCKET_BOUNDS_US
        .iter()
        .map(|&us| us as f64 / 1e6)
        .chain([f64::INFINITY]);
    let histogram = Histogram {
        buckets: bounds.zip(times.buckets).collect(),
        sum: times.sum_us as f64 / 1e6,
    };
    exposition.histograms(
        "torc_store_sync_duration_seconds",
        "Batches written, synced and applied",
        vec![(Labels::new(), histogram)],
    );
}
