//! One step of a plan for declared state: an IAM request or the creation of an account.

use std::fmt;

use keystead_admin_api::proto::{self, StepKind};
use keystead_audit::Parameters;
use keystead_types::AccountId;

use crate::iam::OperatorRequest;

/// The kinds of entity that can be declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum EntityKind {
    Account,
    Policy,
    Group,
    User,
    Role,
    OidcProvider,
}

impl fmt::Display for EntityKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Account => "account",
            Self::Policy => "policy",
            Self::Group => "group",
            Self::User => "user",
            Self::Role => "role",
            Self::OidcProvider => "provider",
        })
    }
}

/// An entity of an account, or the account itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Entity {
    pub(super) kind: EntityKind,
    pub(super) name: String,
}

impl Entity {
    pub(super) fn new(kind: EntityKind, name: impl fmt::Display) -> Self {
        Self { kind, name: name.to_string() }
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

pub(super) enum StepAction {
    CreateAccount,
    Request(Box<dyn OperatorRequest>),
}

/// What a step does (`action`), and how the plan describes the step to operators.
pub(super) struct Step {
    kind: StepKind,
    pub(super) account: AccountId,
    pub(super) entity: Entity,
    /// Another entity of the same account that the step depends on.
    pub(super) dependency: Option<Entity>,
    pub(super) action: StepAction,
    detail: String,
    old_value: Option<String>,
    new_value: Option<String>,
}

impl Step {
    pub(super) fn create_account(account: AccountId) -> Self {
        let entity = Entity::new(EntityKind::Account, account);
        Self::with_action(StepKind::Create, account, entity, StepAction::CreateAccount)
    }

    pub(super) fn new(
        kind: StepKind,
        account: AccountId,
        entity: &Entity,
        request: Box<dyn OperatorRequest>,
    ) -> Self {
        Self::with_action(kind, account, entity.clone(), StepAction::Request(request))
    }

    fn with_action(kind: StepKind, account: AccountId, entity: Entity, action: StepAction) -> Self {
        let (dependency, what, before, after) = (None, String::new(), None, None);
        Self {
            kind,
            account,
            entity,
            dependency,
            action,
            detail: what,
            old_value: before,
            new_value: after,
        }
    }

    /// Sets which part of the entity the step affects.
    pub(super) fn with_detail(self, what: impl Into<String>) -> Self {
        Self { detail: what.into(), ..self }
    }

    pub(super) fn with_dependency(self, dependency: Option<Entity>) -> Self {
        Self { dependency, ..self }
    }

    /// Sets the old value, which the step replaces or removes.
    pub(super) fn with_old_value(self, before: impl Into<String>) -> Self {
        Self { old_value: Some(before.into()), ..self }
    }

    pub(super) fn with_new_value(self, after: impl Into<String>) -> Self {
        Self { new_value: Some(after.into()), ..self }
    }

    pub(super) fn operation_name(&self) -> &'static str {
        match &self.action {
            StepAction::CreateAccount => "CreateAccount",
            StepAction::Request(request) => request.operation_name(),
        }
    }

    pub(super) fn audit_parameters(&self) -> Parameters {
        match &self.action {
            StepAction::CreateAccount => Parameters::new(),
            StepAction::Request(request) => request.audit_parameters(),
        }
    }

    pub(super) fn to_proto(&self) -> proto::PlannedStep {
        proto::PlannedStep {
            kind: self.kind.into(),
            account: self.account.to_string(),
            entity: self.entity.to_string(),
            operation: self.operation_name().to_owned(),
            what: self.detail.clone(),
            before: self.old_value.clone(),
            after: self.new_value.clone(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entity.kind {
            EntityKind::Account => write!(f, "{}", self.entity),
            _ => write!(f, "account {}, {}", self.account, self.entity),
        }
    }
}
