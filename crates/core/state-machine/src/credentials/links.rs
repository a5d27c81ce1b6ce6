//! Links name what credentials stem from, and what a revocation is about.

use keystead_crypto::digest::sha256;
use keystead_types::{ClientCertificate, CredentialId, lower_hex};

use crate::proto::change_renewal::Change;
use crate::proto::command::Operation;
use crate::proto::{CertificateRecord, CredentialLink, LinkKind};

impl CredentialLink {
    pub fn new(kind: LinkKind, account: Option<u64>, name: impl Into<String>) -> Self {
        Self { name: name.into(), kind: kind.into(), account }
    }

    pub fn credential(account: Option<u64>, id: impl Into<String>) -> Self {
        Self::new(LinkKind::Credential, account, id)
    }

    /// An issuer has no space, so two persons never share a name.
    pub fn person(account: u64, issuer: &str, subject: &str) -> Self {
        Self::new(LinkKind::Person, Some(account), [issuer, subject].join(" "))
    }

    /// Returns the two parts of a person's name.
    pub fn issuer_and_subject(&self) -> Option<(&str, &str)> {
        self.name.split_once(' ').filter(|_| self.kind() == LinkKind::Person)
    }

    pub(crate) fn credential_id(&self) -> Option<CredentialId> {
        self.name.parse().ok().filter(|_| self.kind() == LinkKind::Credential)
    }

    pub(crate) fn is_access_key(&self) -> bool {
        self.credential_id().is_some_and(|id| id.is_access_key())
    }

    /// Whether this is a session or a token.
    pub(crate) fn is_temporary(&self) -> bool {
        self.credential_id().is_some_and(|id| id.is_temporary())
    }

    /// Whether a revocation of this link holds in an account, or (for `None`) for operators.
    pub(crate) fn holds_in(&self, account: Option<u64>) -> bool {
        self.account.is_none() || self.account == account
    }

    /// Describes the link for people.
    pub fn description(&self) -> String {
        let kind = match self.kind() {
            LinkKind::Credential => "",
            LinkKind::PublicKey => "certificates with the public key ",
            LinkKind::User | LinkKind::UserName => "user ",
            LinkKind::Person => "person https://",
        };
        let account = self.account.map(|number| format!(" of account {number:012}"));
        format!("{kind}{}{}", self.name, account.unwrap_or_default())
    }
}

impl CertificateRecord {
    pub fn new(certificate: &ClientCertificate, account: Option<u64>, owner: &str) -> Self {
        Self {
            fingerprint: certificate.id.to_string(),
            public_key: certificate.public_key.clone(),
            account,
            owner: owner.to_owned(),
            user_name: String::new(),
            begins_ms: certificate.begins.0,
            expires_ms: certificate.expires.0,
        }
    }
}

impl Operation {
    /// Returns the stored credential that this operation makes, if it succeeds.
    pub fn made_credential(&self) -> Option<CredentialLink> {
        let (account, id) = match self {
            Self::CreateAccount(op) => (Some(op.account), op.access_key_id.clone()),
            Self::CreateAccessKey(op) => (Some(op.account), op.access_key_id.clone()),
            Self::CreateToken(op) => {
                let token = op.token.as_ref()?;
                (Some(token.account), token.accessor.clone())
            }
            Self::AddKmipClient(op) => {
                let client = op.client.as_ref()?;
                (Some(client.account), lower_hex(&client.fingerprint))
            }
            Self::ChangeRenewal(op) => match op.change.as_ref()? {
                Change::RenewOperator(renewal) => (None, lower_hex(&sha256(&renewal.certificate))),
                _ => return None,
            },
            _ => return None,
        };
        Some(CredentialLink::credential(account, id))
    }
}
