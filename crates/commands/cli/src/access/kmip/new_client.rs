//! Creates the role and the key of a new KMIP client, and undoes them if a later step fails.

use anyhow::{Error, Result, ensure};
use keystead_auth::certificate_session::kmip_trust_policy;
use keystead_aws_client::{Client, json_string_field, may_be_done};
use keystead_cluster_client::Kms;
use keystead_stored_keys::action::{self, POLICY_NAME};
use keystead_terminal::output::print_json_result;
use keystead_terminal::prompt::eprint_line;
use serde_json::Value;

use super::certificate::ClientCertificate;
use crate::access::scope_key::ScopeKey;

/// What the cluster has confirmed as created by this command. Nothing else is ever undone.
struct Created<'a> {
    client: &'a Client,
    role: &'a str,
    role_id: String,
    has_policy: bool,
    key_arn: Option<String>,
}

pub(super) async fn create(
    client: &Client,
    (role, boundary): (&str, Option<&str>),
    key: &ScopeKey,
    certificate: ClientCertificate,
) -> Result<()> {
    let trust_policy = kmip_trust_policy().to_string();
    let mut fields = vec![("RoleName", role), ("AssumeRolePolicyDocument", &trust_policy)];
    fields.extend(boundary.map(|arn| ("PermissionsBoundary", arn)));
    // Of several commands with the same name, only one passes this step.
    let answer = client.change_iam("CreateRole", &fields).await?;
    eprint_line(&format!("Created role {}.", json_string_field(&answer["Role"], "Arn")));
    let role_id = json_string_field(&answer["Role"], "RoleId").to_owned();
    let mut created = Created { client, role, role_id, has_policy: false, key_arn: None };
    match created.go_on(key, certificate).await {
        Ok((key_arn, result)) => {
            key.add_alias(client, &key_arn).await;
            print_json_result(&result)
        }
        Err(error) => Err(created.abandon(error).await),
    }
}

impl Created<'_> {
    /// Returns the ARN of the client's key, and the result that `--json` prints.
    async fn go_on(
        &mut self,
        key: &ScopeKey,
        certificate: ClientCertificate,
    ) -> Result<(String, Value)> {
        let key_arn = match key {
            ScopeKey::Existing(arn) => arn.clone(),
            ScopeKey::New(_) => {
                let input = ScopeKey::creation(&format!("the role {}", self.role));
                let created = self.client.create_key(&input).await?;
                let arn = created.arn();
                eprint_line(&format!("Created key {arn}."));
                self.key_arn.insert(arn.to_owned()).clone()
            }
        };
        let policy = action::policy(&action::OF_KMIP_CLIENT, &key_arn).to_string();
        let fields =
            [("RoleName", self.role), ("PolicyName", POLICY_NAME), ("PolicyDocument", &policy)];
        self.client.change_iam("PutRolePolicy", &fields).await?;
        self.has_policy = true;
        certificate.enrol(self.client, self.role, &key_arn).await.map(|result| (key_arn, result))
    }

    async fn abandon(self, error: Error) -> Error {
        let role = self.role;
        if may_be_done(&error) {
            eprint_line(
                "What is listed above exists. If `keystead kmip list` lacks the client, enrol it under another name.",
            );
            return error;
        }
        match self.delete_role().await {
            Ok(()) => eprint_line(&format!("Deleted the new role {role} again.")),
            Err(failure) => {
                eprint_line(&format!(
                    "What is listed above remains. The role's deletion failed: {failure:#}"
                ));
                return error;
            }
        }
        if let Some(arn) = &self.key_arn {
            match self.client.schedule_deletion(arn).await {
                Ok(()) => eprint_line("Scheduled the deletion of the new key."),
                Err(failure) => {
                    eprint_line(&format!("Key {arn} may remain. Its deletion failed: {failure:#}"))
                }
            }
        }
        error
    }

    async fn delete_role(&self) -> Result<()> {
        let name = ("RoleName", self.role);
        let current = self.client.call_iam("GetRole", &[name]).await?;
        ensure!(current["Role"]["RoleId"] == self.role_id, "another role has this name now");
        if self.has_policy {
            self.client
                .change_iam("DeleteRolePolicy", &[name, ("PolicyName", POLICY_NAME)])
                .await?;
        }
        self.client.change_iam("DeleteRole", &[name]).await.map(drop)
    }
}
