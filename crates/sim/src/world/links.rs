//! Connections between hosts. Each end learns in its own time that one has opened or broken.

use torc_core::protocol::effect::Input;

use crate::world::World;
use crate::world::events::{Event, LinkNews};
use crate::world::network::End;

impl World {
    /// Connects two hosts, if both run and nothing keeps them apart.
    pub(crate) fn connect(&mut self, a: usize, b: usize) {
        let both_run = self.hosts[a].node.is_some() && self.hosts[b].node.is_some();
        if !both_run || self.network.is_severed(a, b) {
            return;
        }
        if self.handshakes.is_some() {
            self.call_member(a, b);
            self.call_member(b, a);
        } else {
            self.open_link(a, b);
        }
    }

    /// Opens a connection. Each end learns of it after its own delay.
    pub(super) fn open_link(&mut self, a: usize, b: usize) {
        self.generation += 1;
        let generation = self.generation;
        for (host, peer) in [(a, b), (b, a)] {
            let at = self.now_us + self.rng.between(100, 30_000);
            self.schedule_news(
                at,
                host,
                peer,
                End {
                    is_up: true,
                    generation,
                },
            );
        }
    }

    /// Breaks the connection of two hosts; each end hears of it in its own time.
    pub(crate) fn disconnect(&mut self, a: usize, b: usize) {
        for (host, peer) in [(a, b), (b, a)] {
            self.break_end(host, peer);
        }
    }

    /// Breaks all connections of a host, and lets it open none until [`Self::end_isolation`].
    pub(crate) fn isolate(&mut self, host: usize) {
        self.trace.event(self.now_us, host, || "is isolated".into());
        self.network.isolated = Some(host);
        for peer in (0..self.hosts.len()).filter(|peer| *peer != host) {
            self.disconnect(host, peer);
        }
    }

    /// The isolated host, if there is one, connects to the peers from which nothing else keeps it.
    pub(crate) fn end_isolation(&mut self) {
        let Some(host) = self.network.isolated.take() else {
            return;
        };
        self.trace.event(self.now_us, host, || "is no longer isolated".into());
        for peer in (0..self.hosts.len()).filter(|peer| *peer != host) {
            self.connect(host, peer);
        }
    }

    pub(super) fn on_link(&mut self, news: LinkNews) {
        let LinkNews {
            host,
            boot,
            peer,
            peer_boot,
            generation,
            is_up,
        } = news;
        if self.hosts[host].boot != boot || self.hosts[host].node.is_none() {
            return;
        }
        let end = self.network.end(host, peer);
        let node = self.hosts[peer].id;
        if !is_up {
            if end.is_up && end.generation == generation {
                self.network.set_end(
                    host,
                    peer,
                    End {
                        is_up: false,
                        generation,
                    },
                );
                self.step(host, Input::Peer { node, up: false });
            }
            return;
        }
        let is_current = self.hosts[peer].boot == peer_boot && self.hosts[peer].node.is_some();
        if !is_current
            || !self.knows(host, peer)
            || !self.knows(peer, host)
            || self.network.is_severed(host, peer)
            || end.generation >= generation
        {
            return;
        }
        if end.is_up {
            self.step(host, Input::Peer { node, up: false });
        }
        self.network.set_end(
            host,
            peer,
            End {
                is_up: true,
                generation,
            },
        );
        self.step(host, Input::Peer { node, up: true });
    }

    pub(super) fn break_end(&mut self, host: usize, peer: usize) {
        let end = self.network.end(host, peer);
        if end.is_up {
            let at = self.now_us + self.rng.log_between(500, 2_000_000);
            self.schedule_news(at, host, peer, End { is_up: false, ..end });
        }
    }

    /// At `at_us` the current boot of `host` learns that its connection to `peer` is in the state `end`.
    fn schedule_news(&mut self, at_us: u64, host: usize, peer: usize, end: End) {
        let news = LinkNews {
            host,
            boot: self.hosts[host].boot,
            peer,
            peer_boot: self.hosts[peer].boot,
            generation: end.generation,
            is_up: end.is_up,
        };
        self.schedule(at_us, Event::Link(news));
    }
}
