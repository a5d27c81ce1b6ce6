//! Tests `explain` and `access who-can` on random states. The expected answers come from a naive
//! implementation, which evaluates all policies for each principal in turn.

mod random_state;

use std::collections::{BTreeMap, BTreeSet};

use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_policy::{
    Caller, Context, Grant, NamedDocument, Policies, Query, RulesVersion, Verdict, decide,
};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{NamedPolicy, User, proto as state};
use keystead_types::Principal;
use random_state::{ACCOUNTS, REGION, Rng, SERVICE, TestState};

use super::*;

const RANDOM_STATE_COUNT: u64 = 1000;

async fn start_region() -> RegionServer {
    let (name, seals) = (REGION.parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    setup.open_or_initialise().await.unwrap()
}

fn simulated_request(world: &TestState, action: &str, dept: Option<&str>) -> proto::Supposition {
    let context = dept.map(|value| proto::ConditionValue {
        key: "kms:EncryptionContext:dept".into(),
        value: value.into(),
    });
    proto::Supposition {
        action: action.into(),
        key: world.key.to_string(),
        account: ACCOUNTS[0].to_string(),
        context: context.into_iter().collect(),
    }
}

/// Computes who is allowed, and why, by calling the policy evaluator for each principal.
struct NaiveExplainer<'a> {
    state: &'a TestState,
    action: &'static str,
    dept: Option<&'static str>,
}

impl NaiveExplainer<'_> {
    fn allowed_principals(&self) -> BTreeMap<String, String> {
        let mut able = BTreeMap::new();
        for principal in &self.state.principals {
            let verdict = self.verdict_for(principal);
            if verdict.starts_with("allowed") {
                able.insert(principal.to_string(), verdict);
            }
        }
        for (name, caller) in [
            (SERVICE, Caller::service(SERVICE)),
            ("sso.example.com", Caller::federated_provider("sso.example.com")),
        ] {
            let mut context = Context::new();
            let service = if name == SERVICE { "true" } else { "false" };
            context.add("aws:PrincipalIsAWSService", service);
            let verdict = self.decide(&caller, None, context);
            if verdict.starts_with("allowed") {
                able.insert(name.to_owned(), verdict);
            }
        }
        able
    }

    fn verdict_for(&self, principal: &Principal) -> String {
        if self.state.suspended.contains(&principal.account()) {
            return format!("denied: account {} is suspended", principal.account());
        }
        let user =
            principal.user_id().map(|id| self.state.view.user(&id.parse().unwrap()).unwrap());
        let mut context = Context::new();
        context.add("aws:PrincipalIsAWSService", "false");
        context.add("aws:PrincipalAccount", principal.account().to_string());
        if let Some(user) = user {
            context.add("aws:username", user.name.as_str());
            for (name, value) in &user.tags {
                context.add(&format!("aws:PrincipalTag/{name}"), value);
            }
        }
        self.decide(&Caller::from(principal), user.map(|user| &**user), context)
    }

    fn decide(&self, caller: &Caller, user: Option<&User>, mut context: Context) -> String {
        let view = &self.state.view;
        let key = view.key(&self.state.key).unwrap();
        context.add("aws:ResourceAccount", key.account.to_string());
        context.add("kms:ResourceAliases", "alias/it");
        let pairs: Vec<_> = self.dept.map(|dept| ("dept", dept)).into_iter().collect();
        for (name, value) in &pairs {
            context.add(&format!("kms:EncryptionContext:{name}"), *value);
        }
        let own = user.map(|user| view.user_policies(user)).unwrap_or_default();
        let boundary = user.and_then(|user| view.user_boundary(user));
        let attached: Vec<NamedDocument<'_>> = own.iter().map(NamedPolicy::as_document).collect();
        let grants: Vec<_> = view.grants_on(key.id, None).map(|g| PreparedGrant::new(g)).collect();
        let grants: Vec<Grant<'_>> = grants.iter().map(PreparedGrant::as_policy_grant).collect();
        let query = Query {
            caller,
            action: self.action,
            resource: &format!("arn:aws:kms:{REGION}:{}:key/{}", key.account, key.id),
            owner: key.account,
            context: &context,
            encryption_context: &pairs,
            rules: RulesVersion::Current,
        };
        let policies = Policies {
            resource: Some(&key.policy.document),
            identity: &attached,
            boundary: boundary.as_ref().map(NamedPolicy::as_document),
            session: &[],
            grants: &grants,
        };
        let verdict: Verdict<'_> = decide(&query, &policies);
        verdict.to_string()
    }
}

#[tokio::test]
async fn who_can_and_explain_match_the_evaluator() {
    let region = start_region().await;
    let mut seen = BTreeSet::new();
    for seed in 0..RANDOM_STATE_COUNT {
        let mut rng = Rng::new(seed);
        let world = TestState::random(&mut rng);
        let (action, dept) = random_state::random_request(&mut rng);
        let naive = NaiveExplainer { state: &world, action, dept };
        let explainer = Explainer { region: &region, view: &world.view };
        let asked = simulated_request(&world, action, dept);

        let told = explainer.who_can(&asked).unwrap();
        let reason = |able: proto::Able| (able.principal, able.decision.unwrap().reason);
        let listed = told.able.len();
        let told: BTreeMap<_, _> = told.able.into_iter().map(reason).collect();
        assert_eq!(told.len(), listed, "seed {seed}");
        assert_eq!(told, naive.allowed_principals(), "seed {seed}");

        for principal in &world.principals {
            let told = explainer.explain(&principal.to_string(), &asked).unwrap();
            let decision = told.decision.unwrap();
            assert_eq!(decision.reason, naive.verdict_for(principal), "seed {seed}, {principal}");
            assert_eq!(decision.allowed, decision.reason.starts_with("allowed"));
            let kinds = decision.by.iter().map(|by| by.kind.clone());
            seen.insert((decision.allowed, kinds.collect::<Vec<_>>().join("+")));
        }
        let outsiders = told.keys().filter(|name| !name.starts_with("arn:")).cloned();
        seen.extend(outsiders.map(|name| (true, name)));
    }
    for (allowed, by) in [
        (true, "key policy"),
        (true, "key policy+identity-based policy"),
        (true, "key policy+root"),
        (true, "grant"),
        (true, "grant+identity-based policy"),
        (true, SERVICE),
        (false, ""),
        (false, "key policy"),
        (false, "identity-based policy"),
        (false, "permissions boundary"),
    ] {
        assert!(seen.contains(&(allowed, by.to_owned())), "{allowed} by {by}: {seen:?}");
    }
}

#[tokio::test]
async fn explain_lists_every_key_policy_statement_and_grant() {
    let region = start_region().await;
    for seed in 0..100 {
        let mut rng = Rng::new(seed);
        let world = TestState::random(&mut rng);
        let (action, dept) = random_state::random_request(&mut rng);
        let explainer = Explainer { region: &region, view: &world.view };
        let key = world.view.key(&world.key).unwrap();
        for principal in &world.principals {
            let asked = simulated_request(&world, action, dept);
            let told = explainer.explain(&principal.to_string(), &asked).unwrap();
            let decision = told.decision.unwrap();
            let deciding = decision.by.iter().cloned();
            let others = told.others.iter().map(|step| step.source.clone().unwrap());
            let mut told_of: Vec<_> = deciding
                .chain(others)
                .filter(|source| source.kind == "key policy" || source.kind == "grant")
                .map(|source| (source.kind, source.name, source.statement))
                .collect();
            told_of.sort();
            let statements = key.policy.text.matches("\"Effect\"").count();
            let statements = (1..=u32::try_from(statements).unwrap())
                .map(|number| ("key policy".to_owned(), String::new(), Some(number)));
            let grants = world.view.grants_on(key.id, None);
            let grants = grants.map(|grant| ("grant".to_owned(), grant.id.to_string(), None));
            let mut all: Vec<_> = statements.chain(grants).collect();
            all.sort();
            assert_eq!(told_of, all, "seed {seed}, {principal}");
        }
    }
}

#[tokio::test]
async fn report_lists_old_and_root_access_keys() {
    let region = start_region().await;
    let mut rng = Rng::new(1);
    let mut world = TestState::random(&mut rng);
    let is_user = |principal: &&Principal| principal.user_id().is_some();
    let user = world.principals.iter().find(is_user).unwrap().clone();
    let (account, name) = (user.account().number(), user.user_name().unwrap().to_owned());
    for (id, active) in [("AKIANEW", true), ("AKIAOFF", false)] {
        world.must_apply(Operation::CreateAccessKey(state::CreateAccessKey {
            account,
            user: name.clone(),
            access_key_id: id.into(),
            sealed_secret: vec![5; 60],
        }));
        world.must_apply(Operation::UpdateAccessKey(state::UpdateAccessKey {
            account,
            user: name.clone(),
            access_key_id: id.into(),
            active,
        }));
    }
    let explainer = Explainer { region: &region, view: &world.view };
    let told = |keys: &[proto::AccessKey]| -> BTreeSet<_> {
        keys.iter().map(|key| (key.id.clone(), key.owner.clone(), key.active, key.root)).collect()
    };
    let roots: BTreeSet<_> = ACCOUNTS
        .map(|id| (format!("ACCESS{id}"), format!("arn:aws:iam::{id}:root"), true, true))
        .into();
    let users = [("AKIANEW", true), ("AKIAOFF", false)];
    let users = users.map(|(id, active)| (id.to_owned(), user.to_string(), active, false));
    let all: BTreeSet<_> = roots.iter().cloned().chain(users).collect();

    // Every access key counts as old, because the state's clock is years behind the real time.
    let report = explainer.report(365 * 24 * 60 * 60 * 1000);
    assert_eq!(told(&report.old_access_keys), all);
    assert_eq!(told(&report.root_access_keys), roots);
    let age = report.old_access_keys.iter().map(|key| key.age_ms).max().unwrap();
    let report = explainer.report(2 * age);
    assert_eq!((told(&report.old_access_keys), told(&report.root_access_keys)), ([].into(), roots));
}

#[tokio::test]
async fn invalid_queries_return_clear_errors() {
    let region = start_region().await;
    let world = TestState::random(&mut Rng::new(2));
    let explainer = Explainer { region: &region, view: &world.view };
    let root = world.principals[0].to_string();
    let asked = simulated_request(&world, "kms:Encrypt", None);
    let with = |key: &str, value: &str| proto::Supposition {
        context: vec![
            proto::ConditionValue { key: key.into(), value: value.into() },
            proto::ConditionValue { key: key.to_uppercase(), value: value.into() },
        ],
        ..asked.clone()
    };
    for (principal, asked, sentence) in [
        ("arn:aws:iam::111122223333:user/nobody", asked.clone(), "There is no user"),
        ("arn:aws:iam::111122223333:role/r", asked.clone(), "There is no role r"),
        ("arn:aws:iam::111122223333:group/g", asked.clone(), "is not the ARN"),
        ("arn:aws:iam::999999999999:root", asked.clone(), "There is no account 999999999999"),
        (&root, with("aws:SourceIp", "1.2.3.4"), "aws:SourceIp has one value only"),
        (&root, with("aws:Source", "x"), "is no condition key"),
        (&root, with("team", "x"), "is no condition key"),
        (&root, proto::Supposition { account: "12".into(), ..asked.clone() }, "no account id"),
        (&root, proto::Supposition { key: "alias/no".into(), ..asked.clone() }, "is not found"),
        (&root, proto::Supposition { key: "?".into(), ..asked.clone() }, "?"),
        (&root, proto::Supposition { action: "kms:*".into(), ..asked.clone() }, "is no action"),
    ] {
        let error = explainer.explain(principal, &asked).unwrap_err().to_string();
        assert!(error.contains(sentence), "{error}");
    }
    for several in [with("kms:ResourceAliases", "alias/x"), with("example:Key", "x")] {
        explainer.explain(&root, &several).unwrap();
    }
}
