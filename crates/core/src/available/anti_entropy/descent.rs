//! The descent through two replicas' Merkle trees, one request at a time. It compares roots (twice, so that writes in
//! flight can land), then blocks (of 64 leaves each) and leaves, and yields runs of leaves that differ. Those are then
//! *listed*: compared record by record.

use std::collections::VecDeque;

use crate::available::anti_entropy::flow::{ANSWER_MS, Flow};
use crate::base::id::{OpId, PartitionId};
use crate::base::time::Time;
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::merkle::tree::{FANOUT, LEAVES};
use crate::site::merkle::trees::TreeId;

/// How long after roots were found to differ they are compared again, in milliseconds: writes in flight arrive
/// meanwhile.
const PAUSE_MS: u64 = 500;
/// Differing leaves are listed together if at most this many equal leaves lie between them, however full those are.
const GAP_LEAVES: usize = 3;
/// Where most leaves are empty, differing ones are listed together if about this many records or fewer lie between
/// them: listing those costs less than another round trip.
const GAP_RECORDS: usize = 16;
/// Blocks whose leaves are asked for at once: 512 digests. No run is longer.
const BLOCKS_MAX: usize = 8;
/// Bytes of one digest in a message.
const DIGEST_BYTES: usize = 18;

/// Leaves of a partition that differ, in order and close together, and so listed together.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) partition: PartitionId,
    pub(super) leaves: Vec<u16>,
}

#[derive(Debug)]
enum Question {
    Roots,
    Blocks(PartitionId),
    Leaves(PartitionId),
    /// Asks whether leaves that had no differing record still differ.
    Suspects(PartitionId),
}

#[derive(Debug)]
struct Asked {
    op: OpId,
    question: Question,
    numbers: Vec<u16>,
    deadline: Time,
}

#[derive(Debug)]
pub(super) struct Descent {
    group: TreeSet,
    asked: Option<Asked>,
    roots_left: Vec<PartitionId>,
    /// The next comparison of roots is final: the descent enters those that differ without a pause and a second look.
    pub(super) is_last_check: bool,
    partitions_left: VecDeque<PartitionId>,
    blocks_left: VecDeque<(PartitionId, Vec<u16>)>,
    /// Runs that were listed without finding a record that differs. If their leaves still differ, both nodes compute
    /// those digests again from the records.
    pub(super) suspects: Vec<Run>,
    pub(super) runs: VecDeque<Run>,
    /// Partitions whose roots were found equal.
    pub(super) equal: Vec<PartitionId>,
    /// Partitions whose roots differed at the last look.
    pub(super) differing: Vec<PartitionId>,
    /// Partitions of which the peer has no tree yet.
    pub(super) uncounted: Vec<PartitionId>,
    /// Differing partitions of which a part was not compared.
    pub(super) skipped: Vec<PartitionId>,
}

impl Descent {
    pub(super) fn new(group: TreeSet, partitions: Vec<PartitionId>) -> Self {
        Self {
            group,
            asked: None,
            roots_left: partitions,
            is_last_check: false,
            partitions_left: VecDeque::new(),
            blocks_left: VecDeque::new(),
            suspects: Vec::new(),
            runs: VecDeque::new(),
            equal: Vec::new(),
            differing: Vec::new(),
            uncounted: Vec::new(),
            skipped: Vec::new(),
        }
    }

    /// True while an answer is outstanding.
    pub(super) fn is_waiting(&self) -> bool {
        self.asked.is_some()
    }

    pub(super) fn deadline(&self) -> Time {
        self.asked.as_ref().map_or(Time::NEVER, |asked| asked.deadline)
    }

    /// Differing partitions whose blocks have not been compared yet.
    pub(super) fn partitions_left(&self) -> usize {
        self.partitions_left.len()
    }

    /// Sends the next request; false if there is none left.
    pub(super) fn advance(&mut self, flow: &mut Flow, site: &mut Site) -> bool {
        while let Some((question, numbers)) = self.next_question() {
            if self.ask(question, numbers, flow, site) {
                return true;
            }
        }
        false
    }

    fn next_question(&mut self) -> Option<(Question, Vec<u16>)> {
        if !self.roots_left.is_empty() {
            let numbers = self.roots_left.drain(..).map(|partition| partition.0);
            return Some((Question::Roots, numbers.collect()));
        }
        if let Some(run) = self.suspects.pop() {
            return Some((Question::Suspects(run.partition), run.leaves));
        }
        if let Some((partition, blocks)) = self.blocks_left.pop_front() {
            let leaves = blocks.iter().flat_map(|block| block * FANOUT..(block + 1) * FANOUT);
            return Some((Question::Leaves(partition), leaves.collect()));
        }
        let partition = self.partitions_left.pop_front()?;
        Some((Question::Blocks(partition), (0..FANOUT).collect()))
    }

    /// Sends the peer our digests for `numbers`, except those of trees that are being rebuilt. False if none is left to
    /// send.
    fn ask(&mut self, question: Question, numbers: Vec<u16>, flow: &mut Flow, site: &mut Site) -> bool {
        let group = self.group;
        let level = match question {
            Question::Roots => Level::Roots,
            Question::Blocks(partition) => Level::Blocks(partition),
            Question::Leaves(partition) | Question::Suspects(partition) => Level::Leaves(partition),
        };
        let with_digest = |number| Some((number, own_digest(group, level, number, site)?));
        let digests: Vec<(u16, u128)> = numbers.into_iter().filter_map(with_digest).collect();
        if digests.is_empty() {
            self.skip(&question);
            return false;
        }
        flow.spend(digests.len() * DIGEST_BYTES, site);
        let op = flow.next_op();
        self.asked = Some(Asked {
            op,
            question,
            numbers: digests.iter().map(|digest| digest.0).collect(),
            deadline: site.now.time.plus_ms(ANSWER_MS),
        });
        let message = AntiEntropyMessage::Digests {
            op,
            group,
            level,
            digests,
        };
        site.send(&[flow.peer], Message::AntiEntropy(message));
        true
    }

    fn skip(&mut self, question: &Question) {
        if let Question::Blocks(partition) | Question::Leaves(partition) = question {
            self.skipped.push(*partition);
        }
    }

    /// The peer says what differs. True if that ends the comparison of roots.
    pub(super) fn on_differing(
        &mut self,
        op: OpId,
        mut numbers: Vec<u16>,
        uncounted: &[u16],
        flow: &mut Flow,
        site: &mut Site,
    ) -> bool {
        let Some(asked) = self.asked.take_if(|asked| asked.op == op) else {
            return false;
        };
        if !uncounted.is_empty() {
            self.skip(&asked.question);
        }
        numbers.sort_unstable();
        let differs = |number: &u16| numbers.binary_search(number).is_ok();
        let (differing, others): (Vec<u16>, Vec<u16>) = asked.numbers.into_iter().partition(differs);
        let group = self.group;
        match asked.question {
            Question::Roots => return self.on_roots(differing, others, uncounted, flow, site),
            Question::Blocks(partition) => {
                let parts = differing.chunks(BLOCKS_MAX).map(|part| (partition, part.to_vec()));
                self.blocks_left.extend(parts);
            }
            Question::Leaves(partition) => {
                let runs = runs_of(&differing, gap(TreeId { partition, group }, site));
                self.runs.extend(runs.map(|leaves| Run { partition, leaves }));
            }
            Question::Suspects(partition) => {
                for leaf in differing {
                    site.trees.recount(TreeId { partition, group }, leaf);
                    let message = AntiEntropyMessage::Recount { group, partition, leaf };
                    site.send(&[flow.peer], Message::AntiEntropy(message));
                }
            }
        }
        false
    }

    fn on_roots(
        &mut self,
        differing: Vec<u16>,
        others: Vec<u16>,
        uncounted: &[u16],
        flow: &mut Flow,
        site: &Site,
    ) -> bool {
        for number in others {
            if uncounted.contains(&number) {
                self.uncounted.push(PartitionId(number));
            } else {
                self.equal.push(PartitionId(number));
            }
        }
        let differing = Vec::from_iter(differing.into_iter().map(PartitionId));
        if !self.is_last_check && !differing.is_empty() {
            self.is_last_check = true;
            self.roots_left = differing;
            flow.rests_until = flow.rests_until.max(site.now.time.plus_ms(PAUSE_MS));
            return false;
        }
        self.partitions_left.extend(&differing);
        self.differing = differing;
        true
    }
}

/// This node's digest of a root, block or leaf. `None` if the tree is not built, or has no such block or leaf.
pub(super) fn own_digest(group: TreeSet, level: Level, number: u16, site: &mut Site) -> Option<u128> {
    let tree_of = |partition| TreeId { partition, group };
    match level {
        Level::Roots => Some(site.trees.find(tree_of(PartitionId(number)))?.root()),
        Level::Blocks(partition) => {
            let tree = site.trees.find(tree_of(partition))?;
            (number < FANOUT).then(|| tree.block(number))
        }
        Level::Leaves(partition) => {
            let tree = site.trees.find(tree_of(partition))?;
            (number < LEAVES).then(|| tree.leaf(number))
        }
    }
}

/// How many equal leaves may lie between two that are listed together.
fn gap(id: TreeId, site: &mut Site) -> usize {
    let tree = site.trees.find(id);
    let full = tree.map_or(usize::from(LEAVES), |tree| tree.full_leaves());
    GAP_LEAVES + GAP_RECORDS * (usize::from(LEAVES) - full) / full.max(1)
}

/// Groups sorted leaves so that at most `gap` others lie between two neighbours in a group.
fn runs_of(leaves: &[u16], gap: usize) -> impl Iterator<Item = Vec<u16>> {
    let are_close = move |one: &u16, next: &u16| usize::from(next - one) <= gap + 1;
    leaves.chunk_by(are_close).map(<[u16]>::to_vec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_that_differ_are_listed_with_their_neighbours() {
        let runs = |leaves: &[u16], gap| Vec::from_iter(runs_of(leaves, gap));
        let far = [0, 1, 5, 9, 10, 4_095];
        assert_eq!(runs(&far, 3), [vec![0, 1, 5, 9, 10], vec![4_095]]);
        assert_eq!(runs(&[3, 8], 3), [vec![3], vec![8]]);
        assert_eq!(runs(&far, 255), [vec![0, 1, 5, 9, 10], vec![4_095]]);
        assert!(runs(&[], 3).is_empty());
    }
}
