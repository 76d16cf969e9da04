//! Securing a cluster (giving it a certificate authority for clients), and changing its users afterwards. From then on
//! the cluster state holds secrets, so it may travel only over TLS, and only between nodes that take no *plain*
//! (unencrypted) links.
//!
//! The first secret travels before any node has applied it, and a member may restart with other settings at any time.
//! So the check before securing is not enough: each message with a secret is checked against the link over which it is
//! to go.

use std::sync::Arc;

use crate::access::{self, Access, Authority, Secret};
use crate::base::features;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::{Answer, Cluster, Command, Refusal};

/// What a node knows of its current link to a member. Of itself, it knows its own settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkSecurity {
    pub is_tls: bool,
    /// The member has said on this link that it takes no plain one.
    pub is_tls_only: bool,
}

impl LinkSecurity {
    /// True if the cluster's secrets may be sent over this link.
    #[must_use]
    pub fn is_fit_for_secrets(self) -> bool {
        (self.is_tls && self.is_tls_only) || active(Mutant::SecretsOnAnyLink)
    }
}

/// Why a member keeps its cluster from being secured.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unready {
    #[error("there is no link to it; start it, or remove it from the cluster")]
    Away,
    #[error("its link is not encrypted; give it the cluster's `token_file`, and restart it")]
    PlainLink,
    #[error("it still takes plain links; remove `plain_peers` from its `allow`, and restart it")]
    TakesPlain,
}

impl Cluster {
    /// Its users and certificate authorities; `None` until it is secured.
    #[must_use]
    pub fn access(&self) -> Option<&Arc<Access>> {
        self.access.as_ref()
    }

    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.access.is_some()
    }

    /// A new cluster that is secured from its first entry on.
    #[must_use]
    pub fn secured(self, authority: Authority, secret: Option<Secret>) -> Self {
        let access = Some(Arc::new(Access::new(self.epoch, authority, secret)));
        Self { access, ..self }
    }

    /// Each member, with what keeps it from being ready for secrets.
    pub fn readiness_to_secure(
        &self,
        link_to: impl Fn(NodeId) -> Option<LinkSecurity>,
    ) -> impl Iterator<Item = (NodeId, Result<(), Unready>)> {
        self.members()
            .filter(|(_, member)| !member.is_gone)
            .map(move |(id, _)| {
                let readiness = match link_to(id) {
                    None => Err(Unready::Away),
                    Some(link) if !link.is_tls => Err(Unready::PlainLink),
                    Some(link) if !link.is_tls_only && !active(Mutant::SecuredTooSoon) => Err(Unready::TakesPlain),
                    Some(_) => Ok(()),
                };
                (id, readiness)
            })
    }

    /// The command that secures the cluster.
    ///
    /// # Errors
    /// The first member that is not ready.
    pub fn securing(
        &self,
        link_to: impl Fn(NodeId) -> Option<LinkSecurity>,
        authority: Authority,
    ) -> Result<Command, (NodeId, Unready)> {
        for (id, readiness) in self.readiness_to_secure(link_to) {
            readiness.map_err(|why| (id, why))?;
        }
        // The command is refused if a node joins meanwhile.
        let expected = self.epoch;
        Ok(Command::Secure { expected, authority })
    }

    /// True if a command has a secret that this cluster uses, or may come to use. A stale command to secure it has
    /// none: it will never be accepted, and nodes that have gone back to plain links must get past its entry.
    pub(crate) fn is_secret(&self, command: &Command) -> bool {
        match command {
            Command::Secure { expected, .. } => self.is_secured() || *expected >= self.decided,
            Command::Access { .. } => true,
            Command::Reconcile { state, .. } => Self::from_bytes(state).is_some_and(|state| state.is_secured()),
            _ => false,
        }
    }

    /// True if this state may be told in the handshake to a caller, which is this member or asks to join.
    #[must_use]
    pub fn may_be_told(&self, caller: Option<NodeId>, link: LinkSecurity) -> bool {
        let was_removed = caller.is_some_and(|id| self.was_removed(id)) && !active(Mutant::RemovedGetsSnapshot);
        !self.is_secured() || (link.is_fit_for_secrets() && !was_removed)
    }

    /// The command that makes a change of users or authorities.
    ///
    /// # Errors
    /// Why the group would refuse it. Nodes that are not secured yet must not even see it.
    pub fn changing(&self, change: access::Change) -> Result<Command, access::Refusal> {
        let access = self.access.as_ref().ok_or(access::Refusal::NotSecured)?;
        self.check_readable(&change)?;
        access.after(change.clone())?;
        let expected = access.revision();
        Ok(Command::Access { expected, change })
    }

    fn check_readable(&self, change: &access::Change) -> Result<(), access::Refusal> {
        match change.needs_tables() && !self.has_feature(features::TABLES) {
            true => Err(access::Refusal::NoTables),
            false => Ok(()),
        }
    }

    pub(super) fn secure(&mut self, index: u64, expected: u64, authority: Authority) -> Result<Answer, Refusal> {
        if self.is_secured() {
            return Err(access::Refusal::Secured.into());
        }
        self.expect(expected)?;
        if !self.has_feature(features::ACCESS) {
            return Err(Refusal::TooOld);
        } else if !authority.is_valid() {
            return Err(access::Refusal::BadAuthority.into());
        }
        // No secret is drawn now: clients hold contexts (version tokens) that were signed without one, and it would
        // void those.
        self.access = Some(Arc::new(Access::new(index, authority, None)));
        self.epoch = index;
        Ok(Answer::Done)
    }

    pub(super) fn change_access(
        &mut self,
        index: u64,
        expected: u64,
        change: access::Change,
    ) -> Result<Answer, Refusal> {
        let access = self.access.as_ref().ok_or(access::Refusal::NotSecured)?;
        // Otherwise a late copy of a command could bring back a key that was revoked since.
        if access.revision() != expected {
            return Err(Refusal::Stale);
        }
        self.check_readable(&change)?;
        let mut next = access.after(change)?;
        next.revision = index;
        self.access = Some(Arc::new(next));
        self.epoch = index;
        Ok(Answer::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::tests::{authority, create, signing_key};
    use crate::cluster::Member;
    use crate::cluster::handshake::tests::joiner;
    use crate::model::bucket::Bucket;

    const READY: Option<LinkSecurity> = Some(LinkSecurity {
        is_tls: true,
        is_tls_only: true,
    });

    fn member(number: u32) -> Member {
        Member {
            features: features::ALL,
            ..joiner(number).member
        }
    }

    fn three() -> Cluster {
        Cluster::found(7, 16, [1, 2, 3].map(member).into(), Bucket::initial())
    }

    #[test]
    fn a_cluster_is_secured_only_if_every_member_has_said_over_tls_that_it_takes_nothing_else() {
        let link = |is_tls, is_tls_only| Some(LinkSecurity { is_tls, is_tls_only });
        for (third, why) in [
            (None, Unready::Away),
            (link(false, true), Unready::PlainLink),
            (link(true, false), Unready::TakesPlain),
        ] {
            let command = three().securing(|id| if id.0 == 3 { third } else { READY }, authority(1));
            assert_eq!(command, Err((NodeId(3), why)));
        }
        let mut cluster = three();
        let command = cluster.securing(|_| READY, authority(1)).expect("all are ready");
        let mut grown = cluster.clone();
        grown.apply(2, Command::Join(NodeId(4), member(4))).expect("joins");
        assert_eq!(grown.apply(3, command.clone()), Err(Refusal::Stale));
        assert_eq!(cluster.apply(2, command.clone()), Ok(Answer::Done));
        assert_eq!(cluster.apply(3, command), Err(access::Refusal::Secured.into()));
    }

    #[test]
    fn the_command_to_secure_is_secret_unless_it_can_never_be_accepted() {
        let command = three().securing(|_| READY, authority(1)).expect("all are ready");
        assert!(three().is_secret(&command));
        let mut refusing = three();
        let mut accepting = three();
        accepting.apply(2, command.clone()).expect("secured");
        for cluster in [&mut refusing, &mut accepting] {
            cluster.apply(3, Command::Join(NodeId(4), member(4))).expect("joins");
        }
        assert!(accepting.is_secret(&command) && !refusing.is_secret(&command));
        let creation = accepting.changing(create("shop", &[], 1)).expect("new");
        assert!(three().is_secret(&creation), "also at a node that is behind");
    }

    /// A caller can claim over a plain link that it takes only TLS.
    #[test]
    fn a_secured_state_is_told_only_over_tls_to_a_caller_that_takes_nothing_else() {
        let secured = three().secured(authority(1), None);
        for (is_tls, is_tls_only) in [(false, false), (false, true), (true, false), (true, true)] {
            let link = LinkSecurity { is_tls, is_tls_only };
            assert!(three().may_be_told(None, link));
            assert_eq!(secured.may_be_told(None, link), is_tls && is_tls_only);
        }
    }

    #[test]
    fn a_late_copy_of_a_change_brings_no_user_back_and_no_change_makes_a_plan_stale() {
        let refused = three().changing(create("shop", &[], 1));
        assert_eq!(refused, Err(access::Refusal::NotSecured));
        let mut cluster = three().secured(authority(1), None);
        let creation = cluster.changing(create("shop", &[], 1)).expect("new");
        cluster.apply(2, creation.clone()).expect("created");
        let dropping = cluster
            .changing(access::Change::DropUser("shop".into()))
            .expect("there");
        cluster.apply(3, dropping).expect("dropped");
        assert_eq!(cluster.apply(4, creation), Err(Refusal::Stale));
        assert_eq!((cluster.epoch(), cluster.expect(1)), (3, Ok(())));
    }

    #[test]
    fn what_a_node_without_tables_can_not_read_waits_until_all_have_them() {
        let signing = access::Change::CreateUser("ana".into(), Vec::new(), signing_key(2));
        let long = format!("read:ddb.{}", "a".repeat(61));
        let mut cluster = three().secured(authority(1), None);
        cluster.features = features::ACCESS;
        assert!(cluster.changing(create("ana", &["read:ddb.a*", "admin:*"], 2)).is_ok());
        for change in [signing, create("ana", &["read:ddb.A"], 2), create("ana", &[&long], 2)] {
            assert_eq!(cluster.changing(change.clone()), Err(access::Refusal::NoTables));
            let mut upgraded = cluster.clone();
            upgraded.features |= features::TABLES;
            let command = upgraded.changing(change).expect("all can read it");
            assert_eq!(Command::from_bytes(&command.to_bytes()), Some(command.clone()));
            assert_eq!(cluster.apply(2, command.clone()), Err(access::Refusal::NoTables.into()));
            assert_eq!(upgraded.apply(2, command), Ok(Answer::Done));
        }
    }

    #[test]
    fn a_key_that_keeps_its_secret_has_these_bytes_for_ever() {
        let change = access::Change::AddKey("a".into(), signing_key(2));
        let bytes = Command::Access { expected: 0, change }.to_bytes();
        let date = [0x85, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1];
        let key = [&[2; 33][..], &date, &[3, 2, 2, 2]].concat();
        assert_eq!(bytes, [&[1, 16, 0, 3, 1, b'a'], &key[..]].concat());
    }

    #[test]
    fn a_secured_cluster_has_these_bytes_for_ever_and_another_one_those_of_the_last_release() {
        let plain = Cluster::new(16);
        assert_eq!(
            plain.to_bytes()[..],
            [2, 0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0]
        );
        let mut cluster = plain.secured(authority(1), Some(Secret::new(*b"s")));
        let command = cluster.changing(create("ana", &["read:a*"], 2)).expect("new");
        let user = [b"\x03ana\x01\x07read:a*".as_slice(), &[2], &[2; 32], &[5]];
        assert_eq!(command.to_bytes(), [&[1, 16, 0, 1], &user.concat()[..]].concat());
        assert_eq!(Command::from_bytes(&command.to_bytes()), Some(command.clone()));
        cluster.apply(9, command).expect("created");
        let front = [3, 0, 9, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];
        let access = [1, 9, 1, 1, 1, 2, 1, 1, 1, 1, b's', 1];
        let bytes = [&front, &access[..], user[0], &[1], user[1], user[2], user[3]].concat();
        assert_eq!(cluster.to_bytes(), bytes);
        assert_eq!(Cluster::from_bytes(&bytes), Some(cluster));
    }
}
