//! Glob matching of names against a client's pattern. A match can take as many steps as the product of the two lengths
//! and can't be paused, so the steps are bounded.

use std::borrow::Cow;

use torc_redis::glob;

/// Most steps for one message, one command or one page of names: some milliseconds. A step looks at one byte of a
/// pattern.
pub(crate) const MATCH_STEPS_MAX: usize = 2 << 20;

/// Keeps the items whose name matches one of the patterns, and adds its steps to `steps_taken`.
///
/// # Errors
/// TOOLARGE.
pub(crate) fn keep_matching<T>(
    items: &mut Vec<T>,
    name: impl Fn(&T) -> &[u8],
    patterns: &[impl AsRef<[u8]>],
    steps_taken: &mut usize,
) -> Result<(), Cow<'static, str>> {
    let mut steps = MATCH_STEPS_MAX;
    items.retain(|item| {
        let mut patterns = patterns.iter();
        patterns.any(|pattern| glob::matches_within(pattern.as_ref(), name(item), &mut steps) != Some(false))
    });
    *steps_taken += MATCH_STEPS_MAX - steps;
    if steps == 0 {
        return Err(format!(
            "TOOLARGE matching takes more than {MATCH_STEPS_MAX} steps; use a simpler pattern, or scan \
            with a smaller COUNT"
        )
        .into());
    }
    Ok(())
}
