//! The bound on connections that have not authenticated. Each holds a *seat*. When all seats are taken, a new
//! connection evicts the oldest one from the IP address that has the most, so a flood from one machine displaces only
//! itself.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::shell::security::lock;

#[derive(Debug, Default)]
pub struct UnauthenticatedClients(Mutex<Seats>);

#[derive(Debug, Default)]
struct Seats {
    /// The connections, by address and then by age. Dropping a sender evicts its connection.
    taken: BTreeMap<IpAddr, BTreeMap<u64, oneshot::Sender<!>>>,
    count: usize,
    /// The number of the next seat. Numbers rise, so the lowest is the oldest.
    next: u64,
}

/// One connection's seat, which is freed when this is dropped.
pub struct Seat {
    clients: Arc<UnauthenticatedClients>,
    address: IpAddr,
    number: u64,
    /// Completes when a newer connection has taken the seat. This connection must then be closed.
    pub replaced: oneshot::Receiver<!>,
}

impl UnauthenticatedClients {
    pub fn seat(self: &Arc<Self>, address: IpAddr, seats_max: usize) -> Seat {
        let mut seats = lock(&self.0);
        if seats.count >= seats_max {
            let oldest_of =
                |(address, own): (&IpAddr, &BTreeMap<u64, _>)| Some((own.len(), *own.keys().next()?, *address));
            let all = seats.taken.iter().filter_map(oldest_of);
            if let Some((_, number, address)) = all.max_by_key(|&(count, number, _)| (count, u64::MAX - number)) {
                seats.free(address, number);
            }
        }
        let number = seats.next;
        let (stays, replaced) = oneshot::channel();
        seats.next = number + 1;
        seats.count += 1;
        seats.taken.entry(address).or_default().insert(number, stays);
        Seat {
            clients: Arc::clone(self),
            address,
            number,
            replaced,
        }
    }

    pub fn count(&self) -> usize {
        lock(&self.0).count
    }
}

impl Seats {
    fn free(&mut self, address: IpAddr, number: u64) {
        let Some(own) = self.taken.get_mut(&address) else {
            return;
        };
        self.count -= usize::from(own.remove(&number).is_some());
        if own.is_empty() {
            self.taken.remove(&address);
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        lock(&self.clients.0).free(self.address, self.number);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_flood_replaces_its_own_oldest_connections() {
        let clients = Arc::<UnauthenticatedClients>::default();
        let mut seats = [1, 2, 2, 2, 2, 3].map(|host| clients.seat([10, 0, 0, host].into(), 4));
        let replaced = seats
            .each_mut()
            .map(|seat| seat.replaced.try_recv() == Err(TryRecvError::Closed));
        assert_eq!(
            (replaced, clients.count()),
            ([false, true, true, false, false, false], 4)
        );
        drop(seats);
        assert_eq!(clients.count(), 0);
    }
}
