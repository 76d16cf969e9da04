//! The primaries of a Redis Cluster, as one of its nodes lists them in `CLUSTER NODES`.
//!
//! ```text
//! id ip:port@bus[,hostname[,…]] flags primary ping pong epoch link slot… first-last… [slot->-id]…
//! ```

use std::ops::RangeInclusive;

#[derive(Debug, PartialEq)]
pub(crate) struct Topology {
    /// Those that have slots, sorted by id.
    pub primaries: Vec<Primary>,
    /// The node that answered is sending or receiving a slot.
    pub is_migrating: bool,
    /// The id of the node that answered, or of its primary if it is a replica.
    own_shard: String,
    /// The address of the node that answered.
    pub own_address: Option<AnnouncedAddress>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Primary {
    pub id: String,
    /// It is the node that answered.
    pub is_myself: bool,
    pub slots: Vec<RangeInclusive<u16>>,
    pub address: AnnouncedAddress,
}

/// Where the cluster tells its clients to find a node.
#[derive(Debug, PartialEq)]
pub(crate) struct AnnouncedAddress {
    ip: String,
    hostname: Option<String>,
    port: u16,
}

impl Topology {
    /// `None` if a line is malformed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut primaries = Vec::new();
        let mut is_migrating = false;
        let mut own_shard = "";
        let mut own_address = None;
        for line in text.lines() {
            let words = Vec::from_iter(line.split_ascii_whitespace());
            let [id, place, flags, primary, _, _, _, _, slots @ ..] = &words[..] else {
                return None;
            };
            is_migrating |= slots.iter().any(|word| word.starts_with('['));
            let owned = slots.iter().filter(|word| !word.starts_with('['));
            let slots = owned.map(|word| range(word)).collect::<Option<Vec<_>>>()?;
            let has_flag = |flag: &str| flags.split(',').any(|found| found == flag);
            if has_flag("myself") {
                own_shard = if has_flag("master") { id } else { primary };
                own_address = AnnouncedAddress::parse(place);
            }
            if slots.is_empty() || !has_flag("master") {
                continue;
            }
            primaries.push(Primary {
                id: (*id).to_owned(),
                is_myself: has_flag("myself"),
                slots,
                address: AnnouncedAddress::parse(place)?,
            });
        }
        primaries.sort_by(|left, right| left.id.cmp(&right.id));
        Some(Self {
            primaries,
            is_migrating,
            own_shard: own_shard.to_owned(),
            own_address,
        })
    }

    /// Which of the primaries the node that answered is, or is a replica of. `None` if its shard has no slots.
    pub(crate) fn own_shard(&self) -> Option<usize> {
        self.primaries.iter().position(|primary| primary.id == self.own_shard)
    }

    /// The slots of all primaries but one, in order, as in `0-99, 200`.
    pub(crate) fn slots_outside(&self, shard: usize) -> String {
        let others = self
            .primaries
            .iter()
            .filter(|primary| primary.id != self.primaries[shard].id);
        let mut ranges = Vec::from_iter(others.flat_map(|primary| &primary.slots));
        ranges.sort_by_key(|range| *range.start());
        let texts = ranges.iter().map(|range| match range.len() {
            1 => range.start().to_string(),
            _ => format!("{}-{}", range.start(), range.end()),
        });
        Vec::from_iter(texts).join(", ")
    }

    /// True if both give each slot to the same node.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        let mut pairs = self.primaries.iter().zip(&other.primaries);
        self.primaries.len() == other.primaries.len()
            && pairs.all(|(own, other)| own.id == other.id && own.slots == other.slots)
    }
}

impl AnnouncedAddress {
    fn parse(place: &str) -> Option<Self> {
        let mut names = place.split(',');
        let (ip, port) = names.next()?.split('@').next()?.rsplit_once(':')?;
        Some(Self {
            ip: ip.to_owned(),
            hostname: names.next().filter(|name| !name.is_empty()).map(str::to_owned),
            port: port.parse().ok()?,
        })
    }

    /// `HOST:PORT`. With TLS the hostname comes first, since that is what a certificate names.
    pub(crate) fn host_and_port(&self, is_tls: bool) -> String {
        let hostname = if is_tls { self.hostname.as_ref() } else { None };
        match hostname.unwrap_or(&self.ip) {
            host if host.contains(':') => format!("[{host}]:{}", self.port),
            host => format!("{host}:{}", self.port),
        }
    }
}

fn range(word: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: &str = "b ::1:7001@17001,two.example,shard-id=x master - 0 1 2 connected 9 11-16383\n\
                         c 10.0.0.3:7002@17002 slave a 0 1 1 connected\n\
                         d 10.0.0.4:7003@17003 master - 0 1 0 connected\n\
                         a 10.0.0.1:7000@17000,,tls-port=0 myself,master - 0 0 1 connected 0-8 10\n";

    #[test]
    fn the_primaries_with_slots_are_listed_and_a_change_of_owner_is_seen() {
        let topology = Topology::parse(NODES).unwrap();
        let addresses = |is_tls| {
            Vec::from_iter(
                topology
                    .primaries
                    .iter()
                    .map(|primary| primary.address.host_and_port(is_tls)),
            )
        };
        assert_eq!(addresses(false), ["10.0.0.1:7000", "[::1]:7001"]);
        assert_eq!(addresses(true), ["10.0.0.1:7000", "two.example:7001"]);
        assert_eq!(topology.primaries[0].slots, [0..=8, 10..=10]);
        let changed = |from, to| Topology::parse(&NODES.replace(from, to)).unwrap();
        assert!(topology.agrees_with(&changed("myself,", "")) && !topology.is_migrating);
        assert!(!topology.agrees_with(&changed("0-8 10", "0-8")));
        assert!(changed("0-8 10", "0-8 10 [10->-b]").is_migrating);
        let seen_by_replica = NODES.replace("myself,", "").replace("slave a", "myself,slave b");
        assert_eq!(topology.own_shard(), Some(0));
        assert_eq!(Topology::parse(&seen_by_replica).unwrap().own_shard(), Some(1));
        assert_eq!(Topology::parse("a b c"), None);
    }
}
