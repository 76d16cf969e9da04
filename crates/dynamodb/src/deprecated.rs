//! The paths that public items had in earlier releases.

#[doc(hidden)]
#[deprecated = "use `RequestPlan`"]
pub use crate::dispatch::operations::RequestPlan as Plan;
