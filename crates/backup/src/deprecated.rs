//! Former names of public items. Those within `save` and `restore` are re-exported by these modules themselves.

#[doc(hidden)]
#[deprecated = "use `ListedBackup`"]
pub use crate::archive::listing::ListedBackup as Found;
use crate::error::Error;
use crate::restore::Step;

impl Error {
    #[doc(hidden)]
    #[deprecated = "use `Error::FeedExpired`"]
    #[expect(non_upper_case_globals, reason = "it stands for a former variant")]
    pub const Lapsed: Self = Self::FeedExpired;
}

impl Step {
    #[doc(hidden)]
    #[deprecated = "use `Step::NewTables`"]
    #[expect(non_upper_case_globals, reason = "it stands for a former variant")]
    pub const Tables: Self = Self::NewTables;
}
