//! Fills a development node with a small example, through the API.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use keystead_api::kms::{
    CreateGrantRequest, CreateKeyRequest, DataKeySpec, DecryptRequest, EnableKeyRotationRequest,
    EncryptRequest, GenerateDataKeyRequest, GrantOperation, KeySpec, KeyUsageType,
    RotateKeyOnDemandRequest, ScheduleKeyDeletionRequest, Tag,
};
use keystead_aws_client::sts::{element_text, parse_credentials};
use keystead_aws_client::{Client, Credentials, error_code};
use keystead_cluster_client::Kms;
use serde_json::{Value, json};

const IAM_VERSION: &str = "2010-05-08";

/// Does nothing if the account has the example already.
pub async fn fill(root: &Client) -> Result<()> {
    let demo = Demo { root, account: root.account().await? };
    match demo.iam("CreateGroup", &[("GroupName", "finance")]).await {
        Err(error) if error_code(&error) == Some("EntityAlreadyExists") => return Ok(()),
        result => drop(result?),
    }
    let people = demo.create_people().await?;
    demo.create_keys().await?;
    use_keys(&people).await?;
    let key_id = root.describe_key("alias/legacy-sessions").await?.message.arn;
    root.send(&ScheduleKeyDeletionRequest { key_id, pending_window_in_days: Some(14) })
        .await
        .map(drop)
}

struct Demo<'a> {
    root: &'a Client,
    account: String,
}

struct People {
    alice: Client,
    billing: Client,
    reports: Client,
    backup: Client,
}

impl Demo<'_> {
    fn arn(&self, name: &str) -> String {
        format!("arn:aws:iam::{}:{name}", self.account)
    }

    async fn iam(&self, action: &str, fields: &[(&str, &str)]) -> Result<String> {
        let response = self.root.call_query(("iam", IAM_VERSION), action, fields, None).await?;
        Ok(String::from_utf8_lossy(response.body()).into_owned())
    }

    async fn user(&self, name: &str) -> Result<Client> {
        self.iam("CreateUser", &[("UserName", name)]).await?;
        let answer = self.iam("CreateAccessKey", &[("UserName", name)]).await?;
        let text = |name| element_text(&answer, name).context("IAM returned no access key");
        let credentials = Credentials {
            access_key_id: text("AccessKeyId")?,
            secret_access_key: text("SecretAccessKey")?.into(),
            session_token: None,
        };
        Ok(Client::new(self.root.endpoint().clone(), self.root.region(), credentials))
    }

    /// Creates a role that the user `deploy` may assume, and returns a session of it.
    async fn role(&self, name: &str, deploy: &Client) -> Result<Client> {
        let trust = document(&[
            json!({ "Effect": "Allow", "Principal": { "AWS": self.arn("user/deploy") }, "Action": "sts:AssumeRole" }),
        ]);
        self.iam("CreateRole", &[("RoleName", name), ("AssumeRolePolicyDocument", &trust)]).await?;
        let fields =
            [("RoleArn", &*self.arn(&format!("role/{name}"))), ("RoleSessionName", "demo")];
        let answer =
            parse_credentials(deploy.endpoint(), &deploy.call_sts("AssumeRole", &fields).await?)?;
        Ok(Client::new(
            deploy.endpoint().clone(),
            deploy.region(),
            Credentials::from_json(&answer)?,
        ))
    }

    async fn create_people(&self) -> Result<People> {
        let condition = json!({ "StringEquals": { "aws:ResourceTag/team": "finance" } });
        let actions = ["kms:Encrypt", "kms:Decrypt", "kms:DescribeKey"];
        let policy = document(&[
            json!({ "Sid": "TeamKeys", "Effect": "Allow", "Action": actions, "Resource": "*", "Condition": condition }),
        ]);
        self.iam(
            "PutGroupPolicy",
            &[("GroupName", "finance"), ("PolicyName", "keys"), ("PolicyDocument", &policy)],
        )
        .await?;
        let (alice, deploy) = (self.user("alice").await?, self.user("deploy").await?);
        self.user("bob").await?;
        for name in ["alice", "bob"] {
            self.iam("AddUserToGroup", &[("GroupName", "finance"), ("UserName", name)]).await?;
        }
        let (billing, reports) =
            (self.role("billing", &deploy).await?, self.role("reports", &deploy).await?);
        Ok(People { alice, billing, reports, backup: self.role("backup", &deploy).await? })
    }

    /// Creates a key whose policy has these statements besides the usual one, and returns its ARN.
    async fn key(
        &self,
        alias: &str,
        mut request: CreateKeyRequest,
        statements: &[Value],
    ) -> Result<String> {
        let usual = self.allow("Account", "root", &["kms:*"]);
        request.policy = Some(document(&[&[usual], statements].concat()));
        let created = self.root.send(&request).await?.message.key_metadata.unwrap_or_default();
        self.root.create_alias(alias, created.arn()).await?;
        Ok(created.arn().to_owned())
    }

    fn allow(&self, sid: &str, principal: &str, actions: &[&str]) -> Value {
        json!({ "Sid": sid, "Effect": "Allow", "Principal": { "AWS": self.arn(principal) }, "Action": actions, "Resource": "*" })
    }

    async fn create_keys(&self) -> Result<()> {
        let about = |description: &str, team: &str| CreateKeyRequest {
            description: Some(description.into()),
            tags: vec![Tag { tag_key: Some("team".into()), tag_value: Some(team.into()) }],
            ..Default::default()
        };
        let mut billing =
            self.allow("Billing", "role/billing", &["kms:GenerateDataKey", "kms:Decrypt"]);
        billing["Condition"] =
            json!({ "StringEquals": { "kms:EncryptionContext:app": "billing" } });
        let reports = self.allow("Reports", "role/reports", &["kms:DescribeKey"]);
        let payroll = self
            .key(
                "alias/payroll",
                about("Salaries and bank details", "finance"),
                &[billing, reports],
            )
            .await?;
        let rotation =
            EnableKeyRotationRequest { key_id: Some(payroll.clone()), ..Default::default() };
        self.root.send(&rotation).await?;
        self.root.send(&RotateKeyOnDemandRequest { key_id: Some(payroll) }).await?;
        let backups = self
            .key("alias/backups", about("Nightly copies of the databases", "platform"), &[])
            .await?;
        let grant = CreateGrantRequest {
            key_id: Some(backups),
            name: Some("nightly".into()),
            grantee_principal: Some(self.arn("role/backup")),
            operations: vec![GrantOperation::GenerateDataKey.into()],
            ..Default::default()
        };
        self.root.send(&grant).await?;
        let mut signing = about("Signs the packages", "platform");
        signing.set_key_spec(KeySpec::EccNistP256);
        signing.set_key_usage(KeyUsageType::SignVerify);
        self.key("alias/releases", signing, &[self.allow("Deploy", "user/deploy", &["kms:Sign"])])
            .await?;
        let archive = self.key("alias/archive-2024", about("Closed books", "finance"), &[]).await?;
        self.root.disable_key(&archive).await?;
        self.key("alias/legacy-sessions", about("Of the former shop", "shop"), &[]).await.map(drop)
    }
}

async fn use_keys(People { alice, billing, reports, backup }: &People) -> Result<()> {
    let context = BTreeMap::from([("app".to_owned(), "billing".to_owned())]);
    let data_key = |alias: &str| GenerateDataKeyRequest {
        key_id: Some(alias.into()),
        key_spec: Some(DataKeySpec::Aes256.into()),
        encryption_context: context.clone(),
        ..Default::default()
    };
    let encrypt = EncryptRequest {
        key_id: Some("alias/payroll".into()),
        plaintext: Some("Hello".into()),
        ..Default::default()
    };
    for round in 0..6 {
        let ciphertext_blob =
            billing.send(&data_key("alias/payroll")).await?.message.ciphertext_blob;
        let decrypt = DecryptRequest {
            ciphertext_blob,
            encryption_context: context.clone(),
            ..Default::default()
        };
        billing.send(&decrypt).await?;
        if round % 2 == 0 {
            alice.send(&encrypt).await?;
            backup.send(&data_key("alias/backups")).await?;
            // This role may not decrypt, so that the example has something to find out.
            let _ = reports.send(&decrypt).await;
        }
    }
    Ok(())
}

fn document(statements: &[Value]) -> String {
    keystead_cluster_client::policy_edit::to_text(
        &json!({ "Version": "2012-10-17", "Statement": statements }),
    )
}
