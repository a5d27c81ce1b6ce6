//! The operations that `keystead cluster bench` measures, and their keys and inputs.

use anyhow::{Context, Result};
use clap::ValueEnum;
use keystead_api::kms::{
    DecryptRequest, EncryptRequest, EncryptionAlgorithmSpec, GenerateDataKeyRequest,
    GenerateMacRequest, KeyMetadata, MacAlgorithmSpec, SignRequest, SigningAlgorithmSpec,
};
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use serde_json::{Value, json};

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Operation {
    Encrypt,
    Decrypt,
    GenerateDataKey,
    Sign,
    GenerateMac,
}

impl Operation {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Encrypt => "Encrypt",
            Self::Decrypt => "Decrypt",
            Self::GenerateDataKey => "GenerateDataKey",
            Self::Sign => "Sign",
            Self::GenerateMac => "GenerateMac",
        }
    }

    /// Returns the key usage that the operation needs, and its usual key spec.
    fn needs(self) -> [&'static str; 2] {
        match self {
            Self::Sign => ["SIGN_VERIFY", "ECC_NIST_P256"],
            Self::GenerateMac => ["GENERATE_VERIFY_MAC", "HMAC_256"],
            _ => ["ENCRYPT_DECRYPT", "SYMMETRIC_DEFAULT"],
        }
    }

    /// The input is JSON, so that the server judges the user's key spec.
    pub(super) fn create_key_input(self, spec: Option<&str>) -> Value {
        let [usage, usual_spec] = self.needs();
        let spec = spec.unwrap_or(usual_spec);
        json!({ "KeySpec": spec, "KeyUsage": usage, "Description": "Created by keystead cluster bench" })
    }

    /// Returns the API's number for the first algorithm of a key. If the caller may not describe the
    /// key, returns that of the usual key spec.
    pub(super) async fn algorithm_of(self, client: &Client, key: &str) -> Result<i32> {
        match client.describe_key(key).await {
            Err(error) if error_code(&error) == Some("AccessDeniedException") => Ok(match self {
                Self::Sign => SigningAlgorithmSpec::EcdsaSha256.into(),
                Self::GenerateMac => MacAlgorithmSpec::HmacSha256.into(),
                _ => EncryptionAlgorithmSpec::SymmetricDefault.into(),
            }),
            described => self.first_algorithm(&described?.message),
        }
    }

    pub(super) fn first_algorithm(self, metadata: &KeyMetadata) -> Result<i32> {
        let first = match self {
            Self::Sign => metadata.signing_algorithms().next().map(i32::from),
            Self::GenerateMac => metadata.mac_algorithms().next().map(i32::from),
            _ => metadata.encryption_algorithms().next().map(i32::from),
        };
        first.with_context(|| {
            let ([usage, _], actual) = (self.needs(), metadata.key_usage().as_text());
            format!("{} needs a key for {usage}, but this one is for {actual}", self.name())
        })
    }

    /// Returns the input of each call. It is converted only once, and the load decodes no answer, so
    /// that the measurement is of the cluster.
    pub(super) async fn input(
        self,
        client: &Client,
        key: &str,
        algorithm: i32,
        bytes: u16,
    ) -> Result<Value> {
        let (key_id, algorithm) = (Some(key.to_owned()), Some(algorithm));
        let message = Some(vec![b'k'; bytes.into()].into());
        let encrypt = EncryptRequest {
            key_id: key_id.clone(),
            plaintext: message.clone(),
            encryption_algorithm: algorithm,
            ..Default::default()
        };
        Ok(match self {
            Self::Encrypt => json!(encrypt),
            Self::Decrypt => json!(DecryptRequest {
                key_id,
                ciphertext_blob: client.send(&encrypt).await?.message.ciphertext_blob,
                encryption_algorithm: algorithm,
                ..Default::default()
            }),
            Self::GenerateDataKey => json!(GenerateDataKeyRequest {
                key_id,
                number_of_bytes: Some(bytes.into()),
                ..Default::default()
            }),
            Self::Sign => json!(SignRequest {
                key_id,
                message,
                signing_algorithm: algorithm,
                ..Default::default()
            }),
            Self::GenerateMac => json!(GenerateMacRequest {
                key_id,
                message,
                mac_algorithm: algorithm,
                ..Default::default()
            }),
        })
    }
}
