//! Policy simulation, the reports of an account, and the sessions of federated users and services.
#![allow(clippy::unwrap_used)]

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use keystead_region::accounts::{self, NewAccount};
use serde_json::json;

use crate::endpoint::{Client, Endpoint, policy, texts};

const ALICE: &str = "arn:aws:iam::111111111111:user/alice";
const ACTIONS: [(&str, &str); 3] = [
    ("ActionNames.member.1", "kms:Encrypt"),
    ("ActionNames.member.2", "kms:Decrypt"),
    ("ActionNames.member.3", "kms:Sign"),
];
const ALLOWED: &str = "allowed";
const IMPLICIT: &str = "implicitDeny";
const EXPLICIT: &str = "explicitDeny";

#[tokio::test(flavor = "multi_thread")]
async fn a_simulation_combines_the_policies_of_a_user_with_those_of_the_request() {
    let endpoint = Endpoint::start().await;
    endpoint.user("alice", &["kms:Encrypt", "kms:Decrypt"]).await;
    let allow_sign = policy("Allow", &["kms:Sign"]);
    let deny_decrypt = policy("Deny", &["kms:Decrypt"]);
    let boundary = policy("Allow", &["kms:Decrypt", "kms:Sign"]);
    for (parameter, expected) in [
        (("MaxItems", "3"), [ALLOWED, ALLOWED, IMPLICIT]),
        (("PolicyInputList.member.1", &allow_sign), [ALLOWED, ALLOWED, ALLOWED]),
        (("PolicyInputList.member.1", &deny_decrypt), [ALLOWED, EXPLICIT, IMPLICIT]),
        (("PermissionsBoundaryPolicyInputList.member.1", &boundary), [IMPLICIT, ALLOWED, IMPLICIT]),
        (("PolicyExclusionList.member.1.PolicyType", "inline"), [IMPLICIT; 3]),
    ] {
        let parameters = [&ACTIONS[..], &[("PolicySourceArn", ALICE), parameter]].concat();
        let output = endpoint.owner().iam("SimulatePrincipalPolicy", &parameters).await.ok();
        assert_eq!(texts(&output["EvaluationResults"], "EvalDecision"), expected, "{parameter:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_custom_simulation_uses_the_context_and_names_what_is_missing() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let statement = json!({
        "Effect": "Allow", "Action": "kms:Encrypt", "Resource": "*",
        "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}},
    });
    let document = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let request = [ACTIONS[0], ("PolicyInputList.member.1", &document)];
    for (address, decision) in [("192.0.2.7", ALLOWED), ("198.51.100.7", IMPLICIT)] {
        let context = [
            ("ContextEntries.member.1.ContextKeyName", "aws:SourceIp"),
            ("ContextEntries.member.1.ContextKeyType", "ip"),
            ("ContextEntries.member.1.ContextKeyValues.member.1", address),
        ];
        let output = owner.iam("SimulateCustomPolicy", &[&request[..], &context].concat()).await;
        assert_eq!(texts(&output.ok()["EvaluationResults"], "EvalDecision"), [decision]);
    }
    let output = owner.iam("SimulateCustomPolicy", &request).await.ok();
    assert_eq!(output["EvaluationResults"][0]["EvalDecision"], IMPLICIT);
    assert_eq!(output["EvaluationResults"][0]["MissingContextValues"], json!(["aws:SourceIp"]));
    let output = owner.iam("GetContextKeysForCustomPolicy", &request[1..]).await.ok();
    assert_eq!(output["ContextKeyNames"], json!(["aws:SourceIp"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_simulation_refuses_invalid_input_and_callers_without_the_right() {
    let endpoint = Endpoint::start().await;
    let alice = endpoint.user("alice", &["kms:*"]).await;
    let request = [ACTIONS[0], ("PolicySourceArn", ALICE)];
    for parameter in [
        ("PolicyInputList.member.1", "{"),
        ("ResourcePolicy", "{"),
        ("CallerArn", "alice"),
        ("ResourceOwner", "nobody"),
    ] {
        let parameters = [&request[..], &[parameter]].concat();
        let reply = endpoint.owner().iam("SimulatePrincipalPolicy", &parameters).await;
        assert_eq!(reply.error(), (400, "InvalidInput"), "{parameter:?}");
    }
    let reply = alice.iam("SimulatePrincipalPolicy", &request).await;
    assert_eq!(reply.error(), (403, "AccessDenied"));
    let reply = endpoint.stranger().iam("SimulatePrincipalPolicy", &request).await;
    assert_eq!(reply.error(), (403, "AccessDenied"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reports_of_an_account_have_only_its_own_users() {
    let endpoint = Endpoint::start().await;
    let alice = endpoint.user("alice", &[]).await;
    let owner = endpoint.owner();
    owner.iam("CreateUser", &[("UserName", "bob")]).await.ok();
    endpoint.stranger().iam("CreateUser", &[("UserName", "carol")]).await.ok();

    let summary = owner.iam("GetAccountSummary", &[]).await.ok();
    // This holds whether JSON has the count as a text or as a number.
    assert_eq!(summary["SummaryMap"]["Users"].to_string().trim_matches('"'), "2");
    let details = owner.iam("GetAccountAuthorizationDetails", &[]).await.ok();
    assert_eq!(texts(&details["UserDetailList"], "UserName"), ["alice", "bob"]);

    let report = owner.iam("GetCredentialReport", &[]).await.ok();
    let report = STANDARD.decode(report["Content"].as_str().unwrap()).unwrap();
    let report = String::from_utf8(report).unwrap();
    let rows: Vec<Vec<&str>> = report.lines().map(|line| line.split(',').collect()).collect();
    let column = |index: usize| rows.iter().map(|row| row[index]).collect::<Vec<_>>();
    assert_eq!(column(0), ["user", "<root_account>", "alice", "bob"]);
    assert_eq!(column(8), ["access_key_1_active", "true", "true", "false"]);
    assert!(rows.iter().all(|row| row.len() == rows[0].len()), "{report}");

    for action in ["GetAccountSummary", "GetAccountAuthorizationDetails", "GetCredentialReport"] {
        assert_eq!(alice.iam(action, &[]).await.error(), (403, "AccessDenied"), "{action}");
    }
}

/// Returns those of three operations that the client may call.
async fn allowed_operations(client: &Client, key: &str) -> Vec<&'static str> {
    let mut allowed = Vec::new();
    for operation in ["DescribeKey", "GetKeyRotationStatus", "ListGrants"] {
        match client.kms(operation, json!({"KeyId": key})).await.error() {
            (200, _) => allowed.push(operation),
            error => assert_eq!(error, (400, "AccessDeniedException"), "{operation}"),
        }
    }
    allowed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_federated_user_may_do_only_what_both_the_user_and_the_session_policy_allow() {
    let endpoint = Endpoint::start().await;
    let key = &endpoint.fixture.key;
    let actions = ["sts:GetFederationToken", "kms:DescribeKey", "kms:GetKeyRotationStatus"];
    let alice = endpoint.user("alice", &actions).await;
    let limit = policy("Allow", &["kms:DescribeKey", "kms:ListGrants"]);
    let output = alice.sts("GetFederationToken", &[("Name", "app"), ("Policy", &limit)]).await.ok();
    assert_eq!(output["FederatedUser"]["Arn"], "arn:aws:sts::111111111111:federated-user/app");
    let record = endpoint.last_event().to_string();
    assert!(!record.contains(output["Credentials"]["SecretAccessKey"].as_str().unwrap()));
    let session = endpoint.client(&output["Credentials"]);
    assert_eq!(allowed_operations(&session, key).await, ["DescribeKey"]);

    let output = alice.sts("GetFederationToken", &[("Name", "app")]).await.ok();
    let without_policy = endpoint.client(&output["Credentials"]);
    assert!(allowed_operations(&without_policy, key).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_user_with_its_own_key_gets_a_federation_token_within_the_limits() {
    let endpoint = Endpoint::start().await;
    let alice = endpoint.user("alice", &["sts:GetFederationToken"]).await;
    let name = ("Name", "app");
    for (parameters, expected) in [
        (&[name, ("DurationSeconds", "900")][..], (200, "")),
        (&[name, ("DurationSeconds", "129600")], (200, "")),
        (&[name, ("DurationSeconds", "899")], (400, "ValidationError")),
        (&[name, ("DurationSeconds", "129601")], (400, "ValidationError")),
        (&[("Name", "a")], (400, "ValidationError")),
        (&[name, ("Policy", "{")], (400, "MalformedPolicyDocument")),
        (&[name, ("policy", "{}")], (400, "ValidationError")),
        (&[name, ("Tags.member.1.Key", "a"), ("Tags.member.1.Value", "b")], (403, "AccessDenied")),
    ] {
        let reply = alice.sts("GetFederationToken", parameters).await;
        assert_eq!(reply.error(), expected, "{parameters:?}");
    }
    let session = endpoint.client(&alice.sts("GetSessionToken", &[]).await.ok()["Credentials"]);
    for client in [endpoint.owner(), endpoint.user("nobody", &[]).await, session] {
        assert_eq!(client.sts("GetFederationToken", &[name]).await.error(), (403, "AccessDenied"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_service_gets_a_forward_access_token_for_the_request_that_a_user_signed() {
    const EMPTY_HASH: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    let endpoint = Endpoint::start().await;
    let account = NewAccount::for_service("s3.amazonaws.com".parse().unwrap()).unwrap();
    accounts::ensure_account(&endpoint.fixture.region.server, &account).await.unwrap();
    let service = endpoint.root_of(&account);
    let alice = endpoint.user("alice", &["kms:DescribeKey"]).await;
    let forward = async |client: &Client, signed_for: &str, path: &str, hash: &str| {
        let request = alice.sign(signed_for, alice.post("/bucket").body(Bytes::new()).unwrap());
        let mut headers = Vec::new();
        for (number, (name, value)) in (1..).zip(request.headers()) {
            headers.push((format!("Headers.member.{number}.Name"), name.as_str()));
            headers.push((format!("Headers.member.{number}.Value"), value.to_str().unwrap()));
        }
        let mut parameters = vec![("Method", "POST"), ("Path", path), ("PayloadHash", hash)];
        parameters.extend(headers.iter().map(|(name, value)| (name.as_str(), *value)));
        client.sts("GetForwardAccessToken", &parameters).await
    };
    let before = endpoint.log_index();
    let reply = forward(&endpoint.owner(), "s3", "/bucket", EMPTY_HASH).await;
    assert_eq!(reply.error(), (403, "AccessDenied"));
    for (signed_for, path, hash) in [
        ("kms", "/bucket", EMPTY_HASH),
        ("s3", "/other", EMPTY_HASH),
        ("s3", "/bucket", &"0".repeat(64)),
        ("s3", "/bucket?X-Amz-Signature=confidential", EMPTY_HASH),
    ] {
        let reply = forward(&service, signed_for, path, hash).await;
        assert_eq!(reply.error().1, "InvalidForwardedRequest", "{signed_for} {path} {hash}");
        assert!(!endpoint.last_event().to_string().contains("confidential"));
    }
    assert_eq!(endpoint.log_index(), before);

    let output = forward(&service, "s3", "/bucket", EMPTY_HASH).await.ok();
    assert_eq!(output["Caller"]["Arn"], ALICE);
    let session = endpoint.client(&output["Credentials"]);
    assert_eq!(session.iam("ListUsers", &[]).await.error(), (403, "InvalidClientTokenId"));
    assert_eq!(allowed_operations(&session, &endpoint.fixture.key).await, ["DescribeKey"]);
}
