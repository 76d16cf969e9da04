//! The former names of public items, so that code which uses them still compiles. The modules `groups`, `names` and
//! `slots` keep those of their own items.

use std::ops::Deref;
use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::database::Database;
use crate::database::languages::Languages;
use crate::model::cleanups::Trim;
use crate::model::context::JobContext;
use crate::model::error::Result;
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::names::Name;
use crate::model::redirect::Need;
use crate::model::slots::SlotRange;
use crate::model::step::{Given, Step};
use crate::protocol::locks::GroupNumber;
use crate::state::background::backlog::TimeIndex;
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
    #[deprecated = "use `record_corrupt`"]
    pub fn note_corrupt(&mut self, name: Name) {
        self.record_corrupt(name);
    }

    /// The name of a key's main record.
    #[doc(hidden)]
    #[deprecated = "a job asks for the records that it needs"]
    pub fn name_of(&self, key: &[u8]) -> impl Deref<Target = [u8]> + use<> {
        self.tx.state().root.head_name(&key[..key.len().min(KEY_BYTES_MAX)])
    }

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
    #[deprecated = "use `record_trim`"]
    pub fn note_trim(&self, trim: Trim, elements: u64) {
        self.record_trim(trim, elements);
    }

    #[doc(hidden)]
    #[deprecated = "use `record_malformed_trim`"]
    pub fn note_malformed_trim(&self) {
        self.record_malformed_trim();
    }

    #[doc(hidden)]
    #[deprecated = "use `record_malformed`"]
    pub fn note_malformed(&self) {
        self.record_malformed();
    }

    #[doc(hidden)]
    #[deprecated = "use `record_swept`"]
    pub fn note_swept(&self, index: TimeIndex, records: u64, lag_ms: Option<u64>) {
        self.record_swept(index, records, lag_ms);
    }

    #[doc(hidden)]
    #[deprecated = "use `record_left_due`"]
    pub fn note_left_due(&self, index: TimeIndex, records: u64, lag_ms: u64) {
        self.record_left_due(index, records, lag_ms);
    }

    #[doc(hidden)]
    #[deprecated = "use `record_trimmed_swept`"]
    pub fn note_trimmed_swept(&self, elements: u64) {
        self.record_trimmed_swept(elements);
    }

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

pub(crate) mod codec {
    use crate::model::codec::take_number;

    #[doc(hidden)]
    #[deprecated = "use `take_number`"]
    pub fn skip_number(bytes: &mut &[u8]) -> Option<()> {
        take_number(bytes).map(drop)
    }
}
