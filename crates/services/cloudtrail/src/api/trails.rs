//! DescribeTrails and ListPublicKeys, which `aws cloudtrail validate-logs` calls.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_state_machine::View;
use keystead_types::AccountId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::delivery::trail_name;
use crate::keys;
use crate::service::CloudTrail;

/// The newest key does not expire, but the API needs a date: the end of the year 9999.
const END_OF_TIME: u64 = 253_402_214_400;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DescribeTrails {
    trail_name_list: Option<Vec<String>>,
}

/// Each member is a trail, also a former one. All are taken to deliver to the place that this one does.
pub(super) fn describe(service: &CloudTrail, account: AccountId, input: &DescribeTrails) -> Value {
    let (region, wanted) =
        (service.region.name(), input.trail_name_list.as_deref().unwrap_or_default());
    let (view, members) = (service.region.view(), service.members());
    let former = view.audit().trails().map(|trail| &trail.name).filter(|name| !name.is_empty());
    let names =
        members.iter().map(|one| &one.member.name).chain(former).map(|name| trail_name(name));
    let trails = BTreeSet::from_iter(names).into_iter().filter_map(|name| {
        let location = &service.delivery.as_ref()?.location;
        let arn = format!("arn:aws:cloudtrail:{region}:{account}:trail/{name}");
        let mut trail = json!({
            "Name": name,
            "TrailARN": arn,
            "S3BucketName": location.bucket,
            "HomeRegion": region.as_str(),
            "IncludeGlobalServiceEvents": true,
            "IsMultiRegionTrail": false,
            "IsOrganizationTrail": false,
            "LogFileValidationEnabled": true,
            "HasCustomEventSelectors": false,
            "HasInsightSelectors": false,
        });
        if let Some(prefix) = location.prefix.strip_suffix('/') {
            trail["S3KeyPrefix"] = json!(prefix);
        }
        (wanted.is_empty() || wanted.contains(&name) || wanted.contains(&arn)).then_some(trail)
    });
    json!({ "trailList": trails.collect::<Vec<_>>() })
}

pub(super) fn public_keys(view: &View) -> Value {
    let mut end = END_OF_TIME;
    let keys = view.audit().digest_keys().map(|key| {
        let (pkcs1, fingerprint) = keys::pkcs1_and_fingerprint(&key.public);
        json!({
            "Value": STANDARD.encode(pkcs1),
            "Fingerprint": fingerprint,
            "ValidityStartTime": key.created_ms / 1000,
            "ValidityEndTime": std::mem::replace(&mut end, key.created_ms / 1000),
        })
    });
    json!({ "PublicKeyList": keys.collect::<Vec<_>>() })
}
