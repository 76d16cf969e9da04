//! What a bucket's groups let clients do while it [follows](crate::follow) another one, or has been left for its copy.

use serde::{Deserialize, Serialize};

/// The root of each group has the role. The numbers are stored. Where a rescue has left groups with different roles,
/// a transaction goes by the highest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    #[default]
    Open = 0,
    /// A complete copy. It answers reads, and only its source changes it.
    Standby = 1,
    /// A copy that lacks records, or a part of a large transaction.
    Loading = 2,
    /// Like `Retired`, but the copy will take the bucket's name. Nodes hold their calls, and then send them there.
    Converting = 3,
    /// A copy takes the writes, or is about to. So a read could be stale.
    Retired = 4,
}

impl Role {
    pub(crate) fn from_number(number: u64) -> Option<Self> {
        let all = [
            Self::Open,
            Self::Standby,
            Self::Loading,
            Self::Converting,
            Self::Retired,
        ];
        all.into_iter().find(|role| *role as u64 == number)
    }

    pub fn is_following(self) -> bool {
        matches!(self, Self::Standby | Self::Loading)
    }

    /// Why a request is refused in this role, in every protocol.
    pub fn refusal(self) -> &'static str {
        match self {
            Self::Open | Self::Standby => "the bucket is a standby, so nothing was written; see `torc bucket switch`",
            Self::Loading => "the bucket is loading records from its source, so nothing was done; try again",
            Self::Converting | Self::Retired => "the bucket is retired, so nothing was done; use its copy",
        }
    }
}
