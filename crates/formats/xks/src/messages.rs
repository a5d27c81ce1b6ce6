//! The messages of the external key store (XKS) proxy API. No `Debug`, as some hold plaintext.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::digest::sha256;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Bytes, in base64 on the wire.
#[derive(Default)]
pub struct Blob(pub Vec<u8>);

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decoded = STANDARD.decode(String::deserialize(deserializer)?);
        decoded.map(Self).map_err(|_| de::Error::custom("expected base64"))
    }
}

/// Describes the KMS request that caused a call to the proxy.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestMetadata {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_principal_arn: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_source_vpc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_source_vpce: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kms_key_arn: Option<String>,
    pub kms_operation: String,
    pub kms_request_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kms_via_service: Option<String>,
}

/// A request. `T` has the fields of the operation, or is `()` if the operation has none.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request<T> {
    pub request_metadata: RequestMetadata,
    #[serde(flatten)]
    pub members: T,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyMetadata {
    pub key_spec: String,
    pub key_usage: Vec<String>,
    pub key_status: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Encrypt {
    pub plaintext: Blob,
    pub encryption_algorithm: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub additional_authenticated_data: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ciphertext_data_integrity_value_algorithm: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EncryptResponse {
    #[serde(flatten)]
    pub parts: Ciphertext,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ciphertext_data_integrity_value: Option<Blob>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decrypt {
    #[serde(flatten)]
    pub parts: Ciphertext,
    pub encryption_algorithm: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub additional_authenticated_data: Option<Blob>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DecryptResponse {
    pub plaintext: Blob,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ciphertext {
    pub ciphertext: Blob,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ciphertext_metadata: Option<Blob>,
    pub initialization_vector: Blob,
    pub authentication_tag: Blob,
}

impl Ciphertext {
    pub fn metadata(&self) -> &[u8] {
        self.ciphertext_metadata.as_ref().map_or(&[], |metadata| &metadata.0)
    }

    /// Computes the ciphertext data integrity value (CDIV).
    pub fn integrity_value(&self, aad: &[u8]) -> [u8; 32] {
        let (iv, tag) = (&self.initialization_vector.0, &self.authentication_tag.0);
        sha256(&[aad, self.metadata(), iv, &self.ciphertext.0, tag].concat())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GetHealthStatusResponse {
    pub xks_proxy_fleet_size: u32,
    pub xks_proxy_vendor: String,
    pub xks_proxy_model: String,
    pub ekm_vendor: String,
    pub ekm_fleet_details: Vec<ExternalKeyManager>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalKeyManager {
    pub id: String,
    pub model: String,
    pub health_status: HealthStatus,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum HealthStatus {
    Active,
    Degraded,
    Unavailable,
}
