//! Callers, and how `Principal` elements match them.

use keystead_types::{AccountId, PARTITION, Principal, iam_arn};

use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;

#[derive(Debug, Clone, PartialEq, Eq)]
enum CallerKind {
    Root,
    User,
    Role,
    Session { role: String },
    FederatedUser,
    FederatedProvider,
    Service,
    Anonymous,
}

/// The principal of a request, with all names by which a policy can refer to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    kind: CallerKind,
    account: Option<AccountId>,
    /// The ARN, or the name of a service or identity provider.
    name: String,
    /// The unique id (`AIDA…` or `AROA…`) by which stored policies may name a user or role.
    unique_id: Option<String>,
}

impl Caller {
    pub fn root(account: AccountId) -> Self {
        Self::new(CallerKind::Root, Some(account), iam_arn(account, "root", ""))
    }

    /// A user, by path and name without a leading slash, such as `alice` or `team/alice`.
    pub fn user(account: AccountId, name: &str) -> Self {
        Self::new(CallerKind::User, Some(account), iam_arn(account, "user/", name))
    }

    /// A role itself, not one of its sessions. `name` is the path and name, as for [`Self::user`].
    pub fn role(account: AccountId, name: &str) -> Self {
        Self::new(CallerKind::Role, Some(account), role_arn(account, name))
    }

    /// A role session. `role` is the role's path and name, as for [`Self::role`].
    pub fn session(account: AccountId, role: &str, session: &str) -> Self {
        let short = role.rsplit_once('/').map_or(role, |(_, name)| name);
        let name = [
            "arn:",
            PARTITION,
            ":sts::",
            account.text().as_str(),
            ":assumed-role/",
            short,
            "/",
            session,
        ]
        .concat();
        Self::new(CallerKind::Session { role: role_arn(account, role) }, Some(account), name)
    }

    pub fn federated_user(account: AccountId, name: &str) -> Self {
        let arn = format!("arn:{PARTITION}:sts::{account}:federated-user/{name}");
        Self::new(CallerKind::FederatedUser, Some(account), arn)
    }

    /// A user who was authenticated by an identity provider and has not assumed a role yet.
    pub fn federated_provider(provider: &str) -> Self {
        Self::new(CallerKind::FederatedProvider, None, provider.to_owned())
    }

    /// A service, such as `logs.amazonaws.com`.
    pub fn service(name: &str) -> Self {
        Self::new(CallerKind::Service, None, name.to_owned())
    }

    pub fn anonymous() -> Self {
        Self::new(CallerKind::Anonymous, None, String::new())
    }

    /// Sets the unique id of the user, or of the session's role.
    pub fn with_unique_id(self, id: &str) -> Self {
        Self { unique_id: Some(id.to_owned()), ..self }
    }

    fn new(kind: CallerKind, account: Option<AccountId>, name: String) -> Self {
        Self { kind, account, name, unique_id: None }
    }

    pub fn account(&self) -> Option<AccountId> {
        self.account
    }

    /// The caller's ARN, or the name of a service or identity provider.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the value of `aws:PrincipalArn`. For a session, this is the ARN of its role.
    pub fn principal_arn(&self) -> &str {
        self.role_arn().unwrap_or(&self.name)
    }

    pub fn is_root(&self) -> bool {
        self.kind == CallerKind::Root
    }

    pub(crate) fn is_service(&self) -> bool {
        self.kind == CallerKind::Service
    }

    pub(crate) fn is_federated_provider(&self) -> bool {
        self.kind == CallerKind::FederatedProvider
    }

    fn role_arn(&self) -> Option<&str> {
        match &self.kind {
            CallerKind::Session { role } => Some(role),
            _ => None,
        }
    }
}

impl From<&Principal> for Caller {
    fn from(principal: &Principal) -> Self {
        match principal {
            Principal::Root(account) => Self::root(*account),
            Principal::User { account, name, id } => Self::user(*account, name).with_unique_id(id),
            Principal::Session { account, role, id, session } => {
                Self::session(*account, role, session).with_unique_id(id)
            }
            Principal::Federated { account, name, .. } => Self::federated_user(*account, name),
            Principal::Service { name, .. } => Self::service(name.as_str()),
        }
    }
}

fn role_arn(account: AccountId, name: &str) -> String {
    iam_arn(account, "role/", name)
}

/// How specifically a policy's principal matches a caller, from weakest to strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PrincipalMatch {
    /// Matches only the caller's account. An identity policy must also allow the request.
    ByAccount,
    /// Matches through `*`, or through the caller's role.
    Direct,
    /// Matches this exact user or session. Boundaries and session policies cannot limit its Allow.
    Exact,
}

/// One principal that a policy names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamedPrincipal {
    Wildcard,
    /// An account, by its number or the ARN of its root.
    Account(AccountId),
    /// A user, role, role session or federated user, by ARN.
    Arn(String),
    /// A user or role, by unique id.
    UniqueId(String),
    Service(String),
    /// An identity provider.
    Federated(String),
    /// An S3 canonical user id. Keystead has no such users, so this never matches.
    CanonicalUser(String),
}

impl NamedPrincipal {
    /// Parses a value of the `"AWS"` key in a `Principal`: `*`, an account, an ARN or a unique id.
    pub fn parse_aws(text: &str) -> Result<Self, Reason> {
        if text == "*" {
            return Ok(Self::Wildcard);
        }
        if let Ok(account) = text.parse() {
            return Ok(Self::Account(account));
        }
        let unique_id = (16..=128).contains(&text.len())
            && (text.starts_with("AIDA") || text.starts_with("AROA"))
            && text.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit());
        if unique_id {
            return Ok(Self::UniqueId(text.to_owned()));
        }
        parse_principal_arn(text).ok_or_else(|| Reason::invalid_text("a principal", text))
    }

    /// Whether this is the ARN of a federated user, which is a session from GetFederationToken.
    pub fn is_federated_user(&self) -> bool {
        let Self::Arn(arn) = self else { return false };
        let parsed = keystead_types::Arn::parse(arn);
        parsed.is_some_and(|arn| arn.resource.starts_with("federated-user/"))
    }

    /// Returns the principal's account, if its name contains one.
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Account(account) => Some(*account),
            Self::Arn(arn) => keystead_types::Arn::parse(arn)?.account.parse().ok(),
            _ => None,
        }
    }

    /// Returns how specifically this principal matches a caller, or `None` if it does not match.
    pub(crate) fn match_caller(&self, caller: &Caller) -> Option<PrincipalMatch> {
        match self {
            // `*` must not suffice for a caller without an account, such as a service. `ByAccount`
            // ensures that, because it also requires an identity policy.
            Self::Wildcard if caller.account.is_none() => Some(PrincipalMatch::ByAccount),
            Self::Wildcard => Some(PrincipalMatch::Direct),
            Self::Account(account) => {
                let whole = caller.is_root();
                let named = if whole { PrincipalMatch::Direct } else { PrincipalMatch::ByAccount };
                (caller.account == Some(*account)).then_some(named)
            }
            Self::Arn(arn) if *arn == caller.name => Some(match caller.kind {
                CallerKind::Role => PrincipalMatch::Direct,
                _ => PrincipalMatch::Exact,
            }),
            Self::Arn(arn) => (caller.role_arn() == Some(arn)).then_some(PrincipalMatch::Direct),
            Self::UniqueId(id) => {
                let named = if caller.kind == CallerKind::User {
                    PrincipalMatch::Exact
                } else {
                    PrincipalMatch::Direct
                };
                (caller.unique_id.as_ref() == Some(id)).then_some(named)
            }
            Self::Service(name) => (caller.kind == CallerKind::Service && *name == caller.name)
                .then_some(PrincipalMatch::Direct),
            Self::Federated(name) => {
                let same = *name == caller.name;
                (caller.kind == CallerKind::FederatedProvider && same)
                    .then_some(PrincipalMatch::Direct)
            }
            Self::CanonicalUser(_) => None,
        }
    }
}

/// Whether a text has only the characters that IAM allows in names and paths.
fn is_iam_name(text: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"+=,.@_-".contains(&b);
    !text.is_empty() && text.bytes().all(allowed)
}

fn parse_principal_arn(text: &str) -> Option<NamedPrincipal> {
    let arn = keystead_types::Arn::parse(text)?;
    let account: AccountId = arn.account.parse().ok()?;
    if arn.partition != PARTITION || !arn.region.is_empty() || text.len() > 2048 {
        return None;
    }
    let (kind, name) = arn.resource.split_once('/').unwrap_or((arn.resource, ""));
    let names = name.split('/').all(is_iam_name);
    let well_formed = match (arn.service, kind) {
        ("iam", "root") if arn.resource == "root" => return Some(NamedPrincipal::Account(account)),
        ("iam", "user" | "role") => names,
        ("sts", "assumed-role") => names && name.split('/').count() == 2,
        ("sts", "federated-user") => is_iam_name(name),
        _ => false,
    };
    well_formed.then(|| NamedPrincipal::Arn(text.to_owned()))
}

/// A `Principal` or `NotPrincipal` element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Principals {
    pub(crate) negated: bool,
    pub(crate) listed: Vec<NamedPrincipal>,
}

impl Principals {
    pub(crate) fn parse(
        json: &Json,
        at: &JsonPath<'_>,
        negated: bool,
    ) -> Result<Self, PolicyError> {
        if let Json::Text(text) = json {
            if text == "*" {
                return Ok(Self { negated, listed: vec![NamedPrincipal::Wildcard] });
            }
            return at.reject(Reason::invalid_text("a principal", text));
        }
        let mut named = Vec::new();
        for (kind, values) in json.as_object(at)? {
            let at = at.field(kind);
            named.extend(values.read_one_or_many(&at, |value, at| {
                let text = value.as_text(at)?;
                parse_principal(kind, text).map_err(|reason| at.error(reason))
            })?);
        }
        if named.is_empty() {
            return at.reject(Reason::EmptyList);
        }
        Ok(Self { negated, listed: named })
    }

    /// Whether the element is a `Principal` that contains `*`.
    pub(crate) fn is_wildcard(&self) -> bool {
        !self.negated && self.listed.contains(&NamedPrincipal::Wildcard)
    }

    /// Returns how specifically the element matches a caller, or `None` if it does not match.
    pub(crate) fn match_caller(&self, caller: &Caller) -> Option<PrincipalMatch> {
        let listed = self.listed.iter().filter_map(|named| named.match_caller(caller)).max();
        if !self.negated {
            return listed;
        }
        // `NotPrincipal` exempts a caller only if its account, role and session are all listed.
        let any = |test: &dyn Fn(&NamedPrincipal) -> bool| self.listed.iter().any(test);
        let account = || {
            caller.account.is_none_or(|account| any(&|n| *n == NamedPrincipal::Account(account)))
        };
        let role = || {
            caller.role_arn().is_none_or(|role| {
                let id = caller.unique_id.as_deref();
                any(&|named| match named {
                    NamedPrincipal::Arn(arn) => arn == role,
                    NamedPrincipal::UniqueId(listed) => Some(listed.as_str()) == id,
                    _ => false,
                })
            })
        };
        let itself = || {
            let exact = match caller.kind {
                CallerKind::Session { .. } | CallerKind::User | CallerKind::FederatedUser => {
                    PrincipalMatch::Exact
                }
                _ => PrincipalMatch::Direct,
            };
            listed >= Some(exact)
        };
        let exempt =
            any(&|named| *named == NamedPrincipal::Wildcard) || (account() && role() && itself());
        (!exempt).then_some(PrincipalMatch::Direct)
    }
}

fn parse_principal(kind: &str, text: &str) -> Result<NamedPrincipal, Reason> {
    let bad = || Reason::invalid_text("a principal", text);
    let plain = |extra: &[u8]| {
        let allowed =
            |b: u8| b.is_ascii_alphanumeric() || b"-._".contains(&b) || extra.contains(&b);
        (1..=2048).contains(&text.len()) && text.bytes().all(allowed)
    };
    match kind {
        "AWS" => NamedPrincipal::parse_aws(text),
        "Service" if plain(b"") && text.contains('.') => {
            Ok(NamedPrincipal::Service(text.to_owned()))
        }
        "Federated" if plain(b":/+=,@") => Ok(NamedPrincipal::Federated(text.to_owned())),
        "CanonicalUser" if plain(b"") => Ok(NamedPrincipal::CanonicalUser(text.to_owned())),
        "Service" | "Federated" | "CanonicalUser" => Err(bad()),
        _ => Err(Reason::UnknownElement),
    }
}
