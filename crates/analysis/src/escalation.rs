//! Finds the actions with which an actor can give itself more use of a key.

use std::sync::Arc;

use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_policy::{Grant, NamedPrincipal};
use keystead_review_api::Escalation;
use keystead_state::Key;
use keystead_types::{AccountId, GrantOperation};

use crate::actor::Actor;
use crate::analysis::Analysis;
use crate::call::Target;
use crate::domains::PRINCIPAL_TAG;
use crate::iam_changes::{Effect, Entity, iam_changes};
use crate::key_actions::{actions_of, is_use};
use crate::requests::{Requests, Supposing};

const PUT_KEY_POLICY: &str = "kms:PutKeyPolicy";
const CREATE_GRANT: &str = "kms:CreateGrant";

/// Actions on a key, and the condition keys that they change.
const KEY_CHANGES: [(&[&str], &[&str]); 2] = [
    (&["kms:TagResource", "kms:UntagResource"], &["aws:resourcetag/"]),
    (
        &["kms:CreateAlias", "kms:UpdateAlias", "kms:DeleteAlias"],
        &["kms:resourcealiases", "kms:requestalias"],
    ),
];

impl Analysis<'_> {
    /// Returns the ways to one action, or else to any use of the key, unless the actor always has it.
    /// The certain ways come first.
    pub fn escalations(
        &self,
        actor: &Actor,
        key: &Arc<Key>,
        action: Option<&'static str>,
    ) -> Vec<Escalation> {
        let uses = || actions_of(key).into_iter().filter(|action| is_use(action)).collect();
        let wanted: Vec<_> = action.map_or_else(uses, |action| vec![action]);
        let on_key = Requests::new(self.world, actor, Target::Key(key));
        let search = Search { analysis: self, key, on_key, wanted: &wanted };
        let own = Entity::of(actor, self.world);
        let mut found = search.by_key_policy_or_grant(own.as_ref().is_some_and(Entity::has_denial));
        found.extend(search.by_tags_or_aliases());
        found.extend(own.iter().flat_map(|own| search.in_iam(own)));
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
    wanted: &'a [&'static str],
}

impl Search<'_, '_> {
    /// No grant lifts a Deny or a boundary, and no key policy lifts a Deny of the actor's own. The
    /// way is then not certain, but the actor may be able to become the principal that it allows.
    fn by_key_policy_or_grant(&self, has_own_denial: bool) -> Vec<Escalation> {
        let is_grantable = |action: &&str| action["kms:".len()..].parse::<GrantOperation>().is_ok();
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

    fn by_tags_or_aliases(&self) -> Vec<Escalation> {
        let (on_key, mut found) = (self.on_key, Vec::new());
        for (actions, keys) in KEY_CHANGES {
            let formulas = actions.iter().zip(on_key.formulas(actions));
            let ways = Vec::from_iter(
                formulas.filter_map(|(it, formula)| self.way(on_key, it, &formula, false)),
            );
            if !ways.is_empty() && self.is_tested(keys) {
                found.extend(ways);
            }
        }
        found
    }

    /// Returns when a policy allows CreateGrant. A grant allows only grants that give no more.
    fn grants_by_policy(&self) -> Formula {
        self.with_grants(CREATE_GRANT, &[])
    }

    fn with_grant(&self, action: &'static str) -> Formula {
        let grant = Grant {
            id: "",
            grantee: &NamedPrincipal::Wildcard,
            operations: &[&action["kms:".len()..]],
            encryption_context_equals: None,
            encryption_context_subset: None,
            source_arn: None,
        };
        self.with_grants(action, &[grant])
    }

    fn with_grants(&self, action: &'static str, grants: &[Grant<'_>]) -> Formula {
        Requests { grants: Some(grants), ..self.on_key }.formula(action)
    }

    fn in_iam(&self, own: &Entity) -> Vec<Escalation> {
        let on_iam = Requests { target: Target::Iam(own.account), ..self.on_key };
        let mut found = Vec::new();
        for (effect, kind, action) in
            iam_changes().filter(|(.., action)| own.has_statement_for(action))
        {
            let formula = on_iam.formula(action);
            let on_own = Formula::any(own.arns(kind).map(|arn| formula.given(RESOURCE, &[arn])));
            let is_direct = effect == Effect::Allows
                && on_own != Formula::NEVER
                && self.gains_by_rewriting(self.wanted);
            let helps_own =
                is_direct || (on_own != Formula::NEVER && self.helps(effect, own, on_iam));
            let way = self.way(on_iam, action, &on_own, is_direct && !own.has_denial());
            let on_others = || {
                let is_possible =
                    on_iam.may_satisfy(action, &(formula.clone() & own.others(effect, kind)));
                is_possible
                    .then(|| Escalation { action: action.to_owned(), ..Escalation::default() })
            };
            found.extend(way.filter(|_| helps_own).or_else(on_others));
        }
        if !found.is_empty() && !self.concerns(own.account) {
            found.clear();
        }
        found
    }

    /// Whether a change of the actor's own entity may lead to the key, in one step or in several.
    fn helps(&self, effect: Effect, own: &Entity, on_iam: Requests<'_>) -> bool {
        match effect {
            Effect::RemovesDenial if !own.has_denial() => false,
            Effect::Allows | Effect::RemovesDenial => {
                // A boundary that permits only more changes of its own policies keeps the actor in.
                let rewritten = on_iam.supposing(Supposing::RewrittenPolicies);
                let leads_on = |(effect, kind, _): &(Effect, &str, _)| {
                    !matches!(
                        (effect, *kind),
                        (Effect::Allows | Effect::RemovesDenial, "user" | "group")
                    )
                };
                let further = iam_changes().filter(leads_on).map(|(.., action)| action);
                self.gains_by_rewriting(&[self.wanted, &[PUT_KEY_POLICY, CREATE_GRANT]].concat())
                    || further
                        .chain(["sts:AssumeRole", "sts:GetFederationToken"])
                        .any(|it| rewritten.formula(it) != Formula::NEVER)
            }
            Effect::LiftsBoundary => own.policies.boundary.is_some(),
            Effect::Relabels => {
                self.is_tested(&[PRINCIPAL_TAG, "aws:username", "aws:principalarn"])
            }
            Effect::Borrows => false,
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
        action: &'static str,
        formula: &Formula,
        helps: bool,
    ) -> Option<Escalation> {
        let possible = self.analysis.possible_sessions(requests.actor, formula);
        let conditions = requests.conditions(action, formula, &possible)?;
        Some(Escalation {
            action: action.to_owned(),
            is_certain: helps && conditions.is_empty(),
            conditions,
        })
    }

    fn gains_by_rewriting(&self, actions: &[&'static str]) -> bool {
        self.gains(actions, |it| self.on_key.supposing(Supposing::RewrittenPolicies).formula(it))
    }

    /// Whether `allowed` may have a request that is denied now.
    fn gains(&self, actions: &[&'static str], allowed: impl Fn(&'static str) -> Formula) -> bool {
        actions
            .iter()
            .any(|it| self.on_key.may_satisfy(it, &(allowed(it) & !self.on_key.formula(it))))
    }
}
