//! Plans and applies the IAM entities that an operator declares.
#![allow(clippy::unwrap_used)]

use keystead_audit::Operator;
use keystead_iam::declared::{
    DeclarationProblems, DeclaredAccount, DeclaredGroup, DeclaredInlinePolicy, DeclaredPermissions,
    DeclaredPolicy, DeclaredProvider, DeclaredRole, DeclaredState, DeclaredUser, Plan, PlanRun,
    StepError,
};
use serde_json::json;

use crate::endpoint::{Endpoint, policy, texts};

/// An account with one entity of each kind, and a user who administers it.
fn account() -> DeclaredAccount {
    let inline = DeclaredInlinePolicy { name: "own".into(), document: policy("Allow", &["iam:*"]) };
    let permissions = DeclaredPermissions { inline: vec![inline], attached: vec!["use".into()] };
    let statement = json!({"Effect": "Allow", "Principal": {"AWS": "111111111111"}, "Action": "sts:AssumeRole"});
    DeclaredAccount {
        id: "111111111111".into(),
        policies: vec![DeclaredPolicy {
            name: "use".into(),
            document: policy("Allow", &["kms:Encrypt"]),
            ..Default::default()
        }],
        groups: vec![DeclaredGroup {
            name: "staff".into(),
            permissions: Some(permissions.clone()),
            ..Default::default()
        }],
        users: vec![DeclaredUser {
            name: "admin".into(),
            groups: vec!["staff".into()],
            permissions: Some(permissions.clone()),
            ..Default::default()
        }],
        roles: vec![DeclaredRole {
            name: "app".into(),
            trust_policy: json!({"Version": "2012-10-17", "Statement": [statement]}).to_string(),
            permissions: Some(permissions),
            ..Default::default()
        }],
        providers: vec![DeclaredProvider {
            url: "https://issuer.example".into(),
            client_ids: vec!["keystead".into()],
            ..Default::default()
        }],
    }
}

fn plan(
    endpoint: &Endpoint,
    account: &DeclaredAccount,
    prune: bool,
) -> Result<Plan, DeclarationProblems> {
    let server = &endpoint.fixture.region.server;
    Plan::new(server, &server.view(), &DeclaredState { accounts: vec![account.clone()] }, prune)
}

async fn run(endpoint: &Endpoint, plan: Plan) -> Result<(), StepError> {
    let region = &endpoint.fixture.region;
    let operator = Operator::this_process();
    let mut run = PlanRun::new(plan, region.server.clone(), region.audit.clone(), operator);
    while run.apply_next_step().await?.is_some() {}
    Ok(())
}

/// Applies a declaration, and checks that nothing is left to do.
async fn apply(endpoint: &Endpoint, account: &DeclaredAccount, prune: bool) {
    run(endpoint, plan(endpoint, account, prune).unwrap()).await.unwrap();
    assert_eq!(plan(endpoint, account, prune).unwrap().to_proto().steps, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_declaration_changes_the_existing_entities() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mut account = account();
    apply(&endpoint, &account, false).await;
    account.policies[0].document = policy("Allow", &["kms:Decrypt"]);
    account.users[0].groups.clear();
    account.users[0].tags.insert("team".into(), "red".into());
    account.roles[0].max_session_seconds = 7200;
    account.roles[0].boundary = "use".into();
    account.providers[0].client_ids = vec!["console".into()];
    apply(&endpoint, &account, true).await;

    let managed = "arn:aws:iam::111111111111:policy/use";
    let output = owner.iam("GetPolicy", &[("PolicyArn", managed)]).await.ok();
    assert_eq!(output["Policy"]["DefaultVersionId"], "v2");
    let output = owner.iam("GetUser", &[("UserName", "admin")]).await.ok();
    assert_eq!(output["User"]["Tags"], json!([{"Key": "team", "Value": "red"}]));
    let output = owner.iam("GetRole", &[("RoleName", "app")]).await.ok();
    assert_eq!(output["Role"]["MaxSessionDuration"], 7200);
    assert_eq!(output["Role"]["PermissionsBoundary"]["PermissionsBoundaryArn"], managed);
    let provider = "arn:aws:iam::111111111111:oidc-provider/issuer.example";
    let output =
        owner.iam("GetOpenIDConnectProvider", &[("OpenIDConnectProviderArn", provider)]).await;
    assert_eq!(output.ok()["ClientIDList"], json!(["console"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_pruning_deletes_what_is_not_declared_and_it_keeps_an_administrator() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let undeclared = endpoint.user("undeclared", &["kms:ListKeys"]).await;
    apply(&endpoint, &account(), false).await;
    undeclared.kms("ListKeys", json!({})).await.ok();

    let mut smaller = DeclaredAccount { id: account().id, ..Default::default() };
    assert!(plan(&endpoint, &smaller, true).is_err());
    smaller.users = account().users;
    smaller.users[0].groups.clear();
    smaller.users[0].permissions.as_mut().unwrap().attached.clear();
    apply(&endpoint, &smaller, true).await;

    assert_eq!(texts(&owner.iam("ListUsers", &[]).await.ok()["Users"], "UserName"), ["admin"]);
    let view = endpoint.fixture.region.server.view();
    let id = endpoint.fixture.owner.account;
    assert_eq!(view.groups_of(id, None).count(), 0);
    assert_eq!(view.roles_of(id, None).count(), 0);
    assert_eq!(view.managed_policies_of(id, None).count(), 0);
    assert_eq!(view.oidc_providers_of(id).count(), 0);
    let reply = undeclared.kms("ListKeys", json!({})).await;
    assert_eq!(reply.error(), (400, "UnrecognizedClientException"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_declaration_has_no_plan() {
    let endpoint = Endpoint::start().await;
    assert!(plan(&endpoint, &account(), false).is_ok());
    let mistakes: [fn(&mut DeclaredAccount); 10] = [
        |account| account.id = "111".into(),
        |account| account.users[0].name = "a b".into(),
        |account| account.users[0].path = "no-slashes".into(),
        |account| account.users[0].groups = vec!["missing".into()],
        |account| account.users[0].boundary = "missing".into(),
        |account| account.users.push(account.users[0].clone()),
        |account| account.policies[0].document = "{".into(),
        |account| account.roles[0].trust_policy = policy("Allow", &["kms:*"]),
        |account| account.roles[0].max_session_seconds = 43_201,
        |account| account.providers[0].url = "ftp://issuer.example".into(),
    ];
    for (number, mistake) in mistakes.into_iter().enumerate() {
        let mut account = account();
        mistake(&mut account);
        assert!(plan(&endpoint, &account, false).is_err(), "mistake {number}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_does_not_overwrite_what_has_changed_since_it_was_made() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mut account = account();
    apply(&endpoint, &account, false).await;
    account.roles[0].max_session_seconds = 7200;
    let outdated = plan(&endpoint, &account, false).unwrap();
    owner.iam("UpdateRole", &[("RoleName", "app"), ("MaxSessionDuration", "4000")]).await.ok();
    assert!(matches!(run(&endpoint, outdated).await, Err(StepError::EntityChanged(_))));
    let output = owner.iam("GetRole", &[("RoleName", "app")]).await.ok();
    assert_eq!(output["Role"]["MaxSessionDuration"], 4000);
}
