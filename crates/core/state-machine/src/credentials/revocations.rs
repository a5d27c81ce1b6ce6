//! Tells whether a credential or a person is revoked. No account stands for the operators.

use keystead_types::{AccountId, ClientCertificate, CredentialId, Issuer, UnixMillis, UserId};

use crate::proto::{CertificateRecord, CredentialLink, LinkKind, RevocationRecord};
use crate::view::View;

impl View {
    /// Without any revocation, a request need not look for its own.
    pub fn has_revocations(&self) -> bool {
        self.registry.has_revocations()
    }

    /// Whether a revocation of this name holds in the account, and passes a test.
    pub(crate) fn any_revocation(
        &self,
        (kind, account, name): (LinkKind, Option<u64>, &str),
        test: impl Fn(&RevocationRecord) -> bool,
    ) -> bool {
        let holds = |subject: &CredentialLink| subject.kind() == kind && subject.holds_in(account);
        let mut named = self.registry.revocations_named(name).iter();
        named.any(|record| record.subject.as_ref().is_some_and(holds) && test(record))
    }

    /// The right to end an enrolment must not end a user's certificate with the same fingerprint.
    fn is_revoked(&self, kind: LinkKind, account: Option<u64>, name: &str) -> bool {
        self.any_revocation((kind, account, name), |record| {
            !record.is_readmitted && !record.is_of_removed
        })
    }

    /// Whether a revocation keeps this access key or enrolment from being added.
    pub fn is_barred(&self, credential: &CredentialLink) -> bool {
        self.any_revocation((credential.kind(), credential.account, &credential.name), |_| true)
    }

    /// Whether a session, a token, or the certificate of a user or an operator is revoked by its id.
    pub fn is_credential_revoked(&self, account: Option<AccountId>, id: &CredentialId) -> bool {
        self.is_revoked(LinkKind::Credential, account.map(AccountId::number), id.as_str())
    }

    /// Whether a session was revoked together with all that it made.
    pub fn are_descendants_revoked(&self, account: AccountId, id: &str) -> bool {
        let subject = (LinkKind::Credential, Some(account.number()), id);
        self.any_revocation(subject, |record| record.with_descendants)
    }

    /// `user` is the user whom the certificate names, if any.
    pub fn is_certificate_revoked(
        &self,
        account: Option<AccountId>,
        user: Option<&UserId>,
        certificate: &ClientCertificate,
    ) -> bool {
        let number = account.map(AccountId::number);
        self.has_revocations()
            && (self.is_credential_revoked(account, &certificate.id)
                || self.is_revoked(LinkKind::PublicKey, number, &certificate.public_key)
                || user.and_then(|id| self.user(id)).is_some_and(|user| {
                    let (id, name) = (user.id.to_string(), user.name.case_folded());
                    self.is_user_revoked_since(number, (&id, &name), certificate.begins.0)
                }))
    }

    pub(crate) fn is_record_revoked(&self, record: &CertificateRecord) -> bool {
        let user = (record.owner.as_str(), record.user_name.as_str());
        self.is_revoked(LinkKind::Credential, record.account, &record.fingerprint)
            || self.is_revoked(LinkKind::PublicKey, record.account, &record.public_key)
            || self.is_user_revoked_since(record.account, user, record.begins_ms)
    }

    /// The id counts after the user was renamed, and the name after the user was deleted.
    fn is_user_revoked_since(
        &self,
        account: Option<u64>,
        (id, name): (&str, &str),
        time_ms: u64,
    ) -> bool {
        let is_later = |record: &RevocationRecord| time_ms <= record.revoked_ms;
        self.any_revocation((LinkKind::User, account, id), is_later)
            || self.any_revocation((LinkKind::UserName, account, name), is_later)
    }

    /// Returns the time of [`Self::session_clock`] from which a person's sessions are valid, or
    /// `None` while the person is revoked.
    pub fn person_valid_after(
        &self,
        account: AccountId,
        issuer: &Issuer,
        subject: &str,
    ) -> Option<UnixMillis> {
        let person = || CredentialLink::person(account.number(), issuer.as_str(), subject);
        match self.has_revocations().then(person).and_then(|link| self.registry.revocation(&link)) {
            Some(record) => {
                record.is_readmitted.then_some(UnixMillis(record.sessions_valid_after_ms))
            }
            None => Some(UnixMillis(0)),
        }
    }

    pub fn is_person_revoked(&self, account: AccountId, issuer: &Issuer, subject: &str) -> bool {
        self.person_valid_after(account, issuer, subject).is_none()
    }

    /// Whether the person of this link is revoked, and not readmitted.
    pub fn is_person_link_revoked(&self, link: &CredentialLink) -> bool {
        self.is_revoked(LinkKind::Person, link.account, &link.name)
    }

    /// Returns the persons who are not readmitted, ordered by the names of their links from `first_name` on.
    pub fn revoked_persons(
        &self,
        account: AccountId,
        first_name: String,
    ) -> impl Iterator<Item = CredentialLink> {
        let account = Some(account.number());
        let names = self.registry.revoked_names(account, LinkKind::Person, first_name);
        let links = names.map(move |name| CredentialLink::new(LinkKind::Person, account, name));
        links.filter(|link| self.is_person_link_revoked(link))
    }

    /// Returns the ids and the hashes of the public keys that no operator may use.
    pub fn revoked_for_operators(&self) -> impl Iterator<Item = &str> {
        let kinds = [LinkKind::Credential, LinkKind::PublicKey].into_iter();
        kinds.flat_map(|kind| self.registry.revoked_names(None, kind, String::new()))
    }

    /// Returns the account that had this access key until it was revoked.
    pub fn account_of_revoked_key(&self, id: &str) -> Option<AccountId> {
        let mut named = self.registry.revocations_named(id).iter();
        AccountId::from_number(
            named.find(|record| record.is_of_removed)?.subject.as_ref()?.account?,
        )
    }
}
