//! Operators, and the audit events of their admin API calls.

use std::net::IpAddr;
use std::sync::Arc;

use keystead_crypto::fips::Watch;
use keystead_types::{AccountId, ClientCertificate, UnixMillis};

use crate::event::ADMIN_SOURCE;
use crate::identity::UserIdentity;
use crate::ids::random_event_id;
use crate::{AsText, Event, EventType, Parameters, SourceAddress};

/// An authenticated operator.
#[derive(Debug, Clone)]
pub enum Operator {
    /// A process on this machine, identified by the kernel.
    Local {
        uid: u32,
        /// The process id, if the kernel reports it.
        pid: Option<i32>,
    },
    /// A remote operator, identified by a certificate from the operators' CA.
    Remote {
        /// The name in the certificate.
        name: Arc<str>,
        address: IpAddr,
        certificate: Option<Arc<ClientCertificate>>,
    },
}

impl Event {
    /// Names the certificate with which the caller has authenticated, or has tried to.
    pub fn set_certificate(&mut self, certificate: &ClientCertificate) {
        let data = self.additional_data_mut();
        data.keystead_certificate = Some(certificate.id.to_string());
        data.keystead_certificate_key = Some(certificate.public_key.clone());
    }
}

impl Operator {
    /// Returns this process as an operator, for actions that the node takes without an admin call.
    pub fn this_process() -> Self {
        let process = i32::try_from(std::process::id()).ok();
        Self::Local { uid: rustix::process::getuid().as_raw(), pid: process }
    }

    /// Returns the `principalId` for audit records.
    pub fn principal_id(&self) -> String {
        match self {
            Self::Local { uid: user, .. } => format!("operator:{user}"),
            Self::Remote { name, .. } => format!("operator:{name}"),
        }
    }

    /// Creates the audit event for an admin API call by this operator. CloudTrail has no such
    /// event, but the fields use CloudTrail's names where they mean the same.
    pub fn admin_call_event(&self, operation: &'static str, time: UnixMillis) -> Event {
        let (process_id, address) = match self {
            Self::Local { pid: process, .. } => (*process, SourceAddress::Local),
            Self::Remote { address, .. } => (None, SourceAddress::Ip(address.to_canonical())),
        };
        let principal_id = Some(self.principal_id());
        let id = random_event_id(time);
        let mut event = Event {
            user_identity: UserIdentity {
                principal_id,
                process_id,
                ..UserIdentity::of_type("Operator")
            },
            event_type: EventType::KeysteadAdminCall,
            request_id: Some(AsText(id)),
            request_parameters: Some(Parameters::new()),
            read_only: Some(false),
            fips_watch: Watch::current(),
            ..Event::new(ADMIN_SOURCE, operation, id, time, address)
        };
        if let Self::Remote { certificate: Some(certificate), .. } = self {
            event.set_certificate(certificate);
        }
        event
    }

    /// Creates the event of a change that this operator makes in `account`.
    pub fn account_change_event(
        &self,
        operation: &'static str,
        time: UnixMillis,
        account: AccountId,
        parameters: Parameters,
    ) -> Event {
        Event {
            recipient_account_id: Some(AsText(account)),
            request_parameters: Some(parameters),
            ..self.admin_call_event(operation, time)
        }
    }
}
