//! The audit event: one type for API requests, admin calls and the service's own work.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use keystead_crypto::random;
use keystead_types::{AccountId, KeyArn, KmsArn, Region, RequestId, UnixMillis};
use serde::Serialize;

use crate::identity::UserIdentity;
use crate::{AsText, Parameters};

/// The `eventSource` of KMS.
pub const KMS_SOURCE: &str = "kms.amazonaws.com";

/// CloudTrail's name for the caller of an event that the service itself started.
const INTERNAL_CALLER: &str = "AWS Internal";

/// An event's parameters are truncated to this size. No valid request is that large.
const MAX_PARAMETER_BYTES: usize = 128 * 1024;

/// One line of the audit trail, in CloudTrail's event format 1.11.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    pub event_version: &'static str,
    pub user_identity: UserIdentity,
    pub event_time: AsText<UnixMillis>,
    pub event_source: &'static str,
    pub event_name: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_region: Option<AsText<Region>>,
    #[serde(rename = "sourceIPAddress")]
    pub source_ip_address: SourceAddress,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_agent: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_parameters: Option<Parameters>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_elements: Option<Parameters>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub additional_event_data: Option<AdditionalData>,
    #[serde(rename = "requestID")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<AsText<RequestId>>,
    #[serde(rename = "eventID")]
    pub event_id: AsText<RequestId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<Vec<Resource>>,
    pub event_type: EventType,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_event_details: Option<Parameters>,
    pub management_event: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipient_account_id: Option<AsText<AccountId>>,
    pub event_category: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_details: Option<TlsDetails>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub enum EventType {
    AwsApiCall,
    /// The service did something without a request, such as an automatic key rotation.
    AwsServiceEvent,
    KeysteadAdminCall,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub enum SourceAddress {
    /// The admin socket.
    #[serde(rename = "local")]
    Local,
    #[serde(rename = "AWS Internal")]
    Internal,
    #[serde(untagged)]
    Ip(IpAddr),
}

/// `additionalEventData`, which includes Keystead's own fields.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AdditionalData {
    /// The log index at which the request was evaluated or took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_index: Option<u64>,
    /// The reason for a denial. Only the audit trail shows this reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_decision: Option<String>,
    /// The URI in the client certificate, such as a SPIFFE id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_certificate_uri: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_warning: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom_key_store_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xks_key_id: Option<String>,
    /// Fields of the verified attestation document in the request's `Recipient` parameter.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recipient: BTreeMap<String, String>,
}

/// An item of an event's `resources`: a key or an alias. Both have the type `AWS::KMS::Key`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    account_id: AsText<AccountId>,
    r#type: &'static str,
    #[serde(rename = "ARN")]
    arn: AsText<KmsArn>,
}

/// The IANA names of the TLS version and cipher suite of a connection.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsDetails {
    pub tls_version: AsText<Arc<str>>,
    pub cipher_suite: AsText<Arc<str>>,
}

impl Event {
    /// Creates an API call's event with only the fields that all events have.
    pub fn new(
        source: &'static str,
        name: &'static str,
        id: RequestId,
        time: UnixMillis,
        address: SourceAddress,
    ) -> Self {
        Self {
            event_version: "1.11",
            user_identity: UserIdentity::of_type("Unknown"),
            event_time: AsText(time),
            event_source: source,
            event_name: name,
            aws_region: None,
            source_ip_address: address,
            user_agent: None,
            error_code: None,
            error_message: None,
            request_parameters: None,
            response_elements: None,
            additional_event_data: None,
            request_id: None,
            event_id: AsText(id),
            read_only: None,
            resources: None,
            event_type: EventType::AwsApiCall,
            service_event_details: None,
            management_event: true,
            recipient_account_id: None,
            event_category: "Management",
            tls_details: None,
        }
    }

    /// Creates an `AwsServiceEvent`, for a key change that no client of this Region requested.
    pub fn service_event(name: &'static str, key: KeyArn, time: UnixMillis) -> io::Result<Self> {
        let (account, invoked_by) = (Some(AsText(key.account)), Some(INTERNAL_CALLER.to_owned()));
        let mut event = Self {
            user_identity: UserIdentity {
                account_id: account.clone(),
                invoked_by,
                ..UserIdentity::default()
            },
            aws_region: Some(AsText(key.region.clone())),
            user_agent: Some(INTERNAL_CALLER.to_owned()),
            request_parameters: Some(Parameters::new()),
            response_elements: Some(Parameters::new()),
            read_only: Some(false),
            event_type: EventType::AwsServiceEvent,
            recipient_account_id: account,
            ..Self::new(KMS_SOURCE, name, random_id()?, time, SourceAddress::Internal)
        };
        event.add_resource(key.account, KmsArn::Key(key));
        Ok(event)
    }

    /// Returns the name of the service, such as `kms`.
    pub fn service_name(&self) -> &'static str {
        self.event_source.split('.').next().unwrap_or_default()
    }

    pub fn set_parameters(&mut self, parameters: Parameters) {
        self.request_parameters = Some(parameters.truncate_to(MAX_PARAMETER_BYTES));
    }

    pub fn set_response(&mut self, elements: Parameters) {
        self.response_elements = Some(elements);
    }

    pub fn additional_data_mut(&mut self) -> &mut AdditionalData {
        self.additional_event_data.get_or_insert_default()
    }

    pub fn set_log_index(&mut self, index: u64) {
        self.additional_data_mut().keystead_index = Some(index);
    }

    pub fn add_warning(&mut self, text: &str) {
        let warning = &mut self.additional_data_mut().keystead_warning;
        let earlier = warning.take();
        *warning = Some(earlier.map_or_else(|| text.to_owned(), |first| format!("{first} {text}")));
    }

    pub fn add_resource(&mut self, account: AccountId, arn: KmsArn) {
        let resource =
            Resource { account_id: AsText(account), r#type: "AWS::KMS::Key", arn: AsText(arn) };
        self.resources.get_or_insert_default().push(resource);
    }
}

pub(crate) fn random_id() -> io::Result<RequestId> {
    random::bytes().map(RequestId::from_random).map_err(io::Error::other)
}
