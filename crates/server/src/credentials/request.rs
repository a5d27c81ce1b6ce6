//! Reads and checks the input of an operation, and describes it for the audit trail.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_access::json_service::{self, Fault};
use keystead_api::Error;
use keystead_audit::Parameters;
use keystead_crypto::digest::sha256;
use keystead_net::certificate_facts::CertificateFacts;
use keystead_review_api::credentials::{self as api, Operation};
use keystead_state::proto;
use keystead_types::{CredentialId, CredentialKind, Issuer, UserName};

use super::invalid;

pub(super) const MAX_BODY_KIB: usize = 64;
/// The limit of OpenID Connect.
const MAX_SUBJECT_CHARACTERS: usize = 255;
const SECRET_ACCESS_KEY_LENGTH: usize = 40;

pub enum Request {
    List(Filter),
    Preview(Target),
    Revoke(Target),
    Readmit(Person),
}

pub struct Filter {
    pub user: Option<UserName>,
    pub kind: Option<CredentialKind>,
    pub marker: String,
}

pub enum Target {
    Credential {
        id: CredentialId,
        with_descendants: bool,
        with_sessions: bool,
        if_exists: bool,
        /// Empty unless the request has the whole certificate.
        public_key_sha256: Vec<u8>,
    },
    User(UserName),
    Person(Person),
}

pub struct Person {
    pub issuer: Issuer,
    pub subject: String,
}

impl Request {
    pub fn read(operation: &str, body: &[u8]) -> Result<Self, Fault> {
        Ok(match operation {
            api::ListCredentials::NAME => Self::List(Filter::read(decode(body)?)?),
            api::PreviewRevocation::NAME => Self::Preview(Target::read(decode(body)?)?),
            api::RevokeCredentials::NAME => Self::Revoke(Target::read(decode(body)?)?),
            api::ReadmitPerson::NAME => {
                let api::ReadmitPerson { issuer, subject } = decode(body)?;
                Self::Readmit(Person::read(&issuer, subject)?)
            }
            _ => {
                return Err(Fault::new("UnknownOperationException", "There is no such operation."));
            }
        })
    }

    pub fn name(&self) -> &'static str {
        match self {
            Self::List(_) => api::ListCredentials::NAME,
            Self::Preview(_) => api::PreviewRevocation::NAME,
            Self::Revoke(_) => api::RevokeCredentials::NAME,
            Self::Readmit(_) => api::ReadmitPerson::NAME,
        }
    }

    pub fn is_change(&self) -> bool {
        matches!(self, Self::Revoke(_) | Self::Readmit(_))
    }

    /// Whether the answer depends on uses or certificates that only other members have seen.
    pub fn needs_other_members(&self) -> bool {
        match self {
            Self::List(filter) => filter.marker.is_empty(),
            Self::Preview(target) | Self::Revoke(target) => match target {
                Target::Credential { id, .. } => id.fingerprint().is_some(),
                Target::User(_) => true,
                Target::Person(_) => false,
            },
            Self::Readmit(_) => false,
        }
    }

    pub fn parameters(&self) -> Parameters {
        match self {
            Self::List(Filter { user, kind, .. }) => Parameters::new()
                .text("userName", &user.as_ref().map(ToString::to_string))
                .text("kind", &kind.as_ref().map(ToString::to_string)),
            Self::Preview(target) | Self::Revoke(target) => match target {
                Target::Credential { id, with_descendants, with_sessions, .. } => Parameters::new()
                    .text_if_any("credentialId", id.as_str())
                    .flag("withDescendants", Some(*with_descendants))
                    .flag("withSessions", with_sessions.then_some(true)),
                Target::User(name) => Parameters::new().text_if_any("userName", name.as_str()),
                Target::Person(person) => person.parameters(),
            },
            Self::Readmit(person) => person.parameters(),
        }
    }
}

fn decode<O: Operation>(body: &[u8]) -> Result<O, Fault> {
    json_service::decode(body, MAX_BODY_KIB)
}

impl Filter {
    fn read(input: api::ListCredentials) -> Result<Self, Error> {
        let kind = input.kind.map(|kind| kind.parse::<CredentialKind>()).transpose();
        Ok(Self {
            user: input.user.as_deref().map(parse_user).transpose()?,
            kind: kind.map_err(|_| invalid("There is no such kind of credential."))?,
            marker: input.marker,
        })
    }
}

impl Target {
    fn read(input: api::RevokeCredentials) -> Result<Self, Error> {
        let api::RevokeCredentials {
            id,
            certificate,
            with_descendants,
            with_sessions,
            if_exists,
            user,
            issuer,
            subject,
        } = input;
        if if_exists && id.is_none() {
            return Err(invalid("IfExists needs Id."));
        }
        let is_session = |id: &str| parse_id(id.trim()).is_ok_and(|id| id.is_temporary());
        if with_sessions && !id.as_deref().is_some_and(is_session) {
            return Err(invalid("WithSessions needs the Id of a session."));
        }
        match (id, certificate, user, issuer, subject) {
            (Some(id), None, None, None, None) => Ok(Self::Credential {
                id: parse_id(id.trim())?,
                with_descendants,
                with_sessions,
                if_exists,
                public_key_sha256: Vec::new(),
            }),
            (None, Some(certificate), None, None, None) => {
                let der = STANDARD.decode(certificate).unwrap_or_default();
                let facts = CertificateFacts::parse(&der)
                    .ok_or_else(|| invalid("Certificate is no X.509 certificate."))?;
                let id = CredentialId::of_certificate(&sha256(&der));
                let public_key_sha256 = sha256(&facts.public_key).to_vec();
                Ok(Self::Credential {
                    id,
                    with_descendants,
                    with_sessions,
                    if_exists,
                    public_key_sha256,
                })
            }
            (None, None, Some(user), None, None) => parse_user(&user).map(Self::User),
            (None, None, None, Some(issuer), Some(subject)) => {
                Person::read(&issuer, subject).map(Self::Person)
            }
            _ => Err(invalid("Give one of Id, Certificate and User, or else Issuer and Subject.")),
        }
    }
}

impl Person {
    fn read(issuer: &str, subject: String) -> Result<Self, Error> {
        // IAM and the audit trail show an issuer without its scheme.
        let issuer = Issuer::from_url(issuer).or_else(|_| issuer.parse());
        let issuer =
            issuer.map_err(|_| invalid("The issuer must be the provider's https:// URL."))?;
        if !(1..=MAX_SUBJECT_CHARACTERS).contains(&subject.chars().count()) {
            return Err(invalid(format!(
                "A subject has 1 to {MAX_SUBJECT_CHARACTERS} characters."
            )));
        }
        Ok(Self { issuer, subject })
    }

    pub fn to_proto(&self) -> proto::Person {
        proto::Person { issuer: self.issuer.to_string(), subject: self.subject.clone() }
    }

    fn parameters(&self) -> Parameters {
        Parameters::new()
            .text_if_any("issuer", &self.issuer.url())
            .text_if_any("subject", &self.subject)
    }
}

fn parse_user(name: &str) -> Result<UserName, Error> {
    name.parse().map_err(|_| invalid("The user's name is invalid."))
}

/// A secret that was given by mistake must reach neither an error message nor the audit trail.
fn parse_id(text: &str) -> Result<CredentialId, Error> {
    if let Ok(fingerprint) = keystead_kmip::certificate::parse_fingerprint(text) {
        return Ok(CredentialId::of_certificate(&fingerprint));
    }
    text.parse().ok().filter(|_| text.len() < SECRET_ACCESS_KEY_LENGTH).ok_or_else(|| {
        invalid(
            "This is not the id of a credential. Give an id that begins with AKIA or ASIA, or the \
             SHA-256 fingerprint of a certificate, and never a secret.",
        )
    })
}
