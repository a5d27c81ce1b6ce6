//! Finds what one principal may do with one key, with the evaluator that decides real requests.
//!
//! Each action is decided twice: under the best and under the worst assumption about the conditions
//! that depend on the request. If the two differ, the action is allowed under these conditions.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{Arc, LazyLock};

use keystead_access::authorisation_query::{AuthorisationQuery, Requester};
use keystead_access::conditions::Simulation;
use keystead_kms::actions;
use keystead_policy::{
    self as policy, Assumption, DecidedBy, Document, Effect, ExplanationEntry, Grant, Kind,
    NamedDocument, Policies, PolicySource, Query, Verdict,
};
use keystead_region::clock;
use keystead_review_api::{PrincipalKind, Right};
use keystead_state::{Key, NamedPolicy, Policy};
use keystead_types::{KeySpec, KeyUsage};
use serde_json::Value;

use super::candidates::{Candidate, Identity};
use super::keys::constraint_text;
use super::reviewer::Reviewer;

/// How many grants with constraints are looked at for one action, and how many conditions are named.
const MAX_CONDITIONS: usize = 8;
const MAX_TEXT_BYTES: usize = 400;

/// Stands for the policies of another account, which decides by itself.
static ALLOW_ALL: LazyLock<Option<Document>> = LazyLock::new(|| {
    let text = r#"{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
    Document::parse(Kind::Identity, text).ok()
});

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Permission {
    pub conditions: Vec<String>,
    pub allowed_by: Vec<String>,
}

/// The allowed actions.
pub(super) type Permissions = BTreeMap<&'static str, Permission>;

/// Puts the actions together that are allowed for the same reasons.
pub(super) fn group(permissions: Permissions) -> Vec<Right> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (action, permission) in permissions {
        groups.entry(permission).or_default().push(action.to_owned());
    }
    let right = |(Permission { conditions, allowed_by }, actions)| Right {
        actions,
        allowed_by,
        conditions,
    };
    groups.into_iter().map(right).collect()
}

pub(super) fn permissions(
    reviewer: &Reviewer<'_>,
    candidate: &Candidate,
    key: &Arc<Key>,
) -> Permissions {
    let overrides = match &candidate.identity {
        Identity::Own(_) => Vec::new(),
        Identity::Outside(_, known) => {
            known.iter().map(|(name, value)| ((*name).to_owned(), vec![value.clone()])).collect()
        }
    };
    let (explainer, simulation) =
        (reviewer.explainer(), Simulation { time: clock::now(), overrides });
    let inputs = explainer.condition_inputs(&simulation);
    let (requester, own) = match &candidate.identity {
        Identity::Own(principal) => (
            Requester::new(principal, inputs),
            reviewer.view.principal_policies(principal.entity_id().unwrap_or_default()),
        ),
        Identity::Outside(caller, _) => (Requester::external(caller.clone(), inputs), None),
    };
    let (own, is_open) = (own.unwrap_or_default(), |name: &str| candidate.is_open(name));
    let assumed = |named| Assumed::new(named, &is_open);
    let key_policy = NamedPolicy { name: String::new(), policy: key.policy.clone() };
    let evaluation = Evaluation {
        key: assumed(&key_policy),
        identity: own.identity.iter().map(assumed).collect(),
        boundary: own.boundary.as_ref().map(assumed),
        is_foreign: matches!(candidate.kind, PrincipalKind::Foreign | PrincipalKind::Anyone),
        is_open: &is_open,
    };
    let decide = |action| {
        let resource = reviewer.key_resource(action, key);
        Some((action, requester.with_query(&resource, |question| evaluation.decide(question))??))
    };
    actions::all_actions()
        .map(|action| action.name)
        .filter(|name| suits(name, key))
        .filter_map(decide)
        .collect()
}

/// Whether a key of this kind supports an action.
fn suits(action: &str, key: &Key) -> bool {
    let is_symmetric = key.spec == KeySpec::SymmetricDefault;
    match action.trim_start_matches("kms:") {
        "Encrypt" | "Decrypt" | "ReEncryptFrom" | "ReEncryptTo" => {
            key.usage == KeyUsage::EncryptDecrypt
        }
        "Sign" | "Verify" => key.usage == KeyUsage::SignVerify,
        "GenerateMac" | "VerifyMac" => key.usage == KeyUsage::GenerateVerifyMac,
        "DeriveSharedSecret" => key.usage == KeyUsage::KeyAgreement,
        "Encapsulate" | "Decapsulate" => key.usage == KeyUsage::EncapsulateDecapsulate,
        "GetPublicKey" => !is_symmetric && key.usage != KeyUsage::GenerateVerifyMac,
        name => is_symmetric || !name.starts_with("GenerateDataKey"),
    }
}

/// A policy under both assumptions.
struct Assumed<'a> {
    name: &'a str,
    policy: &'a Policy,
    best: Cow<'a, Document>,
    worst: Cow<'a, Document>,
    json: OnceCell<Value>,
}

impl<'a> Assumed<'a> {
    fn new(NamedPolicy { name, policy }: &'a NamedPolicy, is_open: &dyn Fn(&str) -> bool) -> Self {
        let [best, worst] =
            [Assumption::Best, Assumption::Worst].map(|how| policy.document.assuming(how, is_open));
        Self { name, policy, best, worst, json: OnceCell::new() }
    }

    fn under(&self, assumption: Assumption) -> NamedDocument<'_> {
        let document = if assumption == Assumption::Best { &self.best } else { &self.worst };
        NamedDocument { name: self.name, document }
    }

    /// Returns the open conditions of a statement, as the policy writes them.
    fn conditions(&self, index: usize, is_open: &dyn Fn(&str) -> bool) -> Option<String> {
        let describe = |(operator, key): (&str, &str)| {
            let json = self
                .json
                .get_or_init(|| serde_json::from_str(&self.policy.text).unwrap_or_default());
            let statement = json["Statement"].get(index).unwrap_or(&json["Statement"]);
            format!("{key} {operator} {}", statement["Condition"][operator][key])
        };
        let parts: Vec<_> = self
            .policy
            .document
            .open_conditions(index, is_open)
            .into_iter()
            .map(describe)
            .collect();
        (!parts.is_empty()).then(|| parts.join(" and "))
    }
}

struct Evaluation<'a> {
    key: Assumed<'a>,
    identity: Vec<Assumed<'a>>,
    boundary: Option<Assumed<'a>>,
    is_foreign: bool,
    is_open: &'a dyn Fn(&str) -> bool,
}

impl Evaluation<'_> {
    fn decide(&self, question: &AuthorisationQuery<'_, '_>) -> Option<Permission> {
        let has_constraint = |grant: &&Grant<'_>| constraint_of(grant).is_some();
        let grants = question.policies.grants;
        let plain: Vec<_> = grants
            .iter()
            .filter(|grant| !has_constraint(grant))
            .take(MAX_CONDITIONS)
            .copied()
            .collect();
        let constrained: Vec<_> =
            grants.iter().filter(has_constraint).take(MAX_CONDITIONS).collect();
        let freed = constrained.iter().map(|grant| Grant {
            encryption_context_equals: None,
            encryption_context_subset: None,
            source_arn: None,
            ..**grant
        });
        let all: Vec<_> = plain.iter().copied().chain(freed).collect();
        let (best, mut conditions) =
            self.evaluate(&question.query, Assumption::Best, &all, &constrained);
        let allowed_by = best?;
        match self.evaluate(&question.query, Assumption::Worst, &plain, &[]) {
            (Some(allowed_by), _) => {
                return Some(Permission { conditions: Vec::new(), allowed_by });
            }
            (None, more) => conditions.extend(more),
        }
        let more = conditions.len() > MAX_CONDITIONS || conditions.is_empty();
        let more = more.then(|| format!("if further conditions hold {}", fingerprint(&conditions)));
        let conditions =
            conditions.into_iter().take(MAX_CONDITIONS).map(shorten).chain(more).collect();
        Some(Permission { conditions, allowed_by })
    }

    /// Returns what allows the action, if anything does, and the conditions that were assumed to hold.
    fn evaluate(
        &self,
        query: &Query<'_>,
        assumption: Assumption,
        grants: &[Grant<'_>],
        constrained: &[&Grant<'_>],
    ) -> (Option<Vec<String>>, BTreeSet<String>) {
        let foreign = ALLOW_ALL
            .iter()
            .filter(|_| self.is_foreign)
            .map(|document| NamedDocument { name: "", document });
        let identity: Vec<_> =
            self.identity.iter().map(|one| one.under(assumption)).chain(foreign).collect();
        let policies = Policies {
            resource: Some(self.key.under(assumption).document),
            identity: &identity,
            boundary: self.boundary.as_ref().map(|one| one.under(assumption)),
            session: &[],
            grants,
        };
        if policy::decision_step_bound(query, &policies).is_none() {
            return (None, BTreeSet::new());
        }
        let (verdict, steps) = policy::explain(query, &policies);
        let applying = steps.iter().filter(|step| step.mismatch.is_none());
        let conditions = applying.filter_map(|step| self.condition_of(step, constrained)).collect();
        let Verdict::Allow { by, also_by } = verdict else { return (None, conditions) };
        let also_by = also_by.filter(|_| !self.is_foreign);
        (
            Some(
                [by].into_iter().chain(also_by).map(|source| shorten(source.to_string())).collect(),
            ),
            conditions,
        )
    }

    fn condition_of(
        &self,
        step: &ExplanationEntry<'_>,
        constrained: &[&Grant<'_>],
    ) -> Option<String> {
        let statement = match step.source {
            DecidedBy::Statement(statement) => statement,
            DecidedBy::Grant(id) => {
                return constraint_of(constrained.iter().find(|grant| grant.id == id)?);
            }
            DecidedBy::Root => return None,
        };
        let policy = match statement.source {
            PolicySource::Key => &self.key,
            PolicySource::Boundary => self.boundary.as_ref()?,
            _ => self.identity.iter().find(|policy| policy.name == statement.policy_name)?,
        };
        let word = if step.effect == Effect::Allow { "if" } else { "denied if" };
        Some(format!("{word} {}", policy.conditions(statement.index, self.is_open)?))
    }
}

fn shorten(text: String) -> String {
    match text.len() > MAX_TEXT_BYTES {
        true => {
            format!("{}… {}", &text[..text.floor_char_boundary(MAX_TEXT_BYTES)], fingerprint(&text))
        }
        false => text,
    }
}

/// Stands for what is left out, so that a preview still notices a change there.
fn fingerprint(whole: &impl Hash) -> String {
    format!("(#{:08x})", BuildHasherDefault::<DefaultHasher>::default().hash_one(whole) >> 32)
}

fn constraint_of(grant: &Grant<'_>) -> Option<String> {
    constraint_text(
        grant.encryption_context_equals,
        grant.encryption_context_subset,
        grant.source_arn,
    )
}
