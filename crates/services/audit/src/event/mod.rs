//! The audit event: one type for API requests, admin calls and the service's own work.

mod layout;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use keystead_crypto::fips::{self, Service, Watch};
use keystead_types::{AccessKeyId, AccountId, AliasArn, KeyArn, Region, RequestId, UnixMillis};
use serde::Serialize;

use crate::identity::UserIdentity;
use crate::ids::{owner_event_id, random_event_id};
use crate::json::push_line;
use crate::text::truncate;
use crate::{AsText, Parameters};

/// The `eventSource` of KMS.
pub const KMS_SOURCE: &str = "kms.amazonaws.com";

/// CloudTrail's name for the caller of an event that the service itself started.
const INTERNAL_CALLER: &str = "AWS Internal";

/// The `eventSource` of operators' calls, and of what a node does on its own.
pub(crate) const ADMIN_SOURCE: &str = "admin.keystead";

/// Larger parameters lose the white space in their policies. Unless they took effect, they are
/// then truncated to this size.
const MAX_PARAMETER_BYTES: usize = 128 * 1024;
/// For a request that failed before it was authorised: the size of the parameters, and of the error.
const MAX_DENIED_PARAMETER_BYTES: usize = 2048;
const MAX_DENIED_TEXT_BYTES: usize = 1024;
/// For a caller that is not authenticated: the size of the parameters, and of each other text.
const MAX_STRANGER_PARAMETER_BYTES: usize = 512;
const MAX_STRANGER_TEXT_BYTES: usize = 256;

/// The initial capacity of a line buffer, enough for most lines.
const LINE_CAPACITY: usize = 1536;

/// One line of the audit trail, in CloudTrail's event format 1.11.
#[derive(Debug, Clone, Serialize)]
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
    pub source_ip_address: AsText<SourceAddress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_agent: Option<AsText<Arc<str>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<Cow<'static, str>>,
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
    #[serde(rename = "sharedEventID", skip_serializing_if = "Option::is_none")]
    pub shared_event_id: Option<AsText<RequestId>>,
    pub event_category: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_details: Option<TlsDetails>,
    /// Whether the caller may use the resources. Only then do their owners get a copy of the event.
    #[serde(skip)]
    pub is_authorised: bool,
    #[serde(skip)]
    pub commit: Commit,
    /// What the request has used that the FIPS module does not approve. The line has what this holds
    /// when the line is made.
    #[serde(skip)]
    pub fips_watch: Option<Watch>,
}

/// What became of the change that a request asked for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Commit {
    #[default]
    None,
    /// A command carried the event, but it is not known to have taken effect.
    Proposed,
    /// The change and its event are in the replicated state.
    Recorded,
    /// The change took effect, but its event is not replicated.
    Unreplicated,
    /// An earlier attempt of the same request made the change, and has its record.
    Repeated,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub enum EventType {
    AwsApiCall,
    /// The service did something without a request, such as an automatic key rotation.
    AwsServiceEvent,
    KeysteadAdminCall,
}

#[derive(Debug, Clone, Copy)]
pub enum SourceAddress {
    /// The admin socket.
    Local,
    Internal,
    Ip(IpAddr),
}

impl fmt::Display for SourceAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local => f.write_str("local"),
            Self::Internal => f.write_str(INTERNAL_CALLER),
            Self::Ip(address) => address.fmt(f),
        }
    }
}

/// `additionalEventData`, which includes Keystead's own fields.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AdditionalData {
    /// The log index at which the request was evaluated or took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_index: Option<u64>,
    /// The id of the replicated change that this event records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_change: Option<String>,
    /// The member that took the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_node: Option<AsText<Arc<str>>>,
    /// The access key that began the caller's chain of sessions, if it is of the same account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_source_access_key: Option<AsText<AccessKeyId>>,
    /// The protocol of a request that an adapter has translated, such as `transit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_protocol: Option<&'static str>,
    /// Why a stored key was decrypted: `Fetch`, `Encrypt` or `Decrypt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_stored_key_use: Option<&'static str>,
    /// The address of the machine for which a Tang gateway calls, as the gateway reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_tang_client: Option<String>,
    /// The grants without which the request would have been denied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keystead_grants: Vec<String>,
    /// Whether the request is a retry that got the result of an earlier attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keystead_retry: bool,
    /// Whether an operator's call has only begun. A later event has its result.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keystead_started: bool,
    /// The seal whose secrets were entered for an operator's call, and the numbers of the shares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_seal: Option<Box<serde_json::Value>>,
    /// The reason for a denial. Only the audit trail shows this reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_decision: Option<String>,
    /// The URI in the client certificate, such as a SPIFFE id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_certificate_uri: Option<String>,
    /// The SHA-256 fingerprint of the certificate that made the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_certificate: Option<String>,
    /// The SHA-256 of that certificate's public key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_certificate_key: Option<String>,
    /// The certificate that began the caller's chain of sessions, if it is of the same account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_source_certificate: Option<String>,
    /// The id of the stored credential that the change made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_made_credential: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_warning: Option<String>,
    /// The name and version of the FIPS module, in the FIPS build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_fips_module: Option<&'static str>,
    /// Whether the request used only approved services, in the FIPS build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keystead_fips_approved: Option<bool>,
    /// The services that the request used or asked for, and that the FIPS module does not approve.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keystead_fips_unapproved: Vec<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom_key_store_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xks_key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_material_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_key_material_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination_key_material_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grant_id: Option<String>,
    /// Fields of the verified attestation document in the request's `Recipient` parameter.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recipient: BTreeMap<String, String>,
}

/// An item of an event's `resources`: a role, a key or an alias. The last two have one type.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    account_id: AsText<AccountId>,
    r#type: &'static str,
    #[serde(rename = "ARN")]
    arn: ResourceArn,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum ResourceArn {
    Key(AsText<KeyArn>),
    Other(String),
}

/// The IANA names of the TLS version and cipher suite of a connection.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsDetails {
    pub tls_version: AsText<Arc<str>>,
    pub cipher_suite: AsText<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_provided_host_header: Option<AsText<Arc<str>>>,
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
            source_ip_address: AsText(address),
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
            shared_event_id: None,
            event_category: "Management",
            tls_details: None,
            is_authorised: false,
            commit: Commit::None,
            fips_watch: None,
        }
    }

    /// Creates an `AwsServiceEvent`, for a key change that no client of this Region requested.
    pub(crate) fn service_event(
        name: &'static str,
        key: KeyArn,
        id: RequestId,
        time: UnixMillis,
    ) -> Self {
        let (account, invoked_by) = (Some(AsText(key.account)), Some(INTERNAL_CALLER.to_owned()));
        let mut event = Self {
            user_identity: UserIdentity {
                account_id: account.clone(),
                invoked_by,
                ..UserIdentity::default()
            },
            aws_region: Some(AsText(key.region.clone())),
            user_agent: Some(AsText(INTERNAL_CALLER.into())),
            request_parameters: Some(Parameters::new()),
            response_elements: Some(Parameters::new()),
            read_only: Some(false),
            event_type: EventType::AwsServiceEvent,
            recipient_account_id: account,
            ..Self::new(KMS_SOURCE, name, id, time, SourceAddress::Internal)
        };
        event.add_key(key);
        event
    }

    /// Creates the event of something that a node does on its own, and that concerns no account.
    pub fn of_node(
        name: &'static str,
        region: &Region,
        time: UnixMillis,
        details: Parameters,
    ) -> Self {
        let (invoked_by, id) = (Some(INTERNAL_CALLER.to_owned()), random_event_id(time));
        Self {
            // Scripts that read the plain file count on these two fields.
            request_id: Some(AsText(id)),
            request_parameters: Some(Parameters::new()),
            user_identity: UserIdentity { invoked_by, ..UserIdentity::default() },
            aws_region: Some(AsText(region.clone())),
            read_only: Some(false),
            event_type: EventType::AwsServiceEvent,
            service_event_details: Some(details),
            ..Self::new(ADMIN_SOURCE, name, id, time, SourceAddress::Internal)
        }
    }

    /// Returns the name of the service, such as `kms`.
    pub fn service_name(&self) -> &'static str {
        let source = self.event_source;
        &source[..source.bytes().position(|byte| byte == b'.').unwrap_or(source.len())]
    }

    pub fn set_parameters(&mut self, parameters: Parameters) {
        self.request_parameters = Some(parameters);
    }

    pub fn set_error(&mut self, code: impl Into<Cow<'static, str>>, message: Option<&str>) {
        (self.error_code, self.error_message) = (Some(code.into()), message.map(str::to_owned));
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

    pub fn add_key(&mut self, arn: KeyArn) {
        self.add_typed_resource(arn.account, "AWS::KMS::Key", ResourceArn::Key(AsText(arn)));
    }

    pub fn add_alias(&mut self, arn: &AliasArn) {
        self.add_typed_resource(arn.account, "AWS::KMS::Key", ResourceArn::Other(arn.to_string()));
    }

    pub fn add_role(&mut self, account: AccountId, arn: &impl fmt::Display) {
        self.add_typed_resource(account, "AWS::IAM::Role", ResourceArn::Other(arn.to_string()));
    }

    fn add_typed_resource(&mut self, account: AccountId, r#type: &'static str, arn: ResourceArn) {
        let resources = self.resources.get_or_insert_default();
        resources.push(Resource { account_id: AsText(account), r#type, arn });
    }

    /// Gives the event another id, because a command has carried the present one.
    pub fn renew_id(&mut self) {
        self.event_id = AsText(random_event_id(self.event_time.0));
    }

    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.user_identity.r#type == Some("Unknown")
    }

    pub(crate) fn is_local_change(&self) -> bool {
        self.commit == Commit::Unreplicated
    }

    /// Returns the event and its copies as lines of JSON. This applies the limits on their size.
    pub(crate) fn finish_lines(&mut self) -> Vec<u8> {
        let mut lines = Vec::with_capacity(LINE_CAPACITY);
        if self.is_unauthenticated() {
            if let Some(AsText(agent)) = &mut self.user_agent {
                *agent = agent[..agent.floor_char_boundary(MAX_STRANGER_TEXT_BYTES)].into();
            }
            self.error_message.iter_mut().for_each(|text| truncate(text, MAX_STRANGER_TEXT_BYTES));
            self.limit_parameters(|all| all.truncate_to(MAX_STRANGER_PARAMETER_BYTES));
        } else if self.error_code.is_some()
            && !self.is_authorised
            && self.event_source != ADMIN_SOURCE
        {
            self.error_message.iter_mut().for_each(|text| truncate(text, MAX_DENIED_TEXT_BYTES));
            self.limit_parameters(|all| all.truncate_to(MAX_DENIED_PARAMETER_BYTES));
        }
        self.add_fips_fields();
        let copies = self.owner_copies();
        push_line(&mut lines, self);
        if lines.len() > MAX_PARAMETER_BYTES {
            lines.clear();
            self.limit_parameters(Parameters::without_white_space);
            if self.commit != Commit::Unreplicated {
                self.limit_parameters(|all| all.truncate_to(MAX_PARAMETER_BYTES));
            }
            push_line(&mut lines, self);
        }
        for copy in copies {
            push_line(
                &mut lines,
                &Self { request_parameters: self.request_parameters.clone(), ..copy },
            );
        }
        lines
    }

    /// Returns the event and its copies, one in each item, for a command to carry.
    pub fn into_change_records(mut self) -> Vec<Vec<u8>> {
        self.commit = Commit::Unreplicated;
        // A member adds the log index, and sets the fields of the response that `apply` decides.
        self.additional_data_mut();
        self.response_elements.get_or_insert_default();
        let lines = self.finish_lines();
        if self.shared_event_id.is_none() {
            return vec![lines];
        }
        lines.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect()
    }

    fn add_fips_fields(&mut self) {
        let Some(watch) = &self.fips_watch else { return };
        let unapproved: Vec<_> = watch.unapproved().map(Service::name).collect();
        if fips::IS_BUILD || !unapproved.is_empty() {
            let data = self.additional_data_mut();
            data.keystead_fips_module = fips::module();
            data.keystead_fips_approved = fips::IS_BUILD.then_some(unapproved.is_empty());
            data.keystead_fips_unapproved = unapproved;
        }
    }

    fn limit_parameters(&mut self, limit: impl FnOnce(Parameters) -> Parameters) {
        self.request_parameters = self.request_parameters.take().map(limit);
    }

    /// Returns an event for each other account that owns a resource. As in CloudTrail, it names the
    /// caller only by its account and its unique id.
    fn owner_copies(&mut self) -> Vec<Self> {
        let Some(AsText(caller)) = self.recipient_account_id.clone().filter(|_| self.is_authorised)
        else {
            return Vec::new();
        };
        let owners = self.resources.iter().flatten().map(|resource| resource.account_id.0);
        let mut owners: Vec<_> = owners.filter(|owner| *owner != caller).collect();
        owners.dedup();
        self.shared_event_id = (!owners.is_empty()).then(|| self.event_id.clone());
        let copy_for = |owner| {
            let UserIdentity { r#type, principal_id, account_id, invoked_by, .. } =
                self.user_identity.clone();
            let r#type = r#type.filter(|kind| *kind == "AWSService").or(Some("AWSAccount"));
            let user_identity = UserIdentity {
                r#type,
                principal_id,
                account_id,
                invoked_by,
                ..UserIdentity::default()
            };
            let mut copy =
                Self { user_identity, recipient_account_id: Some(AsText(owner)), ..self.clone() };
            copy.event_id = AsText(owner_event_id(self.event_id.0, owner));
            copy.resources.iter_mut().for_each(|all| all.retain(|one| one.account_id.0 == owner));
            let data = copy.additional_data_mut();
            (data.keystead_certificate_uri, data.keystead_source_access_key) = (None, None);
            (data.keystead_certificate, data.keystead_certificate_key) = (None, None);
            data.keystead_source_certificate = None;
            copy
        };
        owners.into_iter().map(copy_for).collect()
    }
}
