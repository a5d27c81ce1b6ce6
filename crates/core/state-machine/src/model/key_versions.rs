//! The numbered versions of a key, which only the transit API shows. See design decision 12.

use keystead_types::{KeySpec, KeyUsage, Origin};

use super::{Key, Material};
use crate::limits::{MAX_VAULT_VERSION, VERSIONS_PER_KEY, VERSIONS_PER_KEY_PAIR};
use crate::proto::{TransitSettings, TransitTraits};

impl Key {
    /// Returns the key material with its versions. Those from Vault keep their numbers, and the key's
    /// own follow them. A number above the limit, which release 0.4.0 accepted, does not count for that.
    pub fn versions(&self) -> impl Iterator<Item = (usize, &Material)> {
        let numbers = self.vault_versions().map(|(number, _)| number);
        let last = numbers.filter(|number| *number <= MAX_VAULT_VERSION).max().unwrap_or_default();
        let numbered = self.vault_versions().map(|(number, material)| (number as usize, material));
        numbered.chain((last as usize + 1..).zip(self.own_materials()))
    }

    /// Returns the version with which the transit API encrypts and signs. In AWS KMS, a key for
    /// signatures or MACs never changes, so its later versions do not become its current material.
    pub fn latest_version(&self) -> Option<(usize, &Material)> {
        if self.spec != KeySpec::SymmetricDefault {
            let unretired = self.versions().filter(|(_, material)| !material.is_retired);
            return unretired.last().or_else(|| self.versions().last());
        }
        let current = self.current_material()?.id;
        self.versions().find(|(_, material)| material.id == current)
    }

    /// Returns the versions up to the latest. Later key material waits for a rotation.
    pub fn versions_so_far(&self) -> impl Iterator<Item = (usize, &Material)> {
        let latest = self.latest_version().map_or(0, |(number, _)| number);
        self.versions().filter(move |(number, _)| *number <= latest)
    }

    pub fn version(&self, number: usize) -> Option<&Material> {
        let retired = self.versions().filter(|(_, material)| material.is_retired);
        let mut all = self.versions_so_far().chain(retired);
        all.find(|(own, _)| *own == number).map(|(_, material)| material)
    }

    /// Returns the oldest version that decrypts and verifies.
    pub fn min_decryption_version(&self) -> usize {
        let chosen = self.transit.as_ref().and_then(|set| self.number_of(&set.oldest_decrypting));
        chosen.or_else(|| self.versions().map(|(number, _)| number).min()).unwrap_or(1)
    }

    /// Returns 0 if no such minimum is set.
    pub fn min_encryption_version(&self) -> usize {
        let chosen = self.transit.as_ref().and_then(|set| self.number_of(&set.oldest_encrypting));
        chosen.unwrap_or_default()
    }

    /// Whether key material may no longer decrypt or verify, through any API.
    pub fn has_retired(&self, material: &Material) -> bool {
        material.is_retired
            || self
                .transit
                .as_ref()
                .is_some_and(|it| self.precedes(material, &it.oldest_decrypting))
    }

    /// Whether key material may no longer encrypt or sign, through any API.
    pub fn is_too_old_to_encrypt(&self, material: &Material) -> bool {
        self.has_retired(material)
            || self
                .transit
                .as_ref()
                .is_some_and(|it| self.precedes(material, &it.oldest_encrypting))
    }

    /// Whether the transit API can rotate the key, although AWS KMS could not.
    pub fn can_get_transit_versions(&self) -> bool {
        let is_from_vault = self.vault_versions().next().is_some();
        matches!(self.usage, KeyUsage::SignVerify | KeyUsage::GenerateVerifyMac)
            && (self.origin == Origin::AwsKms || is_from_vault)
            && self.multi_region.is_none()
    }

    /// Whether the key can take the versions of a signing key in Vault. They would change the numbers
    /// of its own versions, which signatures name.
    pub fn can_take_signing_versions(&self) -> bool {
        self.usage == KeyUsage::SignVerify
            && self.origin == Origin::External
            && self.multi_region.is_none()
            && self.own_materials().next().is_none()
    }

    /// Returns how many versions the transit API gives the key. Each change rewrites all of them.
    pub fn version_limit(&self) -> usize {
        if self.usage == KeyUsage::SignVerify { VERSIONS_PER_KEY_PAIR } else { VERSIONS_PER_KEY }
    }

    pub fn transit_traits(&self) -> Option<&TransitTraits> {
        self.transit.as_ref()?.traits.as_ref()
    }

    /// A key without settings keeps the encoding that earlier releases gave it.
    pub(crate) fn change_transit_settings(&mut self, change: impl FnOnce(&mut TransitSettings)) {
        let mut settings = self.transit.take().unwrap_or_default();
        change(&mut settings);
        self.transit = Some(settings).filter(|new| **new != TransitSettings::default());
    }

    fn number_of(&self, id: &[u8]) -> Option<usize> {
        self.versions().find(|(_, material)| material.id.bytes() == id).map(|(number, _)| number)
    }

    /// A minimum names key material, because numbers change when versions from Vault are added.
    fn precedes(&self, material: &Material, minimum: &[u8]) -> bool {
        if minimum.is_empty() {
            return false;
        }
        let mut earlier = self.versions().take_while(|(_, one)| one.id.bytes() != minimum);
        earlier.any(|(_, one)| one.id == material.id)
    }
}
