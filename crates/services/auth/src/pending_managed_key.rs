//! AWS managed keys. An account has one per service, created on first use. The key policy lets the
//! account's principals read the key's metadata, and use the key only through that service.

use std::sync::Arc;

use keystead_api::{Error, messages};
use keystead_region::region::RegionServer;
use keystead_state_machine::{Key, proto};
use keystead_types::{AliasArn, AliasName, KeyId, PARTITION};

/// A service that has AWS managed keys, with the texts for their alias, description and policy.
struct Service {
    /// The alias of its keys without `alias/aws/`.
    name: &'static str,
    /// The service's name in `kms:ViaService`, without Region and domain.
    via_service: &'static str,
    /// The service's name in the `Sid` of the key policy.
    display_name: &'static str,
    /// Completes the key description "Default key that protects my …".
    protected_data: &'static str,
}

const fn service(
    name: &'static str,
    display_name: &'static str,
    protected_data: &'static str,
) -> Service {
    Service { name, via_service: name, display_name, protected_data }
}

/// The services that can have AWS managed keys. Changing an entry does not affect existing keys.
/// The texts copy AWS's, where AWS publishes them. The service names come from "kms:ViaService" in
/// the AWS KMS developer guide.
const SERVICES: &[Service] = &[
    service("acm", "ACM", "ACM private keys"),
    service("airflow", "Amazon MWAA", "MWAA data"),
    service("appflow", "Amazon AppFlow", "AppFlow data"),
    service("backup", "AWS Backup", "Backup data"),
    service("codeartifact", "AWS CodeArtifact", "CodeArtifact data"),
    service("codecommit", "AWS CodeCommit", "CodeCommit repositories"),
    service("connect", "Amazon Connect", "Connect data"),
    service("dms", "AWS DMS", "DMS data"),
    service("dynamodb", "Amazon DynamoDB", "DynamoDB data"),
    Service { via_service: "ec2", ..service("ebs", "EBS", "EBS volumes") },
    service("ecr", "Amazon ECR", "ECR repositories"),
    service("elasticache", "Amazon ElastiCache", "ElastiCache data"),
    service("elasticfilesystem", "EFS", "EFS filesystems"),
    service("es", "Amazon OpenSearch Service", "OpenSearch Service data"),
    service("fsx", "Amazon FSx", "FSx resources"),
    service("glue", "AWS Glue", "Glue data"),
    service("importexport", "AWS Snow Family", "Snow Family data"),
    service("kafka", "Amazon MSK", "MSK data"),
    service("kinesis", "Amazon Kinesis", "Kinesis data"),
    service("kinesisvideo", "Amazon Kinesis Video Streams", "Kinesis Video Streams data"),
    service("lambda", "AWS Lambda", "Lambda functions"),
    service("lightsail", "Amazon Lightsail", "Lightsail data"),
    service("mq", "Amazon MQ", "MQ data"),
    service("rds", "RDS", "RDS database volumes"),
    service("redshift", "Amazon Redshift", "Redshift clusters"),
    service("s3", "Amazon S3", "S3 objects"),
    service("secretsmanager", "AWS Secrets Manager", "Secrets Manager data"),
    service("ses", "Amazon SES", "SES data"),
    service("sns", "Amazon SNS", "SNS data"),
    service("sqs", "Amazon SQS", "SQS messages"),
    service("ssm", "AWS Systems Manager", "SSM parameters"),
    service("timestream", "Amazon Timestream", "Timestream data"),
    service("workmail", "Amazon WorkMail", "WorkMail data"),
    service("workspaces", "Amazon WorkSpaces", "WorkSpaces data"),
    service("xray", "AWS X-Ray", "X-Ray data"),
];

/// Returns the `alias/aws/` aliases that every account has, sorted. Their keys need not exist yet.
pub fn predefined_aliases() -> impl Iterator<Item = AliasName> {
    let names = SERVICES.iter().map(|service| [AliasName::RESERVED_PREFIX, service.name].concat());
    names.filter_map(|name| name.parse().ok())
}

/// An AWS managed key that does not exist yet. A request is authorised as if the key existed, and
/// the key is created only if the request is allowed.
#[derive(Debug)]
pub struct PendingManagedKey {
    /// The future key, without key material and creation time.
    pub key: Arc<Key>,
    pub alias: AliasName,
    pub command: proto::CreateManagedKey,
}

impl PendingManagedKey {
    /// Prepares the key for an alias. Returns `None` if the alias belongs to no known service.
    pub fn for_alias(region: &RegionServer, alias: &AliasArn) -> Result<Option<Self>, Error> {
        let name = alias.name.as_str().strip_prefix(AliasName::RESERVED_PREFIX);
        let service = SERVICES.iter().find(|service| Some(service.name) == name);
        let Some(service) = service else { return Ok(None) };
        let command = proto::CreateManagedKey {
            key: Some(KeyId::from_random(region.random_id()?, false).into()),
            account: alias.account.number(),
            service: service.name.to_owned(),
            description: format!(
                "Default key that protects my {} when no other key is defined",
                service.protected_data
            ),
            policy: key_policy_for(service, alias),
            material: None,
        };
        let key = Key::aws_managed(&command).ok_or_else(messages::internal)?;
        Ok(Some(Self { key: Arc::new(key), alias: alias.name.clone(), command }))
    }
}

/// Returns the key policy for a service's key in the account and Region of the alias.
fn key_policy_for(service: &Service, alias: &AliasArn) -> String {
    let (account, region, Service { name, via_service, display_name, .. }) =
        (alias.account, &alias.region, service);
    format!(
        r#"{{
  "Version" : "2012-10-17",
  "Id" : "auto-{name}-1",
  "Statement" : [ {{
    "Sid" : "Allow access through {display_name} for all principals in the account that are authorized to use {display_name}",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "*"
    }},
    "Action" : [ "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*", "kms:CreateGrant", "kms:DescribeKey" ],
    "Resource" : "*",
    "Condition" : {{
      "StringEquals" : {{
        "kms:CallerAccount" : "{account}",
        "kms:ViaService" : "{via_service}.{region}.amazonaws.com"
      }}
    }}
  }}, {{
    "Sid" : "Allow direct access to key metadata to the account",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "arn:{PARTITION}:iam::{account}:root"
    }},
    "Action" : [ "kms:Describe*", "kms:Get*", "kms:List*", "kms:RevokeGrant" ],
    "Resource" : "*"
  }} ]
}}"#
    )
}

#[cfg(test)]
mod tests {
    use keystead_policy::{Document, Kind};

    use super::*;

    #[test]
    fn services_are_sorted_unique_and_have_valid_policies() {
        assert!(SERVICES.is_sorted_by(|a, b| a.name < b.name), "in order, each once");
        for service in SERVICES {
            let alias = AliasArn {
                region: "eu-central-1".parse().unwrap(),
                account: "111122223333".parse().unwrap(),
                name: format!("{}{}", AliasName::RESERVED_PREFIX, service.name).parse().unwrap(),
            };
            Document::parse(Kind::Key, &key_policy_for(service, &alias)).unwrap();
        }
    }
}
