use serde_json::json;

use super::reason_to_skip;
use crate::source::SourceKey;

#[test]
fn keys_that_cannot_have_a_copy_are_skipped() {
    let multi_region = |kind| json!({ "MultiRegionConfiguration": { "MultiRegionKeyType": kind } });
    let cases = [
        (json!({}), "alias/app", false),
        (json!({ "KeyManager": "CUSTOMER", "Origin": "EXTERNAL" }), "alias/awsome", false),
        (multi_region("PRIMARY"), "alias/app", false),
        (multi_region("REPLICA"), "alias/app", true),
        (json!({ "KeyManager": "AWS" }), "alias/app", true),
        (json!({}), "alias/aws/s3", true),
        (json!({ "CustomKeyStoreId": "cks-1234567890abcdef0" }), "alias/app", true),
        (json!({ "KeySpec": "SM2" }), "alias/app", true),
        (json!({ "CustomerMasterKeySpec": "SM2" }), "alias/app", true),
    ];
    for (metadata, alias, is_skipped) in cases {
        let key = SourceKey { metadata, aliases: vec![alias.into()] };
        assert_eq!(reason_to_skip(&key).is_some(), is_skipped, "{} {alias}", key.metadata);
    }
}
