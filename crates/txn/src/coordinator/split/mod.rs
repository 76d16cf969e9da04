//! Drives a split that the cluster has ordered. An attempt can be begun again at any time, at any node.

pub(crate) mod copy;
pub(crate) mod measure;
pub(crate) mod repeat;

use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::split::copy::{Child, split};
use crate::coordinator::split::repeat::claim;
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::model::context::JobContext;
use crate::protocol::locks::GroupNumber;

impl CoordinatorTask {
    /// Makes one attempt to move the slots from `first` on, and reports [`Report::Split`] if they have moved.
    pub fn split(map: Rc<Map>, context: JobContext, parent: GroupNumber, child: GroupNumber, first: u16) -> Self {
        Self::new(map, context, async move |link| {
            let serves = match split(&link, parent, child, first).await {
                Some(Child::Serves) => true,
                Some(Child::LacksSlots) => claim(&link, child, first).await.is_some(),
                None => false,
            };
            if serves {
                link.report(Report::Split);
            }
        })
    }
}
