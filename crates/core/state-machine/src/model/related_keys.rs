//! The information that a multi-Region key stores about its related keys.

use std::fmt;

use keystead_crypto::digest::sha256;
use keystead_types::{KeyId, MaterialId, Region, UnixMillis};

use crate::proto::Reason;

/// The version of the properties that related keys share. Equal revisions have equal properties.
/// If two Regions have different revisions, the greater one wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Revision {
    /// Increases with each new primary.
    pub epoch: u64,
    /// Counts the changes within the epoch.
    pub number: u64,
    /// The short request id of the command that made the change. It tells two changes apart if a
    /// Region was rolled back and then reused a `number`.
    pub command_tag: u64,
}

impl Revision {
    /// The revision of a new key.
    pub(crate) const FIRST: Self = Self { epoch: 1, number: 1, command_tag: 0 };

    /// Returns the revision for the next change by the same primary.
    #[must_use]
    pub(crate) fn next(self, tag: u64) -> Self {
        Self { number: self.number.saturating_add(1), command_tag: tag, ..self }
    }

    /// Returns the first revision of the epoch that is `epochs` later.
    #[must_use]
    pub(crate) fn after_epochs(self, epochs: u64, tag: u64) -> Self {
        Self { epoch: self.epoch.saturating_add(epochs), number: 1, command_tag: tag }
    }
}

/// The number of epochs that a failover adds. The lost primary may have added two by cancelling a
/// takeover (a planned move of the primary), and the new primary's revision must still be greater.
const FAILOVER_EPOCHS: u64 = 3;

impl Revision {
    /// Returns the first revision of the new primary after a failover.
    #[must_use]
    pub(crate) fn after_failover(self, tag: u64) -> Self {
        self.after_epochs(FAILOVER_EPOCHS, tag)
    }

    /// Returns whether the epoch has advanced since `before` by at least as much as in a failover.
    pub(crate) fn is_failover_ahead_of(self, before: Self) -> bool {
        self.epoch >= before.epoch.saturating_add(FAILOVER_EPOCHS)
    }
}

/// A secret that only related keys share. With it, a Region proves that it has one of these keys.
/// The keys that a development node is seeded with have no secret.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct RelatedKeysSecret(Option<[u8; 16]>);

impl RelatedKeysSecret {
    /// Parses 16 bytes, or an empty slice for no secret. Returns `None` for any other length.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        parse_optional_id(bytes).map(Self)
    }

    pub(crate) fn bytes(self) -> Vec<u8> {
        self.0.map(Vec::from).unwrap_or_default()
    }

    /// Returns the proof that the Region `requester` has a related key. The proof reveals nothing
    /// to other parties, and is invalid if another Region presents it.
    pub(crate) fn proof(self, id: KeyId, requester: &Region) -> Option<[u8; 32]> {
        let (secret, requester) = (self.0?, requester.as_str().as_bytes());
        Some(sha256(&[&b"keystead.v1.family"[..], &secret, &id.bytes()[..], requester].concat()))
    }

    /// Returns whether there is a secret. Two keys without a secret are not provably related.
    pub(crate) fn is_set(self) -> bool {
        self.0.is_some()
    }
}

impl fmt::Debug for RelatedKeysSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RelatedKeysSecret(..)")
    }
}

/// The primary's record of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    pub region: Region,
    /// The revision that created the replica. It distinguishes successive replicas in one Region.
    pub offer_revision: Revision,
    /// The newest revision that the replica is known to have; `None` until it is known to exist.
    pub known_revision: Option<Revision>,
    /// The id of the key material that is pending rotation, once the replica has imported it.
    pub imported_material: Option<MaterialId>,
}

impl Replica {
    /// Returns a replica that the primary has asked `region` to create, with no answer yet.
    pub fn offered(region: Region, offer_revision: Revision) -> Self {
        Self { region, offer_revision, known_revision: None, imported_material: None }
    }

    /// Returns whether the replica has not yet confirmed that it received the shared properties.
    pub fn is_creating(&self) -> bool {
        self.known_revision.is_none_or(|holds| holds == Revision::default())
    }
}

/// The multi-Region configuration of a key: its related keys and its revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MultiRegion {
    pub primary: Region,
    /// The replicas, in the order in which they were added.
    pub replicas: Vec<Replica>,
    /// The revision of the key's shared properties.
    pub revision: Revision,
    /// On a replica: the revision that created it. `None` on the primary.
    pub offer_revision: Option<Revision>,
    /// On a primary: the revision that added the newest key material. Set only until all replicas
    /// have that material, which then becomes current.
    pub propagating_revision: Option<Revision>,
    /// On a primary: the Region that was asked to become the primary and has not answered yet.
    pub successor: Option<Region>,
    /// The secret that only the related keys know.
    pub secret: RelatedKeysSecret,
    /// The changes that were discarded because a failover left the key with two primaries.
    pub discarded_changes: Option<Box<DiscardedChanges>>,
    /// The Regions that refused to create a replica, each with its latest refusal.
    pub refused_offers: Vec<RefusedOffer>,
}

/// The changes that the losing primary made while a key had two primaries, as far as known here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscardedChanges {
    /// The Region that had the other primary.
    pub region: Region,
    /// The time when this Region learnt of the conflict.
    pub at: UnixMillis,
    /// The key material of the discarded rotations. It still decrypts, but does not encrypt.
    pub materials: Vec<MaterialId>,
    /// The discarded rotation period, if it differed; 0 means no automatic rotation.
    pub period_days: Option<u32>,
    /// The Regions to which the losing primary had offered a replica.
    pub replicas: Vec<Region>,
}

impl DiscardedChanges {
    pub(crate) fn empty(region: Region, at: UnixMillis) -> Self {
        Self { region, at, materials: Vec::new(), period_days: None, replicas: Vec::new() }
    }
}

/// A Region's refusal to create a replica that the primary offered to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedOffer {
    pub region: Region,
    pub reason: Reason,
    /// The time when this Region received the refusal.
    pub at: UnixMillis,
}

impl MultiRegion {
    /// Returns the configuration of a new primary without replicas.
    pub(crate) fn new_primary(region: Region, secret: RelatedKeysSecret) -> Self {
        Self {
            primary: region,
            replicas: Vec::new(),
            revision: Revision::FIRST,
            offer_revision: None,
            propagating_revision: None,
            successor: None,
            secret,
            discarded_changes: None,
            refused_offers: Vec::new(),
        }
    }

    /// Returns whether `region` is known to have a related key.
    pub fn has_related_key_in(&self, region: &Region) -> bool {
        self.primary == *region || self.replica(region).is_some()
    }

    pub fn replica(&self, region: &Region) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.region == *region)
    }

    pub(crate) fn replica_mut(&mut self, region: &Region) -> Option<&mut Replica> {
        self.replicas.iter_mut().find(|replica| replica.region == *region)
    }
}

/// Parses a 16-byte id, or an empty slice for no id. Returns `None` for any other length.
#[expect(clippy::option_option, reason = "absent and malformed are two things")]
pub(crate) fn parse_optional_id(bytes: &[u8]) -> Option<Option<[u8; 16]>> {
    match bytes {
        [] => Some(None),
        id => Some(Some(id.try_into().ok()?)),
    }
}
