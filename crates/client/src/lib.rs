//! A client for Keystead's gRPC services, with automatic renewal of credentials.
//!
//! A [`Connection`] connects to all nodes of a Region. Clones of a client share the connections.
#![warn(missing_docs)]

mod access_key;
mod credentials;
mod nodes;
mod token;

pub use access_key::AccessKey;
pub use credentials::{Credentials, CredentialsError};
pub use token::bearer_token;
pub use tonic;

use std::time::Duration;

use credentials::Bearer;
use kms::batch_service_client::BatchServiceClient;
use kms::key_management_service_client::KeyManagementServiceClient;
use nodes::Nodes;
use sts::security_token_service_client::SecurityTokenServiceClient;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

/// The generated messages and gRPC client for the KMS operations.
#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "generated")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod kms {
    tonic::include_proto!("keystead.kms.v1");
}

/// The generated messages and gRPC client for the STS operations.
#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "generated")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod sts {
    tonic::include_proto!("keystead.sts.v1");
}

/// A client of KMS.
pub type Kms = KeyManagementServiceClient<InterceptedService<Nodes, Bearer>>;

/// A client that sends up to 100 cryptographic operations in one call.
pub type Batches = BatchServiceClient<InterceptedService<Nodes, Bearer>>;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// A node that does not answer a ping within this time counts as failed.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// Connections to the nodes of a Region.
#[derive(Debug, Clone)]
pub struct Connection(Nodes);

impl Connection {
    /// Takes the URLs of the nodes, such as `https://kms-0.example:9470`, and connects to each node
    /// on first use. Calls use the nodes in round-robin order, and fail over if a node cannot serve
    /// them. The nodes' certificates must be signed by `ca` (PEM), or by a system CA if `ca` is
    /// `None`.
    ///
    /// # Errors
    /// A URL or the CA is malformed.
    pub fn new<U: AsRef<str>>(
        nodes: impl IntoIterator<Item = U>,
        ca: Option<&[u8]>,
    ) -> Result<Self, tonic::transport::Error> {
        let tls = match ca {
            Some(pem) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem)),
            None => ClientTlsConfig::new().with_native_roots(),
        };
        let channels = nodes.into_iter().map(|url| {
            let endpoint = Endpoint::from_shared(url.as_ref().to_owned())?
                .connect_timeout(CONNECT_TIMEOUT)
                .http2_keep_alive_interval(KEEP_ALIVE)
                .keep_alive_timeout(PING_TIMEOUT)
                .tls_config(tls.clone().timeout(CONNECT_TIMEOUT))?;
            Ok(endpoint.connect_lazy())
        });
        Ok(Self(Nodes::new(channels.collect::<Result<_, _>>()?)))
    }

    /// Returns a KMS client that uses these credentials and renews them before they expire.
    ///
    /// # Errors
    /// The credentials cannot be turned into a first bearer token.
    pub async fn kms(&self, credentials: Credentials) -> Result<Kms, CredentialsError> {
        let bearer = credentials.start(self.sts()).await?;
        Ok(KeyManagementServiceClient::with_interceptor(self.0.clone(), bearer))
    }

    /// Like [`Self::kms`], for batches.
    ///
    /// # Errors
    /// The credentials cannot be turned into a first bearer token.
    pub async fn batches(&self, credentials: Credentials) -> Result<Batches, CredentialsError> {
        let bearer = credentials.start(self.sts()).await?;
        Ok(BatchServiceClient::with_interceptor(self.0.clone(), bearer))
    }

    /// Returns a KMS client that computes a timed token from the access key for each call. Nodes of
    /// release 0.6.0 and earlier refuse such tokens.
    #[must_use]
    pub fn kms_with_access_key(&self, access_key: AccessKey) -> Kms {
        let bearer = Bearer::of_access_key(access_key);
        KeyManagementServiceClient::with_interceptor(self.0.clone(), bearer)
    }

    /// Like [`Self::kms_with_access_key`], for batches.
    #[must_use]
    pub fn batches_with_access_key(&self, access_key: AccessKey) -> Batches {
        BatchServiceClient::with_interceptor(self.0.clone(), Bearer::of_access_key(access_key))
    }

    /// Returns an STS client without credentials, which suffices for `AssumeRoleWithWebIdentity`.
    pub fn sts(&self) -> SecurityTokenServiceClient<Nodes> {
        SecurityTokenServiceClient::new(self.0.clone())
    }
}

#[cfg(test)]
mod tests;
