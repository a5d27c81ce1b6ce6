//! Applies role and session commands to the model.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, EntityKind, Reason};

use super::super::trust_policy_for;
use super::*;

impl Model {
    pub(super) fn execute_role_operation(
        &mut self,
        at: u64,
        operation: &Operation,
    ) -> ModelResult<()> {
        match operation {
            Operation::CreateRole(op) => self.create_role(at, op),
            Operation::UpdateRole(op) => {
                let role = self.role(at, op.account, &op.role)?;
                let seconds = op.max_session_seconds.unwrap_or(role.max_session_seconds);
                ensure((3600..=43200).contains(&seconds), Reason::Malformed)?;
                role.max_session_seconds = seconds;
                if let Some(description) = &op.description {
                    role.description.clone_from(description);
                }
                let id = role.id.clone();
                self.remove_rights(&id);
                Ok(())
            }
            Operation::UpdateAssumeRolePolicy(op) => {
                let id = self.role(at, op.account, &op.role)?.id.clone();
                let trust = self.bind_trust_policy(&op.trust_policy)?;
                self.role(at, op.account, &op.role)?.trust_policy = trust;
                self.remove_rights(&id);
                Ok(())
            }
            Operation::PutRoleBoundary(op) => {
                self.role(at, op.account, &op.role)?;
                let policy = self.policy(at, op.account, &op.policy)?.id.clone();
                self.set_role_boundary(at, op.account, &op.role, Some(policy))
            }
            Operation::DeleteRoleBoundary(op) => {
                self.set_role_boundary(at, op.account, &op.role, None)
            }
            Operation::RevokeSessions(op) => self.revoke_sessions(at, op),
            other => panic!("not of IAM: {other:?}"),
        }
    }

    fn create_role(&mut self, at: u64, op: &proto::CreateRole) -> ModelResult<()> {
        ensure(op.role_id.len() == 21 && is_valid_path(&op.path), Reason::Malformed)?;
        self.check_name_free(op.account, &op.name, EntityKind::Role)?;
        ensure(!self.roles.contains_key(&op.role_id), Reason::UniqueIdExists)?;
        let boundary = match op.boundary.as_str() {
            "" => None,
            name => Some(self.policy(at, op.account, name)?.id.clone()),
        };
        ensure((3600..=43200).contains(&op.max_session_seconds), Reason::Malformed)?;
        let mut tags = Tags::new();
        add_tags(&mut tags, &op.tags)?;
        let role = ModelRole {
            id: op.role_id.clone(),
            account: op.account,
            path: op.path.clone(),
            name: op.name.clone(),
            description: op.description.clone(),
            max_session_seconds: op.max_session_seconds,
            trust_policy: self.bind_trust_policy(&op.trust_policy)?,
            created: self.clock(),
            tags,
            permissions: ModelPermissions::default(),
            boundary,
        };
        self.remove_rights(&role.id);
        self.roles.insert(role.id.clone(), role);
        Ok(())
    }

    /// Validates and binds a trust policy. Supports only the few that the tests use.
    fn bind_trust_policy(&self, text: &str) -> ModelResult<(String, Option<String>)> {
        ensure(text != "{}", Reason::PolicyMalformed)?;
        ensure(text != trust_policy_for("999999999999"), Reason::PolicyPrincipal)?;
        let arn = "arn:aws:iam::111122223333:user/alice";
        if text != trust_policy_for(arn) {
            return Ok((text.to_owned(), None));
        }
        let named = |user: &&ModelUser| {
            format!("arn:aws:iam::{:012}:user{}{}", user.account, user.path, user.name) == arn
        };
        let user = self.users.values().find(named).ok_or(rejected(Reason::PolicyPrincipal))?;
        Ok((text.to_owned(), Some(user.id.clone())))
    }

    fn set_role_boundary(
        &mut self,
        at: u64,
        account: u64,
        name: &str,
        to: Option<String>,
    ) -> ModelResult<()> {
        let role = self.role(at, account, name)?;
        if role.boundary != to {
            role.boundary = to;
            let id = role.id.clone();
            self.remove_rights(&id);
        }
        Ok(())
    }

    fn revoke_sessions(&mut self, at: u64, op: &proto::RevokeSessions) -> ModelResult<()> {
        let from = self.clock() + 1;
        let id = match (op.user.as_str(), op.role.as_str()) {
            ("", "") => {
                check_account_exists(op.account)?;
                self.sessions_valid_after.insert(op.account.to_string(), from);
                return Ok(());
            }
            (user, "") => self.user(at, op.account, user)?.id.clone(),
            ("", role) => self.role(at, op.account, role)?.id.clone(),
            _ => return Err(rejected(Reason::Malformed)),
        };
        self.sessions_valid_after.insert(id.clone(), from);
        self.remove_rights(&id);
        Ok(())
    }
}
