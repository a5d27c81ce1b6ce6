//! GetTrailStatus, GetEventSelectors and ListTags, with which scanners examine the trails that
//! DescribeTrails lists.

use keystead_auth::json_service::Fault;
use keystead_types::AccountId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::trails::{self, Trail};
use crate::service::CloudTrail;

const MAX_LISTED_TRAILS: usize = 20;
const NO_SUCH_TRAIL: &str = "There is no such trail. DescribeTrails lists the trails.";
/// The cause is for operators, because it can name their servers.
const DELIVERY_ERROR: &str =
    "The member that answered cannot deliver to the bucket. `keystead health` names the cause.";

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct GetTrailStatus {
    name: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct GetEventSelectors {
    trail_name: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ListTags {
    resource_id_list: Vec<String>,
    #[serde(skip_serializing)]
    next_token: Option<String>,
}

/// A member cannot stop logging: a request that it cannot record fails. All members are taken to
/// deliver as well as this one does.
pub(super) fn status(
    service: &CloudTrail,
    account: AccountId,
    input: &GetTrailStatus,
) -> Result<Value, Fault> {
    let trail = find(service, account, &input.name)?;
    let mut status = json!({ "IsLogging": trail.is_of_current_member });
    if trail.is_of_current_member && service.delivery_failure().is_some() {
        status["LatestDeliveryError"] = DELIVERY_ERROR.into();
    }
    Ok(status)
}

/// No setting leaves a request out of the trail, and all requests are management events.
pub(super) fn event_selectors(
    service: &CloudTrail,
    account: AccountId,
    input: &GetEventSelectors,
) -> Result<Value, Fault> {
    let trail = find(service, account, &input.trail_name)?;
    let selector = json!({
        "ReadWriteType": "All",
        "IncludeManagementEvents": true,
        "DataResources": [],
        "ExcludeManagementEventSources": [],
    });
    Ok(json!({ "TrailARN": trail.arn, "EventSelectors": [selector] }))
}

/// Trails cannot have tags.
pub(super) fn tags(
    service: &CloudTrail,
    account: AccountId,
    input: &ListTags,
) -> Result<Value, Fault> {
    let arns = &input.resource_id_list;
    if arns.is_empty() || arns.len() > MAX_LISTED_TRAILS {
        return Err(Fault::new("ValidationException", "ResourceIdList must have 1 to 20 ARNs."));
    }
    if input.next_token.as_ref().is_some_and(|token| !token.is_empty()) {
        return Err(Fault::new("InvalidTokenException", "ListTags has only one page."));
    }
    let trails = trails::list(service, account);
    if !arns.iter().all(|arn| trails.iter().any(|trail| trail.arn == *arn)) {
        return Err(Fault::new("ResourceNotFoundException", NO_SUCH_TRAIL));
    }
    let lists = arns.iter().map(|arn| json!({ "ResourceId": arn, "TagsList": [] }));
    Ok(json!({ "ResourceTagList": Vec::from_iter(lists) }))
}

fn find(service: &CloudTrail, account: AccountId, name_or_arn: &str) -> Result<Trail, Fault> {
    if name_or_arn.is_empty() {
        let text = "The request needs the name or the ARN of a trail.";
        return Err(Fault::new("InvalidTrailNameException", text));
    }
    let found = trails::list(service, account).into_iter().find(|trail| trail.is(name_or_arn));
    found.ok_or_else(|| Fault::new("TrailNotFoundException", NO_SUCH_TRAIL))
}
