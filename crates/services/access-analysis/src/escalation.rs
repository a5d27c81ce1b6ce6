//! Finds the actions with which an actor can give itself more use of a key.

use std::sync::{Arc, LazyLock};

use keystead_policy::actions::{FurtherAccess, Protocol};
use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_policy::{Action, Grant, NamedPrincipal, action};
use keystead_review_api::Escalation;
use keystead_state_machine::Key;
use keystead_types::{AccountId, GrantOperation, Principal};

use crate::actor::Actor;
use crate::analysis::{Analysis, group};
use crate::call::Target;
use crate::domains::PRINCIPAL_TAG;
use crate::iam_changes::{Entity, iam_changes};
use crate::key_actions::{can_have_stored_keys, uses_of};
use crate::requests::{Requests, Supposing};

const PUT_KEY_POLICY: Action = action!("kms:PutKeyPolicy");
const CREATE_GRANT: Action = action!("kms:CreateGrant");
const ENROL: Action = action!("keystead:EnrolKmipCertificate");
const PASS_ROLE: Action = action!("iam:PassRole");

/// The actions on a key that can give further access, by their effect.
static KEY_CHANGES: LazyLock<Vec<(FurtherAccess, Vec<Action>)>> = LazyLock::new(|| {
    let on_keys = Action::all().filter(|action| action.declaration().key_access.is_some());
    let (actions, effects): (Vec<_>, Vec<_>) =
        on_keys.filter_map(|action| Some((action, action.declaration().further_access?))).unzip();
    group(&actions, effects)
});

impl Analysis<'_> {
    /// Returns the ways to one action, or else to any use of the key, unless the actor always has it.
    /// The certain ways come first.
    pub fn escalations(
        &self,
        actor: &Actor,
        key: &Arc<Key>,
        action: Option<Action>,
    ) -> Vec<Escalation> {
        let wanted: Vec<_> = action.map_or_else(|| uses_of(key), |action| vec![action]);
        let on_key = Requests::new(self.world, actor, Target::Key(key));
        let search = Search { analysis: self, key, on_key, wanted: &wanted };
        let own = Entity::of(actor, self.world);
        let mut found = search.by_key_policy_or_grant(own.as_ref().is_some_and(Entity::has_denial));
        found.extend(search.by_other_changes_of_the_key());
        found.extend(own.iter().flat_map(|own| search.in_iam(own)));
        found.extend(own.as_ref().and_then(|own| search.by_enrolment(own)));
        if !found.is_empty() && !search.gains(&wanted, |_| Formula::ALWAYS) {
            found.clear();
        }
        found.sort_by_key(|way| !way.is_certain);
        found
    }
}

struct Search<'a, 'w> {
    analysis: &'a Analysis<'w>,
    key: &'a Key,
    on_key: Requests<'a>,
    wanted: &'a [Action],
}

impl Search<'_, '_> {
    /// No grant lifts a Deny or a boundary, and no key policy lifts a Deny of the actor's own. The
    /// way is then not certain, but the actor may be able to become the principal that it allows.
    fn by_key_policy_or_grant(&self, has_own_denial: bool) -> Vec<Escalation> {
        let is_grantable = |action: &Action| action.operation().parse::<GrantOperation>().is_ok();
        let helps = Formula::constant(self.wanted.iter().any(is_grantable));
        let ways = [
            (PUT_KEY_POLICY, self.on_key.formula(PUT_KEY_POLICY), !has_own_denial),
            (CREATE_GRANT, self.grants_by_policy() & helps, false),
        ];
        let possible = ways.into_iter().filter(|(_, formula, _)| *formula != Formula::NEVER);
        let found = possible.filter_map(|(action, formula, always_helps)| {
            let helps = always_helps || self.gains(self.wanted, |wanted| self.with_grant(wanted));
            self.way(self.on_key, action, &formula, helps)
        });
        found.collect()
    }

    fn by_other_changes_of_the_key(&self) -> Vec<Escalation> {
        let (on_key, mut found) = (self.on_key, Vec::new());
        for (effect, actions) in KEY_CHANGES.iter() {
            let changed_keys: &[&str] = match effect {
                _ if matches!(actions[..], [PUT_KEY_POLICY | CREATE_GRANT]) => continue,
                FurtherAccess::Replicates if !self.key.id.is_multi_region() => continue,
                FurtherAccess::Relabels => &["aws:resourcetag/"],
                FurtherAccess::ChangesAliases => &["kms:resourcealiases", "kms:requestalias"],
                _ => &[],
            };
            let formulas = actions.iter().zip(on_key.formulas(actions));
            let ways = Vec::from_iter(
                formulas.filter_map(|(action, formula)| self.way(on_key, *action, &formula, false)),
            );
            if !ways.is_empty() && (changed_keys.is_empty() || self.is_tested(changed_keys)) {
                found.extend(ways);
            }
        }
        found
    }

    /// Whoever enrols a certificate for a role can do in KMIP what that role may. The way is not
    /// certain, because the conditions of the role's policies are not checked with those of the call.
    fn by_enrolment(&self, own: &Entity) -> Option<Escalation> {
        if own.account != self.key.account
            || !can_have_stored_keys(self.key)
            || !own.has_statement_for(ENROL)
        {
            return None;
        }
        let on_iam = Requests { target: Target::Iam(own.account), ..self.on_key };
        let mut wanted = self.wanted.to_vec();
        wanted.retain(|action| action.declaration().protocols.contains(&Protocol::Kmip));
        let passing = on_iam.formula(PASS_ROLE);
        let helps = |role: &Actor| {
            let as_role = Requests { actor: role, ..self.on_key };
            role.principal().map(Principal::account) == Some(own.account)
                && on_iam.may_satisfy(
                    PASS_ROLE,
                    &passing.given(RESOURCE, std::slice::from_ref(&role.name)),
                )
                && self.gains(&wanted, |action| as_role.formula(action))
        };
        if !self.analysis.roles_for_certificates().iter().any(helps) {
            return None;
        }
        self.way(on_iam, ENROL, &on_iam.formula(ENROL).given(RESOURCE, &["*".to_owned()]), false)
    }

    /// Returns when a policy allows CreateGrant. A grant allows only grants that give no more.
    fn grants_by_policy(&self) -> Formula {
        self.with_grants(CREATE_GRANT, &[])
    }

    fn with_grant(&self, action: Action) -> Formula {
        let grant = Grant {
            id: "",
            grantee: &NamedPrincipal::Wildcard,
            operations: &[action.operation()],
            encryption_context_equals: None,
            encryption_context_subset: None,
            source_arn: None,
        };
        self.with_grants(action, &[grant])
    }

    fn with_grants(&self, action: Action, grants: &[Grant<'_>]) -> Formula {
        Requests { grants: Some(grants), ..self.on_key }.formula(action)
    }

    fn in_iam(&self, own: &Entity) -> Vec<Escalation> {
        let on_iam = Requests { target: Target::Iam(own.account), ..self.on_key };
        let mut found = Vec::new();
        for (effect, kind, action) in
            iam_changes().filter(|(.., action)| own.has_statement_for(*action))
        {
            let formula = on_iam.formula(action);
            let on_own = Formula::any(own.arns(kind).map(|arn| formula.given(RESOURCE, &[arn])));
            let is_direct = effect == FurtherAccess::Allows
                && on_own != Formula::NEVER
                && self.gains_by_rewriting(self.wanted);
            let helps_own =
                is_direct || (on_own != Formula::NEVER && self.helps(effect, own, on_iam));
            let way = self.way(on_iam, action, &on_own, is_direct && !own.has_denial());
            let on_others = || {
                let is_possible =
                    on_iam.may_satisfy(action, &(formula.clone() & own.others(effect, kind)));
                is_possible
                    .then(|| Escalation { action: action.to_string(), ..Escalation::default() })
            };
            found.extend(way.filter(|_| helps_own).or_else(on_others));
        }
        if !found.is_empty() && !self.concerns(own.account) {
            found.clear();
        }
        found
    }

    /// Whether a change of the actor's own entity may lead to the key, in one step or in several.
    fn helps(&self, effect: FurtherAccess, own: &Entity, on_iam: Requests<'_>) -> bool {
        match effect {
            FurtherAccess::RemovesDenial if !own.has_denial() => false,
            FurtherAccess::Allows | FurtherAccess::RemovesDenial => {
                // A boundary that permits only more changes of its own policies keeps the actor in.
                let rewritten = on_iam.supposing(Supposing::RewrittenPolicies);
                let leads_on = |(effect, kind, _): &(FurtherAccess, &str, _)| {
                    !matches!(
                        (effect, *kind),
                        (FurtherAccess::Allows | FurtherAccess::RemovesDenial, "user" | "group")
                    )
                };
                let further = iam_changes().filter(leads_on).map(|(.., action)| action);
                self.gains_by_rewriting(&[self.wanted, &[PUT_KEY_POLICY, CREATE_GRANT]].concat())
                    || further
                        .chain([
                            action!("sts:AssumeRole"),
                            action!("sts:GetFederationToken"),
                            ENROL,
                        ])
                        .any(|it| rewritten.formula(it) != Formula::NEVER)
            }
            FurtherAccess::LiftsBoundary => own.policies.boundary.is_some(),
            FurtherAccess::Relabels => {
                self.is_tested(&[PRINCIPAL_TAG, "aws:username", "aws:principalarn"])
            }
            FurtherAccess::Borrows
            | FurtherAccess::ChangesAliases
            | FurtherAccess::Grants
            | FurtherAccess::Replicates
            | FurtherAccess::Enrols => false,
        }
    }

    /// Whether any policy tests a condition key that begins with one of these. It need not be the
    /// actor's own: the actor may be able to become its holder.
    fn is_tested(&self, starts: &[&str]) -> bool {
        let is_it = |key: &str| starts.iter().any(|start| key.starts_with(start));
        self.key.policy.document.context_keys().any(|key| is_it(&key))
            || self.analysis.keys_in_iam().iter().any(|key| is_it(key))
    }

    /// Whether a key or a role of the key's account has anything to do with an account.
    fn concerns(&self, account: AccountId) -> bool {
        let (view, key) = (self.on_key.world.view, self.key);
        let trust = view.roles_of(key.account, None).map(|role| &role.trust_policy);
        let named = [&key.policy].into_iter().chain(trust).flat_map(|it| it.document.principals());
        let mut named = named.chain(view.grants_on(key.id, None).map(|it| &it.grantee.resolved));
        account == key.account
            || named.any(|named| match named {
                NamedPrincipal::Wildcard => true,
                NamedPrincipal::UniqueId(id) => {
                    view.principal_arn(id).is_some_and(|it| it.account == account)
                }
                _ => named.account() == Some(account),
            })
    }

    /// A way with conditions is not certain: they may forbid just the call that would help.
    fn way(
        &self,
        requests: Requests<'_>,
        action: Action,
        formula: &Formula,
        helps: bool,
    ) -> Option<Escalation> {
        let possible = self.analysis.possible_sessions(requests.actor, formula);
        let conditions = requests.conditions(action, formula, &possible)?;
        Some(Escalation {
            action: action.to_string(),
            is_certain: helps && conditions.is_empty(),
            conditions,
        })
    }

    fn gains_by_rewriting(&self, actions: &[Action]) -> bool {
        self.gains(actions, |it| self.on_key.supposing(Supposing::RewrittenPolicies).formula(it))
    }

    /// Whether `allowed` may have a request that is denied now.
    fn gains(&self, actions: &[Action], allowed: impl Fn(Action) -> Formula) -> bool {
        actions
            .iter()
            .any(|&it| self.on_key.may_satisfy(it, &(allowed(it) & !self.on_key.formula(it))))
    }
}
