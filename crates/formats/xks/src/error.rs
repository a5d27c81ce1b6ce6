//! The twelve errors of the XKS proxy API.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorName {
    ValidationException,
    InvalidStateException,
    InvalidCiphertextException,
    InvalidKeyUsageException,
    AuthenticationFailedException,
    AccessDeniedException,
    KeyNotFoundException,
    InvalidUriPathException,
    ThrottlingException,
    InternalException,
    UnsupportedOperationException,
    DependencyTimeoutException,
}

impl ErrorName {
    pub fn status(self) -> u16 {
        match self {
            Self::ValidationException
            | Self::InvalidStateException
            | Self::InvalidCiphertextException
            | Self::InvalidKeyUsageException => 400,
            Self::AuthenticationFailedException => 401,
            Self::AccessDeniedException => 403,
            Self::KeyNotFoundException | Self::InvalidUriPathException => 404,
            Self::ThrottlingException => 429,
            Self::InternalException => 500,
            Self::UnsupportedOperationException => 501,
            Self::DependencyTimeoutException => 503,
        }
    }

    pub fn default_message(self) -> &'static str {
        match self {
            Self::ValidationException => "a parameter is not valid",
            Self::InvalidStateException => "the external key is disabled",
            Self::InvalidCiphertextException => "the external key does not decrypt the ciphertext",
            Self::InvalidKeyUsageException => "the external key is not for this operation",
            Self::AuthenticationFailedException => "the credential or the clock is wrong",
            Self::AccessDeniedException => "access is denied",
            Self::KeyNotFoundException => "the external key does not exist",
            Self::InvalidUriPathException => "the path is wrong",
            Self::ThrottlingException => "there are too many requests",
            Self::InternalException => "an internal error occurred",
            Self::UnsupportedOperationException => "the operation is not supported",
            Self::DependencyTimeoutException => "the key manager did not answer",
        }
    }

    /// Adds a message, which must be printable ASCII and shorter than 512 characters.
    pub fn with_message(self, message: &'static str) -> ErrorResponse {
        ErrorResponse { error_name: self, error_message: message }
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrorResponse {
    pub error_name: ErrorName,
    /// Never deserialised from a proxy's response, because the message could quote the request.
    #[serde(skip_deserializing)]
    pub error_message: &'static str,
}

impl From<ErrorName> for ErrorResponse {
    fn from(name: ErrorName) -> Self {
        name.with_message(name.default_message())
    }
}
