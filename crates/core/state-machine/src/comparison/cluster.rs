//! Compares what lets operators, nodes and other Regions in: seals, join tokens, the CA and peers.

use keystead_crypto::seal::SealKind;
use keystead_types::NodeId;

use super::findings::{Comparison, Likeness};
use crate::model::{Cluster, RegionIdentity, RegionPeer, StoredCa, WrappedRootKey};
use crate::proto::OperatorsRecord;
use crate::record_id::RecordId;

impl Comparison<'_> {
    pub(super) fn cluster(&mut self) {
        let Some(theirs) = self.theirs.cluster.as_deref() else { return };
        let Cluster {
            wrapped_root_keys,
            used_join_tokens,
            id: _,
            region: _,
            version: _,
            domain_key_epoch: _,
            usage_tracked_since: _,
            incarnation: _,
            clock_leaps: _,
            set_back_ms: _,
            last_drill: _,
            copy_proofs_since: _,
        } = theirs;
        self.seals(wrapped_root_keys);
        let now = self.ours.certain_clock();
        for token in used_join_tokens.iter().filter(|token| token.expires_ms > now.0) {
            if self.ours.node_for_join_token(&token.id).is_none() {
                self.revoked("join token", RecordId::JoinToken(NodeId(token.node_id)), "used");
            }
        }
    }

    fn seals(&mut self, their_seals: &[WrappedRootKey]) {
        let our_seals = self.ours.wrapped_root_keys();
        for ours in our_seals {
            let subject = RecordId::Seal(ours.seal_id.clone());
            match their_seals.iter().find(|theirs| theirs.seal_id == ours.seal_id) {
                Some(theirs) if theirs.epoch().ok() > ours.epoch().ok() => {
                    self.revoked("root key of seal", subject.clone(), "rotated");
                    self.changed("seal", subject);
                }
                None if self.may_be_removed(ours) => self.revoked("seal", subject, "missing"),
                _ => {}
            }
        }
        for theirs in their_seals {
            if our_seals.iter().all(|ours| ours.seal_id != theirs.seal_id) {
                self.only_there("seal", RecordId::Seal(theirs.seal_id.clone()));
            }
        }
    }

    /// Whether the other history may have had a seal that it lacks. A seal has no time of creation, so
    /// only a state that is known to be earlier rules that out.
    fn may_be_removed(&self, seal: &WrappedRootKey) -> bool {
        if self.theirs.clock() >= self.ours.clock() {
            return true;
        }
        let is_earlier_state = match self.theirs.lineage().last_tenure() {
            Some(tenure) => self.ours.lineage().includes(tenure),
            None => self.theirs.incarnation() == self.ours.incarnation(),
        };
        !is_earlier_state && !self.looks_added_by_recovery(seal)
    }

    /// A recovery appends the automatic seals of its node. Nobody must be told to remove those.
    fn looks_added_by_recovery(&self, seal: &WrappedRootKey) -> bool {
        let is_manual = SealKind::from_seal_id(&seal.seal_id).is_some_and(SealKind::is_manual);
        let our_seals = self.ours.wrapped_root_keys();
        let has_only_appended = our_seals.starts_with(self.theirs.wrapped_root_keys());
        self.theirs.incarnation() != self.ours.incarnation() && has_only_appended && !is_manual
    }

    pub(super) fn authority(&mut self) {
        let Some(theirs) = self.theirs.ca() else { return };
        let Some(ours) = self.ours.ca() else {
            return self.only_there("authority", RecordId::Authority);
        };
        let StoredCa {
            certificate,
            next,
            previous,
            ca_rotation_step,
            encrypted_key: _,
            created: _,
        } = ours;
        if *certificate == theirs.certificate
            && *next == theirs.next
            && *previous == theirs.previous
        {
            return;
        }
        self.changed("authority", RecordId::Authority);
        if theirs.ca_rotation_step > *ca_rotation_step {
            self.revoked("authority", RecordId::Authority, "rotated");
        }
    }

    pub(super) fn operators(&mut self) {
        // A new incarnation pauses renewal and retires its issuer, so no right returns through it.
        let OperatorsRecord {
            excluded,
            dual_control_since_ms,
            requests: _,
            approved_tokens: _,
            renewal: _,
        } = &*self.theirs.operators.record;
        let ours = &self.ours.operators;
        for operator in excluded.iter().filter(|one| !ours.is_excluded(&one.name)) {
            self.revoked("operator", RecordId::Operator(operator.name.clone()), "excluded");
        }
        if dual_control_since_ms.is_some() && !ours.has_dual_control() {
            self.revoked("rights of one operator", RecordId::DualControl, "under dual control");
        }
    }

    pub(super) fn region_identity(&mut self) {
        let Some(theirs) = self.theirs.region_identity() else { return };
        let RegionIdentity { public_keys, encrypted_private_keys: _, created: _ } = theirs;
        let subject = RecordId::RegionIdentity;
        match self.ours.region_identity() {
            None => self.only_there("region identity", subject),
            Some(ours) if ours.public_keys != *public_keys => {
                self.changed("region identity", subject)
            }
            Some(_) => {}
        }
    }

    pub(super) fn region_peers(&mut self) {
        for ours in self.ours.region_peers() {
            let RegionPeer {
                region,
                cluster,
                public_keys,
                ca_certificate,
                endpoints,
                member_endpoints: _,
                connected_at,
            } = &**ours;
            let subject = RecordId::RegionPeer(region.clone());
            let Some(theirs) = self.theirs.region_peer(region) else {
                self.only_here("region peer", subject, *connected_at);
                continue;
            };
            let same_access = *cluster == theirs.cluster
                && *public_keys == theirs.public_keys
                && *ca_certificate == theirs.ca_certificate;
            let same_details = *endpoints == theirs.endpoints;
            self.in_both("region peer", subject, Likeness { same_access, same_details });
        }
        for theirs in self.theirs.region_peers() {
            if self.ours.region_peer(&theirs.region).is_none() {
                self.only_there("region peer", RecordId::RegionPeer(theirs.region.clone()));
            }
        }
    }
}
