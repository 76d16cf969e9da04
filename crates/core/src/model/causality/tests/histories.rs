//! Random histories for property tests: three replicas of a key, whose clients write with the contexts they were given
//! and retry at other replicas. Replicas merge whatever they are sent, late or twice. An oracle, based only on the
//! stated guarantee, tracks which writes have not been replaced.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::base::id::{ActorEpoch, ActorId, ClientRequestId, NodeId};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Context, Dot, Payload, RequestRecord, SiblingsRecord, Value, Version};

const REPLICAS: usize = 3;
/// By how much the clock of each replica is ahead of the one before, in milliseconds.
const SKEW_MS: u64 = 300;

#[derive(Clone, Debug)]
enum Step {
    Put {
        at: usize,
        saw: Option<Index>,
        request: Option<u8>,
        is_delete: bool,
    },
    Merge {
        from: Index,
        into: usize,
    },
}

/// What a client asked for; a repeat asks for the same.
#[derive(Clone, Debug)]
struct Asked {
    context: Context,
    is_delete: bool,
    /// The dots that replicas have given it: one for each that took it for a new request.
    names: Vec<Dot>,
    is_replaced: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// Every record that a replica ever had.
    pub(crate) states: Vec<SiblingsRecord>,
    /// What the replicas hold in the end.
    pub(crate) replicas: Vec<SiblingsRecord>,
    contexts: Vec<Context>,
    asked: Vec<Asked>,
    /// For each request id, the request's index in `asked`.
    requests: BTreeMap<u8, usize>,
}

/// Some histories retry a few requests many times; others have more requests than a record keeps full request records
/// for.
pub(crate) fn history() -> impl Strategy<Value = History> {
    let steps = |ids: u8, length: usize| {
        let request = prop::option::weighted(0.6, 0..ids);
        let put = (0..REPLICAS, any::<Option<Index>>(), request, any::<bool>());
        let put = put.prop_map(|(at, saw, request, is_delete)| Step::Put {
            at,
            saw,
            request,
            is_delete,
        });
        let merge = (any::<Index>(), 0..REPLICAS).prop_map(|(from, into)| Step::Merge { from, into });
        prop::collection::vec(prop_oneof![2 => put, 1 => merge], 1..length)
    };
    prop_oneof![steps(4, 24), steps(60, 90)].prop_map(|steps| History::play(&steps))
}

impl History {
    /// The name of each write that no other has replaced under any of its names: the smallest, in order.
    pub(crate) fn standing(&self) -> Vec<Dot> {
        let stands = self.asked.iter().filter(|asked| !asked.is_replaced);
        let mut names: Vec<Dot> = stands.filter_map(|asked| asked.names.iter().min().copied()).collect();
        names.sort();
        names
    }

    fn play(steps: &[Step]) -> Self {
        let mut history = Self {
            states: vec![SiblingsRecord::default()],
            replicas: vec![SiblingsRecord::default(); REPLICAS],
            contexts: vec![Context::new()],
            ..Self::default()
        };
        for (time, step) in steps.iter().enumerate() {
            let changed = match step {
                Step::Merge { from, into } => {
                    let from = history.states[from.index(history.states.len())].clone();
                    history.replicas[*into].merge(&from);
                    *into
                }
                Step::Put {
                    at,
                    saw,
                    request,
                    is_delete,
                } => {
                    let asked = history.ask(*saw, *request, *is_delete);
                    history.stamp(*at, asked, *request, time as u64);
                    *at
                }
            };
            let record = history.replicas[changed].clone();
            history.contexts.push(record.context().clone());
            history.states.push(record);
        }
        history
    }

    /// A new request, or one that was sent before.
    fn ask(&mut self, saw: Option<Index>, request: Option<u8>, is_delete: bool) -> usize {
        if let Some(&known) = request.and_then(|id| self.requests.get(&id)) {
            return known;
        }
        let context = saw.map_or_else(Context::new, |saw| {
            self.contexts[saw.index(self.contexts.len())].clone()
        });
        self.asked.push(Asked {
            context,
            is_delete,
            names: Vec::new(),
            is_replaced: false,
        });
        let asked = self.asked.len() - 1;
        self.requests.extend(request.map(|id| (id, asked)));
        asked
    }

    /// Stamps the request, unless the replica knows that it was answered.
    fn stamp(&mut self, at: usize, asked: usize, request: Option<u8>, time: u64) {
        let wall = Wall(time + SKEW_MS * at as u64);
        let replica = &mut self.replicas[at];
        let request = request.map(|id| ClientRequestId::parse(&format!("request-{id}")).expect("legal"));
        if request
            .as_ref()
            .is_some_and(|id| replica.marks.find(id, 0, wall).is_some())
        {
            return;
        }
        let context = self.asked[asked].context.clone();
        let actor = ActorId {
            node: NodeId(at as u32),
            actor_epoch: ActorEpoch(1),
            key_epoch: 1,
        };
        let counter = replica.seen.highest(actor).max(context.highest(actor)) + 1;
        let dot = Dot { actor, counter };
        let payload = if self.asked[asked].is_delete {
            Payload::Tombstone
        } else {
            Payload::Value(Value::plain(Bytes::from(format!("{at}:{counter}"))))
        };
        let version = Version {
            payload,
            written_at: Hlc::at(wall),
            expires_at: None,
        };
        let before = replica.seen.clone();
        replica.put(&context, dot, version);
        // As puts do on long contexts, now and then.
        if time.is_multiple_of(2) {
            replica.record_growth(&before, wall);
        }
        if let Some(id) = request {
            replica.mark(RequestRecord::new(replica.marks.next_order(wall), wall, (id, 0), dot));
        }
        for other in &mut self.asked {
            other.is_replaced |= other.names.iter().any(|name| context.covers(*name));
        }
        self.asked[asked].names.push(dot);
        let mut answered = context;
        answered.insert(dot);
        self.contexts.push(answered);
    }
}
