//! Reads an audit record for a page.

use keystead_cluster_client::usage::{CallerUse, Usage};
use keystead_types::UnixMillis;
use serde_json::Value;

use crate::form::link;

pub(crate) fn time_of(record: &Value) -> Option<u64> {
    Some(record["eventTime"].as_str()?.parse::<UnixMillis>().ok()?.0)
}

/// Returns the caller of a record as policies name it. A session stands for its role.
pub(crate) fn principal_of(record: &Value) -> String {
    let identity = &record["userIdentity"];
    let role = identity["sessionContext"]["sessionIssuer"]["arn"]
        .as_str()
        .filter(|_| identity["type"] == "AssumedRole");
    let name =
        role.or(identity["arn"].as_str()).or(identity["invokedBy"].as_str()).map(str::to_owned);
    let account =
        || identity["accountId"].as_str().map(|account| format!("arn:aws:iam::{account}:root"));
    name.or_else(account)
        .unwrap_or_else(|| identity["type"].as_str().unwrap_or("unknown").to_owned())
}

/// Returns the name of the caller's session. The caller has chosen it, so it names no person.
pub(crate) fn session_name_of(record: &Value) -> Option<String> {
    let identity = &record["userIdentity"];
    let arn = identity["arn"].as_str().filter(|_| identity["type"] == "AssumedRole")?;
    arn.rsplit('/').next().map(str::to_owned)
}

/// Returns the key that a record is about.
pub(crate) fn key_of(record: &Value) -> Option<&str> {
    let resources = record["resources"].as_array().into_iter().flatten();
    let mut arns = resources.filter_map(|resource| resource["ARN"].as_str());
    arns.find(|arn| arn.starts_with("arn:aws:kms:") && arn.contains(":key/"))
        .or(record["requestParameters"]["keyId"].as_str())
}

/// Returns the users, groups, roles, policies and access keys that a record of IAM or STS is about.
pub(crate) fn identities_of(record: &Value) -> String {
    const PLACES: [(&str, &str); 11] = [
        ("user", "/requestParameters/userName"),
        ("group", "/requestParameters/groupName"),
        ("role", "/requestParameters/roleName"),
        ("role", "/requestParameters/roleArn"),
        ("policy", "/requestParameters/policyName"),
        ("policy", "/requestParameters/policyArn"),
        ("boundary", "/requestParameters/permissionsBoundary"),
        ("provider", "/requestParameters/openIDConnectProviderArn"),
        ("provider", "/requestParameters/url"),
        ("access key", "/requestParameters/accessKeyId"),
        ("access key", "/responseElements/accessKey/accessKeyId"),
    ];
    let named = PLACES.iter().filter_map(|(kind, place)| {
        let name = record.pointer(place)?.as_str()?;
        // The name in an ARN follows its first slash.
        let short = name.strip_prefix("arn:").and_then(|arn| arn.split_once('/'));
        Some(format!("{kind} {}", short.map_or(name, |(_, name)| name)))
    });
    Vec::from_iter(named).join(", ")
}

/// Returns the link that explains a caller's latest denial.
pub(crate) fn denial_link(caller: &CallerUse, usage: &Usage) -> Option<String> {
    explanation_link(caller.denial.as_ref()?, Some(&usage.key_arn))
}

/// For the denial of an action on a key: returns a link that asks the same question again.
pub(crate) fn explanation_link(record: &Value, key: Option<&str>) -> Option<String> {
    if record["errorCode"] != "AccessDenied" || record["eventSource"] != "kms.amazonaws.com" {
        return None;
    }
    // The rights of a federated user depend on its session policy, which no record has.
    if record["userIdentity"]["type"] == "FederatedUser" {
        return None;
    }
    // ReEncrypt has two actions. The message names the one that was denied.
    let named = record["errorMessage"]
        .as_str()
        .and_then(|text| text.split(' ').find(|word| word.starts_with("kms:")));
    let action = named
        .map(str::to_owned)
        .or_else(|| Some(format!("kms:{}", record["eventName"].as_str()?)))?;
    let pairs = record["requestParameters"]["encryptionContext"].as_object().into_iter().flatten();
    let mut context: Vec<_> = pairs
        .map(|(name, value)| {
            format!("kms:EncryptionContext:{name}={}", value.as_str().unwrap_or_default())
        })
        .collect();
    let address =
        record["sourceIPAddress"].as_str().filter(|text| text.parse::<std::net::IpAddr>().is_ok());
    context.extend(address.map(|address| format!("aws:SourceIp={address}")));
    let (identity, requested) =
        (&record["userIdentity"], record["requestParameters"]["keyId"].as_str());
    let others = [
        ("kms:RequestAlias", requested.and_then(|name| name.get(name.find("alias/")?..))),
        (
            "kms:EncryptionAlgorithm",
            record["requestParameters"]["encryptionAlgorithm"]
                .as_str()
                .filter(|name| *name != "SYMMETRIC_DEFAULT"),
        ),
        ("kms:SigningAlgorithm", record["requestParameters"]["signingAlgorithm"].as_str()),
        (
            "aws:userid",
            identity["principalId"].as_str().filter(|_| identity["type"] == "AssumedRole"),
        ),
        ("aws:SourceIdentity", identity["sessionContext"]["sourceIdentity"].as_str()),
        (
            "aws:SecureTransport",
            Some(if record["tlsDetails"].is_null() { "false" } else { "true" }),
        ),
    ];
    context
        .extend(others.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?))));
    let fields = [
        ("id", key.or(key_of(record))?),
        ("principal", &principal_of(record)),
        ("action", &action),
        ("context", &context.join("\n")),
    ];
    Some(link("explain", &fields))
}
