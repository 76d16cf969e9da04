//! The medians of what `torc bench` or the DynamoDB load measured on one side of a comparison.

use serde::Serialize;

use super::load::Measurement;

/// All runs of one side.
#[derive(Debug, Serialize)]
pub struct Side {
    /// The median of each number by itself.
    pub median: Measurement,
    /// The spread of the throughput over the runs.
    pub spread: f64,
    /// Each run.
    pub runs: Vec<Measurement>,
}

impl Side {
    /// Summarizes the runs; there must be at least one.
    pub fn of(runs: Vec<Measurement>) -> Side {
        let by = |pick: fn(&Measurement) -> f64| median(runs.iter().map(pick).collect());
        let median = Measurement {
            operations_per_second: by(|run| run.operations_per_second),
            server_cpu_us: by(|run| run.server_cpu_us),
            client_cpu_us: by(|run| run.client_cpu_us),
            p50_us: by(|run| run.p50_us),
            p99_us: by(|run| run.p99_us),
            p99_9_us: by(|run| run.p99_9_us),
            peak_memory_bytes: runs.iter().map(|run| run.peak_memory_bytes).max().unwrap_or(0),
        };
        Side {
            spread: spread(&Vec::from_iter(runs.iter().map(|run| run.operations_per_second))),
            median,
            runs,
        }
    }
}

/// (Highest − lowest) over the median: how far runs can be trusted. There must be at least one value.
pub fn spread(values: &[f64]) -> f64 {
    let of = |pick: fn(f64, f64) -> f64| values.iter().copied().fold(values[0], pick);
    (of(f64::max) - of(f64::min)) / median(values.to_vec())
}

/// The middle value, or the mean of the middle two; there must be at least one.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 {
        values[middle]
    } else {
        (values[middle - 1] + values[middle]) / 2.0
    }
}

#[cfg(test)]
pub mod tests {
    use super::{Side, median};
    use crate::bench::measuring::load::Measurement;

    /// A measurement of a throughput, its other numbers derived from it.
    pub fn measurement(operations_per_second: f64) -> Measurement {
        Measurement {
            operations_per_second,
            server_cpu_us: 1e6 / operations_per_second,
            client_cpu_us: 0.5e6 / operations_per_second,
            p50_us: 100.0,
            p99_us: 200.0,
            p99_9_us: 300.0,
            peak_memory_bytes: 1 << 20,
        }
    }

    #[test]
    fn the_median_ignores_one_bad_run() {
        assert_eq!(median(vec![5.0, 1.0, 900.0]), 5.0);
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), 2.5);
        let side = Side::of([100.0, 110.0, 10.0].into_iter().map(measurement).collect());
        assert_eq!(side.median.operations_per_second, 100.0);
        assert_eq!(side.spread, 1.0);
        assert_eq!(side.runs.len(), 3);
    }
}
