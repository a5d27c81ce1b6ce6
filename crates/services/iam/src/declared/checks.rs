//! Checks a plan: whether an account keeps an administrator, and whether policies name actions that
//! do not exist.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use keystead_admin_api::proto::{DeclaredAccount, DeclaredState};
use keystead_policy::condition_keys::declaration_of;
use keystead_policy::{
    Action, Caller, Context, Policies, Query, RulesVersion, decide, matches_action,
};
use keystead_state_machine::{NamedPolicy, View};
use keystead_types::{AccountId, PARTITION};
use serde_json::Value;

/// Whether any user or role of the account may create users. The root does not count, because its
/// access key is for emergencies.
pub(super) fn has_administrator(view: &View, account: AccountId) -> bool {
    let users = view
        .users_of(account, None)
        .map(|user| (Caller::user(account, &user.arn().path_and_name()), user.id.to_string()));
    let roles = view
        .roles_of(account, None)
        .map(|role| (Caller::role(account, &role.arn().path_and_name()), role.id.to_string()));
    users.chain(roles).any(|(caller, id)| {
        let own = view.principal_policies(&id).unwrap_or_default();
        let identity: Vec<_> = own.identity.iter().map(NamedPolicy::as_document).collect();
        let policies = Policies {
            identity: &identity,
            boundary: own.boundary.as_ref().map(NamedPolicy::as_document),
            ..Policies::default()
        };
        let query = Query {
            caller: &caller,
            action: "iam:CreateUser",
            resource: &format!("arn:{PARTITION}:iam::{account}:user/any"),
            owner: account,
            context: &Context::new(),
            encryption_context: &[],
            rules: RulesVersion::Current,
        };
        decide(&query, &policies).is_allow()
    })
}

pub(super) fn count_entities(view: &View, account: AccountId) -> usize {
    view.users_of(account, None).count()
        + view.groups_of(account, None).count()
        + view.roles_of(account, None).count()
        + view.managed_policies_of(account, None).count()
        + view.oidc_providers_of(account).count()
}

/// Returns a warning for each action and condition key that a declared policy names but that does
/// not exist. Like AWS, Keystead still accepts such policies.
pub(super) fn unknown_action_warnings(desired: &DeclaredState) -> Vec<String> {
    let mut warnings = Vec::new();
    for account in &desired.accounts {
        for (place, text) in policy_documents(account) {
            warnings.extend(unknown_actions(text).into_iter().map(|pattern| {
                format!("account {}, {place}: there is no action {pattern}", account.id)
            }));
            warnings.extend(unknown_condition_keys(text).into_iter().map(|name| {
                format!("account {}, {place}: there is no condition key {name}", account.id)
            }));
        }
    }
    warnings
}

/// Returns the condition keys of the service `keystead` in a policy that do not exist. The parser
/// refuses those of `kms` and `aws`.
pub fn unknown_condition_keys(policy: &str) -> BTreeSet<String> {
    let document: Value = serde_json::from_str(policy).unwrap_or_default();
    let conditions = items(&document["Statement"])
        .iter()
        .filter_map(|statement| statement["Condition"].as_object());
    let tests = conditions.flat_map(|operators| operators.values()).filter_map(Value::as_object);
    let is_unknown =
        |name: String| name.starts_with("keystead:") && declaration_of(&name).is_none();
    tests
        .flat_map(|test| test.keys())
        .filter(|name| is_unknown(name.to_lowercase()))
        .cloned()
        .collect()
}

/// A policy may have a single value in the place of a list.
fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Returns the actions of KMS, IAM, STS and Keystead in a policy that do not exist.
pub fn unknown_actions(policy: &str) -> BTreeSet<String> {
    static KNOWN: LazyLock<Vec<String>> = LazyLock::new(known_actions);
    let mut named = BTreeSet::new();
    collect_actions(&serde_json::from_str(policy).unwrap_or_default(), &mut named);
    named.retain(|pattern| is_unknown_action(pattern, &KNOWN));
    named
}

/// Policies often name operations that need no action of their own, such as GetCallerIdentity.
fn known_actions() -> Vec<String> {
    let named = |service: &'static str, operations: &'static [keystead_api::OperationShape]| {
        operations.iter().map(move |operation| format!("{service}:{}", operation.name))
    };
    named("kms", keystead_api::kms_operations())
        .chain(named("iam", keystead_api::iam_operations()))
        .chain(named("sts", keystead_api::sts_operations()))
        .chain(Action::all().map(|action| action.to_string()))
        .collect()
}

fn is_unknown_action(pattern: &str, known: &[String]) -> bool {
    let service = pattern.split(':').next().unwrap_or_default().to_ascii_lowercase();
    ["kms", "iam", "sts", "keystead"].contains(&service.as_str())
        && !known.iter().any(|action| matches_action(pattern, action))
}

/// Collects the values of `Action` and `NotAction` from all statements.
fn collect_actions(document: &Value, into: &mut BTreeSet<String>) {
    for statement in items(&document["Statement"]) {
        for name in ["Action", "NotAction"] {
            let actions = items(&statement[name]);
            into.extend(actions.iter().filter_map(Value::as_str).map(str::to_owned));
        }
    }
}

/// Returns the policy documents of an account, each with a label for messages.
fn policy_documents(account: &DeclaredAccount) -> Vec<(String, &str)> {
    let mut all: Vec<(String, &str)> = Vec::new();
    for policy in &account.policies {
        all.push((format!("policy {}", policy.name), &policy.document));
    }
    for role in &account.roles {
        all.push((format!("role {}, trust policy", role.name), &role.trust_policy));
    }
    let users = account.users.iter().map(|user| ("user", &user.name, &user.permissions));
    let groups = account.groups.iter().map(|group| ("group", &group.name, &group.permissions));
    let roles = account.roles.iter().map(|role| ("role", &role.name, &role.permissions));
    for (kind, name, permissions) in users.chain(groups).chain(roles) {
        for policy in permissions.iter().flat_map(|permissions| &permissions.inline) {
            all.push((format!("{kind} {name}, policy {}", policy.name), &policy.document));
        }
    }
    all
}
