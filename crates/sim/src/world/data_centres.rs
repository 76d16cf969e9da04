//! Data centres: which host is in which, and how many replicas in each data centre a quorum needs. This follows from
//! the quorum's name alone, and uses no code of the core.

use torc_core::model::quorum::QuorumSize;

/// How many replicas of one data centre a quorum needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct QuorumShare {
    /// `None` if the replicas of all data centres count together.
    pub dc: Option<usize>,
    pub count: u8,
}

fn share(dc: Option<usize>, count: u8) -> QuorumShare {
    QuorumShare { dc, count }
}

/// The data centre of a host. Hosts are assigned to them in turn.
#[must_use]
pub(crate) fn dc_of(host: usize, dcs: usize) -> usize {
    host % dcs
}

/// How many answers a quorum asks for, of `n` in one data centre.
#[must_use]
pub(crate) fn answers_of(size: QuorumSize, n: u8) -> u8 {
    match size {
        QuorumSize::Count(count) => count,
        QuorumSize::One | QuorumSize::LocalOne | QuorumSize::OneIn(_) => 1,
        QuorumSize::Quorum | QuorumSize::LocalQuorum | QuorumSize::EachQuorum | QuorumSize::QuorumIn(_) => n / 2 + 1,
        QuorumSize::All => n,
    }
}

/// The replicas that have to answer a client of the host `asked`. Empty if the quorum can't be met at that host.
#[must_use]
pub(crate) fn asks(size: QuorumSize, replicas: &[usize], asked: usize, dcs: usize) -> Vec<QuorumShare> {
    let copies = |dc: usize| replicas.iter().filter(|&&replica| dc_of(replica, dcs) == dc).count() as u8;
    let here = dc_of(asked, dcs);
    match size {
        QuorumSize::LocalOne | QuorumSize::LocalQuorum if copies(here) == 0 => Vec::new(),
        QuorumSize::LocalOne => vec![share(Some(here), 1)],
        QuorumSize::LocalQuorum => vec![share(Some(here), copies(here) / 2 + 1)],
        QuorumSize::EachQuorum => (0..dcs)
            .filter(|&dc| copies(dc) > 0)
            .map(|dc| share(Some(dc), copies(dc) / 2 + 1))
            .collect(),
        // Clients don't send these.
        QuorumSize::OneIn(_) | QuorumSize::QuorumIn(_) => Vec::new(),
        QuorumSize::Count(_) | QuorumSize::One | QuorumSize::Quorum | QuorumSize::All => {
            vec![share(None, answers_of(size, replicas.len() as u8))]
        }
    }
}

/// The fewest replicas that a quorum needs in total, at any host.
#[must_use]
pub(crate) fn least(size: QuorumSize, replicas: &[usize], dcs: usize) -> u8 {
    let total = |asked: usize| {
        let counts = asks(size, replicas, asked, dcs);
        counts.iter().map(|share| share.count).sum::<u8>()
    };
    (0..dcs).map(total).filter(|&total| total > 0).min().unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_count_by_data_centre() {
        // Data centre 0 has hosts 0, 2, 4; data centre 1 has 1, 3.
        let replicas = [0, 2, 4, 1];
        assert_eq!(asks(QuorumSize::LocalQuorum, &replicas, 2, 2), [share(Some(0), 2)]);
        assert_eq!(asks(QuorumSize::LocalQuorum, &replicas, 3, 2), [share(Some(1), 1)]);
        assert_eq!(
            asks(QuorumSize::EachQuorum, &replicas, 3, 2),
            [share(Some(0), 2), share(Some(1), 1)]
        );
        assert_eq!(asks(QuorumSize::Quorum, &replicas, 3, 2), [share(None, 3)]);
        assert_eq!(asks(QuorumSize::LocalOne, &[0], 1, 2), []);
        assert_eq!(least(QuorumSize::LocalQuorum, &replicas, 2), 1);
        assert_eq!(least(QuorumSize::EachQuorum, &replicas, 2), 3);
    }
}
