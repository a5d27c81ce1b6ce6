//! The errors of the query protocol: the error codes of IAM and STS, with their HTTP statuses.

use std::borrow::Cow;
use std::fmt;

use crate::error::{Error, ErrorCode};

/// An error as a client of the query protocol sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    code: FaultCode,
    message: Cow<'static, str>,
}

impl Fault {
    pub fn new(code: FaultCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into() }
    }

    pub fn code(&self) -> FaultCode {
        self.code
    }

    pub fn message(&self) -> &str {
        &self.message
    }

    pub fn http_status(&self) -> u16 {
        self.code.http_status()
    }

    pub fn is_client_error(&self) -> bool {
        self.http_status() < 500
    }

    /// The body of a response: `<ErrorResponse>` in the namespace of the service.
    pub fn to_xml(&self, namespace: &str, request_id: &str) -> String {
        let sender = self.is_client_error();
        crate::xml::error_response(namespace, self.code.as_str(), &self.message, request_id, sender)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

impl std::error::Error for Fault {}

impl fmt::Display for FaultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Defines `FaultCode` from entries of the form `Name = HTTP status, "doc comment";`.
macro_rules! fault_codes {
    ($($name:ident = $http:literal, $doc:literal;)+) => {
        /// An error code of the query protocol. The variant names are AWS's codes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum FaultCode { $(#[doc = $doc] $name,)+ }

        impl FaultCode {
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the code as AWS spells it.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            pub fn http_status(self) -> u16 {
                match self { $(Self::$name => $http,)+ }
            }
        }
    };
}

impl FaultCode {
    /// Returns the `errorCode` in CloudTrail. For an error of the service model, that is the name of
    /// its shape; for errors of any action, it is the code.
    pub fn cloudtrail_name(self) -> Cow<'static, str> {
        let is_of_model = Self::ALL
            .iter()
            .take_while(|code| **code != Self::AccessDenied)
            .any(|code| *code == self);
        match self.as_str() {
            "ValidationError" => "ValidationException".into(),
            "Throttling" => "ThrottlingException".into(),
            code if is_of_model && !code.ends_with("Exception") => {
                format!("{code}Exception").into()
            }
            code => code.into(),
        }
    }
}

fault_codes! {
    // Errors in AWS's service model of IAM.
    ConcurrentModification = 409, "Another request changes the same entity.";
    DeleteConflict = 409, "Something attached to the entity must be removed first.";
    EntityAlreadyExists = 409, "The name is taken.";
    EntityTemporarilyUnmodifiable = 409, "The entity cannot be changed at present.";
    InvalidInput = 400, "A value is not acceptable.";
    LimitExceeded = 409, "A quota is used up.";
    MalformedPolicyDocument = 400, "The policy is not acceptable.";
    OpenIdIdpCommunicationError = 400, "The identity provider cannot be reached.";
    NoSuchEntity = 404, "There is no such entity.";
    PolicyNotAttachable = 400, "The policy cannot be attached.";
    ServiceFailure = 500, "The service failed.";
    UnmodifiableEntity = 400, "Only the service itself may change the entity.";

    // Further errors in AWS's service model of STS.
    ExpiredTokenException = 400, "The identity provider's token has expired.";
    IDPCommunicationError = 400, "The identity provider's keys cannot be fetched.";
    IDPRejectedClaim = 403, "The identity provider says that the claim is not valid.";
    InvalidAuthorizationMessageException = 400, "The encoded authorisation message is invalid.";
    InvalidIdentityToken = 400, "The identity provider's token is not acceptable.";
    PolicyEvaluation = 500, "The policies could not be simulated.";
    PackedPolicyTooLarge = 400, "Session policies and tags are larger than a session can hold.";

    RegionDisabledException = 403, "STS is switched off in the Region.";

    // The error of GetForwardAccessToken.
    InvalidForwardedRequest = 400, "The request that a service forwarded is not authentic.";

    // Errors that any action may return.
    AccessDenied = 403, "The caller lacks permission.";
    ExpiredToken = 403, "The session has expired.";
    IncompleteSignature = 400, "The signature's header is malformed.";
    InternalFailure = 500, "The front end failed.";
    InvalidAction = 400, "There is no such action.";
    InvalidClientTokenId = 403, "The access key or session token is not known.";
    MalformedInput = 400, "The request cannot be decoded.";
    MissingAuthenticationToken = 403, "The request is not signed.";
    RequestEntityTooLarge = 413, "The request is too large.";
    ServiceUnavailable = 503, "The service is not ready.";
    SignatureDoesNotMatch = 403, "The signature is wrong.";
    InvalidParameterValue = 400, "A parameter has an invalid value.";
    UnsupportedOperation = 400, "The action needs an AWS feature that Keystead lacks.";
    Throttling = 400, "Too many requests.";
    ValidationError = 400, "The request violates constraints.";
}

impl From<ErrorCode> for FaultCode {
    /// Maps an error code that KMS, IAM and STS share to its query protocol code. Codes that only
    /// KMS returns should not occur here, and become `InternalFailure`.
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::AccessDeniedException | ErrorCode::NotAuthorizedException => {
                Self::AccessDenied
            }
            ErrorCode::AlreadyExistsException => Self::EntityAlreadyExists,
            ErrorCode::ExpiredTokenException => Self::ExpiredToken,
            ErrorCode::IncompleteSignatureException => Self::IncompleteSignature,
            ErrorCode::InvalidSignatureException => Self::SignatureDoesNotMatch,
            ErrorCode::LimitExceededException => Self::LimitExceeded,
            ErrorCode::MalformedPolicyDocumentException => Self::MalformedPolicyDocument,
            ErrorCode::MissingAuthenticationTokenException => Self::MissingAuthenticationToken,
            ErrorCode::NotFoundException => Self::NoSuchEntity,
            ErrorCode::RequestEntityTooLarge => Self::RequestEntityTooLarge,
            ErrorCode::SerializationException => Self::MalformedInput,
            ErrorCode::ServiceUnavailableException => Self::ServiceUnavailable,
            ErrorCode::ThrottlingException => Self::Throttling,
            ErrorCode::UnknownOperationException => Self::InvalidAction,
            ErrorCode::UnrecognizedClientException => Self::InvalidClientTokenId,
            ErrorCode::UnsupportedOperationException => Self::UnsupportedOperation,
            ErrorCode::ValidationException => Self::ValidationError,
            _ => Self::InternalFailure,
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::new(error.code().into(), error.message().unwrap_or_default().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_status_selects_the_sender_or_receiver_error_type() {
        let fault = Fault::new(FaultCode::NoSuchEntity, "No <user>.");
        assert_eq!(
            fault.to_xml("urn:x", "id-1"),
            "<ErrorResponse xmlns=\"urn:x\"><Error><Type>Sender</Type><Code>NoSuchEntity</Code>\
             <Message>No &lt;user&gt;.</Message></Error><RequestId>id-1</RequestId></ErrorResponse>"
        );
        let failure = Fault::new(FaultCode::ServiceFailure, "").to_xml("urn:x", "id-1");
        assert!(failure.contains("<Type>Receiver</Type>"), "{failure}");
    }

    #[test]
    fn shared_error_codes_map_to_equivalent_query_codes() {
        for code in ErrorCode::ALL.iter().copied() {
            let same = FaultCode::from(code);
            let name = code.as_str().trim_end_matches("Exception");
            let theirs = FaultCode::ALL.iter().find(|fault| fault.as_str() == name);
            assert!(theirs.is_none_or(|theirs| *theirs == same), "{code}: {same}");
            assert!(code.http_status() < 500 || same.http_status() >= 500, "{code}: {same}");
        }
        let fault = Fault::from(Error::new(ErrorCode::ThrottlingException, "Rate exceeded"));
        assert_eq!(fault.to_string(), "Throttling: Rate exceeded");
    }
}
