//! One line of the audit trail.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use keystead_api::{Error, ErrorCode};
use keystead_policy::Verdict;
use keystead_region::audit::{AsText, Parameters, ResourceEntry};
use keystead_types::{
    AccessKeyId, AccountId, KmsArn, OidcProviderArn, Principal, Region, RequestId, ServiceName,
    UnixMillis,
};
use serde::Serialize;

use crate::caller::Caller;
use crate::sessions::Session;

/// The size limit of the parameters in a record. Only requests that must fail can exceed it.
const MAX_PARAMETER_BYTES: usize = 128 * 1024;

const MAX_USER_AGENT_CHARS: usize = 1024;

/// The audit record of one request, in CloudTrail's event format 1.11.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    event_version: &'static str,
    user_identity: Identity,
    event_time: AsText<UnixMillis>,
    event_source: &'static str,
    event_name: &'static str,
    aws_region: AsText<Region>,
    #[serde(rename = "sourceIPAddress")]
    source_ip_address: AsText<IpAddr>,
    user_agent: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_message: Option<String>,
    request_parameters: Parameters,
    response_elements: Parameters,
    #[serde(skip_serializing_if = "Option::is_none")]
    additional_event_data: Option<AdditionalData>,
    #[serde(rename = "requestID")]
    request_id: AsText<RequestId>,
    #[serde(rename = "eventID")]
    event_id: AsText<RequestId>,
    read_only: bool,
    resources: Vec<ResourceEntry>,
    event_type: &'static str,
    management_event: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    recipient_account_id: Option<AsText<AccountId>>,
    event_category: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls_details: Option<TlsDetails>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    arn: Option<AsText<Principal>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    account_id: Option<AsText<AccountId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    access_key_id: Option<AsText<AccessKeyId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session_context: Option<SessionContext>,
    /// The service that made the request, for itself or on behalf of this identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    invoked_by: Option<AsText<ServiceName>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    identity_provider: Option<AsText<OidcProviderArn>>,
}

/// The issuer and creation time of temporary credentials.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionContext {
    #[serde(skip_serializing_if = "Option::is_none")]
    session_issuer: Option<SessionIssuer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    web_id_federation_data: Option<WebIdFederationData>,
    attributes: SessionAttributes,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_identity: Option<String>,
}

/// The OIDC provider that authenticated a session.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct WebIdFederationData {
    federated_provider: AsText<OidcProviderArn>,
    /// The subject of the provider's token, keyed by its condition key.
    attributes: BTreeMap<String, String>,
}

/// The role of a session.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionIssuer {
    #[serde(rename = "type")]
    kind: &'static str,
    principal_id: String,
    arn: String,
    account_id: AsText<AccountId>,
    user_name: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SessionAttributes {
    creation_date: AsText<UnixMillis>,
    mfa_authenticated: &'static str,
}

impl SessionContext {
    fn new(principal: &Principal, session: &Session) -> Self {
        let issuer = || {
            Some(SessionIssuer {
                kind: "Role",
                principal_id: principal.role_id()?.to_owned(),
                arn: principal.role_arn()?,
                account_id: AsText(principal.account()),
                user_name: principal.role_name()?.to_owned(),
            })
        };
        let source_identity = &session.source_identity;
        Self {
            session_issuer: issuer(),
            web_id_federation_data: session.federated_by().map(|provider| WebIdFederationData {
                federated_provider: AsText(provider.clone()),
                attributes: BTreeMap::from([(
                    format!("{}:sub", provider.issuer),
                    session.subject.clone(),
                )]),
            }),
            attributes: SessionAttributes {
                creation_date: AsText(session.issued),
                mfa_authenticated: "false",
            },
            source_identity: (!source_identity.is_empty()).then(|| source_identity.clone()),
        }
    }
}

/// `additionalEventData`, which includes Keystead's own fields, such as the log index of the View.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct AdditionalData {
    #[serde(skip_serializing_if = "Option::is_none")]
    keystead_index: Option<u64>,
    /// The reason for a denial.
    #[serde(skip_serializing_if = "Option::is_none")]
    keystead_decision: Option<String>,
    /// The URI in the client certificate, such as a SPIFFE id.
    #[serde(skip_serializing_if = "Option::is_none")]
    keystead_certificate_uri: Option<String>,
    /// A warning for the reader of the audit trail.
    #[serde(skip_serializing_if = "Option::is_none")]
    keystead_warning: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    custom_key_store_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    xks_key_id: Option<String>,
    /// Fields of the verified attestation document.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    recipient: BTreeMap<String, String>,
}

/// The TLS version and cipher suite of the connection.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsDetails {
    tls_version: AsText<Arc<str>>,
    cipher_suite: AsText<Arc<str>>,
}

impl TlsDetails {
    /// Creates the details from the IANA names of the version and the cipher suite.
    pub fn new(version: &str, suite: &str) -> Self {
        Self { tls_version: AsText(version.into()), cipher_suite: AsText(suite.into()) }
    }
}

/// The properties of a request that are known before it is parsed.
pub struct RequestInfo<'a> {
    pub service: &'static str,
    pub operation: &'static str,
    pub region: &'a Region,
    pub request_id: RequestId,
    pub event_id: RequestId,
    pub time: UnixMillis,
    pub source: IpAddr,
    pub user_agent: &'a str,
    pub tls: Option<TlsDetails>,
}

impl Record {
    pub fn new(info: RequestInfo<'_>) -> Self {
        Self {
            event_version: "1.11",
            user_identity: Identity {
                kind: "Unknown",
                principal_id: None,
                arn: None,
                account_id: None,
                access_key_id: None,
                user_name: None,
                session_context: None,
                invoked_by: None,
                identity_provider: None,
            },
            event_time: AsText(info.time),
            event_source: info.service,
            event_name: info.operation,
            aws_region: AsText(info.region.clone()),
            source_ip_address: AsText(info.source),
            user_agent: truncate_chars(info.user_agent, MAX_USER_AGENT_CHARS).to_owned(),
            error_code: None,
            error_message: None,
            request_parameters: Parameters::none(),
            response_elements: Parameters::none(),
            additional_event_data: None,
            request_id: AsText(info.request_id),
            event_id: AsText(info.event_id),
            read_only: true,
            resources: Vec::new(),
            event_type: "AwsApiCall",
            management_event: true,
            recipient_account_id: None,
            event_category: "Management",
            tls_details: info.tls,
        }
    }

    /// Returns the name of the service, such as `kms`.
    pub fn service(&self) -> &'static str {
        self.event_source.split('.').next().unwrap_or_default()
    }

    /// Returns the name of the operation, or `Unknown`.
    pub fn operation(&self) -> &'static str {
        self.event_name
    }

    pub fn set_read_only(&mut self, read_only: bool) {
        self.read_only = read_only;
    }

    pub fn set_caller(&mut self, caller: &Caller) {
        let Caller { principal, access_key_id, session } = caller;
        let invoked_by = principal.service().or(caller.via().map(|via| &via.service));
        self.user_identity = Identity {
            invoked_by: invoked_by.cloned().map(AsText),
            kind: principal.kind(),
            principal_id: Some(principal.unique_id()),
            arn: principal.service().is_none().then(|| AsText(principal.clone())),
            account_id: Some(AsText(principal.account())),
            access_key_id: access_key_id.clone().map(AsText),
            user_name: principal.user_name().map(str::to_owned),
            session_context: session
                .as_ref()
                .map(|session| SessionContext::new(principal, session)),
            identity_provider: None,
        };
        self.recipient_account_id = Some(AsText(principal.account()));
        if let Some(uri) = session.as_ref().and_then(Session::certificate_uri) {
            let data = self.additional_event_data.get_or_insert_default();
            data.keystead_certificate_uri = Some(uri.to_owned());
        }
    }

    /// Records a caller that an OIDC provider authenticated.
    pub fn set_web_identity(&mut self, provider: &OidcProviderArn, audience: &str, subject: &str) {
        self.user_identity = Identity {
            kind: "WebIdentityUser",
            principal_id: Some(format!("{provider}:{audience}:{subject}")),
            arn: None,
            account_id: None,
            access_key_id: None,
            user_name: Some(subject.to_owned()),
            session_context: None,
            identity_provider: Some(AsText(provider.clone())),
            invoked_by: None,
        };
        self.recipient_account_id = Some(AsText(provider.account));
    }

    pub fn set_parameters(&mut self, parameters: Parameters) {
        self.request_parameters = parameters.truncate_to(MAX_PARAMETER_BYTES);
    }

    pub fn set_response(&mut self, elements: Parameters) {
        self.response_elements = elements;
    }

    /// Returns the log index of the View that the request used, if it got one.
    pub fn log_index(&self) -> Option<u64> {
        self.additional_event_data.as_ref()?.keystead_index
    }

    pub fn set_log_index(&mut self, index: u64) {
        self.additional_event_data.get_or_insert_default().keystead_index = Some(index);
    }

    /// Records the reason for a denial. Only the audit trail shows this reason.
    pub fn set_denial_reason(&mut self, verdict: &Verdict<'_>) {
        self.additional_event_data.get_or_insert_default().keystead_decision =
            Some(verdict.to_string());
    }

    /// Appends a warning for the reader of the audit trail.
    pub fn warning(&mut self, text: &str) {
        let warning = &mut self.additional_event_data.get_or_insert_default().keystead_warning;
        let earlier = warning.take();
        *warning = Some(earlier.map_or_else(|| text.to_owned(), |first| format!("{first} {text}")));
    }

    /// Records the custom key store and the external key of a key that the request used.
    pub fn set_key_store(&mut self, id: &str, xks_key_id: Option<&str>) {
        let data = self.additional_event_data.get_or_insert_default();
        data.custom_key_store_id = Some(id.to_owned());
        data.xks_key_id = xks_key_id.map(str::to_owned);
    }

    /// Records the attested recipient of the response.
    pub fn set_recipient(&mut self, members: BTreeMap<String, String>) {
        self.additional_event_data.get_or_insert_default().recipient = members;
    }

    /// Adds a key or alias to the resources of the record.
    pub fn add_resource(&mut self, account: AccountId, arn: KmsArn) {
        self.resources.push(ResourceEntry::key(account, arn));
    }

    pub fn clear_resources(&mut self) {
        self.resources.clear();
    }

    pub fn set_error(&mut self, error: &Error) {
        let code = match error.code() {
            ErrorCode::AccessDeniedException => "AccessDenied",
            code => code.as_str(),
        };
        self.error_code = Some(code.to_owned());
        self.error_message = error.message().map(str::to_owned);
    }

    /// Records an error of a protocol that has its own error codes.
    pub fn set_fault(&mut self, code: &str, text: &str) {
        self.error_code = Some(code.to_owned());
        self.error_message = Some(text.to_owned());
    }
}

fn truncate_chars(text: &str, characters: usize) -> &str {
    text.char_indices().nth(characters).map_or(text, |(end, _)| &text[..end])
}
