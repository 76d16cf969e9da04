//! Passes the state of the machine's time service on to the core.

use torc_core::site::clocks::TimeService;

use super::Engine;

impl Engine {
    /// Tells the core whether a time service keeps the clock.
    pub fn set_time_service(&mut self, time_service: TimeService) {
        self.node.set_time_service(time_service);
    }
}
