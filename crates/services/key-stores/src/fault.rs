//! Failures of custom key stores, and their AWS error codes. For external key store (XKS) proxies,
//! the codes follow the table under "Error codes" in the XKS specification.

use keystead_api::kms::ConnectionErrorCodeType as Code;
use keystead_api::{Error, ErrorCode, messages};
use keystead_hsm::Failure;
use keystead_net::client::PooledRequestError;
use keystead_xks::ErrorName;

/// A failure of a custom key store. API callers see these messages.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("No [[xks_proxy]] in this node's configuration has this endpoint for your account.")]
    UnknownProxy,
    #[error("No [[xks_proxy]] in this node's configuration has this service for your account.")]
    UnknownVpcService,
    #[error("The [[xks_proxy]] with this VPC endpoint service has another endpoint.")]
    ServiceEndpointMismatch,
    #[error("The external key store proxy cannot be reached: {0}.")]
    Unreachable(String),
    #[error("The TLS connection to the external key store proxy failed: {0}.")]
    Tls(String),
    #[error("The external key store proxy did not answer within {0} ms.")]
    TimedOut(u128),
    #[error("The external key store proxy rejected the request with {:?}: {}.", .0, .0.default_message())]
    Rejected(ErrorName),
    #[error("The external key store proxy answered with HTTP status {0} and no known error.")]
    UnexpectedHttpStatus(u16),
    #[error("The response of the custom key store is not valid: {0}.")]
    InvalidResponse(&'static str),
    #[error("The external key store proxy reports that all its key managers are unavailable.")]
    Unhealthy,
    #[error("The external key must be enabled, of type AES_256, and able to encrypt and decrypt.")]
    UnsuitableKey,
    #[error("No [[hsm]] in this node's configuration has this cluster id for your account.")]
    UnknownHsm,
    #[error(transparent)]
    Hsm(#[from] Failure),
    #[error("Your account has tried three wrong passwords on this HSM within an hour.")]
    TooManyWrongPins,
    #[error("The HSM has counted a wrong password; try again after a successful login to it.")]
    HsmReportsFailedLogin,
    #[error("Too many requests are waiting for this custom key store.")]
    Busy,
    #[error("The node cannot use the credential of this custom key store.")]
    Internal,
}

impl From<PooledRequestError> for Fault {
    fn from(error: PooledRequestError) -> Self {
        match error {
            PooledRequestError::Unreachable(cause) => Self::Unreachable(cause),
            PooledRequestError::Tls(cause) => Self::Tls(cause),
            PooledRequestError::Malformed => {
                Self::InvalidResponse("it is too long, or is not HTTP")
            }
        }
    }
}

impl Fault {
    /// Returns the `ConnectionErrorCode` for a store that failed to connect.
    pub fn connection_error(&self) -> Code {
        use ErrorName::{
            AccessDeniedException, AuthenticationFailedException, DependencyTimeoutException,
            InvalidStateException, InvalidUriPathException, ThrottlingException,
        };
        match self {
            Self::UnknownVpcService => Code::XksVpcEndpointServiceNotFound,
            Self::ServiceEndpointMismatch => Code::XksVpcEndpointServiceInvalidConfiguration,
            Self::Tls(_) => Code::XksProxyInvalidTlsConfiguration,
            Self::TimedOut(_) | Self::Rejected(DependencyTimeoutException) => {
                Code::XksProxyTimedOut
            }
            Self::UnknownProxy
            | Self::Unreachable(_)
            | Self::Unhealthy
            | Self::Rejected(InvalidStateException | ThrottlingException) => {
                Code::XksProxyNotReachable
            }
            Self::Rejected(AuthenticationFailedException) | Self::Hsm(Failure::WrongPin) => {
                Code::InvalidCredentials
            }
            Self::Rejected(AccessDeniedException) => Code::XksProxyAccessDenied,
            Self::Rejected(InvalidUriPathException) | Self::UnsuitableKey => {
                Code::XksProxyInvalidConfiguration
            }
            Self::Rejected(_) | Self::UnexpectedHttpStatus(_) | Self::InvalidResponse(_) => {
                Code::XksProxyInvalidResponse
            }
            Self::UnknownHsm => Code::ClusterNotFound,
            Self::Hsm(Failure::Absent(_)) => Code::InsufficientCloudhsmHsms,
            Self::Hsm(Failure::Locked(_))
            | Self::TooManyWrongPins
            | Self::HsmReportsFailedLogin => Code::UserLockedOut,
            Self::Hsm(Failure::TimedOut) => Code::NetworkErrors,
            Self::Hsm(_) | Self::Busy | Self::Internal => Code::InternalError,
        }
    }

    /// Converts to the API error that CreateCustomKeyStore and UpdateCustomKeyStore return.
    pub fn into_settings_error(self) -> Error {
        let code = match (&self, self.connection_error()) {
            (Self::UnknownHsm, _) => ErrorCode::CloudHsmClusterNotFoundException,
            (Self::Hsm(Failure::NoKey), _) => ErrorCode::CloudHsmClusterNotRelatedException,
            (Self::Hsm(Failure::Absent(_) | Failure::TimedOut), _) => {
                ErrorCode::CloudHsmClusterNotActiveException
            }
            (Self::Hsm(_) | Self::TooManyWrongPins | Self::HsmReportsFailedLogin, _) => {
                ErrorCode::CloudHsmClusterInvalidConfigurationException
            }
            (Self::UnknownVpcService, _) => ErrorCode::XksProxyVpcEndpointServiceNotFoundException,
            (Self::ServiceEndpointMismatch, _) => {
                ErrorCode::XksProxyVpcEndpointServiceInvalidConfigurationException
            }
            (_, Code::InvalidCredentials) => {
                ErrorCode::XksProxyIncorrectAuthenticationCredentialException
            }
            (_, Code::XksProxyInvalidResponse) => ErrorCode::XksProxyInvalidResponseException,
            (_, Code::XksProxyInvalidConfiguration) => {
                ErrorCode::XksProxyInvalidConfigurationException
            }
            _ => ErrorCode::XksProxyUriUnreachableException,
        };
        self.to_api_error(code)
    }

    /// Converts to the API error that CreateKey and GenerateRandom return.
    pub fn into_store_error(self) -> Error {
        self.to_api_error(match self {
            Self::Rejected(ErrorName::KeyNotFoundException) => ErrorCode::XksKeyNotFoundException,
            Self::Rejected(ErrorName::AccessDeniedException) => ErrorCode::KMSInvalidStateException,
            Self::UnsuitableKey
            | Self::Rejected(
                ErrorName::InvalidStateException
                | ErrorName::InvalidKeyUsageException
                | ErrorName::UnsupportedOperationException,
            ) => ErrorCode::XksKeyInvalidConfigurationException,
            _ => ErrorCode::CustomKeyStoreInvalidStateException,
        })
    }

    /// Converts to the API error that an operation on a key in the store returns.
    pub fn into_key_use_error(self) -> Error {
        self.to_api_error(ErrorCode::KMSInvalidStateException)
    }

    fn to_api_error(&self, code: ErrorCode) -> Error {
        match self {
            Self::Busy => Error::new(ErrorCode::ThrottlingException, self.to_string()),
            Self::Internal => messages::internal(),
            _ => Error::new(code, self.to_string()),
        }
    }

    /// Logs the failure, with details that API callers do not see.
    pub fn log(&self, store: &str) {
        let detail = match self {
            Self::Hsm(failure) => failure.detail(),
            _ => None,
        };
        tracing::warn!(store, error = %self, detail, "a call to a custom key store failed");
    }
}

#[cfg(test)]
mod tests;
