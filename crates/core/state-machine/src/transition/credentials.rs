//! Changes of the origins of credentials, of known certificates and people, and of revocations.

use prost::Message;

use super::Transition;
use crate::proto::{
    CertificateRecord, CredentialLink, OriginRecord, PersonRecord, RevocationRecord,
};
use crate::rows;

impl Transition<'_> {
    pub(crate) fn put_origin(&mut self, origin: OriginRecord) {
        let credential = origin.credential.clone().unwrap_or_default();
        let old = self.view.registry.take_origin(&credential).map(|old| old.encode_to_vec());
        self.put_row(rows::origin(&origin), old, origin.encode_to_vec());
        self.view.registry.insert_origin(credential, origin);
    }

    /// Removes the origin and the last use of a credential whose own record was removed.
    pub(super) fn forget_credential(&mut self, credential: &CredentialLink, use_id: &str) {
        self.remove_origin(credential);
        if !self.view.tracks_use_of(use_id) {
            self.remove_identity_use(use_id);
        }
    }

    pub(super) fn remove_origin(&mut self, credential: &CredentialLink) {
        if let Some(old) = self.view.registry.take_origin(credential) {
            self.delete_row(rows::origin(&old), Some(old.encode_to_vec()));
        }
    }

    pub(crate) fn put_certificate(&mut self, record: CertificateRecord) {
        let old = self.view.registry.take_certificate(&record.fingerprint);
        let old = old.map(|old| old.encode_to_vec());
        self.put_row(rows::certificate(&record), old, record.encode_to_vec());
        self.view.registry.insert_certificate(record);
    }

    pub(crate) fn remove_certificate(&mut self, fingerprint: &str) {
        if let Some(old) = self.view.registry.take_certificate(fingerprint) {
            self.delete_row(rows::certificate(&old), Some(old.encode_to_vec()));
            // Only the certificates of operators have an origin.
            self.forget_credential(&CredentialLink::credential(None, fingerprint), fingerprint);
        }
    }

    pub(crate) fn put_person(&mut self, record: PersonRecord) {
        let old = self.view.people.take(&record.link()).map(|old| old.encode_to_vec());
        self.put_row(rows::person(&record), old, record.encode_to_vec());
        self.view.people.insert(record);
    }

    pub(crate) fn remove_person(&mut self, link: &CredentialLink) {
        if let Some(old) = self.view.people.take(link) {
            self.delete_row(rows::person(&old), Some(old.encode_to_vec()));
        }
    }

    pub(crate) fn put_revocation(&mut self, record: RevocationRecord) {
        let subject = record.subject.clone().unwrap_or_default();
        let old = self.view.registry.take_revocation(&subject).map(|old| old.encode_to_vec());
        self.put_row(rows::revocation(&record), old, record.encode_to_vec());
        self.view.registry.insert_revocation(subject, record);
    }

    pub(crate) fn remove_revocation(&mut self, subject: &CredentialLink) {
        if let Some(old) = self.view.registry.take_revocation(subject) {
            self.delete_row(rows::revocation(&old), Some(old.encode_to_vec()));
        }
    }
}
