//! Key policies and trust policies: validation of their principals, and the lockout check.

use std::collections::BTreeMap;

use keystead_policy::{
    Caller, Context, Document, Kind, NamedDocument, NamedPrincipal, Policies, Query, RulesVersion,
    UnknownKeys, can_put_key_policy,
};
use keystead_types::{IamArn, KeyArn, RootOrUserArn, SessionArn};

use super::{OpResult, customer_key_unless_stale, done};
use crate::cluster_versions::{
    AWS_POLICY_RULES_VERSION, IAM_CONDITIONS_VERSION, UNKNOWN_CLAIMS_VERSION,
};
use crate::model::Policy;
use crate::proto::{self, Command, Reason};
use crate::transition::Transition;
use crate::view::{NamedPolicy, View, default_version_policy};

pub(super) fn put_key_policy(
    next: &mut Transition<'_>,
    command: &Command,
    op: &proto::PutKeyPolicy,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, command.authorised_at, op.key.as_ref())?;
    let policy = parse_key_policy(next.view, &op.policy)?;
    if let Some(check) = &op.lockout_check {
        let region = next.view.region().cloned().ok_or(Reason::NotInitialised)?;
        let arn = KeyArn { region, account: key.account, id: key.id };
        refuse_lockout(next.view, command, check, &arn, &policy)?;
    }
    key.policy = next.intern_policy(policy);
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(done())
}

/// Parses a key policy, and checks that all its principals exist.
pub(super) fn parse_key_policy(view: &View, text: &str) -> Result<Policy, Reason> {
    bind_principals(view, Kind::Key, |principals| Policy::new(text, principals))
}

/// Parses a trust policy, and checks that all its principals exist.
pub(super) fn parse_trust_policy(view: &View, text: &str) -> Result<Policy, Reason> {
    bind_principals(view, Kind::Trust, |principals| Policy::new_trust_policy(text, principals))
}

impl Policy {
    /// Parses the policy of another Region's key, and binds its users and roles to their unique ids
    /// in this Region. Those that do not exist here stay unbound: they make no requests here.
    pub fn from_other_region(view: &View, text: &str) -> Self {
        let unbound = Self::new(text, BTreeMap::new());
        let known = |named| resolve_principal(view, named).flatten();
        let ids: BTreeMap<_, _> = unbound.document.principals().filter_map(known).collect();
        if ids.is_empty() { unbound } else { Self::new(text, ids) }
    }
}

impl View {
    /// Whether a new policy may name this principal.
    pub fn has_principal(&self, named: &NamedPrincipal) -> bool {
        resolve_principal(self, named).is_some()
    }
}

/// Builds a policy in which each user and role is bound to its unique id.
fn bind_principals(
    view: &View,
    kind: Kind,
    make: impl Fn(BTreeMap<String, String>) -> Policy,
) -> Result<Policy, Reason> {
    let unbound = make(BTreeMap::new());
    // While the cluster is at version 8, reject a policy that version 8 cannot parse. A peer Region
    // with a newer version may send such a policy when it replicates a key.
    let is_too_new = rules_for_cluster_version(view) == RulesVersion::Version8
        && Document::parse_with_rules(RulesVersion::Version8, kind, &unbound.text).is_err();
    let is_too_new = is_too_new
        || (view.cluster_version() < IAM_CONDITIONS_VERSION
            && Document::is_rejected_by_version9(kind, &unbound.text));
    if unbound.parse_error.is_some() || unbound.document.kind() != kind || is_too_new {
        return Err(Reason::PolicyMalformed);
    }
    let mut ids = BTreeMap::new();
    for named in unbound.document.principals() {
        if let Some((arn, id)) = resolve_principal(view, named).ok_or(Reason::PolicyPrincipal)? {
            ids.insert(arn, id);
        }
    }
    Ok(if ids.is_empty() { unbound } else { make(ids) })
}

/// Looks up a policy's principal. Returns `None` if it does not exist, `Some(Some((arn, id)))` for
/// a user or role named by ARN, and `Some(None)` for a principal that needs no unique id.
pub(super) fn resolve_principal(
    view: &View,
    named: &NamedPrincipal,
) -> Option<Option<(String, String)>> {
    match named {
        NamedPrincipal::Wildcard | NamedPrincipal::Service(_) | NamedPrincipal::Federated(_) => {
            Some(None)
        }
        NamedPrincipal::Account(account) => view.account(*account).map(|_| None),
        NamedPrincipal::Arn(_)
            if named.is_federated_user()
                && rules_for_cluster_version(view) == RulesVersion::Current =>
        {
            view.account(named.account()?).map(|_| None)
        }
        NamedPrincipal::Arn(arn) => {
            // A session has no permanent id to bind to.
            if let Ok(session) = arn.parse::<SessionArn>() {
                return view.role_named(session.account, &session.role).map(|_| None);
            }
            let id = view.unique_id(&arn.parse().ok()?)?;
            Some(Some((arn.clone(), id)))
        }
        NamedPrincipal::UniqueId(id) => view.principal_policies(id).map(|_| None),
        NamedPrincipal::CanonicalUser(_) => None,
    }
}

/// Rejects a key policy that would not allow its author to call `PutKeyPolicy` again.
pub(super) fn refuse_lockout(
    view: &View,
    command: &Command,
    check: &proto::LockoutCheck,
    key: &KeyArn,
    policy: &Policy,
) -> Result<(), Reason> {
    let caller = author_as_caller(view, command)?;
    let id = if command.role_id.is_empty() { &command.user_id } else { &command.role_id };
    let own = view.principal_policies(id).ok_or(Reason::PolicyLockout)?;
    let resource = key.to_string();
    let query = Query {
        caller: &caller,
        action: "kms:PutKeyPolicy",
        resource: &resource,
        owner: key.account,
        context: &lockout_context(view, check)?,
        encryption_context: &[],
        rules: rules_for_cluster_version(view),
    };
    let identity: Vec<NamedDocument<'_>> =
        own.identity.iter().map(NamedPolicy::as_document).collect();
    let session = session_policies(view, command, check)?;
    let session: Vec<NamedDocument<'_>> = session.iter().map(NamedPolicy::as_document).collect();
    let policies = Policies {
        resource: Some(&policy.document),
        identity: &identity,
        boundary: own.boundary.as_ref().map(NamedPolicy::as_document),
        session: &session,
        ..Policies::default()
    };
    if can_put_key_policy(&query, &policies) { Ok(()) } else { Err(Reason::PolicyLockout) }
}

/// Selects the policy rules by cluster version, so that members on different releases agree.
fn rules_for_cluster_version(view: &View) -> RulesVersion {
    if view.cluster_version() < AWS_POLICY_RULES_VERSION {
        RulesVersion::Version8
    } else {
        RulesVersion::Current
    }
}

fn session_policies(
    view: &View,
    command: &Command,
    check: &proto::LockoutCheck,
) -> Result<Vec<NamedPolicy>, Reason> {
    let inline = (!check.session_policy.is_empty()).then(|| {
        let policy = Policy::new(&check.session_policy, BTreeMap::new());
        Ok(NamedPolicy { name: "session".to_owned(), policy: policy.into() })
    });
    let managed = command.session_policy_ids.iter().map(|id| {
        let id = id.parse().map_err(|_| Reason::Malformed)?;
        view.managed_policy(&id)
            .map(|policy| default_version_policy(policy))
            .ok_or(Reason::PolicyLockout)
    });
    inline.into_iter().chain(managed).collect()
}

fn author_as_caller(view: &View, command: &Command) -> Result<Caller, Reason> {
    let text = command.principal.as_str();
    if !command.role_id.is_empty() {
        let id = command.role_id.parse().map_err(|_| Reason::Malformed)?;
        let role = view.role(&id).ok_or(Reason::PolicyLockout)?.arn();
        let session = text.rsplit_once('/').ok_or(Reason::Malformed)?.1;
        let caller = Caller::session(role.account, &role.path_and_name(), session);
        return Ok(caller.with_unique_id(&command.role_id));
    }
    if let Ok(user) = text.parse::<IamArn>() {
        let caller = Caller::user(user.account, &user.path_and_name());
        return Ok(caller.with_unique_id(&command.user_id));
    }
    let root: RootOrUserArn = text.parse().map_err(|_| Reason::Malformed)?;
    Ok(Caller::root(root.account()))
}

fn lockout_context(view: &View, check: &proto::LockoutCheck) -> Result<Context, Reason> {
    let mut context = Context::new();
    for proto::ConditionKey { name, values, defaulted } in &check.context {
        for value in values {
            if *defaulted {
                context.add_default(name, value);
            } else {
                context.add(name, value);
            }
        }
    }
    if let Some(claims) = &check.known_claims
        && view.cluster_version() >= UNKNOWN_CLAIMS_VERSION
    {
        let issuer = claims.issuer.parse().map_err(|_| Reason::Malformed)?;
        context.add_unknown(UnknownKeys::ClaimsExcept { issuer, known: claims.names.clone() });
    }
    Ok(context)
}
