//! Audit records of key events that no client of this Region requested.

use keystead_api::Error;
use keystead_crypto::random;
use keystead_state::Key;
use keystead_types::{AccountId, KeyArn, KmsArn, Region, RequestId, UnixMillis};
use serde::Serialize;

use crate::audit::{AsText, ResourceEntry};
use crate::clock;

/// CloudTrail's name for the caller of an event that the service itself started.
const INTERNAL_CALLER: &str = "AWS Internal";

/// A key event without a client request: CloudTrail's `AwsServiceEvent`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyEvent {
    event_version: &'static str,
    user_identity: Identity,
    event_time: AsText<UnixMillis>,
    event_source: &'static str,
    event_name: &'static str,
    aws_region: AsText<Region>,
    #[serde(rename = "sourceIPAddress")]
    source_ip_address: &'static str,
    user_agent: &'static str,
    request_parameters: (),
    response_elements: (),
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_message: Option<String>,
    #[serde(rename = "eventID")]
    event_id: AsText<RequestId>,
    read_only: bool,
    resources: [ResourceEntry; 1],
    event_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_event_details: Option<Details>,
    management_event: bool,
    recipient_account_id: AsText<AccountId>,
    event_category: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    account_id: AsText<AccountId>,
    invoked_by: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Details {
    key_id: String,
    rotation_type: &'static str,
}

impl KeyEvent {
    /// Creates the event for an automatic key rotation.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn rotation(region: &Region, key: &Key) -> Result<Self, String> {
        let key_id = key.id.to_string();
        let details = Details { key_id, rotation_type: "AUTOMATIC" };
        let event = Self::new(region, key, "RotateKey")?;
        Ok(Self { service_event_details: Some(details), ..event })
    }

    /// Creates the event for a change that another Region made to this multi-Region key.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn related_key_change(
        region: &Region,
        key: &Key,
        operation: &'static str,
    ) -> Result<Self, String> {
        Ok(Self { event_type: "AwsApiCall", ..Self::new(region, key, operation)? })
    }

    /// Creates the event for a replica that another Region rejected with `error`.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn refused_replica(region: &Region, key: &Key, error: &Error) -> Result<Self, String> {
        let (code, message) = (error.code().as_str(), error.message().map(str::to_owned));
        let event = Self::new(region, key, "ReplicateKey")?;
        Ok(Self { error_code: Some(code), error_message: message, ..event })
    }

    fn new(region: &Region, key: &Key, event_name: &'static str) -> Result<Self, String> {
        let account = key.account;
        let event_id = random::bytes().map_err(|error| error.to_string())?;
        let arn = KeyArn { region: region.clone(), account, id: key.id };
        Ok(Self {
            event_version: "1.11",
            user_identity: Identity { account_id: AsText(account), invoked_by: INTERNAL_CALLER },
            event_time: AsText(clock::now()),
            event_source: "kms.amazonaws.com",
            event_name,
            aws_region: AsText(region.clone()),
            source_ip_address: INTERNAL_CALLER,
            user_agent: INTERNAL_CALLER,
            request_parameters: (),
            response_elements: (),
            error_code: None,
            error_message: None,
            event_id: AsText(RequestId::from_random(event_id)),
            read_only: false,
            resources: [ResourceEntry::key(account, KmsArn::Key(arn))],
            event_type: "AwsServiceEvent",
            service_event_details: None,
            management_event: true,
            recipient_account_id: AsText(account),
            event_category: "Management",
        })
    }
}
