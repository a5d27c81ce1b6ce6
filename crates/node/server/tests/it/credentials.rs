//! Calls the operations for credentials as the roots of two accounts.
#![allow(clippy::unwrap_used)]

use keystead_region::accounts::NewAccount;
use keystead_region::region::RequestSettings;
use serde_json::{Value, json};

use crate::fixture::{Fixture, request_context};

/// Returns the output, or the error.
async fn call(fixture: &Fixture, caller: &NewAccount, operation: &str, input: &Value) -> Value {
    let (context, body) = (request_context(caller), input.to_string());
    let reply =
        Box::pin(fixture.region.invoke_credentials(&context, operation, body.as_bytes())).await;
    serde_json::from_slice(&reply.unwrap_or_else(|fault| fault.to_aws_json())).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_revocation_in_the_own_account_ends_an_access_key() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let (owner, id) = (&fixture.owner, fixture.owner.access_key_id.as_str());
    let target = json!({ "Id": id, "WithDescendants": true });
    let refusal = call(&fixture, &fixture.stranger, "RevokeCredentials", &target).await;
    assert_eq!(refusal["__type"], "NotFoundException");
    for operation in ["PreviewRevocation", "RevokeCredentials"] {
        assert_eq!(call(&fixture, owner, operation, &target).await["Ended"][0]["Id"], id);
    }
    let refusal = call(&fixture, owner, "ListCredentials", &json!({})).await;
    assert_eq!(refusal["__type"], "UnrecognizedClientException");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_refused_with_its_cause_and_no_secret_is_repeated() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let secret = "aB3d".repeat(10);
    for (input, cause) in [
        (json!({}), "Give one of"),
        (json!({ "User": "bob", "Subject": "bob" }), "Give one of"),
        (json!({ "User": "bob", "DryRun": true }), "unknown field"),
        (json!({ "User": "bob" }), "no such user"),
        (json!({ "Id": secret }), "never a secret"),
        (json!({ "Id": "ASIAIOSFODNN7EXAMPLE" }), "misspelt"),
        (json!({ "Certificate": "AAAA" }), "no X.509"),
        (json!({ "Issuer": "https://sso.example", "Subject": "" }), "1 to 255"),
        (json!({ "Issuer": "https://sso.example", "Subject": "bob" }), "no identity provider"),
    ] {
        let refusal = call(&fixture, &fixture.owner, "RevokeCredentials", &input).await;
        assert!(refusal["message"].as_str().unwrap().contains(cause), "{input}: {refusal}");
    }
    assert!(!json!(fixture.events()).to_string().contains(&secret));
}
