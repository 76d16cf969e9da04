//! Finds the highest clock of all fields of a key, for an update that must clear exactly
//! those. It keeps one page at a time.

use crate::available::coordinator::read_round::RoundState;
use crate::available::coordinator::view::Gathering;
use crate::base::time::{Hlc, Time};
use crate::model::keyspace::{Position, Want};
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct ClockScan {
    page: Gathering,
    want: Want,
    /// The scan gives up after half of the update's time, so that a large key can still be written.
    ends_at: Time,
    /// At least the present, if the scan has given up.
    pub highest: Hlc,
    /// The key's head was not expired at some point, so the fields may be of its next life.
    pub has_live_head: bool,
}

impl ClockScan {
    pub(crate) fn start(read: &Gathering, deadline: Time, site: &mut Site) -> (Box<Self>, RoundState) {
        let now = site.now.time;
        let mut scan = Box::new(Self {
            page: read.anew(),
            want: Want::AllFields(Position::with_budget()),
            ends_at: now.plus_ms(now.ms_until(deadline) / 2),
            highest: Hlc::ZERO,
            has_live_head: false,
        });
        let state = scan.page.compare(&scan.want, site);
        (scan, state)
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> RoundState {
        let state = self.page.on(event, &self.want, site);
        if state != RoundState::Ready {
            return state;
        }
        let gathered = &self.page.gathered;
        self.highest = self.highest.max(gathered.highest_to_hide());
        self.has_live_head |= (gathered.head.as_ref()).is_some_and(|head| !head.is_expired(site.expiry_wall()));
        self.want = match gathered.next.clone() {
            Some(next) if site.now.time < self.ends_at => Want::AllFields(Position::continuing_at(Some(next), None)),
            Some(_) => {
                self.highest = self.highest.max(Hlc::at(site.now.wall)).max(site.clock.last());
                Want::Fields(Vec::new())
            }
            // Only the first page has the head, so that is read again after any other.
            None if matches!(&self.want, Want::AllFields(from) if *from != Position::with_budget()) => {
                Want::Fields(Vec::new())
            }
            None => return state,
        };
        self.page = self.page.anew();
        self.page.compare(&self.want, site)
    }
}
