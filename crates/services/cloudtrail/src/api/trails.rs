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

/// The records that one member delivers for one account.
pub(super) struct Trail {
    name: String,
    pub arn: String,
    pub is_of_current_member: bool,
}

impl Trail {
    pub(super) fn is(&self, name_or_arn: &str) -> bool {
        self.name == name_or_arn || self.arn == name_or_arn
    }
}

/// Each member is a trail, also a former one. Without delivery to S3, there are no trails.
pub(super) fn list(service: &CloudTrail, account: AccountId) -> Vec<Trail> {
    if !service.delivers() {
        return Vec::new();
    }
    let region = service.region.name();
    let view = service.region.view();
    let current: BTreeSet<String> =
        service.members().iter().map(|server| trail_name(&server.member.name)).collect();
    let recorded = view.audit().trails().map(|trail| &trail.name).filter(|name| !name.is_empty());
    let mut names = current.clone();
    names.extend(recorded.map(|name| trail_name(name)));
    let trails = names.into_iter().map(|name| Trail {
        arn: format!("arn:aws:cloudtrail:{region}:{account}:trail/{name}"),
        is_of_current_member: current.contains(&name),
        name,
    });
    trails.collect()
}

/// All members are taken to deliver to the place that this one does.
pub(super) fn describe(service: &CloudTrail, account: AccountId, input: &DescribeTrails) -> Value {
    let region = service.region.name();
    let wanted = input.trail_name_list.as_deref().unwrap_or_default();
    let is_wanted = |trail: &Trail| wanted.is_empty() || wanted.iter().any(|name| trail.is(name));
    let trails = list(service, account).into_iter().filter(is_wanted);
    let trails = trails.filter_map(|Trail { name, arn, .. }| {
        let location = &service.delivery.as_ref()?.location;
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
        Some(trail)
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
