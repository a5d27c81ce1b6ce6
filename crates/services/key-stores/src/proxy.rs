//! The client of an external key store (XKS) proxy. It checks each response as far as it can.

use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderMap, HeaderValue};
use keystead_crypto::double_encryption::OuterLayer;
use keystead_region::clock;
use keystead_sigv4 as sigv4;
use keystead_state_machine::proto::ProxyBackend;
use keystead_xks::{self as xks, Blob, HealthStatus, RequestMetadata};
use quick_cache::sync::Cache;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::backends::Proxy;
use crate::fault::Fault;

/// The number of recent IVs that are remembered for each store.
const MAX_RECENT_IVS: usize = 1024;

pub(crate) struct ProxyClient {
    proxy: Proxy,
    backend: ProxyBackend,
    secret: Zeroizing<String>,
    /// The key id, metadata and IV of recent encryptions, to detect IV reuse, which breaks GCM.
    recent_ivs: Cache<(String, Vec<u8>, Vec<u8>), ()>,
}

impl ProxyClient {
    pub(crate) fn new(proxy: Proxy, backend: ProxyBackend, secret: String) -> Self {
        Self { proxy, backend, secret: secret.into(), recent_ivs: Cache::new(MAX_RECENT_IVS) }
    }

    pub(crate) async fn check_health(&self, cause: RequestMetadata) -> Result<(), Fault> {
        let cause = RequestMetadata { aws_principal_arn: None, ..cause };
        let health: xks::GetHealthStatusResponse = self.call("health", cause, ()).await?;
        let managers = &health.ekm_fleet_details;
        ensure_valid_response(health.xks_proxy_fleet_size > 0, "xksProxyFleetSize is 0")?;
        ensure_valid_response(
            (1..=10).contains(&managers.len()),
            "ekmFleetDetails needs 1 to 10 entries",
        )?;
        let serves = managers.iter().any(|one| one.health_status != HealthStatus::Unavailable);
        serves.then_some(()).ok_or(Fault::Unhealthy)
    }

    pub(crate) async fn check_key(&self, key: &str, cause: RequestMetadata) -> Result<(), Fault> {
        let key: xks::KeyMetadata = self.call(&format!("keys/{key}/metadata"), cause, ()).await?;
        let fits = key.key_spec == xks::AES_256
            && key.key_status == xks::ENABLED
            && xks::REQUIRED_KEY_USAGES
                .iter()
                .all(|needed| key.key_usage.iter().any(|usage| usage == needed));
        fits.then_some(()).ok_or(Fault::UnsuitableKey)
    }

    pub(crate) async fn encrypt(
        &self,
        key: &str,
        plaintext: Vec<u8>,
        aad: &[u8],
        cause: RequestMetadata,
    ) -> Result<OuterLayer, Fault> {
        let request = xks::Encrypt {
            plaintext: Blob(plaintext),
            encryption_algorithm: xks::AES_GCM.into(),
            additional_authenticated_data: Some(Blob(aad.into())),
            ciphertext_data_integrity_value_algorithm: Some(xks::SHA_256.into()),
        };
        let xks::EncryptResponse { parts, ciphertext_data_integrity_value: integrity } =
            self.call(&format!("keys/{key}/encrypt"), cause, &request).await?;
        let is_intact = integrity.is_some_and(|value| value.0 == parts.integrity_value(aad));
        ensure_valid_response(
            is_intact,
            "the integrity value (CDIV) is missing, or is not that of this request",
        )?;
        let metadata = parts.metadata().to_vec();
        let (ciphertext, iv) = (parts.ciphertext.0, parts.initialization_vector.0);
        let tag = parts.authentication_tag.0.try_into();
        let tag = tag.or(Err(Fault::InvalidResponse("the tag does not have 16 bytes")))?;
        ensure_valid_response(
            xks::IV_LENGTHS.contains(&iv.len()),
            "the IV has neither 12 nor 16 bytes",
        )?;
        ensure_valid_response(
            metadata.len() <= xks::MAX_METADATA_BYTES,
            "the metadata has more than 20 bytes",
        )?;
        ensure_valid_response(
            ciphertext.len() == request.plaintext.0.len(),
            "the ciphertext has the wrong length",
        )?;
        ensure_valid_response(
            ciphertext != request.plaintext.0,
            "the ciphertext is not encrypted",
        )?;
        let used = (key.to_owned(), metadata.clone(), iv.clone());
        ensure_valid_response(self.recent_ivs.get(&used).is_none(), "the IV was used before")?;
        self.recent_ivs.insert(used, ());
        Ok(OuterLayer { iv, metadata, ciphertext, tag })
    }

    pub(crate) async fn decrypt(
        &self,
        key: &str,
        outer: OuterLayer,
        aad: &[u8],
        cause: RequestMetadata,
    ) -> Result<Vec<u8>, Fault> {
        let request = xks::Decrypt {
            parts: xks::Ciphertext {
                ciphertext: Blob(outer.ciphertext),
                ciphertext_metadata: (!outer.metadata.is_empty()).then_some(Blob(outer.metadata)),
                initialization_vector: Blob(outer.iv),
                authentication_tag: Blob(outer.tag.into()),
            },
            encryption_algorithm: xks::AES_GCM.into(),
            additional_authenticated_data: Some(Blob(aad.into())),
        };
        let response: xks::DecryptResponse =
            self.call(&format!("keys/{key}/decrypt"), cause, request).await?;
        Ok(response.plaintext.0)
    }

    async fn call<T: DeserializeOwned>(
        &self,
        route: &str,
        request_metadata: RequestMetadata,
        members: impl Serialize,
    ) -> Result<T, Fault> {
        let body = serde_json::to_vec(&xks::Request { request_metadata, members }).ok();
        let request =
            body.and_then(|body| self.signed_request(route, body)).ok_or(Fault::Internal)?;
        // Like AWS, try once more if no answer arrives: SDKs do not retry the resulting error.
        // Every call of this API is safe to repeat.
        let answer = match self.send(request.clone()).await {
            Err(Fault::TimedOut(_) | Fault::Unreachable(_)) => self.send(request).await,
            first => first,
        };
        let response = serde_json::from_slice(&answer?);
        response.or(Err(Fault::InvalidResponse("it is not the JSON that the API specifies")))
    }

    fn send(&self, request: http::Request<Vec<u8>>) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        Box::pin(async move {
            let Proxy { client, timeout, .. } = &self.proxy;
            let sending = client.send(request.map(Into::into), xks::MAX_BODY_BYTES);
            let sent = tokio::time::timeout(*timeout, sending).await;
            match sent.or(Err(Fault::TimedOut(timeout.as_millis())))?? {
                (200, body) => Ok(body.into()),
                (status, body) => Err(match serde_json::from_slice(&body) {
                    Ok(xks::ErrorResponse { error_name, .. }) => Fault::Rejected(error_name),
                    Err(_) => Fault::UnexpectedHttpStatus(status),
                }),
            }
        })
    }

    fn signed_request(&self, route: &str, body: Vec<u8>) -> Option<http::Request<Vec<u8>>> {
        let Proxy { host, address, region, .. } = &self.proxy;
        let path = format!("{}/{route}", self.backend.path);
        let mut headers = HeaderMap::from_iter([(HOST, host.parse().ok()?)]);
        let unsigned = sigv4::Request {
            method: "POST",
            path: &path,
            query: "",
            headers: &headers,
            authority: None,
            presigned: None,
            body: &body,
        };
        let credentials = sigv4::Credentials {
            access_key_id: &self.backend.access_key_id,
            secret_access_key: &self.secret,
            session_token: None,
        };
        let signature =
            sigv4::sign(&unsigned, &credentials, region.as_str(), xks::SIGV4_SERVICE, clock::now());
        headers.extend(signature.ok()?);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let mut request =
            http::Request::post(format!("https://{address}{path}")).body(body).ok()?;
        *request.headers_mut() = headers;
        Some(request)
    }
}

fn ensure_valid_response(holds: bool, otherwise: &'static str) -> Result<(), Fault> {
    holds.then_some(()).ok_or(Fault::InvalidResponse(otherwise))
}
