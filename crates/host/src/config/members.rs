//! `[[members]]`: the nodes to join, and this node's own address and location, in one list that is the same on every
//! node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::layers::Origin;
use super::problem::Problem;
use super::{Config, PEER_PORT, join_host};

/// One entry; `listed_fields.rs` says what each field is for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[allow(missing_docs)]
pub(crate) struct MemberConfig {
    pub name: String,
    pub host: String,
    pub base_port: u16,
    pub dc: String,
    pub rack: String,
    pub machine: String,
    pub capacity: u32,
}

impl Default for MemberConfig {
    fn default() -> Self {
        Config::default().as_member()
    }
}

impl MemberConfig {
    fn peer_address(&self) -> String {
        join_host(&self.host, self.base_port + PEER_PORT)
    }

    fn settings(&self) -> [(&'static str, String); 6] {
        [
            ("host", self.host.clone()),
            ("base_port", self.base_port.to_string()),
            ("dc", self.dc.clone()),
            ("rack", self.rack.clone()),
            ("machine", self.machine.clone()),
            ("capacity", self.capacity.to_string()),
        ]
    }
}

impl Config {
    /// Takes this node's settings from its entry, and makes `join` of all entries unless it is set. `origins` names
    /// what was set.
    pub(super) fn adopt_members(&mut self, origins: &BTreeMap<String, Origin>, problems: &mut Vec<Problem>) {
        // The first node of `join` founds the cluster, and all nodes must agree on which that is, whatever the order in
        // their files.
        self.members.sort_by(|one, other| one.name.cmp(&other.name));
        self.validate_members(problems);
        match self.members.iter().find(|member| member.name == self.name) {
            Some(entry) => self.adopt_entry(entry.clone(), origins, problems),
            None => self.validate_joiner(problems),
        }
        if self.join.is_empty() && self.members.iter().any(|member| member.name != self.name) {
            self.join = self.members.iter().map(MemberConfig::peer_address).collect();
        }
    }

    fn as_member(&self) -> MemberConfig {
        MemberConfig {
            name: self.name.clone(),
            host: self.host.clone(),
            base_port: self.base_port,
            dc: self.dc.clone(),
            rack: self.rack.clone(),
            machine: self.machine.clone(),
            capacity: self.capacity,
        }
    }

    fn adopt_entry(
        &mut self,
        mut entry: MemberConfig,
        origins: &BTreeMap<String, Origin>,
        problems: &mut Vec<Problem>,
    ) {
        // A scheduler may choose the machine, long after the list was written.
        if entry.machine.is_empty() {
            entry.machine.clone_from(&self.machine);
        }
        for ((field, own), (_, listed)) in self.as_member().settings().into_iter().zip(entry.settings()) {
            if let Some(origin) = origins.get(field)
                && own != listed
            {
                problems.push(Problem::new(
                    format!("`{field}` is {own} ({origin}) and {listed} in [[members]]"),
                    "only one can hold",
                    "leave it out, or make them equal",
                ));
            }
        }
        self.host = entry.host;
        self.base_port = entry.base_port;
        self.dc = entry.dc;
        self.rack = entry.rack;
        self.machine = entry.machine;
        self.capacity = entry.capacity;
    }

    /// A node without an entry joins those of the list, but not at the address of one of them.
    fn validate_joiner(&self, problems: &mut Vec<Problem>) {
        let own = self.address(PEER_PORT);
        if let Some(member) = self.members.iter().find(|member| member.peer_address() == own) {
            problems.push(Problem::new(
                format!(
                    "`name` is {}, and [[members]] has {} at its address",
                    self.name, member.name
                ),
                "a name is a node's identity",
                "correct the name, or give this node its own `host` or `base_port`",
            ));
        }
    }

    fn validate_members(&self, problems: &mut Vec<Problem>) {
        for (at, member) in self.members.iter().enumerate() {
            let earlier = &self.members[..at];
            let address = member.peer_address();
            if earlier.iter().any(|other| other.name == member.name) {
                problems.push(Problem::new(
                    format!("two [[members]] are called {}", member.name),
                    "a name is a node's identity",
                    "give each its own",
                ));
            } else if let Some(other) = earlier.iter().find(|other| other.peer_address() == address) {
                problems.push(Problem::new(
                    format!("the members {} and {} are both at {address}", other.name, member.name),
                    "only one can listen there",
                    "give each its own `host`, or base ports that are 10 apart",
                ));
            }
        }
    }
}
