//! Errors in Vault's form.

use std::borrow::Cow;

use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::pipeline::ServiceError;

#[derive(Debug, Clone)]
pub(crate) struct Fault {
    pub status: u16,
    /// Empty for a missing key or list, as in Vault.
    pub message: String,
    /// Set if an operation of KMS has failed, and so the audit trail has the error.
    pub code: Option<ErrorCode>,
    /// Set if Vault refuses the request too, so that a write of KV keeps this status.
    pub keeps_status: bool,
}

impl Fault {
    pub fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), code: None, keeps_status: false }
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    #[must_use]
    pub fn keeping_status(self) -> Self {
        Self { keeps_status: true, ..self }
    }

    /// Returns the error that the audit trail records for a refused input.
    pub fn as_validation_error(&self) -> Error {
        Error::new(ErrorCode::ValidationException, self.message.clone())
    }

    pub fn is_denial(&self) -> bool {
        self.code == Some(ErrorCode::AccessDeniedException)
    }

    /// Whether other items of a batch may still succeed.
    pub fn is_of_item(&self) -> bool {
        let is_of_key =
            matches!(self.code, Some(ErrorCode::NotFoundException | ErrorCode::DisabledException));
        (self.status == 400 && !is_of_key) || self.is_denial()
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let cause = error.message_or_fallback();
        let (status, message) = match error.code() {
            ErrorCode::AccessDeniedException
            | ErrorCode::ExpiredTokenException
            | ErrorCode::MissingAuthenticationTokenException
            | ErrorCode::UnrecognizedClientException => {
                (403, format!("permission denied: {cause}"))
            }
            ErrorCode::NotFoundException => (400, "encryption key not found".to_owned()),
            ErrorCode::IncorrectKeyException | ErrorCode::InvalidCiphertextException => {
                (400, "cipher: message authentication failed".to_owned())
            }
            ErrorCode::ThrottlingException => (429, cause.to_owned()),
            _ => (error.http_status(), cause.to_owned()),
        };
        Self { status, message, code: Some(error.code()), keeps_status: false }
    }
}

/// The steps for stored keys record such a fault in the audit trail.
impl ServiceError for Fault {
    fn code_name(&self) -> &'static str {
        let own = if self.status == 404 {
            ErrorCode::NotFoundException
        } else {
            ErrorCode::ValidationException
        };
        self.code.unwrap_or(own).as_str()
    }

    fn is_denial(&self) -> bool {
        Self::is_denial(self)
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        let code = if Self::is_denial(self) { "AccessDenied" } else { self.code_name() };
        (code.into(), Some(self.message.as_str()).filter(|text| !text.is_empty()))
    }

    fn audit_write_error() -> Self {
        messages::internal().into()
    }
}
