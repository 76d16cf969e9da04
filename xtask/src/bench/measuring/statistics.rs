//! What sums up the runs of one case: their median, and their spread around it.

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
mod tests {
    use super::{median, spread};

    #[test]
    fn the_median_ignores_one_bad_run() {
        assert_eq!(median(vec![5.0, 1.0, 900.0]), 5.0);
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), 2.5);
        assert_eq!(spread(&[100.0, 110.0, 10.0]), 1.0);
    }
}
