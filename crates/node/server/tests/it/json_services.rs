//! Calls each declared operation of the small services in AWS JSON, and calls them in CBOR.
#![allow(clippy::unwrap_used)]

use keystead_api::cbor::{self, Schema};
use keystead_audit_api::SERVICE as CLOUDTRAIL;
use keystead_review_api::{OPERATIONS, SPECIAL_OPERATIONS, credentials, stored_keys};
use keystead_types::json_operation::Declaration;
use serde_json::{Value, json};

use crate::endpoint::{Client, Endpoint, Reply, policy};

const ALICE: &str = "arn:aws:iam::111111111111:user/alice";
const DENIED: (u16, &str) = (400, "AccessDeniedException");

fn declared_operations() -> Vec<Declaration> {
    [
        OPERATIONS,
        SPECIAL_OPERATIONS,
        credentials::OPERATIONS,
        stored_keys::CHANGES,
        keystead_cloudtrail::OPERATIONS,
        keystead_kms::tagging::OPERATIONS,
    ]
    .concat()
}

/// Creates the user and the role that the inputs name.
async fn start() -> Endpoint {
    let endpoint = Endpoint::start().await;
    endpoint.user("alice", &["kms:Encrypt"]).await;
    let statement =
        json!({"Effect": "Allow", "Principal": {"AWS": ALICE}, "Action": "sts:AssumeRole"});
    let trust = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let role = [("RoleName", "database"), ("AssumeRolePolicyDocument", &trust)];
    endpoint.owner().iam("CreateRole", &role).await.ok();
    endpoint
}

fn input_for(operation: &str, key: &str) -> Value {
    let fingerprint = "ab".repeat(32);
    match operation {
        "GetKeyDetails" | "ListKeyAccess" | "ListKeyUsePolicies" | "ListStoredKeys" => {
            json!({"KeyId": key})
        }
        "ListKeyAliases" => json!({"KeyIds": [key.rsplit('/').next()]}),
        "ExplainAccess" => json!({"KeyId": key, "Principal": ALICE, "Action": "kms:Encrypt"}),
        "PreviewKeyPolicy" => json!({"KeyId": key, "Policy": policy("Allow", &["kms:*"])}),
        "PreviewKeyChange" => json!({"KeyId": key, "Operation": "TagResource", "Name": "team"}),
        "ListReachableKeys" => json!({"Principal": ALICE}),
        "RehearseKey" => json!({"Create": {}}),
        "ListRolesForWebIdentity" => {
            json!({"Account": "111111111111", "RoleSessionName": "me", "WebIdentityToken": "none"})
        }
        "ListCredentials" | "PreviewRevocation" | "RevokeCredentials" => json!({"User": "alice"}),
        "ReadmitPerson" => json!({"Issuer": "https://issuer.example", "Subject": "bob"}),
        "EnrolKmipCertificate" => {
            json!({"RoleName": "database", "KeyArn": key, "Fingerprint": fingerprint})
        }
        "RemoveKmipCertificate" => json!({"Fingerprint": fingerprint}),
        "CreateKvMount" | "CheckKvMount" => json!({"Name": "secrets", "KeyArn": key}),
        "DestroyStoredKey" | "RestoreStoredKey" => json!({"KeyArn": key, "Id": "missing"}),
        "ImportStoredKey" => json!({"KeyArn": key, "Object": ""}),
        "KeysteadSearchEvents" => json!({"follow": {"filter": {}}}),
        "GetTrailStatus" => json!({"Name": "missing"}),
        "GetEventSelectors" => json!({"TrailName": "missing"}),
        "ListTags" => json!({"ResourceIdList": ["missing"]}),
        "TagResources" => json!({"ResourceARNList": [key], "Tags": {"team": "shop"}}),
        "UntagResources" => json!({"ResourceARNList": [key], "TagKeys": ["team"]}),
        _ => json!({}),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_declared_operation_is_served_and_recorded_under_its_name() {
    let endpoint = start().await;
    for Declaration { service, name, .. } in declared_operations() {
        let input = input_for(name, &endpoint.fixture.key);
        let reply = endpoint.owner().call(service, name, &input).await;
        let expected = match name {
            // Only operators may ask.
            "GetNodeHealth" => DENIED,
            "ListRolesForWebIdentity" => (400, "InvalidTokenException"),
            "ReadmitPerson" | "DestroyStoredKey" | "RestoreStoredKey" => (400, "NotFoundException"),
            "ImportStoredKey" => (400, "ValidationException"),
            // Without delivery to S3, there are no trails.
            "GetTrailStatus" | "GetEventSelectors" => (400, "TrailNotFoundException"),
            "ListTags" => (400, "ResourceNotFoundException"),
            _ => (200, ""),
        };
        assert_eq!(reply.error(), expected, "{name}: {reply:?}");
        let event = endpoint.last_event();
        assert_eq!(event["eventName"], name);
        assert_eq!(event["eventSource"], service.event_source, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_a_policy_learns_and_changes_nothing() {
    let endpoint = start().await;
    let unprivileged = endpoint.user("unprivileged", &[]).await;
    let before = endpoint.log_index();
    for Declaration { service, name, .. } in declared_operations() {
        let reply = unprivileged.call(service, name, &input_for(name, &endpoint.fixture.key)).await;
        match name {
            "GetCaller" => assert_eq!(reply.ok()["Allowed"], json!([])),
            "GetKeyDetails" => assert_eq!(reply.ok(), json!({"Key": null})),
            "ListKeyAliases" => assert_eq!(reply.ok(), json!({"Aliases": {}})),
            "RehearseKey" => assert_eq!(reply.ok()["Refusal"]["Code"], DENIED.1),
            // Its caller is the token, and not the signer.
            "ListRolesForWebIdentity" => {}
            // Its input here is refused before any policy is asked.
            "ImportStoredKey" => {}
            _ => {
                assert_eq!(reply.error(), DENIED, "{name}: {reply:?}");
                let event = endpoint.last_event();
                assert_eq!(event["eventName"], name);
                assert_eq!(event["errorCode"], "AccessDenied", "{name}");
            }
        }
        assert_eq!(endpoint.log_index(), before, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_declared_operation_refuses_a_wrong_secret() {
    let endpoint = start().await;
    let id = endpoint.fixture.owner.access_key_id.as_str();
    let client = endpoint.client(&json!({"AccessKeyId": id, "SecretAccessKey": "wrong"}));
    let before = endpoint.log_index();
    for Declaration { service, name, .. } in declared_operations() {
        if name != "ListRolesForWebIdentity" {
            let reply = client.call(service, name, &input_for(name, &endpoint.fixture.key)).await;
            assert_eq!(reply.error(), (400, "InvalidSignatureException"), "{name}");
        }
    }
    assert_eq!(endpoint.log_index(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeclared_operation_is_refused_and_recorded_as_unknown() {
    let endpoint = Endpoint::start().await;
    for service in
        [&keystead_review_api::SERVICE, &credentials::SERVICE, &stored_keys::CHANGE_SERVICE]
    {
        let reply = endpoint.owner().call(service, "Missing", &json!({})).await;
        assert_eq!(reply.error(), (400, "UnknownOperationException"));
        let event = endpoint.last_event();
        assert_eq!(event["eventName"], "Unknown");
        assert_eq!(event["eventSource"], service.event_source);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stored_keys_api_refuses_invalid_changes() {
    let endpoint = start().await;
    let owner = endpoint.owner();
    let foreign = endpoint.stranger().create_key(json!({})).await;
    let hmac = json!({"KeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC"});
    let hmac = owner.create_key(hmac).await;
    let multi_region = owner.create_key(json!({"MultiRegion": true})).await;
    let key = &endpoint.fixture.key;
    let before = endpoint.log_index();
    for (operation, member, value, code) in [
        ("EnrolKmipCertificate", "RoleName", "missing", "NotFoundException"),
        ("EnrolKmipCertificate", "RoleName", "a b", "ValidationException"),
        ("EnrolKmipCertificate", "KeyArn", &foreign, "NotFoundException"),
        ("EnrolKmipCertificate", "KeyArn", &hmac, "ValidationException"),
        ("EnrolKmipCertificate", "KeyArn", &multi_region, "ValidationException"),
        ("EnrolKmipCertificate", "Fingerprint", "", "ValidationException"),
        ("EnrolKmipCertificate", "Fingerprint", "abcd", "ValidationException"),
        ("EnrolKmipCertificate", "Certificate", "AAAA", "ValidationException"),
        ("EnrolKmipCertificate", "Misspelt", "", "SerializationException"),
        ("RemoveKmipCertificate", "Fingerprint", "xy", "ValidationException"),
        ("CreateKvMount", "Name", "sys", "ValidationException"),
        ("CreateKvMount", "Name", "transit", "ValidationException"),
        ("CreateKvMount", "Name", "a/b", "ValidationException"),
        ("CreateKvMount", "KeyArn", &foreign, "NotFoundException"),
        ("CheckKvMount", "KeyArn", &hmac, "ValidationException"),
        ("DestroyStoredKey", "KeyArn", &key.replace("eu-west", "us-east"), "ValidationException"),
        ("DestroyStoredKey", "KeyArn", &foreign, "AccessDeniedException"),
    ] {
        let mut input = input_for(operation, key);
        input[member] = value.into();
        let reply = owner.call(&stored_keys::CHANGE_SERVICE, operation, &input).await;
        assert_eq!(reply.error(), (400, code), "{operation}: {input}");
        assert_eq!(endpoint.log_index(), before, "{operation}: {input}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn enrolling_a_certificate_needs_the_right_to_pass_its_role() {
    let endpoint = start().await;
    let input = input_for("EnrolKmipCertificate", &endpoint.fixture.key);
    for (name, actions, expected) in [
        ("enroller", &["keystead:EnrolKmipCertificate"][..], DENIED),
        ("passer", &["iam:PassRole"], DENIED),
        ("both", &["keystead:EnrolKmipCertificate", "iam:PassRole"], (200, "")),
    ] {
        let user = endpoint.user(name, actions).await;
        let reply = user.call(&stored_keys::CHANGE_SERVICE, "EnrolKmipCertificate", &input).await;
        assert_eq!(reply.error(), expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cloudtrail_refuses_invalid_lookups_with_the_codes_of_aws() {
    let endpoint = Endpoint::start().await;
    let attribute = |key: &str, value: &str| json!({"AttributeKey": key, "AttributeValue": value});
    let two = [attribute("EventName", "Encrypt"), attribute("Username", "alice")];
    for (input, code) in [
        (json!({"MaxResults": 0}), "InvalidMaxResultsException"),
        (json!({"MaxResults": 51}), "InvalidMaxResultsException"),
        (json!({"StartTime": 2, "EndTime": 1}), "InvalidTimeRangeException"),
        (json!({"NextToken": "none"}), "InvalidNextTokenException"),
        (json!({"EventCategory": "other"}), "InvalidEventCategoryException"),
        (json!({"LookupAttributes": two}), "InvalidLookupAttributesException"),
        (json!({"LookupAttributes": [attribute("Size", "1")]}), "InvalidLookupAttributesException"),
        (
            json!({"LookupAttributes": [attribute("EventId", "")]}),
            "InvalidLookupAttributesException",
        ),
        (json!({"MaxResults": "many"}), "SerializationException"),
    ] {
        let reply = endpoint.owner().call(&CLOUDTRAIL, "LookupEvents", &input).await;
        assert_eq!(reply.error(), (400, code), "{input}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attempt_to_stop_the_trail_is_refused_and_recorded() {
    let endpoint = Endpoint::start().await;
    let reply = endpoint.owner().call(&CLOUDTRAIL, "StopLogging", &json!({"Name": "main"})).await;
    assert_eq!(reply.error(), (400, "UnsupportedOperationException"));
    let event = endpoint.last_event();
    assert_eq!(event["eventName"], "StopLogging");
    assert_eq!(event["eventSource"], CLOUDTRAIL.event_source);
    assert_eq!(event["readOnly"], false);
    assert_eq!(event["requestParameters"]["name"], "main");
}

const CBOR_HEADERS: [(&str, &str); 2] =
    [("smithy-protocol", "rpc-v2-cbor"), ("content-type", "application/cbor")];
const EMPTY_MAP: &[u8] = b"\xa0";

async fn call_in_cbor(client: &Client, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Reply {
    let mut request = client.post(&format!("/service/{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = client.send_signed("kms", request, body.to_vec().into()).await;
    assert_eq!(response.headers()["smithy-protocol"], "rpc-v2-cbor");
    let json = cbor::to_json(response.body(), Schema::UNKNOWN, 1024).unwrap();
    Reply { status: response.status().as_u16(), body: serde_json::from_slice(&json).unwrap() }
}

#[tokio::test(flavor = "multi_thread")]
async fn cbor_answers_as_json_does_and_names_the_namespace_of_an_error() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let expected = owner.kms("ListKeys", json!({})).await.ok();
    for service in ["TrentService", "com.amazonaws.kms.TrentService"] {
        let path = format!("{service}/operation/ListKeys");
        assert_eq!(call_in_cbor(&owner, &path, &CBOR_HEADERS, EMPTY_MAP).await.ok(), expected);
    }
    let path = "TrentService/operation/DescribeKey";
    let reply = call_in_cbor(&owner, path, &CBOR_HEADERS, b"\xa1\x65KeyId\x67alias/x").await;
    assert_eq!(reply.error(), (400, "com.amazonaws.kms#NotFoundException"));

    let path = "KeysteadStoredKeys/operation/CheckKvMount";
    let reply = call_in_cbor(&owner, path, &CBOR_HEADERS, b"\xa1\x64Name\x62kv").await;
    assert_eq!(reply.ok(), json!({"IsNew": true}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_request_in_cbor_creates_no_key() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let before = endpoint.log_index();
    let create = "TrentService/operation/CreateKey";
    let with_target = [CBOR_HEADERS[0], CBOR_HEADERS[1], ("x-amz-target", "TrentService.ListKeys")];
    for (path, headers, body, code) in [
        (create, &CBOR_HEADERS[1..], EMPTY_MAP, "SerializationException"),
        (create, &with_target, EMPTY_MAP, "SerializationException"),
        (create, &CBOR_HEADERS, b"\xa1\x65Key", "SerializationException"),
        (create, &CBOR_HEADERS, b"\xa0\xa0", "SerializationException"),
        ("Other/operation/CreateKey", &CBOR_HEADERS, EMPTY_MAP, "UnknownOperationException"),
        ("TrentService/CreateKey", &CBOR_HEADERS, EMPTY_MAP, "UnknownOperationException"),
    ] {
        let reply = call_in_cbor(&owner, path, headers, body).await;
        assert_eq!(reply.error(), (400, code), "{path} {headers:?} {body:?}");
    }
    assert_eq!(endpoint.log_index(), before);
}
