//! Fills a development node with a small example, through the API.

use anyhow::{Context, Result};
use keystead_aws_client::sts::{element_text, parse_credentials};
use keystead_aws_client::{Client, Credentials, error_code};
use serde_json::{Value, json};

const IAM_VERSION: &str = "2010-05-08";
/// "Hello" in base64.
const MESSAGE: &str = "SGVsbG8=";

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
    let arn = root.call("DescribeKey", &json!({ "KeyId": "alias/legacy-sessions" })).await?["KeyMetadata"]["Arn"].take();
    root.call("ScheduleKeyDeletion", &json!({ "KeyId": arn, "PendingWindowInDays": 14 }))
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
        let response = self.root.call_query(("iam", IAM_VERSION), action, fields).await?;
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
    async fn key(&self, alias: &str, mut input: Value, statements: &[Value]) -> Result<Value> {
        let usual = self.allow("Account", "root", &["kms:*"]);
        input["Policy"] = document(&[&[usual], statements].concat()).into();
        let arn = self.root.call("CreateKey", &input).await?["KeyMetadata"]["Arn"].take();
        self.root.call("CreateAlias", &json!({ "AliasName": alias, "TargetKeyId": arn })).await?;
        Ok(arn)
    }

    fn allow(&self, sid: &str, principal: &str, actions: &[&str]) -> Value {
        json!({ "Sid": sid, "Effect": "Allow", "Principal": { "AWS": self.arn(principal) }, "Action": actions, "Resource": "*" })
    }

    async fn create_keys(&self) -> Result<()> {
        let about = |description: &str, team: &str| json!({ "Description": description, "Tags": [{ "TagKey": "team", "TagValue": team }] });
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
        self.root.call("EnableKeyRotation", &json!({ "KeyId": payroll })).await?;
        self.root.call("RotateKeyOnDemand", &json!({ "KeyId": payroll })).await?;
        let backups = self
            .key("alias/backups", about("Nightly copies of the databases", "platform"), &[])
            .await?;
        let grant = json!({ "KeyId": backups, "Name": "nightly", "GranteePrincipal": self.arn("role/backup"), "Operations": ["GenerateDataKey"] });
        self.root.call("CreateGrant", &grant).await?;
        let mut signing = about("Signs the packages", "platform");
        (signing["KeySpec"], signing["KeyUsage"]) = ("ECC_NIST_P256".into(), "SIGN_VERIFY".into());
        self.key("alias/releases", signing, &[self.allow("Deploy", "user/deploy", &["kms:Sign"])])
            .await?;
        let archive = self.key("alias/archive-2024", about("Closed books", "finance"), &[]).await?;
        self.root.call("DisableKey", &json!({ "KeyId": archive })).await?;
        self.key("alias/legacy-sessions", about("Of the former shop", "shop"), &[]).await.map(drop)
    }
}

async fn use_keys(People { alice, billing, reports, backup }: &People) -> Result<()> {
    let context = json!({ "app": "billing" });
    let data_key =
        |alias| json!({ "KeyId": alias, "KeySpec": "AES_256", "EncryptionContext": context });
    for round in 0..6 {
        let blob =
            billing.call("GenerateDataKey", &data_key("alias/payroll")).await?["CiphertextBlob"]
                .take();
        let decrypt = json!({ "CiphertextBlob": blob, "EncryptionContext": context });
        billing.call("Decrypt", &decrypt).await?;
        if round % 2 == 0 {
            alice
                .call("Encrypt", &json!({ "KeyId": "alias/payroll", "Plaintext": MESSAGE }))
                .await?;
            backup.call("GenerateDataKey", &data_key("alias/backups")).await?;
            // This role may not decrypt, so that the example has something to find out.
            let _ = reports.call("Decrypt", &decrypt).await;
        }
    }
    Ok(())
}

fn document(statements: &[Value]) -> String {
    keystead_cluster_client::policy_edit::to_text(
        &json!({ "Version": "2012-10-17", "Statement": statements }),
    )
}
