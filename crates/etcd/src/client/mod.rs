//! What the client's node does: it checks requests, makes jobs of them, and makes responses of the replies. The driver
//! sends each job to the bucket, and hands back what it answers.

mod browsing;
mod call;
mod checks;
mod deleting;
mod dumping;
pub mod election;
mod ranging;
mod watches;

pub use browsing::Page;
pub use call::Call;
pub use deleting::Deleting;
pub use dumping::Dump;
pub use ranging::{Ranging, RangingStep};
pub use watches::delivery::Response;
pub use watches::events::Encoding;
pub use watches::hub::{CatchUp, Hub, StreamId};
