//! The credentials of a request, before they are verified.

use keystead_api::query::Fault;
use keystead_api::{Error, ErrorCode};
use keystead_crypto::bearer_token;
use keystead_net::client_certificate::CertIdentity;
use keystead_sigv4::{ReceivedRequest, Rejection};
use keystead_types::{AccountId, KeyId};
use zeroize::Zeroizing;

/// The gRPC metadata key that names the role to assume with an OIDC token.
pub const ROLE_ARN_METADATA: &str = "keystead-role-arn";
pub(crate) const LENIENT_HINT: &str =
    " (`keystead dev --lenient` accepts any credentials, Region and time.)";

#[derive(Clone)]
pub enum Credentials {
    /// AWS Signature Version 4, with the request that it signs.
    Signature(Box<ReceivedRequest>),
    /// An access key and its secret in clear, for a development node or to sign in to transit.
    AccessKey { id: String, secret: Zeroizing<String> },
    /// An access key and a proof of its secret, which only the transit API accepts.
    LastingToken { id: String, proof: Zeroizing<String> },
    /// An access key and a proof of its secret for one Region and time, which only gRPC accepts.
    TimedToken(TimedToken),
    /// A session token, and a proof that the caller knows the session's secret access key.
    SessionToken { token: Zeroizing<String>, proof: Option<Zeroizing<String>> },
    /// The token of an OIDC provider, and the ARN of the role to assume with it.
    OidcToken { token: Zeroizing<String>, role_arn: Option<String> },
    /// The identity in the client certificate of the connection.
    Certificate(CertIdentity),
    /// The certificate of a KMIP connection.
    EnrolledCertificate(EnrolledCertificate),
    /// Missing or malformed credentials, with the error that authentication reports.
    Invalid(AuthenticationError),
}

#[derive(Clone)]
pub struct TimedToken {
    pub access_key_id: String,
    /// When the client made the token, in seconds since 1970.
    pub time: u64,
    pub proof: Zeroizing<String>,
}

/// A certificate whose key the client has proved. It counts while it is enrolled for this KMS key.
#[derive(Clone, Copy)]
pub struct EnrolledCertificate {
    pub account: AccountId,
    pub fingerprint: [u8; 32],
    pub key: KeyId,
}

impl Credentials {
    /// Whether somebody who reads these credentials can make other requests with them.
    pub(crate) fn is_bearer_secret(&self) -> bool {
        match self {
            Self::AccessKey { .. }
            | Self::LastingToken { .. }
            | Self::TimedToken(_)
            | Self::SessionToken { .. }
            | Self::OidcToken { .. } => true,
            Self::Signature(_)
            | Self::Certificate(_)
            | Self::EnrolledCertificate(_)
            | Self::Invalid(_) => false,
        }
    }

    /// Treats a bearer token with a dot as an OIDC token, and any other as a session token. If a
    /// proof is appended to the session token, it is used instead of `proof`.
    pub fn from_token(token: &str, proof: Option<&str>, role_arn: Option<&str>) -> Self {
        let secret = |text: &str| Zeroizing::new(text.to_owned());
        if token.contains('.') {
            return Self::OidcToken { token: secret(token), role_arn: role_arn.map(str::to_owned) };
        }
        let (token, own_proof) = bearer_token::split_session(token);
        Self::SessionToken { token: secret(token), proof: own_proof.or(proof).map(secret) }
    }
}

#[derive(Debug, Clone)]
pub enum AuthenticationError {
    /// The credentials or the signature were rejected.
    Rejected(Rejection),
    /// A development node rejected what it would accept with `--lenient`.
    RejectedUnlessLenient(Rejection),
    /// Any other failure, with the error to return.
    Failed(Error),
}

impl AuthenticationError {
    /// Creates an `UnrecognizedClientException`, for rejected credentials that are not signatures.
    pub fn unrecognised_client(text: impl Into<String>) -> Self {
        Error::new(ErrorCode::UnrecognizedClientException, text.into()).into()
    }
}

impl From<Rejection> for AuthenticationError {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Error> for AuthenticationError {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<AuthenticationError> for Fault {
    fn from(denied: AuthenticationError) -> Self {
        match denied {
            AuthenticationError::Rejected(rejection) => Error::from(rejection).into(),
            AuthenticationError::RejectedUnlessLenient(rejection) => {
                let fault = Self::from(Error::from(rejection));
                Self::new(fault.code(), format!("{}{LENIENT_HINT}", fault.message()))
            }
            AuthenticationError::Failed(error) => error.into(),
        }
    }
}
