//! Audit records of admin API calls.

use std::net::IpAddr;
use std::sync::Arc;

use keystead_crypto::{CryptoError, random};
use keystead_types::{AccountId, NodeId, RequestId, UnixMillis};
use serde::Serialize;

use super::parameters::Parameters;
use crate::audit::AsText;

/// An authenticated operator.
#[derive(Debug, Clone)]
pub enum Operator {
    /// A process on this machine, identified by the kernel.
    Local {
        /// The user id.
        user: u32,
        /// The process id, if the kernel reports it.
        process: Option<i32>,
    },
    /// A remote operator, identified by a certificate from the operators' CA.
    Remote {
        /// The name in the certificate.
        name: Arc<str>,
        address: IpAddr,
    },
}

/// The audit record of an admin API call. CloudTrail has no such event, but fields with the same
/// meaning use CloudTrail's names.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorRecord {
    event_version: &'static str,
    user_identity: Identity,
    event_time: AsText<UnixMillis>,
    event_source: &'static str,
    event_name: &'static str,
    #[serde(rename = "sourceIPAddress")]
    source_ip_address: String,
    #[serde(rename = "eventID")]
    event_id: AsText<RequestId>,
    event_type: &'static str,
    management_event: bool,
    event_category: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    recipient_account_id: Option<AsText<AccountId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    request_parameters: Option<Parameters>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    #[serde(rename = "type")]
    kind: &'static str,
    principal_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    process_id: Option<i32>,
}

impl Operator {
    /// Returns the operator identity of this process, for changes made before it serves requests.
    pub fn this_process() -> Self {
        let process = i32::try_from(std::process::id()).ok();
        Self::Local { user: rustix::process::getuid().as_raw(), process }
    }

    /// Returns the `principalId` for audit records.
    pub fn principal_id(&self) -> String {
        match self {
            Self::Local { user, .. } => format!("operator:{user}"),
            Self::Remote { name, .. } => format!("operator:{name}"),
        }
    }
}

impl OperatorRecord {
    /// Creates the record of a call of `operation` by `operator`.
    pub fn new(
        operator: &Operator,
        operation: &'static str,
        event_id: RequestId,
        time: UnixMillis,
    ) -> Self {
        let principal_id = operator.principal_id();
        let (process_id, source_ip_address) = match operator {
            Operator::Local { process, .. } => (*process, "local".to_owned()),
            Operator::Remote { address, .. } => (None, address.to_canonical().to_string()),
        };
        Self {
            event_version: "1.11",
            user_identity: Identity { kind: "Operator", principal_id, process_id },
            event_time: AsText(time),
            event_source: "admin.keystead",
            event_name: operation,
            source_ip_address,
            event_id: AsText(event_id),
            event_type: "KeysteadAdminCall",
            management_event: true,
            event_category: "Management",
            recipient_account_id: None,
            request_parameters: None,
        }
    }

    /// Creates the record of an operation that this process performs for another cluster member.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn for_member(
        member: NodeId,
        operation: &'static str,
        time: UnixMillis,
    ) -> Result<Self, CryptoError> {
        let event_id = RequestId::from_random(random::bytes()?);
        let record = Self::new(&Operator::this_process(), operation, event_id, time);
        let parameters = Parameters::new().text("nodeId", &Some(member.to_string()));
        Ok(Self { request_parameters: Some(parameters), ..record })
    }

    /// Sets the affected account and the request parameters.
    pub fn with_account_and_parameters(self, account: AccountId, parameters: Parameters) -> Self {
        Self {
            recipient_account_id: Some(AsText(account)),
            request_parameters: Some(parameters),
            ..self
        }
    }
}
