//! Compares keys, their material, aliases and grants, and custom key stores.

use keystead_types::{KeyId, KeyState};

use super::findings::{Comparison, Likeness};
use crate::key_stores::KeyStore;
use crate::limits::DELETION_RECORD_RETENTION_MS;
use crate::model::{Alias, Grant, Key, Material, MultiRegion};
use crate::proto::Connection;
use crate::record_id::RecordId;
use crate::salvage::is_doomed;

impl Comparison<'_> {
    pub(super) fn keys(&mut self) {
        for ours in self.ours.all_keys(None) {
            match self.theirs.key(&ours.id) {
                Some(theirs) => self.key(ours, theirs),
                None if self.is_deleted_there(ours.id) => {
                    self.revoked("key", RecordId::Key(ours.id), "deleted")
                }
                // Only after this time can they have forgotten a deletion.
                None => self.only_here(
                    "key",
                    RecordId::Key(ours.id),
                    ours.created.plus(DELETION_RECORD_RETENTION_MS),
                ),
            }
        }
        for theirs in self.theirs.all_keys(None) {
            if self.ours.key(&theirs.id).is_none() {
                self.only_there("key", RecordId::Key(theirs.id));
            }
        }
    }

    fn is_deleted_there(&self, key: KeyId) -> bool {
        self.theirs.key(&key).is_none() && self.theirs.erasures().last_deletion(&key).is_some()
    }

    fn key(&mut self, ours: &Key, theirs: &Key) {
        let Key {
            id,
            state,
            policy,
            tags,
            materials,
            description,
            rotation,
            multi_region,
            transit,
            // These never change.
            account: _,
            manager: _,
            spec: _,
            usage: _,
            origin: _,
            created: _,
            backing_key: _,
            // The state of each material says the same.
            current_material: _,
            // A new incarnation postpones deletions.
            deletion_at: _,
            pending_window_days: _,
            // These are log indexes.
            rights_removed_at: _,
            tags_changed_at: _,
        } = ours;
        self.key_state(ours, theirs);
        for material in materials {
            self.material(material, ours, theirs);
        }
        if policy.id != theirs.policy.id {
            self.revoked("key policy", RecordId::Key(*id), "different");
        }
        if *tags != theirs.tags {
            self.revoked("key tags", RecordId::Key(*id), "different");
        }
        let related = multi_region.as_deref().zip(theirs.multi_region.as_deref());
        if let Some((ours, theirs)) = related {
            self.replicas(*id, ours, theirs);
        }
        let our_period = rotation.as_ref().map(|schedule| schedule.period_days);
        let their_period = theirs.rotation.as_ref().map(|schedule| schedule.period_days);
        let is_here = |theirs| materials.iter().any(|ours| is_same_material(ours, theirs));
        let is_same = *state == theirs.state
            && policy.id == theirs.policy.id
            && *tags == theirs.tags
            && *description == theirs.description
            && *transit == theirs.transit
            && our_period == their_period
            && theirs.materials.iter().all(is_here)
            && related.is_none_or(|(ours, theirs)| has_same_regions(ours, theirs));
        if !is_same {
            self.changed("key", RecordId::Key(*id));
        }
    }

    fn key_state(&mut self, ours: &Key, theirs: &Key) {
        let serves_here = matches!(ours.state, KeyState::Enabled | KeyState::Updating);
        if is_doomed(theirs) && !is_doomed(ours) {
            self.revoked("key", RecordId::Key(ours.id), "pending deletion");
        } else if serves_here && theirs.state == KeyState::Disabled {
            self.revoked("key", RecordId::Key(ours.id), "disabled");
        } else if serves_here && theirs.state == KeyState::PendingImport {
            // The deletion stops the whole key, even if this state never had that material.
            if theirs.materials.iter().any(|material| !material.is_present()) {
                self.revoked("key material", RecordId::Key(ours.id), "deleted");
            }
        }
    }

    fn material(&mut self, ours: &Material, our_key: &Key, their_key: &Key) {
        if !ours.is_present() {
            return;
        }
        let Some(theirs) = their_key.materials.iter().find(|theirs| theirs.id == ours.id) else {
            // Only material that waits for a rotation is deleted without a trace.
            if !ours.is_permanent() {
                self.only_here("key material", RecordId::Key(their_key.id), ours.created);
            }
            return;
        };
        if !theirs.is_present() {
            self.revoked("key material", RecordId::Key(their_key.id), "deleted");
        } else if (their_key.has_retired(theirs) && !our_key.has_retired(ours))
            || (their_key.is_too_old_to_encrypt(theirs) && !our_key.is_too_old_to_encrypt(ours))
        {
            let subject = match ours.vault_version {
                Some(version) => RecordId::VaultVersion { key: their_key.id, version },
                None => RecordId::Key(their_key.id),
            };
            self.revoked("key material", subject, "retired");
        } else if theirs.expires.is_some_and(|there| ours.expires.is_none_or(|here| there < here)) {
            self.revoked("key material", RecordId::Key(their_key.id), "expires earlier");
        }
    }

    /// A replica gets all new material of its key.
    fn replicas(&mut self, key: KeyId, ours: &MultiRegion, theirs: &MultiRegion) {
        for replica in ours.replicas.iter().filter(|one| one.offer_revision <= theirs.revision) {
            let region = &replica.region;
            if theirs.primary != *region && theirs.replicas.iter().all(|one| one.region != *region)
            {
                let subject = RecordId::Replica { key, region: region.clone() };
                self.revoked("replica", subject, "missing");
            }
        }
    }

    pub(super) fn aliases(&mut self) {
        for ours in self.ours.aliases.values() {
            let Alias { account, name, target, created, updated: _ } = ours;
            match self.theirs.alias(*account, name) {
                Some(theirs) if theirs.target == *target => {}
                Some(_) => {
                    let likeness = Likeness { same_access: false, same_details: true };
                    self.in_both(alias_kind(ours), alias_subject(ours), likeness);
                }
                None if self.is_deleted_there(*target) => {}
                None => self.only_here(alias_kind(ours), alias_subject(ours), *created),
            }
        }
        for theirs in self.theirs.aliases.values() {
            if self.ours.alias(theirs.account, &theirs.name).is_none() {
                self.only_there(alias_kind(theirs), alias_subject(theirs));
            }
        }
    }

    pub(super) fn grants(&mut self) {
        for ours in self.ours.grants.all() {
            let Grant {
                id,
                key,
                created,
                // A grant never changes.
                issuing_account: _,
                name: _,
                grantee: _,
                retiring_principal: _,
                operations: _,
                constraints: _,
            } = &**ours;
            if self.theirs.key(key).is_some() && self.theirs.grant(id).is_none() {
                self.only_here("grant", grant_subject(ours), *created);
            }
        }
        for theirs in self.theirs.grants.all() {
            if self.ours.grant(&theirs.id).is_none() {
                self.only_there("grant", grant_subject(theirs));
            }
        }
    }

    pub(super) fn key_stores(&mut self) {
        for ours in self.ours.key_stores().all() {
            let KeyStore {
                id,
                created,
                name,
                sealed_secret,
                backend,
                connection,
                account: _,
                error_code: _,
                revision: _,
            } = &**ours;
            let subject = RecordId::KeyStore(id.to_string());
            let Some(theirs) = self.theirs.key_stores().get(id) else {
                self.only_here("key store", subject, *created);
                continue;
            };
            let is_off_here = is_switched_off(*connection);
            let is_off_there = is_switched_off(theirs.connection);
            if is_off_there && !is_off_here {
                self.revoked("key store", subject.clone(), "disconnected");
            }
            let same_access = *backend == theirs.backend && *sealed_secret == theirs.sealed_secret;
            let same_details = *name == theirs.name && is_off_here == is_off_there;
            self.in_both("key store", subject, Likeness { same_access, same_details });
        }
        for theirs in self.theirs.key_stores().all() {
            if self.ours.key_stores().get(&theirs.id).is_none() {
                self.only_there("key store", RecordId::KeyStore(theirs.id.to_string()));
            }
        }
    }
}

fn is_same_material(ours: &Material, theirs: &Material) -> bool {
    let Material {
        id,
        wrapped,
        state,
        expires,
        description,
        vault_version,
        is_derived,
        is_retired,
        origin: _,
        created: _,
        rotation: _,
    } = ours;
    // The bytes differ after rewrapping.
    *id == theirs.id
        && wrapped.is_empty() == theirs.wrapped.is_empty()
        && *state == theirs.state
        && *expires == theirs.expires
        && *description == theirs.description
        && *vault_version == theirs.vault_version
        && *is_derived == theirs.is_derived
        && *is_retired == theirs.is_retired
}

fn has_same_regions(ours: &MultiRegion, theirs: &MultiRegion) -> bool {
    let MultiRegion {
        primary,
        replicas,
        successor,
        // The protocol between Regions keeps these.
        revision: _,
        offer_revision: _,
        propagating_revision: _,
        secret: _,
        discarded_changes: _,
        refused_offers: _,
    } = ours;
    let their_regions = theirs.replicas.iter().map(|replica| &replica.region);
    *primary == theirs.primary
        && *successor == theirs.successor
        && replicas.iter().map(|replica| &replica.region).eq(their_regions)
}

fn is_switched_off(connection: Connection) -> bool {
    match connection {
        Connection::Disconnected | Connection::Disconnecting => true,
        Connection::Connecting | Connection::Connected | Connection::Failed => false,
    }
}

fn alias_kind(alias: &Alias) -> &'static str {
    if alias.name.publishes_key() { "published key" } else { "alias" }
}

fn alias_subject(alias: &Alias) -> RecordId {
    RecordId::Alias { account: alias.account, name: alias.name.clone(), target: alias.target }
}

fn grant_subject(grant: &Grant) -> RecordId {
    RecordId::Grant { key: grant.key, id: grant.id }
}
