//! Compares stored keys, and the certificates of KMIP clients.

use keystead_types::UnixMillis;

use super::findings::{Comparison, Likeness};
use crate::proto::{KmipClientRecord, StoredKeyRecord};
use crate::record_id::RecordId;

const STORED_KEY: &str = "stored key";
const CERTIFICATE: &str = "KMIP certificate";

impl Comparison<'_> {
    /// A stored key that only the other state has is a loss, which `View::losses` reports.
    pub(super) fn stored_keys(&mut self) {
        for ours in self.ours.stored_keys.all() {
            let StoredKeyRecord {
                key: _,
                id,
                ciphertext,
                names,
                details,
                revision,
                // These never change.
                account: _,
                protocol: _,
                created_ms: _,
                created_index: _,
                // Only the fact of a destruction counts.
                destroyed_ms: _,
                due_ms: _,
                // This is a log index.
                unarchived_index: _,
            } = &**ours;
            let Some(key) = ours.key_id() else { continue };
            let Some(theirs) = self.theirs.stored_keys.get(key, id) else { continue };
            let subject = || RecordId::StoredKey { key, id: id.clone() };
            match (ours.is_destroyed(), theirs.is_destroyed()) {
                (false, true) => self.revoked(STORED_KEY, subject(), "destroyed"),
                // They may have restored it, or never destroyed it.
                (true, false) => self.changed(STORED_KEY, subject()),
                (true, true) => {}
                (false, false) => {
                    // The details say whether a client has revoked the key.
                    // With another ciphertext, a client would get another key than it had there.
                    let same_access = *ciphertext == theirs.ciphertext
                        && (*details == theirs.details || *revision > theirs.revision);
                    let same_details = *names == theirs.names && *details == theirs.details;
                    self.in_both(STORED_KEY, subject(), Likeness { same_access, same_details });
                }
            }
        }
    }

    pub(super) fn kmip_clients(&mut self) {
        for (id, ours) in &self.ours.kmip_clients {
            // The certificate determines its subject and its expiry.
            let KmipClientRecord {
                fingerprint,
                role_id,
                key,
                created_ms,
                account: _,
                subject: _,
                expires_ms: _,
            } = &**ours;
            let subject = RecordId::KmipClient(fingerprint.clone());
            match self.theirs.kmip_clients.get(id) {
                None => self.only_here(CERTIFICATE, subject, UnixMillis(*created_ms)),
                Some(theirs) => {
                    let same_access = *role_id == theirs.role_id && *key == theirs.key;
                    self.in_both(
                        CERTIFICATE,
                        subject,
                        Likeness { same_access, same_details: true },
                    );
                }
            }
        }
        for (id, theirs) in &self.theirs.kmip_clients {
            if !self.ours.kmip_clients.contains_key(id) {
                self.only_there(CERTIFICATE, RecordId::KmipClient(theirs.fingerprint.clone()));
            }
        }
    }
}
