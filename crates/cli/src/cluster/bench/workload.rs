//! The operations that `keystead cluster bench` measures, and their keys and inputs.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum;
use keystead_aws_client::{Client, error_code, json_string_field};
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

    /// Returns the key usage that the operation needs, its usual key spec, and the field of a key's
    /// metadata that lists the algorithms.
    fn needs(self) -> [&'static str; 3] {
        match self {
            Self::Sign => ["SIGN_VERIFY", "ECC_NIST_P256", "SigningAlgorithms"],
            Self::GenerateMac => ["GENERATE_VERIFY_MAC", "HMAC_256", "MacAlgorithms"],
            _ => ["ENCRYPT_DECRYPT", "SYMMETRIC_DEFAULT", "EncryptionAlgorithms"],
        }
    }

    pub(super) fn create_key_input(self, spec: Option<&str>) -> Value {
        let [usage, usual_spec, _] = self.needs();
        let spec = spec.unwrap_or(usual_spec);
        json!({ "KeySpec": spec, "KeyUsage": usage, "Description": "Created by keystead cluster bench" })
    }

    /// Returns the first algorithm of a key. If the caller may not describe the key, returns that of
    /// the usual key spec.
    pub(super) async fn algorithm_of(self, client: &Client, key: &str) -> Result<String> {
        match client.call("DescribeKey", &json!({ "KeyId": key })).await {
            Err(error) if error_code(&error) == Some("AccessDeniedException") => Ok(match self {
                Self::Sign => "ECDSA_SHA_256".to_owned(),
                Self::GenerateMac => "HMAC_SHA_256".to_owned(),
                _ => "SYMMETRIC_DEFAULT".to_owned(),
            }),
            described => self.first_algorithm(&described?["KeyMetadata"]),
        }
    }

    pub(super) fn first_algorithm(self, metadata: &Value) -> Result<String> {
        let [usage, _, algorithms] = self.needs();
        metadata[algorithms][0].as_str().map(str::to_owned).with_context(|| {
            let actual = json_string_field(metadata, "KeyUsage");
            format!("{} needs a key for {usage}, but this one is for {actual}", self.name())
        })
    }

    /// Returns the input of each call.
    pub(super) async fn input(
        self,
        client: &Client,
        key: &str,
        algorithm: &str,
        bytes: usize,
    ) -> Result<Value> {
        let data = STANDARD.encode(vec![b'k'; bytes]);
        let encrypt = json!({ "KeyId": key, "Plaintext": data, "EncryptionAlgorithm": algorithm });
        Ok(match self {
            Self::Encrypt => encrypt,
            Self::Decrypt => {
                let blob = client.call("Encrypt", &encrypt).await?["CiphertextBlob"].take();
                json!({ "KeyId": key, "CiphertextBlob": blob, "EncryptionAlgorithm": algorithm })
            }
            Self::GenerateDataKey => json!({ "KeyId": key, "NumberOfBytes": bytes }),
            Self::Sign => json!({ "KeyId": key, "Message": data, "SigningAlgorithm": algorithm }),
            Self::GenerateMac => {
                json!({ "KeyId": key, "Message": data, "MacAlgorithm": algorithm })
            }
        })
    }
}
