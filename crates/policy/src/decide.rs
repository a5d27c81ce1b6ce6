//! Evaluates all policies that apply to a request.
//!
//! Every statement is evaluated for every request, so an explanation is the same evaluation with an
//! observer.

use crate::caller::{Named, Principals};
use crate::condition::Condition;
use crate::document::{Document, Effect, Statement};
use crate::kind::Kind;
use crate::question::{
    Attached, By, Grant, Miss, Missing, Policies, Query, Source, StatementRef, Step, Verdict,
};
use crate::rules::{Rules, is_for_owner_only};

/// Decides whether the policies allow a request.
pub fn decide<'a>(query: &Query<'_>, policies: &Policies<'a>) -> Verdict<'a> {
    judge(query, policies, |_| {})
}

/// Decides like [`decide`], and also returns the result of each statement and grant.
pub fn explain<'a>(query: &Query<'_>, policies: &Policies<'a>) -> (Verdict<'a>, Vec<Step<'a>>) {
    let mut steps = Vec::new();
    let verdict = judge(query, policies, |step| steps.push(step));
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

/// The statements of one source, or the grants, that match a request.
#[derive(Default, Clone, Copy)]
struct Found<'a> {
    deny: Option<StatementRef<'a>>,
    /// The first allow for each level of [`PrincipalMatch`].
    by_account: Option<By<'a>>,
    directly: Option<By<'a>>,
    itself: Option<By<'a>>,
}

impl<'a> Found<'a> {
    fn allow(&mut self, named: Named, by: By<'a>) {
        let slot = match named {
            Named::ByAccount => &mut self.by_account,
            Named::Directly => &mut self.directly,
            Named::Itself => &mut self.itself,
        };
        slot.get_or_insert(by);
    }
}

/// The evaluation of one request.
struct Run<'q, 'w, W> {
    query: &'q Query<'q>,
    action: String,
    watch: &'w mut W,
}

/// Returns the permissions boundary or session policy that blocks the request, if any.
pub(crate) fn limit(query: &Query<'_>, policies: &Policies<'_>) -> Option<Missing> {
    let mut unwatched = |_: Step<'_>| {};
    let mut run = Run::new(query, &mut unwatched);
    let boundary = run.scan(Source::Boundary, policies.boundary.as_slice());
    let session = run.scan(Source::Session, policies.session);
    let limits = Limits::of(policies, boundary, session);
    let (boundary, session) = (limits.boundary, limits.session);
    (!boundary).then_some(Missing::Boundary).or((!session).then_some(Missing::Session))
}

fn judge<'a>(
    query: &Query<'_>,
    policies: &Policies<'a>,
    mut watch: impl FnMut(Step<'a>),
) -> Verdict<'a> {
    let mut run = Run::new(query, &mut watch);
    let identity = run.scan(Source::Identity, policies.identity);
    let boundary = run.scan(Source::Boundary, policies.boundary.as_slice());
    let session = run.scan(Source::Session, policies.session);
    let key = policies.key.map(|document| Attached { name: "", document });
    let kind = policies.key.map(Document::kind);
    let source = if kind == Some(Kind::Trust) { Source::Trust } else { Source::Key };
    let key = run.scan(source, key.as_slice());
    let grants = run.grants(policies.grants);

    let denials = [identity.deny, boundary.deny, session.deny, key.deny];
    if let Some(statement) = denials.into_iter().flatten().next() {
        return Verdict::ExplicitDeny(statement);
    }
    let foreign = query.caller.account() != Some(query.owner);
    if foreign
        && query.rules != Rules::Version8
        && is_for_owner_only(&query.action.to_ascii_lowercase())
    {
        return Verdict::ImplicitDeny(Missing::Account);
    }
    let limits = Limits::of(policies, boundary, session);
    let own = if query.caller.is_root() { Some(By::Root) } else { identity.directly };
    let ways = ways(query, kind.map(|kind| (kind, key)), grants, own);
    match settle(&ways, own, limits) {
        Verdict::ImplicitDeny(Missing::Key) if kind == Some(Kind::Trust) => {
            Verdict::ImplicitDeny(Missing::Trust)
        }
        verdict => verdict,
    }
}

/// Whether the permissions boundary and the session policies each permit the request.
#[derive(Clone, Copy)]
struct Limits {
    boundary: bool,
    session: bool,
}

impl Limits {
    fn of(policies: &Policies<'_>, boundary: Found<'_>, session: Found<'_>) -> Self {
        Self {
            boundary: policies.boundary.is_none() || boundary.directly.is_some(),
            session: policies.session.is_empty() || session.directly.is_some(),
        }
    }
}

/// One way in which a request can be allowed: the allow, and its further requirements.
struct Way<'a> {
    by: Option<By<'a>>,
    needs_own: bool,
    limited: bool,
}

fn ways<'a>(
    query: &Query<'_>,
    key: Option<(Kind, Found<'a>)>,
    grants: Found<'a>,
    own: Option<By<'a>>,
) -> Vec<Way<'a>> {
    let at_home = query.caller.account() == Some(query.owner);
    let Some((kind, key)) = key else {
        // Without a key policy, only the policies of the owning account can allow.
        let by = own.filter(|_| at_home);
        return vec![Way { by, needs_own: false, limited: true }];
    };
    // A caller without an account has no identity policies that could allow anything.
    let of_no_account =
        query.caller.is_service() || (kind == Kind::Trust && query.caller.is_provider());
    let foreign = !at_home && !of_no_account;
    vec![
        Way { by: key.itself, needs_own: foreign, limited: foreign },
        Way { by: key.directly, needs_own: foreign, limited: true },
        Way { by: key.by_account, needs_own: true, limited: true },
        Way { by: grants.itself.or(grants.directly), needs_own: false, limited: true },
        Way { by: grants.by_account, needs_own: true, limited: true },
    ]
}

/// Returns the first path that allows the request, or what the last candidate lacked.
fn settle<'a>(ways: &[Way<'a>], own: Option<By<'a>>, limits: Limits) -> Verdict<'a> {
    let mut missing = Missing::Key;
    if let [Way { needs_own: false, by: None, .. }] = ways {
        missing = Missing::Identity;
    }
    for way in ways {
        let Some(by) = way.by else { continue };
        if way.needs_own && own.is_none() {
            missing = Missing::Identity;
        } else if way.limited && !limits.boundary {
            missing = Missing::Boundary;
        } else if way.limited && !limits.session {
            missing = Missing::Session;
        } else {
            return Verdict::Allow { by, and: own.filter(|_| way.needs_own) };
        }
    }
    Verdict::ImplicitDeny(missing)
}

impl<'q, 'w, W> Run<'q, 'w, W> {
    fn new(query: &'q Query<'q>, watch: &'w mut W) -> Self {
        let action = query.action.to_ascii_lowercase();
        Self { query, action, watch }
    }
}

impl<W> Run<'_, '_, W> {
    fn scan<'a>(&mut self, source: Source, documents: &[Attached<'a>]) -> Found<'a>
    where
        W: FnMut(Step<'a>),
    {
        let mut found = Found::default();
        for Attached { name, document } in documents {
            for (index, statement) in document.statements.iter().enumerate() {
                let sid = statement.sid.as_deref();
                let place = StatementRef { source, document: name, index, sid };
                let by = By::Statement(place);
                let applies = self.applies(statement);
                let (effect, miss) = (statement.effect, applies.err());
                (self.watch)(Step { by, effect, miss });
                match (applies, effect) {
                    (Ok(_), Effect::Deny) => {
                        found.deny.get_or_insert(place);
                    }
                    (Ok(named), Effect::Allow) => found.allow(named, by),
                    (Err(_), _) => {}
                }
            }
        }
        found
    }

    fn grants<'a>(&mut self, grants: &[Grant<'a>]) -> Found<'a>
    where
        W: FnMut(Step<'a>),
    {
        let mut found = Found::default();
        for grant in grants {
            let by = By::Grant(grant.id);
            let covers = grant.covers(self.query);
            (self.watch)(Step { by, effect: Effect::Allow, miss: covers.err() });
            if let Ok(named) = covers {
                found.allow(named, by);
            }
        }
        found
    }

    /// Checks whether a statement applies, with the cheapest tests first.
    fn applies<'a>(&self, statement: &'a Statement) -> Result<Named, Miss<'a>> {
        let context = self.query.context;
        let inert = statement.actions.is_none() || statement.resources.is_none();
        if inert {
            return Err(Miss::Inert);
        }
        let rules = self.query.rules;
        let actions = statement.actions.as_ref();
        if !actions.is_none_or(|actions| actions.apply(&self.action, context, rules)) {
            return Err(Miss::Action);
        }
        // An identity policy applies to the caller to which it is attached.
        let named = match &statement.principals {
            None => Named::Directly,
            Some(principals) => principals.names(self.query.caller).ok_or(Miss::Principal)?,
        };
        let (resources, resource) = (statement.resources.as_ref(), self.query.resource);
        if !resources.is_none_or(|resources| resources.apply(resource, context, rules)) {
            return Err(Miss::Resource);
        }
        match statement.conditions.iter().find(|condition| !condition.holds(context, rules)) {
            None => Ok(statement.closeness(named, rules)),
            Some(failed) => Err(Miss::Condition { operator: &failed.operator, key: &failed.key }),
        }
    }
}

impl Statement {
    /// Refines how closely the statement names the caller. A caller that a condition admits by ARN
    /// counts as named itself, although `Principal` is `*`.
    fn closeness(&self, named: Named, rules: Rules) -> Named {
        let everybody = self.principals.as_ref().is_some_and(Principals::are_all);
        let by_condition = || self.conditions.iter().any(Condition::names_principals);
        if rules == Rules::Current && named == Named::Directly && everybody && by_condition() {
            Named::Itself
        } else {
            named
        }
    }
}
