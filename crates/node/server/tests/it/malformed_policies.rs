//! Gives each malformed key policy to each operation that takes one.
#![allow(clippy::unwrap_used)]

use keystead_api::ErrorCode;
use keystead_api::kms::{CreateKeyRequest, GetKeyPolicyRequest, PutKeyPolicyRequest};
use keystead_kms::operations::create_key::CreateKey;
use keystead_kms::operations::get_key_policy::GetKeyPolicy;
use keystead_kms::operations::put_key_policy::PutKeyPolicy;
use keystead_region::region::RequestSettings;

use crate::fixture::{Fixture, request_context};

/// Each paragraph has the name of a case, its policy, and a last line with the start of its error.
const CASES: &str = include_str!("malformed_policies.txt");

#[tokio::test]
async fn a_malformed_policy_is_refused_with_its_place_and_changes_nothing() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let (kms, owner) = (&fixture.region.kms, request_context(&fixture.owner));
    let key_id = Some(fixture.key.clone());
    let stored_policy = async || {
        let request = GetKeyPolicyRequest { key_id: key_id.clone(), ..Default::default() };
        kms.invoke::<GetKeyPolicy>(&owner, request).await.result.unwrap().policy
    };
    let before = stored_policy().await;

    for case in CASES.trim_end().split("\n\n") {
        let (name, rest) = case.split_once('\n').unwrap();
        let (policy, cause) = rest.rsplit_once('\n').unwrap();
        let expected = format!("Policy document is malformed: {cause}");
        for bypass_policy_lockout_safety_check in [None, Some(true)] {
            let create = CreateKeyRequest {
                policy: Some(policy.into()),
                bypass_policy_lockout_safety_check,
                ..Default::default()
            };
            let put = PutKeyPolicyRequest {
                key_id: key_id.clone(),
                policy: Some(policy.into()),
                bypass_policy_lockout_safety_check,
                ..Default::default()
            };
            for error in [
                kms.invoke::<CreateKey>(&owner, create).await.result.expect_err(name),
                kms.invoke::<PutKeyPolicy>(&owner, put).await.result.expect_err(name),
            ] {
                assert_eq!(error.code(), ErrorCode::MalformedPolicyDocumentException, "{name}");
                assert!(error.message_or_fallback().starts_with(&expected), "{name}: {error:?}");
            }
        }
        assert_eq!(stored_policy().await, before, "{name}");
    }
}
