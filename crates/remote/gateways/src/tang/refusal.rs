//! Why the gateway does not answer a request, as the client and as the operator may know it.

use http::StatusCode;
use keystead_api::ErrorCode;
use keystead_aws_client::hedging::CallError;

pub(super) struct Refusal {
    pub status: StatusCode,
    /// The text for the client, which is anonymous.
    pub text: String,
    /// The reason for the log. It may name keys, principals and nodes.
    pub cause: Option<String>,
}

impl Refusal {
    pub fn new(status: StatusCode, text: impl ToString) -> Self {
        Self { status, text: text.to_string(), cause: None }
    }

    pub fn unknown_key(cause: String) -> Self {
        Self::new(StatusCode::NOT_FOUND, "there is no such machine or key").because(cause)
    }

    pub fn forbidden(cause: String) -> Self {
        let text = "the key is not served to this client; the gateway's log has the cause";
        Self::new(StatusCode::FORBIDDEN, text).because(cause)
    }

    fn because(self, cause: String) -> Self {
        Self { cause: Some(cause), ..self }
    }
}

impl From<CallError> for Refusal {
    fn from(error: CallError) -> Self {
        use ErrorCode::{
            AccessDeniedException, DisabledException, InvalidKeyUsageException,
            KMSInvalidStateException, NotFoundException,
        };
        let cause = error.to_string();
        match error {
            CallError::Refused { code: NotFoundException | InvalidKeyUsageException, .. } => {
                Self::unknown_key(cause)
            }
            // The gateway's policy allows only marked keys, so it cannot tell these cases apart.
            CallError::Refused { code: AccessDeniedException, .. } => Self::forbidden(format!(
                "{cause} (A policy also denies an alias that does not exist, and an unmarked key.)"
            )),
            CallError::Refused { code: DisabledException | KMSInvalidStateException, .. } => {
                Self::forbidden(cause)
            }
            _ => Self::new(StatusCode::SERVICE_UNAVAILABLE, "the gateway cannot use its cluster")
                .because(cause),
        }
    }
}
