//! The messages by which a node finds out that it is *late*, steps aside as the primary replica, and comes back.

use crate::base::cursor::{Cursor, Malformed};
use crate::base::packed::{Packed, enums};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepAsideMessage {
    /// Measures the round trip, and makes the receiver measure its own to the others. The time is the sender's
    /// monotonic one.
    Ping { sent_at_us: u64 },
    /// Echoes a ping or a probe. For a ping, it has the sender's present round trip to the other nodes of its data
    /// centre, if it knows one.
    Pong { sent_at_us: u64, usual_us: Option<u64> },
    /// The sender runs no update that another replica can run. `number` rises each time that it steps aside.
    Aside { number: u64 },
    /// The sender wants its updates back, and holds them until every peer has answered.
    Back { number: u64 },
    /// No update that the sender has run or forwarded in the receiver's place is under way any more.
    HandedBack { number: u64 },
    /// Measures the round trip for the answer to another node's ping.
    Probe { sent_at_us: u64 },
}

enums! {
    StepAsideMessage {
        0 Ping { sent_at_us sent_at_us }
        1 Pong { sent_at_us sent_at_us usual_us usual_us }
        2 Aside { number number }
        3 Back { number number }
        4 HandedBack { number number }
        5 Probe { sent_at_us sent_at_us }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::packed::{from_bytes, to_bytes};

    #[test]
    fn the_messages_have_these_bytes_for_ever() {
        let sent_at_us = 7;
        let usual_us = None;
        let number = 7;
        for (tag, message, rest) in [
            (0, StepAsideMessage::Ping { sent_at_us }, &[][..]),
            (1, StepAsideMessage::Pong { sent_at_us, usual_us }, &[0]),
            (2, StepAsideMessage::Aside { number }, &[]),
            (3, StepAsideMessage::Back { number }, &[]),
            (4, StepAsideMessage::HandedBack { number }, &[]),
            (5, StepAsideMessage::Probe { sent_at_us }, &[]),
        ] {
            let bytes = [&[1, tag, 7], rest].concat();
            assert_eq!(to_bytes(1, &message), bytes);
            assert_eq!(from_bytes(1, &bytes), Some(message));
        }
    }
}
