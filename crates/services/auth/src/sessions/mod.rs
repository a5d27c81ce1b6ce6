//! Sessions: the identities behind temporary credentials.
//!
//! Keystead does not store sessions. The session token that the caller sends holds the whole
//! session in encrypted form, and the secret access key is derived from that token. Each request
//! checks in its View that the session is still valid. For a token of the transit API, the state also
//! has a small record, by which the token is renewed and revoked.

mod audit_context;
mod encoding;
mod id;
mod inline_policy;
mod origin;
mod prepared;
mod token;

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_policy::{Document, Kind, NamedDocument};
use keystead_sigv4::Rejection;
use keystead_state_machine::{Policy, View};
use keystead_types::{
    AccessKeyId, AccountId, OidcProviderArn, OidcProviderId, Person, PolicyId, Principal, RoleId,
    ServiceName, SessionName, UnixMillis, UserId,
};

pub use id::{is_temporary_key_of, new_session_id};
pub use origin::{SessionOrigin, SourceCertificate};
pub(crate) use prepared::{PreparedSession, SessionNames};
pub(crate) use token::decrypt_cached;
pub use token::{MAX_PACKED_POLICY_BYTES, MAX_TOKEN_LEN, PADDING, decrypt, issue_credentials};

/// The content of a session token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// A random, unique id.
    pub id: [u8; 16],
    pub account: AccountId,
    pub holder: SessionHolder,
    /// The long-term access key that started this session, or the chain of sessions that led to it.
    /// `None` if a certificate or an OIDC token identified the caller.
    pub source_access_key: Option<SourceAccessKey>,
    pub origin: SessionOrigin,
    /// The issue time, by the later of the node's clock and the replicated clock.
    pub issued_at: UnixMillis,
    /// The issue time by `View::session_clock`, for comparison with revocation times.
    pub replicated_issue_time: UnixMillis,
    pub expires_at: UnixMillis,
    /// Whether another role session created this one (role chaining).
    pub chained: bool,
    /// The value of `aws:SourceIdentity`; empty if not set.
    pub source_identity: String,
    /// The OIDC provider that authenticated the caller, at the start of any chain of sessions.
    pub oidc_provider: Option<SessionOidcProvider>,
    /// The subject of the OIDC provider's token; empty without a provider.
    pub subject: String,
    /// The verified name of that subject; empty if it has none, and before cluster version 14.
    pub person_name: String,
    /// More claims of that token. Chained sessions and those of earlier releases have none.
    pub claims: Option<SessionClaims>,
    /// The text of the inline session policy; empty if there is none.
    pub inline_policy: String,
    pub managed_policies: Vec<PolicyId>,
    pub tags: BTreeMap<String, SessionTag>,
    /// Set in a forward access session, which a service uses on behalf of the session's holder.
    pub via_service: Option<ViaService>,
    pub kind: SessionKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionKind {
    /// A session of STS.
    Plain,
    /// It is valid only with a live `TokenRecord`. In the transit API, that record replaces its expiry.
    Stored,
    /// The same, for a token below a lasting token. Policies see it as that token's access key.
    StoredForAccessKey,
}

/// The claims of an OIDC token that stay available as condition keys, besides the subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionClaims {
    pub audience: String,
    /// The claim `amr`; `None` if its values are unknown.
    pub methods: Option<Vec<String>>,
}

impl SessionClaims {
    const MAX_METHODS: usize = 16;
    const MAX_METHOD_BYTES: usize = 512;

    /// The methods become unknown if they do not fit into a session token.
    pub fn new(audience: String, methods: Option<Vec<String>>) -> Self {
        let fit = |methods: &Vec<String>| {
            let bytes: usize = methods.iter().map(String::len).sum();
            methods.len() <= Self::MAX_METHODS && bytes <= Self::MAX_METHOD_BYTES
        };
        Self { audience, methods: methods.filter(fit) }
    }
}

/// A service that acts on behalf of a principal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViaService {
    pub service: ServiceName,
    /// The access key with which the service authenticated.
    pub access_key: SourceAccessKey,
}

/// The OIDC provider behind a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionOidcProvider {
    /// The unique id, which changes if the provider is deleted and created again.
    pub id: OidcProviderId,
    pub arn: OidcProviderArn,
}

/// The principal that a session belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionHolder {
    Root,
    User(UserId),
    Role {
        id: RoleId,
        session: SessionName,
    },
    /// A federated user from GetFederationToken. `id` is the IAM user who made that call.
    Federated {
        id: UserId,
        name: SessionName,
    },
}

/// The access key that a session originates from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceAccessKey {
    pub id: AccessKeyId,
    /// The log index at which the secret was set. It tells apart access keys that reuse an id.
    pub version: u64,
}

/// The value of a session tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionTag {
    pub value: String,
    pub transitive: bool,
}

/// An inline or managed session policy.
pub struct SessionPolicy {
    name: String,
    document: SessionDocument,
}

enum SessionDocument {
    Inline(Arc<Document>),
    Managed(Arc<Policy>),
}

impl SessionPolicy {
    pub fn as_document(&self) -> NamedDocument<'_> {
        let document = match &self.document {
            SessionDocument::Inline(document) => document,
            SessionDocument::Managed(policy) => &policy.document,
        };
        NamedDocument { name: &self.name, document }
    }
}

/// The id of every role session that a client certificate starts. Such sessions have no token.
pub(crate) const CERTIFICATE_SESSION_ID: [u8; 16] = [0; 16];

pub(crate) const CERTIFICATE_URI_TAG: &str = "x509SAN/URI";

impl Session {
    /// Returns the URI in the client certificate, if a certificate started this session.
    pub fn certificate_uri(&self) -> Option<&str> {
        let is_certificate_session = self.id == CERTIFICATE_SESSION_ID;
        self.tags
            .get(CERTIFICATE_URI_TAG)
            .filter(|_| is_certificate_session)
            .map(|tag| tag.value.as_str())
    }

    /// Returns the accessor of the session's `TokenRecord`, if it needs one.
    pub fn stored_accessor(&self) -> Option<String> {
        (self.kind != SessionKind::Plain).then(|| self.access_key_id().to_string())
    }

    /// Returns the session with the expiry that it has in the transit API.
    #[must_use]
    pub fn for_transit(self: Arc<Self>, view: &View) -> Arc<Self> {
        let record = self.stored_accessor().and_then(|accessor| view.tokens().get(&accessor));
        let expires_at = record.map_or(self.expires_at, |record| UnixMillis(record.expires_ms));
        if expires_at == self.expires_at {
            return self;
        }
        Arc::new(Self { expires_at, ..Arc::unwrap_or_clone(self) })
    }

    pub fn is_role_session(&self) -> bool {
        matches!(self.holder, SessionHolder::Role { .. })
    }

    /// Returns the OIDC provider that authenticated this session directly, without role chaining.
    pub fn direct_oidc_provider(&self) -> Option<&OidcProviderArn> {
        let provider = self.oidc_provider.as_ref().filter(|_| !self.chained);
        provider.map(|provider| &provider.arn)
    }

    /// Returns the person who began this session or its chain. An account does not learn the people of
    /// another.
    pub fn person(&self) -> Option<Person> {
        let provider = self.oidc_provider.as_ref().filter(|one| one.arn.account == self.account)?;
        Some(Person {
            issuer: provider.arn.issuer.url(),
            subject: self.subject.clone(),
            name: self.person_name.clone(),
        })
    }

    /// Returns the names of the claims that this session has kept in full. The token of its
    /// [`Self::direct_oidc_provider`] may have had any other claim.
    pub fn known_claims(&self) -> Vec<String> {
        let names: &[&str] = match &self.claims {
            None => &["sub"],
            Some(SessionClaims { methods: None, .. }) => &["sub", "aud"],
            Some(_) => &["sub", "aud", "amr"],
        };
        names.iter().copied().map(str::to_owned).collect()
    }

    /// Returns the principal of the session, if the session is still valid.
    ///
    /// # Errors
    /// [`Rejection::ExpiredToken`] if the session has expired; [`Rejection::InvalidToken`] if it
    /// was revoked, or if its principal, access key, OIDC provider or a managed policy is gone.
    pub fn principal(&self, view: &View, now: UnixMillis) -> Result<Principal, Rejection> {
        self.check(view, now)?;
        self.holder_in(view).ok_or(Rejection::InvalidToken)
    }

    /// Fails as [`Self::principal`] does.
    fn check(&self, view: &View, now: UnixMillis) -> Result<(), Rejection> {
        // A record outlasts its expiry only for a moment, so the error is the same for both.
        if self.stored_accessor().is_some_and(|id| view.tokens().live(&id, now).is_none()) {
            return Err(Rejection::InvalidToken);
        }
        if self.expires_at <= now {
            return Err(Rejection::ExpiredToken);
        }
        let is_valid = self.dependencies_are_valid(view)
            && self.holder_valid_after(view).is_some_and(|time| self.replicated_issue_time >= time);
        if is_valid { Ok(()) } else { Err(Rejection::InvalidToken) }
    }

    /// Checks the session's account, origin, access keys, service, OIDC provider and managed policies.
    fn dependencies_are_valid(&self, view: &View) -> bool {
        let active = |id: AccountId| {
            let account = view.account(id).filter(|account| !account.suspended);
            account.is_some_and(|account| self.replicated_issue_time >= account.suspension_cutoff)
        };
        let issued_by = |issuer: &SourceAccessKey| {
            let key = view.access_key(&issuer.id);
            key.is_some_and(|key| {
                key.active && key.version == issuer.version && active(key.account)
            })
        };
        active(self.account)
            && !self.is_revoked(view)
            && self.source_access_key.as_ref().is_none_or(issued_by)
            && self
                .via_service
                .as_ref()
                .is_none_or(|via| issued_by(&via.access_key) && self.service_is_valid(view, via))
            && self.oidc_provider.as_ref().is_none_or(|one| view.oidc_provider(&one.id).is_some())
            && self.managed_policies.iter().all(|id| view.managed_policy(id).is_some())
    }

    /// Checks that the account behind `via` is still that service, and has not revoked the session.
    fn service_is_valid(&self, view: &View, via: &ViaService) -> bool {
        let key = view.access_key(&via.access_key.id);
        let account = key.and_then(|key| view.account(key.account));
        account.is_some_and(|account| {
            account.service.as_ref() == Some(&via.service)
                && self.replicated_issue_time >= account.sessions_valid_after
        })
    }

    /// Returns the time from which the holder's sessions are valid, unless the holder was deleted.
    fn holder_valid_after(&self, view: &View) -> Option<UnixMillis> {
        Some(match &self.holder {
            SessionHolder::Root => view.account(self.account)?.sessions_valid_after,
            SessionHolder::User(id) | SessionHolder::Federated { id, .. } => {
                view.user(id)?.sessions_valid_after
            }
            SessionHolder::Role { id, .. } => view.role(id)?.sessions_valid_after,
        })
    }

    /// Returns the holder with the name that it has in `view`.
    fn holder_in(&self, view: &View) -> Option<Principal> {
        let account = self.account;
        Some(match &self.holder {
            SessionHolder::Root => view.account(account)?.principal(),
            SessionHolder::User(id) => Principal::User {
                account,
                name: view.user(id)?.arn().path_and_name().into(),
                id: id.to_string().into(),
            },
            SessionHolder::Federated { id, name } => Principal::Federated {
                account,
                name: name.as_str().into(),
                user: view.user(id)?.arn().path_and_name().into(),
                id: id.to_string().into(),
            },
            SessionHolder::Role { id, session } => Principal::Session {
                account,
                role: view.role(id)?.arn().path_and_name().into(),
                id: id.to_string().into(),
                session: session.as_str().into(),
            },
        })
    }

    /// Returns the session policies as they are in `view`; empty if the session has none. A
    /// federated user without a session policy gets a policy that allows nothing.
    pub fn policies(&self, view: &View) -> Vec<SessionPolicy> {
        if matches!(self.holder, SessionHolder::Federated { .. })
            && self.inline_policy.is_empty()
            && self.managed_policies.is_empty()
        {
            let document = SessionDocument::Inline(Document::allow_nothing(Kind::Identity).into());
            return vec![SessionPolicy { name: "session".to_owned(), document }];
        }
        let inline = (!self.inline_policy.is_empty()).then(|| SessionPolicy {
            name: "session".to_owned(),
            document: SessionDocument::Inline(inline_policy::parse_cached(&self.inline_policy)),
        });
        let managed_policies =
            self.managed_policies.iter().map(|id| match view.managed_policy(id) {
                Some(policy) => SessionPolicy {
                    name: policy.arn().to_string(),
                    document: SessionDocument::Managed(policy.default_version().policy.clone()),
                },
                None => SessionPolicy {
                    name: id.to_string(),
                    document: SessionDocument::Inline(Document::deny_all(Kind::Identity).into()),
                },
            });
        inline.into_iter().chain(managed_policies).collect()
    }
}
