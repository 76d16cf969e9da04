//! What a development build says about itself, so that nobody judges Torc's speed by it.

/// The line for the start of a node; `None` in a release build. Only the profiles for releases lack debug assertions.
pub fn speed_notice() -> Option<&'static str> {
    cfg!(debug_assertions)
        .then_some("This build is unoptimised, and no measure of speed; for an optimised one, give cargo `--release`")
}
