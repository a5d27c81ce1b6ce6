//! Calls a single node, authenticated by an access key or a client certificate.
//!
//! The Kubernetes API server makes few calls a minute. So each call rereads the credentials and
//! reconnects. Renewed credentials, new addresses and dead connections thus need no handling.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, anyhow};
use http::Uri;
use hyper::client::conn::http2;
use hyper_util::rt::TokioExecutor;
use keystead_api::{Message, Wire};
use keystead_aws_client::transport::{explain_error, tls_config};
use keystead_aws_client::{Client, ServiceError};
use keystead_background::spawn_for_request;
use keystead_net::cause::innermost_message;
use keystead_net::{client, tls};
use keystead_types::Region;
use rustls::sign::SingleCertAndKey;
use tokio_util::task::AbortOnDropHandle;
use tonic::client::Grpc;
use tonic_prost::ProstCodec;
use tonic_types::StatusExt;

pub enum ClientCredentials {
    /// An access key from the usual AWS credential sources. `region` is set if `--key` is an ARN.
    AccessKey { region: Option<Region> },
    /// A client certificate, which nodes accept only with gRPC.
    Certificate { chain: PathBuf, key: PathBuf },
}

impl ClientCredentials {
    /// Calls an operation on one node. An error response becomes a [`ServiceError`].
    pub async fn call<I: Message, O: Message>(&self, node: &Uri, input: I) -> Result<O> {
        let operation = I::NAME.trim_end_matches("Request");
        match self {
            Self::Certificate { chain, key } => {
                call_grpc(node, (chain, key), operation, input).await
            }
            Self::AccessKey { region } => {
                let client = Client::from_environment(Some(&node.to_string())).await?;
                let client = client.with_region(region.as_ref().map(Region::as_str));
                let output = client.call(operation, &serde_json::to_value(input)?).await?;
                Ok(keystead_api::decode(Wire::AwsJson, &serde_json::to_vec(&output)?)?)
            }
        }
    }
}

async fn call_grpc<I: Message, O: Message>(
    node: &Uri,
    (chain, key): (&Path, &Path),
    operation: &str,
    input: I,
) -> Result<O> {
    let mut config = tls_config(node)?;
    let own = tls::load_certified_key(chain, key, &tls::provider())?;
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
    config.alpn_protocols = vec![b"h2".to_vec()];
    // In TLS 1.3, a rejected client certificate appears as a broken connection after the handshake.
    let broken = |error: &(dyn std::error::Error + 'static)| {
        let (cause, chain) = (innermost_message(error), chain.display());
        anyhow!("the connection broke ({cause}); check that {chain} is valid and from a client_ca")
    };
    let stream =
        client::connect(config, node.clone()).await.map_err(|error| explain_error(node, error))?;
    let handshake = http2::handshake(TokioExecutor::new(), stream).await;
    let (mut sender, connection) = handshake.map_err(|error| broken(&error))?;
    let _ends_with_the_call = AbortOnDropHandle::new(spawn_for_request(connection));
    let service = tower::service_fn(move |request| sender.send_request(request));
    let path = format!("/keystead.kms.v1.KeyManagementService/{operation}").parse()?;
    let mut client = Grpc::with_origin(service, node.clone());
    match client.unary(tonic::Request::new(input), path, ProstCodec::default()).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) => Err(match status.get_details_error_info() {
            Some(info) => ServiceError::refusal(info.reason, status.message().into()).into(),
            None => broken(&status),
        }),
    }
}
