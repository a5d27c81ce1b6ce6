//! Evaluates all policies that apply to a request.
//!
//! Every statement is evaluated for every request, so `explain` only has to run the same evaluation
//! with a callback that records each result.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::caller::{PrincipalMatch, Principals};
use crate::condition::Condition;
use crate::document::{Document, Effect, Statement};
use crate::elements::PatternElement;
use crate::kind::Kind;
use crate::query::{
    ActionBuffer, DecidedBy, ExplanationEntry, Grant, ImplicitDenyReason, Mismatch, NamedDocument,
    Policies, PolicySource, Query, StatementRef, Verdict,
};
use crate::rules::{RulesVersion, is_owner_only};
use crate::withheld_iam::{self, Coverage};

/// Decides whether the policies allow a request.
pub fn decide<'a>(query: &Query<'_>, policies: &Policies<'a>) -> Verdict<'a> {
    evaluate(query, policies, |_| {})
}

/// Decides like [`decide`], and also returns the result of each statement and grant.
pub fn explain<'a>(
    query: &Query<'_>,
    policies: &Policies<'a>,
) -> (Verdict<'a>, Vec<ExplanationEntry<'a>>) {
    let mut steps = Vec::new();
    let verdict = evaluate(query, policies, |step| steps.push(step));
    (verdict, steps)
}

/// Whether the caller could still call `PutKeyPolicy` if `policies.key` were the key's policy. The
/// action in `query` is ignored.
pub fn can_put_key_policy(query: &Query<'_>, policies: &Policies<'_>) -> bool {
    let mut context = query.context.clone();
    context.remove("kms:PolicyName");
    context.add("kms:PolicyName", "default");
    let query = Query { action: "kms:PutKeyPolicy", context: &context, ..*query };
    decide(&query, policies).is_allow()
}

/// The matching statements of one kind of policy, or the matching grants.
#[derive(Default, Clone, Copy)]
struct Matches<'a> {
    deny: Option<StatementRef<'a>>,
    /// This field and the next two hold the first allow at each level of [`PrincipalMatch`].
    account_allow: Option<DecidedBy<'a>>,
    direct_allow: Option<DecidedBy<'a>>,
    exact_allow: Option<DecidedBy<'a>>,
    /// Whether an allow did not count because the policies withhold `iam:*`.
    has_withheld_allow: bool,
}

impl<'a> Matches<'a> {
    fn record_allow(&mut self, named: PrincipalMatch, by: DecidedBy<'a>) {
        let slot = match named {
            PrincipalMatch::ByAccount => &mut self.account_allow,
            PrincipalMatch::Direct => &mut self.direct_allow,
            PrincipalMatch::Exact => &mut self.exact_allow,
        };
        slot.get_or_insert(by);
    }
}

struct Evaluation<'q, 'w, W> {
    query: &'q Query<'q>,
    action: Cow<'q, str>,
    /// Whether the rule of [`withheld_iam`] applies to the action.
    manages_identities: bool,
    on_step: &'w mut W,
}

/// Returns whether the permissions boundary or the session policies lack an allow, and which.
pub(crate) fn blocking_boundary_or_session(
    query: &Query<'_>,
    policies: &Policies<'_>,
) -> Option<ImplicitDenyReason> {
    let mut unwatched = |_: ExplanationEntry<'_>| {};
    let mut buffer = [0; _];
    let mut run = Evaluation::new(query, &mut buffer, &mut unwatched);
    let boundary = run.match_policies(PolicySource::Boundary, policies.boundary.as_slice());
    let session = run.match_policies(PolicySource::Session, policies.session);
    let limits = PermissionLimits::new(policies, boundary, session);
    let (boundary, session) = (limits.boundary_allows, limits.session_allows);
    (!boundary)
        .then_some(ImplicitDenyReason::Boundary)
        .or((!session).then_some(ImplicitDenyReason::Session))
}

fn evaluate<'a>(
    query: &Query<'_>,
    policies: &Policies<'a>,
    mut on_step: impl FnMut(ExplanationEntry<'a>),
) -> Verdict<'a> {
    let mut buffer = [0; _];
    let mut run = Evaluation::new(query, &mut buffer, &mut on_step);
    let identity = run.match_policies(PolicySource::Identity, policies.identity);
    let boundary = run.match_policies(PolicySource::Boundary, policies.boundary.as_slice());
    let session = run.match_policies(PolicySource::Session, policies.session);
    let key = policies.resource.map(|document| NamedDocument { name: "", document });
    let kind = policies.resource.map(Document::kind);
    let source = if kind == Some(Kind::Trust) { PolicySource::Trust } else { PolicySource::Key };
    let key = run.match_policies(source, key.as_slice());
    let grants = run.match_grants(policies.grants);

    let denials = [identity.deny, boundary.deny, session.deny, key.deny];
    if let Some(statement) = denials.into_iter().flatten().next() {
        return Verdict::ExplicitDeny(statement);
    }
    let foreign = query.caller.account() != Some(query.owner);
    if foreign && query.rules != RulesVersion::Version8 && is_owner_only(&run.action) {
        return Verdict::ImplicitDeny(ImplicitDenyReason::SameAccount);
    }
    let limits = PermissionLimits::new(policies, boundary, session);
    let own = if query.caller.is_root() { Some(DecidedBy::Root) } else { identity.direct_allow };
    let allow_paths = allow_paths(query, kind.map(|kind| (kind, key)), grants, own);
    let is_only_withheld = (own.is_some() || identity.has_withheld_allow)
        && (limits.boundary_allows || boundary.has_withheld_allow)
        && (limits.session_allows || session.has_withheld_allow);
    match verdict_from_paths(&allow_paths, own, limits) {
        Verdict::ImplicitDeny(ImplicitDenyReason::ResourcePolicyOrGrant)
            if kind == Some(Kind::Trust) =>
        {
            Verdict::ImplicitDeny(ImplicitDenyReason::Trust)
        }
        Verdict::ImplicitDeny(missing) if is_only_withheld => {
            Verdict::ImplicitDeny(match missing {
                ImplicitDenyReason::Identity if identity.has_withheld_allow => {
                    ImplicitDenyReason::IamWithheld(PolicySource::Identity)
                }
                ImplicitDenyReason::Boundary if boundary.has_withheld_allow => {
                    ImplicitDenyReason::IamWithheld(PolicySource::Boundary)
                }
                ImplicitDenyReason::Session if session.has_withheld_allow => {
                    ImplicitDenyReason::IamWithheld(PolicySource::Session)
                }
                missing => missing,
            })
        }
        verdict => verdict,
    }
}

/// Whether the permissions boundary and the session policies each permit the request.
#[derive(Clone, Copy)]
struct PermissionLimits {
    boundary_allows: bool,
    session_allows: bool,
}

impl PermissionLimits {
    fn new(policies: &Policies<'_>, boundary: Matches<'_>, session: Matches<'_>) -> Self {
        Self {
            boundary_allows: policies.boundary.is_none() || boundary.direct_allow.is_some(),
            session_allows: policies.session.is_empty() || session.direct_allow.is_some(),
        }
    }
}

/// One way in which a request can be allowed: the statement or grant that allows it, if any, and
/// which other policies must allow it too.
struct AllowPath<'a> {
    allowed_by: Option<DecidedBy<'a>>,
    needs_identity_policy: bool,
    needs_boundary_and_session: bool,
}

fn allow_paths<'a>(
    query: &Query<'_>,
    key: Option<(Kind, Matches<'a>)>,
    grants: Matches<'a>,
    own: Option<DecidedBy<'a>>,
) -> SmallVec<AllowPath<'a>, 5> {
    let at_home = query.caller.account() == Some(query.owner);
    let Some((kind, key)) = key else {
        // Without a resource policy, only identity policies in the owning account can allow.
        let by = own.filter(|_| at_home);
        return SmallVec::from([AllowPath {
            allowed_by: by,
            needs_identity_policy: false,
            needs_boundary_and_session: true,
        }]);
    };
    let foreign = needs_identity_policy(query, kind);
    SmallVec::from([
        AllowPath {
            allowed_by: key.exact_allow,
            needs_identity_policy: foreign,
            needs_boundary_and_session: foreign,
        },
        AllowPath {
            allowed_by: key.direct_allow,
            needs_identity_policy: foreign,
            needs_boundary_and_session: true,
        },
        AllowPath {
            allowed_by: key.account_allow,
            needs_identity_policy: true,
            needs_boundary_and_session: true,
        },
        AllowPath {
            allowed_by: grants.exact_allow.or(grants.direct_allow),
            needs_identity_policy: false,
            needs_boundary_and_session: true,
        },
        AllowPath {
            allowed_by: grants.account_allow,
            needs_identity_policy: true,
            needs_boundary_and_session: true,
        },
    ])
}

/// Whether a resource policy of this kind cannot allow the request alone, even if it names the caller.
pub(crate) fn needs_identity_policy(query: &Query<'_>, kind: Kind) -> bool {
    // A service or an identity provider has no account, so it needs no identity policy.
    let of_no_account =
        query.caller.is_service() || (kind == Kind::Trust && query.caller.is_federated_provider());
    query.caller.account() != Some(query.owner) && !of_no_account
}

/// Allows by the first path whose needs are all met. Otherwise denies, and reports what the last
/// path with an allow lacked. `own` is the allow from the caller's identity policies.
fn verdict_from_paths<'a>(
    allow_paths: &[AllowPath<'a>],
    own: Option<DecidedBy<'a>>,
    limits: PermissionLimits,
) -> Verdict<'a> {
    let mut missing = ImplicitDenyReason::ResourcePolicyOrGrant;
    if let [AllowPath { needs_identity_policy: false, allowed_by: None, .. }] = allow_paths {
        missing = ImplicitDenyReason::Identity;
    }
    for path in allow_paths {
        let Some(by) = path.allowed_by else { continue };
        if path.needs_identity_policy && own.is_none() {
            missing = ImplicitDenyReason::Identity;
        } else if path.needs_boundary_and_session && !limits.boundary_allows {
            missing = ImplicitDenyReason::Boundary;
        } else if path.needs_boundary_and_session && !limits.session_allows {
            missing = ImplicitDenyReason::Session;
        } else {
            return Verdict::Allow { by, also_by: own.filter(|_| path.needs_identity_policy) };
        }
    }
    Verdict::ImplicitDeny(missing)
}

impl<'q, 'w, W> Evaluation<'q, 'w, W> {
    fn new(query: &'q Query<'q>, buffer: &'q mut ActionBuffer, on_step: &'w mut W) -> Self {
        let action = query.lowercase_action(buffer);
        let manages_identities = withheld_iam::concerns(&action);
        Self { query, action, manages_identities, on_step }
    }
}

impl<W> Evaluation<'_, '_, W> {
    fn match_policies<'a>(
        &mut self,
        source: PolicySource,
        documents: &[NamedDocument<'a>],
    ) -> Matches<'a>
    where
        W: FnMut(ExplanationEntry<'a>),
    {
        let mut found = Matches::default();
        let is_iam_denied = self.manages_identities && self.denies_iam(documents);
        for NamedDocument { name, document } in documents {
            for (index, statement) in document.statements.iter().enumerate() {
                let sid = statement.sid.as_deref();
                let place = StatementRef { source, policy_name: name, index, sid };
                let by = DecidedBy::Statement(place);
                let mut applies = self.match_statement(statement);
                if self.manages_identities
                    && applies.is_ok()
                    && self.is_withheld(statement, is_iam_denied)
                {
                    applies = Err(Mismatch::IamWithheld);
                    found.has_withheld_allow = true;
                }
                let (effect, miss) = (statement.effect, applies.err());
                (self.on_step)(ExplanationEntry { source: by, effect, mismatch: miss });
                match (applies, effect) {
                    (Ok(_), Effect::Deny) => {
                        found.deny.get_or_insert(place);
                    }
                    (Ok(named), Effect::Allow) => found.record_allow(named, by),
                    (Err(_), _) => {}
                }
            }
        }
        found
    }

    fn match_grants<'a>(&mut self, grants: &[Grant<'a>]) -> Matches<'a>
    where
        W: FnMut(ExplanationEntry<'a>),
    {
        let mut found = Matches::default();
        for grant in grants {
            let source = DecidedBy::Grant(grant.id);
            let covers = grant.match_query(self.query);
            (self.on_step)(ExplanationEntry {
                source,
                effect: Effect::Allow,
                mismatch: covers.err(),
            });
            if let Ok(named) = covers {
                found.record_allow(named, source);
            }
        }
        found
    }

    /// Whether the policies deny `iam:*` on all users and roles, under the conditions of this request.
    #[cold]
    fn denies_iam(&self, documents: &[NamedDocument<'_>]) -> bool {
        let statements = documents.iter().flat_map(|named| &named.document.statements);
        let denials = statements.filter(|statement| statement.denies_all_of_iam());
        withheld_iam::all_identities(self.query.owner).iter().all(|arn| {
            denials.clone().any(|denial| self.match_apart_from_action(denial, arn).is_ok())
        })
    }

    /// Whether a statement that covers the action is an allow that does not count.
    #[cold]
    fn is_withheld(&self, statement: &Statement, is_iam_denied: bool) -> bool {
        statement.effect == Effect::Allow
            && match statement.coverage(&self.action) {
                Coverage::Named => false,
                Coverage::Unnamed => is_iam_denied,
                Coverage::ExcludingIam => true,
            }
    }

    /// Checks whether a statement applies, with the cheapest tests first.
    fn match_statement<'a>(
        &self,
        statement: &'a Statement,
    ) -> Result<PrincipalMatch, Mismatch<'a>> {
        let (Some(actions), Some(_)) = (&statement.actions, &statement.resources) else {
            return Err(Mismatch::NoActionsOrResources);
        };
        if !actions.covers_action(&self.action) {
            return Err(Mismatch::Action);
        }
        self.match_apart_from_action(statement, self.query.resource)
    }

    fn match_apart_from_action<'a>(
        &self,
        statement: &'a Statement,
        resource: &str,
    ) -> Result<PrincipalMatch, Mismatch<'a>> {
        let Query { context, rules, .. } = *self.query;
        // A statement without principals is from the caller's own policies, so it matches directly.
        let named = match &statement.principals {
            None => PrincipalMatch::Direct,
            Some(principals) => {
                principals.match_caller(self.query.caller).ok_or(Mismatch::Principal)?
            }
        };
        // A test that depends on an unknown key counts against the caller.
        let result_if_undecidable = statement.effect == Effect::Deny;
        let covers_resource = |resources: &PatternElement| {
            if context.has_unknown_keys() && resources.is_undecidable(resource, context) {
                return result_if_undecidable;
            }
            resources.applies_to(resource, context, rules)
        };
        if !statement.resources.as_ref().is_some_and(covers_resource) {
            return Err(Mismatch::Resource);
        }
        let holds = |condition: &Condition| {
            if context.has_unknown_keys() && condition.is_undecidable(context) {
                return result_if_undecidable;
            }
            condition.holds(context, rules)
        };
        match statement.conditions.iter().find(|condition| !holds(condition)) {
            None => Ok(statement.effective_match(named, rules)),
            Some(failed) => {
                Err(Mismatch::Condition { operator: &failed.operator, key: &failed.key })
            }
        }
    }
}

impl Statement {
    /// Upgrades a match through `"Principal": "*"` to an exact match if a condition on
    /// `aws:PrincipalArn` selects the caller.
    pub(crate) fn effective_match(
        &self,
        named: PrincipalMatch,
        rules: RulesVersion,
    ) -> PrincipalMatch {
        let everybody = self.principals.as_ref().is_some_and(Principals::is_wildcard);
        let by_condition = || self.conditions.iter().any(Condition::restricts_principal_arn);
        if rules == RulesVersion::Current
            && named == PrincipalMatch::Direct
            && everybody
            && by_condition()
        {
            PrincipalMatch::Exact
        } else {
            named
        }
    }
}
