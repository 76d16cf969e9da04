//! The former names of public items, so that code which uses them still compiles. The modules `groups`, `names` and
//! `slots` keep those of their own items.

use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::database::Database;
use crate::database::languages::Languages;
use crate::model::context::JobContext;
use crate::model::error::Result;
use crate::model::redirect::Need;
use crate::model::slots::SlotRange;
use crate::model::step::{Given, Step};
use crate::protocol::locks::GroupNumber;
use crate::state::group::recovery_action::RecoveryAction;
use crate::tx::Tx;

#[doc(hidden)]
#[deprecated = "use `JobContext`"]
pub use crate::model::context::JobContext as Moment;
#[doc(hidden)]
#[deprecated = "use `CopyProgress`"]
pub use crate::model::copy_progress::CopyProgress as Progress;

impl Database {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, given: Given) -> Step {
        self.advance(given)
    }

    #[doc(hidden)]
    #[deprecated = "use `take_recovery_actions`"]
    pub fn take_errands(&mut self) -> Vec<RecoveryAction> {
        self.take_recovery_actions()
    }

    #[doc(hidden)]
    #[deprecated = "use `retained_bytes`"]
    pub fn kept_bytes(&self) -> u64 {
        self.retained_bytes()
    }
}

impl Tx {
    #[doc(hidden)]
    #[deprecated = "use `context`"]
    #[inline]
    pub fn moment(&self) -> JobContext {
        self.context()
    }

    #[doc(hidden)]
    #[deprecated = "use `need_all_groups`"]
    pub fn need_survey(&self) -> Result<()> {
        self.need_all_groups()
    }
}

impl CoordinatorTask {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, now_ms: u64, wall_ms: u64, map: &Rc<Map>) -> Vec<Report> {
        self.advance(now_ms, wall_ms, map)
    }

    #[doc(hidden)]
    #[deprecated = "use `recovery`"]
    pub fn errand(
        map: Rc<Map>,
        context: JobContext,
        languages: Languages,
        (group, children): (GroupNumber, Vec<GroupNumber>),
        action: RecoveryAction,
    ) -> Self {
        Self::recovery(map, context, languages, group, children, action)
    }
}

impl SlotRange {
    #[doc(hidden)]
    #[deprecated = "use `is_valid`"]
    pub fn is_sound(self) -> bool {
        self.is_valid()
    }
}

impl Need {
    #[doc(hidden)]
    #[deprecated = "use `Need::AllGroups`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const Survey: Self = Self::AllGroups;
}
