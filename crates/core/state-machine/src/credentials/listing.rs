//! Shows the stored credentials of all kinds in one form, and lists them in pages.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use keystead_types::{AccessKeyId, AccountId, CredentialId, CredentialKind, UnixMillis, UserId};

use crate::cluster_versions::CREDENTIALS_VERSION;
use crate::model::AccessKey;
use crate::proto::{CertificateRecord, CredentialLink, KmipClientRecord, LinkKind, TokenRecord};
use crate::view::View;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credential {
    pub id: CredentialId,
    pub kind: CredentialKind,
    /// `None` for an operator's certificate.
    pub account: Option<AccountId>,
    /// The unique id of a user or a role, or the name of an operator. It is empty for the root.
    pub owner: String,
    /// `None` if no credential made it, or if it is older than cluster version 13.
    pub made_by: Option<CredentialId>,
    pub created: UnixMillis,
    pub expires: Option<UnixMillis>,
    pub status: CredentialStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CredentialStatus {
    Active,
    Inactive,
    Expired,
    Revoked,
}

impl CredentialStatus {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "Active",
            Self::Inactive => "Inactive",
            Self::Expired => "Expired",
            Self::Revoked => "Revoked",
        }
    }
}

/// A place in the list of credentials. It stays valid when its credential is gone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CredentialMarker {
    kind: CredentialKind,
    /// It is empty for KMIP, whose certificates are ordered by id alone.
    owner: String,
    id: String,
}

impl fmt::Display for CredentialMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.kind, self.id, self.owner)
    }
}

impl FromStr for CredentialMarker {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (kind, rest) = text.split_once('/').ok_or(())?;
        let (id, owner) = rest.split_once('/').ok_or(())?;
        Ok(Self { kind: kind.parse().map_err(drop)?, owner: owner.to_owned(), id: id.to_owned() })
    }
}

impl Credential {
    pub fn marker(&self) -> CredentialMarker {
        let is_of_kmip = self.kind == CredentialKind::KmipCertificate;
        let owner = if is_of_kmip { String::new() } else { self.owner.clone() };
        CredentialMarker { kind: self.kind, owner, id: self.id.to_string() }
    }

    /// Returns the id of this credential's `IdentityUse`.
    pub fn use_id(&self) -> Arc<str> {
        match (self.kind, self.account) {
            (CredentialKind::KmipCertificate, Some(account)) => kmip_use_id(account, &self.id),
            _ => self.id.clone().into(),
        }
    }

    /// Whether a revocation can leave this descendant working. A token ends with what it stems from, and
    /// a certificate with its user or its public key.
    pub fn can_be_kept(&self) -> bool {
        matches!(self.kind, CredentialKind::AccessKey | CredentialKind::KmipCertificate)
    }

    pub(crate) fn link(&self) -> CredentialLink {
        CredentialLink::credential(self.account.map(AccountId::number), self.id.as_str())
    }
}

/// Any account can enrol any fingerprint, and must not learn of its use in another account.
pub fn kmip_use_id(account: AccountId, id: &CredentialId) -> Arc<str> {
    [account.text().as_str(), id.as_str()].join("/").into()
}

impl View {
    /// Returns the stored credentials of an account, or else the certificates of operators.
    pub fn credentials<'v>(
        &'v self,
        account: Option<AccountId>,
        owner: Option<&str>,
        kind: Option<CredentialKind>,
        after: Option<&CredentialMarker>,
    ) -> impl Iterator<Item = Credential> + use<'v> {
        let mut lists = Vec::new();
        for listed in CredentialKind::ALL {
            let is_by_owner = listed != CredentialKind::KmipCertificate;
            let first_owner = owner.filter(|_| is_by_owner).unwrap_or_default().to_owned();
            let first = CredentialMarker { kind: listed, owner: first_owner, id: String::new() };
            let start = after.filter(|after| **after > first).cloned().unwrap_or(first);
            if start.kind != listed || kind.is_some_and(|kind| kind != listed) {
                continue;
            }
            let owner = owner.map(str::to_owned);
            let found = self.credentials_from(account, start.clone());
            let found = found.skip_while(move |credential| credential.marker() <= start);
            let owned = found.map_while(move |credential| {
                let is_owned = owner.as_ref().is_none_or(|owner| *owner == credential.owner);
                (is_owned || !is_by_owner).then(|| is_owned.then_some(credential))
            });
            lists.push(owned.flatten());
        }
        lists.into_iter().flatten()
    }

    /// Returns the credentials of the marker's kind, from the marker on.
    fn credentials_from(
        &self,
        account: Option<AccountId>,
        CredentialMarker { kind, owner, id }: CredentialMarker,
    ) -> Box<dyn Iterator<Item = Credential> + Send + '_> {
        match (kind, account) {
            (CredentialKind::AccessKey, Some(account)) => {
                let start = (account, owner.parse::<UserId>().ok(), AccessKeyId::min_value());
                let keys = self.iam.access_keys.range(start..);
                let keys = keys.take_while(move |entry| entry.0 == account);
                Box::new(keys.filter_map(|(.., id)| Some(self.describe_key(self.access_key(id)?))))
            }
            (CredentialKind::Token, Some(account)) => {
                let tokens = self.tokens.listed_from(account.number(), owner, &id);
                Box::new(tokens.filter_map(|token| self.describe_token(token)))
            }
            (CredentialKind::KmipCertificate, Some(account)) => {
                let first = id.parse::<CredentialId>().ok().and_then(|id| id.fingerprint());
                let number = account.number();
                let range = (number, first.unwrap_or_default())..=(number, [u8::MAX; 32]);
                let clients = self.kmip_clients.range(range);
                Box::new(clients.filter_map(|(_, client)| self.describe_enrolment(client)))
            }
            (CredentialKind::UserCertificate, Some(_))
            | (CredentialKind::OperatorCertificate, None) => {
                let all =
                    self.registry.certificates_from(account.map(AccountId::number), owner, id);
                Box::new(all.filter_map(|record| self.describe_certificate(record)))
            }
            _ => Box::new(std::iter::empty()),
        }
    }

    /// Returns what has this id in an account, or else anywhere. A certificate can be a user's and
    /// be enrolled, too.
    pub fn find_credentials(
        &self,
        account: Option<AccountId>,
        id: &CredentialId,
    ) -> Vec<Credential> {
        let text = id.as_str();
        let mut found =
            Vec::from_iter(self.access_key_by_text(text).map(|key| self.describe_key(key)));
        found.extend(self.tokens.get(text).and_then(|token| self.describe_token(token)));
        found.extend(self.certificate(text).and_then(|record| self.describe_certificate(record)));
        if let Some(fingerprint) = id.fingerprint() {
            let all = || Vec::from_iter(self.accounts().map(|account| account.id));
            let accounts = account.map_or_else(all, |account| vec![account]).into_iter();
            let clients = accounts.filter_map(|account| self.kmip_client(account, fingerprint));
            found.extend(clients.filter_map(|client| self.describe_enrolment(client)));
        }
        found.retain(|credential| account.is_none() || credential.account == account);
        found
    }

    /// Returns the person from whose sign-in a credential stems.
    pub fn person_behind(&self, credential: &Credential) -> Option<&CredentialLink> {
        let ancestors = match credential.kind {
            CredentialKind::Token => self.token_ancestors(self.tokens.get(credential.id.as_str())?),
            CredentialKind::UserCertificate => return None,
            _ => self.registry.ancestors(&credential.link()),
        };
        ancestors.iter().find(|link| link.kind() == LinkKind::Person)
    }

    /// Returns a certificate of a user, a role or an operator, if its use was reported.
    pub fn certificate(&self, fingerprint: &str) -> Option<&Arc<CertificateRecord>> {
        self.registry.certificates.get(fingerprint)
    }

    /// Whether the state keeps the `IdentityUse` with this id.
    pub fn tracks_use_of(&self, id: &str) -> bool {
        let enrolment = || {
            let (account, id) = id.split_once('/')?;
            self.kmip_client(account.parse().ok()?, id.parse::<CredentialId>().ok()?.fingerprint()?)
        };
        self.has_access_key_or_role(id)
            || (self.cluster_version() >= CREDENTIALS_VERSION
                && (self.tokens.get(id).is_some()
                    || self.certificate(id).is_some()
                    || enrolment().is_some()))
    }

    fn describe_key(&self, key: &AccessKey) -> Credential {
        self.with_maker(Credential {
            id: key.id.clone().into(),
            kind: CredentialKind::AccessKey,
            account: Some(key.account),
            owner: key.user.map(|id| id.to_string()).unwrap_or_default(),
            made_by: None,
            created: key.created,
            expires: None,
            status: if key.active { CredentialStatus::Active } else { CredentialStatus::Inactive },
        })
    }

    pub(super) fn describe_token(&self, token: &TokenRecord) -> Option<Credential> {
        let status = if self.tokens.live(&token.accessor, self.clock).is_none() {
            CredentialStatus::Expired
        } else if self.has_token_lost_its_source(token) {
            CredentialStatus::Inactive
        } else {
            CredentialStatus::Active
        };
        let maker = if token.parent.is_empty() { &token.issuer } else { &token.parent };
        Some(self.with_maker(Credential {
            id: token.accessor.parse().ok()?,
            kind: CredentialKind::Token,
            account: Some(AccountId::from_number(token.account)?),
            owner: token.holder.clone(),
            made_by: maker.parse().ok(),
            created: UnixMillis(token.created_ms),
            expires: Some(UnixMillis(token.expires_ms)),
            status,
        }))
    }

    fn describe_enrolment(&self, client: &KmipClientRecord) -> Option<Credential> {
        let expires = (client.expires_ms > 0).then_some(UnixMillis(client.expires_ms));
        Some(self.with_maker(Credential {
            id: CredentialId::of_certificate(client.fingerprint.first_chunk()?),
            kind: CredentialKind::KmipCertificate,
            account: Some(AccountId::from_number(client.account)?),
            owner: client.role_id.clone(),
            made_by: None,
            created: UnixMillis(client.created_ms),
            expires,
            status: self.status_until(expires),
        }))
    }

    pub(super) fn describe_certificate(&self, record: &CertificateRecord) -> Option<Credential> {
        let (owner, expires) = (record.owner.clone(), Some(UnixMillis(record.expires_ms)));
        let (kind, has_owner) = match record.account {
            Some(_) => {
                let exists = owner.is_empty() || self.principal_arn(&owner).is_some();
                (CredentialKind::UserCertificate, exists)
            }
            None => (CredentialKind::OperatorCertificate, !self.operators.is_excluded(&owner)),
        };
        let status = match (self.is_record_revoked(record), has_owner) {
            (true, _) => CredentialStatus::Revoked,
            (false, false) => CredentialStatus::Inactive,
            (false, true) => self.status_until(expires),
        };
        Some(self.with_maker(Credential {
            id: record.fingerprint.parse().ok()?,
            kind,
            account: record.account.and_then(AccountId::from_number),
            owner,
            made_by: None,
            created: UnixMillis(record.begins_ms),
            expires,
            status,
        }))
    }

    fn status_until(&self, expires: Option<UnixMillis>) -> CredentialStatus {
        let has_expired = expires.is_some_and(|end| end <= self.clock);
        if has_expired { CredentialStatus::Expired } else { CredentialStatus::Active }
    }

    fn with_maker(&self, credential: Credential) -> Credential {
        match self.registry.ancestors(&credential.link()).last() {
            // Whoever has enrolled a user's certificate has not made it.
            _ if credential.kind == CredentialKind::UserCertificate => credential,
            Some(maker) => Credential { made_by: maker.credential_id(), ..credential },
            None => credential,
        }
    }
}
