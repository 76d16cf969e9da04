//! The node's script interpreter: Lua, together with what a script may learn of the node that runs it.

use std::cell::OnceCell;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_frontends::resp::{info_of_node, other_databases};
use torc_host::config::FlushScope;
use torc_redis::SubscriptionKind;
use torc_redis::interpreter::{Interpreter, NodeView, Script, Task};
use torc_scripts::Lua;
use torc_txn::Size;

use crate::shell::shards::published_facts;
use crate::shell::shared::SharedState;

#[derive(Default)]
pub struct Scripts {
    lua: Lua,
    /// Set after the core is built: the core needs the interpreter, and the shared state needs the core's ring.
    shared: OnceCell<Arc<SharedState>>,
}

impl Scripts {
    /// Lets scripts see the node. This must happen before the core runs its first job.
    pub fn attach(&self, shared: &Arc<SharedState>) {
        self.shared.get_or_init(|| Arc::clone(shared));
    }
}

impl Interpreter for Scripts {
    fn start(&self, task: Task) -> Option<Box<dyn Script>> {
        self.lua.start(task)
    }

    fn node(&self) -> Option<&dyn NodeView> {
        Some(&**self.shared.get()?)
    }
}

impl NodeView for SharedState {
    fn info(&self, sections: &[Bytes], size: Size) -> String {
        info_of_node(
            sections,
            &published_facts(self),
            &self.clients.resp,
            size,
            self.config.redis_cluster,
        )
    }

    fn subscribed(&self, kind: SubscriptionKind) -> Vec<Bytes> {
        self.clients.channels.names(kind)
    }

    fn subscribers(&self, kind: SubscriptionKind, name: &[u8]) -> usize {
        self.clients.channels.subscribers(kind, name)
    }

    fn receivers(&self, kind: SubscriptionKind, channel: &[u8], steps: &mut usize) -> usize {
        self.clients.channels.receivers(kind, channel, steps)
    }

    fn flushall_reaches_further(&self, database: Option<i64>) -> bool {
        let ring = self.ring();
        let own = database.and_then(|number| ring.catalog().database(number.try_into().ok()?));
        let is_founded = |bucket| ring.cluster().descriptor(GroupId::of(bucket)).is_some();
        let others = other_databases(ring.catalog(), own.map(|name| &**name), is_founded);
        self.config.redis_flushall == FlushScope::All || !others.is_empty()
    }
}
