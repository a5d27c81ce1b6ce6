//! Tests `keystead access apply` when IAM is changed between making a plan and running it.

use std::sync::Arc;

use keystead_audit::{AuditTrail, Operator, TrailOptions};
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto as state;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{EntityKind, EntityRef};
use keystead_types::AccountId;

use super::{
    DeclaredAccount, DeclaredInlinePolicy, DeclaredPermissions, DeclaredState, DeclaredUser, Plan,
    PlanRun, StepError, apply_at_start,
};

const ACCOUNT: &str = "111122223333";

/// Declares two users, each with an inline policy that allows `action`.
fn declared_state(action: &str) -> DeclaredState {
    let document = format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"{action}","Resource":"*"}}}}"#
    );
    let user = |name: &str| {
        let inline = vec![DeclaredInlinePolicy { name: "own".into(), document: document.clone() }];
        let permissions = Some(DeclaredPermissions { inline, attached: Vec::new() });
        DeclaredUser { name: name.into(), permissions, ..DeclaredUser::default() }
    };
    let users = vec![user("alice"), user("bob")];
    let account = DeclaredAccount { id: ACCOUNT.into(), users, ..DeclaredAccount::default() };
    DeclaredState { accounts: vec![account] }
}

struct Fixture {
    region: Arc<RegionServer>,
    audit: Arc<AuditTrail>,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let (name, seals) = ("us-east-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
        let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
        let region = Arc::new(setup.open_or_initialise().await.unwrap());
        let folder = tempfile::tempdir().unwrap();
        let audit = Arc::new(
            AuditTrail::open(TrailOptions::new(region.name().clone(), keystead_region::clock::now))
                .unwrap(),
        );
        let created =
            apply_at_start(&region, &audit, &declared_state("kms:Encrypt")).await.unwrap();
        assert_eq!(created.len(), 1);
        Self { region, audit, _dir: folder }
    }

    fn plan(&self, action: &str) -> Plan {
        Plan::new(&self.region, &self.region.view(), &declared_state(action), false).unwrap()
    }

    fn start_run(&self, plan: Plan) -> PlanRun {
        PlanRun::new(plan, self.region.clone(), self.audit.clone(), Operator::this_process())
    }

    /// Tags a user, as a concurrent change outside the plan.
    async fn tag_user(&self, name: &str) {
        let account = ACCOUNT.parse::<AccountId>().unwrap().number();
        let entity = EntityRef { kind: EntityKind::User.into(), account, name: name.into() };
        let tags = [("team".to_owned(), "x".to_owned())].into();
        let tag = state::TagEntity { entity: Some(entity), tags };
        self.region.propose_system_checked(Operation::TagEntity(tag)).await.unwrap();
    }
}

#[tokio::test]
async fn plan_is_empty_after_apply() {
    let fixture = Fixture::new().await;
    assert!(fixture.plan("kms:Encrypt").steps.is_empty());
}

#[tokio::test]
async fn concurrent_change_fails_the_step_and_a_new_plan_completes() {
    let fixture = Fixture::new().await;
    let mut run = fixture.start_run(fixture.plan("kms:Decrypt"));
    fixture.tag_user("bob").await;
    assert_eq!(run.apply_next_step().await.unwrap().unwrap().number, 1);
    let failed = run.apply_next_step().await.map(drop).unwrap_err();
    assert!(matches!(failed, StepError::EntityChanged(_)), "{failed}");
    assert!(failed.to_string().contains("user bob"), "{failed}");

    // Two steps remain: update bob's policy and remove the undeclared tag.
    let plan = fixture.plan("kms:Decrypt");
    assert_eq!(plan.steps.len(), 2);
    let mut run = fixture.start_run(plan);
    while run.apply_next_step().await.unwrap().is_some() {}
    assert!(fixture.plan("kms:Decrypt").steps.is_empty());
}

#[tokio::test]
async fn fingerprint_changes_only_when_the_plan_changes() {
    let fixture = Fixture::new().await;
    let fingerprint = |action| fixture.plan(action).to_proto().fingerprint;
    let before = fingerprint("kms:Decrypt");
    assert_eq!(before, fingerprint("kms:Decrypt"));
    assert_ne!(before, fingerprint("kms:Sign"));
    fixture.tag_user("alice").await;
    assert_ne!(before, fingerprint("kms:Decrypt"));
}
