//! A client for Keystead's gRPC services, with credentials that renew themselves.
//!
//! [`Connection`] reaches all nodes of a Region. Each clone of a client shares its connections.

mod credentials;
mod nodes;
mod token;

pub use credentials::{Credentials, CredentialsError};
pub use token::bearer_token;
pub use tonic;

use std::time::Duration;

use credentials::Bearer;
use kms::key_management_service_client::KeyManagementServiceClient;
use nodes::Nodes;
use sts::security_token_service_client::SecurityTokenServiceClient;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

/// The messages and the client of AWS KMS's operations.
#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "generated")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod kms {
    tonic::include_proto!("keystead.kms.v1");
}

/// The messages and the client of AWS STS's operations.
#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "generated")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod sts {
    tonic::include_proto!("keystead.sts.v1");
}

/// A client of KMS.
pub type Kms = KeyManagementServiceClient<InterceptedService<Nodes, Bearer>>;

/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Connections to the nodes of a Region.
#[derive(Debug, Clone)]
pub struct Connection(Nodes);

impl Connection {
    /// Connects to nodes by their URLs, such as `https://kms-0.example:9470`, when they are first called.
    /// Calls go to each in turn, and to the next one if a node cannot serve them. Their certificates must be signed by a CA of the system or
    /// by the given one (PEM).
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
                .tls_config(tls.clone())?;
            Ok(endpoint.connect_lazy())
        });
        Ok(Self(Nodes::new(channels.collect::<Result<_, _>>()?)))
    }

    /// A client of KMS that calls with these credentials and renews them before they expire.
    ///
    /// # Errors
    /// There is no token to begin with.
    pub async fn kms(&self, credentials: Credentials) -> Result<Kms, CredentialsError> {
        let bearer = credentials.start(self.sts()).await?;
        Ok(KeyManagementServiceClient::with_interceptor(self.0.clone(), bearer))
    }

    /// A client of STS without credentials, which `AssumeRoleWithWebIdentity` does not need.
    pub fn sts(&self) -> SecurityTokenServiceClient<Nodes> {
        SecurityTokenServiceClient::new(self.0.clone())
    }
}
