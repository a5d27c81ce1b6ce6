//! Errors in KMIP's form.

use std::borrow::Cow;
use std::fmt;

use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::pipeline::ServiceError;
use keystead_kmip_wire::codes::Reason;
use keystead_kmip_wire::tags;
use keystead_types::ChangeOutcome;

/// A message may repeat the client's text.
const MAX_MESSAGE_BYTES: usize = 400;
/// libkmip writes past the end of its buffer if a Result Message is longer.
const MAX_RESULT_MESSAGE_BYTES: usize = 127;

#[derive(Debug, Clone)]
pub struct Fault {
    pub reason: Reason,
    pub message: String,
    /// The error of KMS, if this is one.
    pub cause: Option<Box<Error>>,
}

impl Fault {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        Self { reason, message, cause: None }
    }

    pub(crate) fn result_message(&self) -> &str {
        &self.message[..self.message.floor_char_boundary(MAX_RESULT_MESSAGE_BYTES)]
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(Reason::InvalidField, message)
    }

    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        Self::new(Reason::FeatureNotSupported, message)
    }

    pub(crate) fn denied(message: impl Into<String>) -> Self {
        Self::new(Reason::PermissionDenied, message)
    }

    pub(crate) fn missing(tag: u32) -> Self {
        Self::new(Reason::MissingData, format!("{} is missing.", tags::describe(tag)))
    }

    pub(crate) fn internal() -> Self {
        messages::internal().into()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Fault {}

/// No error of KMS becomes Item Not Found. A client would take that as the signal to make a new key.
impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let reason = match error.code() {
            ErrorCode::AccessDeniedException
            | ErrorCode::DisabledException
            | ErrorCode::KMSInvalidStateException
            | ErrorCode::NotFoundException => Reason::PermissionDenied,
            ErrorCode::UnrecognizedClientException | ErrorCode::ExpiredTokenException => {
                Reason::AuthenticationNotSuccessful
            }
            ErrorCode::ValidationException | ErrorCode::AlreadyExistsException => {
                Reason::InvalidField
            }
            _ => Reason::GeneralFailure,
        };
        let outcome = match error.outcome() {
            Some(ChangeOutcome::Unknown) => "The change may have been made. ",
            _ => "",
        };
        let fault = Self::new(reason, format!("{outcome}{}", error.message_or_fallback()));
        Self { cause: Some(Box::new(error)), ..fault }
    }
}

impl ServiceError for Fault {
    fn code_name(&self) -> &'static str {
        self.cause.as_ref().map_or(self.reason.name(), |cause| cause.code_name())
    }

    fn is_denial(&self) -> bool {
        self.cause.as_ref().is_some_and(|cause| cause.is_denial())
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        match &self.cause {
            Some(cause) => cause.audit_fields(),
            None => (self.reason.name().into(), Some(&self.message)),
        }
    }

    fn audit_write_error() -> Self {
        Self::internal()
    }
}
