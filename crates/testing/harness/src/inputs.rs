//! Generates inputs for every AWS KMS operation from AWS's own API description.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use fastrand::Rng;
use serde_json::{Map, Value, json};

const OPERATIONS_JSON: &str = include_str!("../../../core/api/tests/data/operations.json");

/// The AWS KMS operations, each with the shape of its input.
pub struct OperationCatalogue {
    operations: Map<String, Value>,
}

/// Resources that exist in the service. Inputs name them, so that not all fail with "not found".
#[derive(Debug, Clone, Default)]
pub struct KnownResources {
    /// Keys that stay usable.
    pub keys: Vec<String>,
    /// Keys that the generated inputs may disable or delete.
    pub disposable_keys: Vec<String>,
    /// Aliases of the keys.
    pub aliases: Vec<String>,
    /// Ciphertexts under the keys, in base64.
    pub ciphertexts: Vec<String>,
}

impl OperationCatalogue {
    pub fn new() -> Result<Self> {
        let operations = serde_json::from_str(OPERATIONS_JSON).context("operations.json")?;
        Ok(Self { operations })
    }

    pub fn names(&self) -> Vec<&str> {
        self.operations.keys().map(String::as_str).collect()
    }

    /// Generates an input that matches the operation's description. The service may reject it.
    pub fn random_input(&self, rng: &mut Rng, operation: &str, known: &KnownResources) -> Value {
        // The operation needs these four optional members. Random choice would rarely include all.
        if operation == "CreateCustomKeyStore" && rng.bool() {
            return json!({
                "CustomKeyStoreName": random_text(rng, 1, 40),
                "CloudHsmClusterId": "cluster-abcdefghijk",
                "KeyStorePassword": random_text(rng, 7, 32),
                "TrustAnchorCertificate": random_text(rng, 1, 40),
            });
        }
        let maker = InputGenerator { known, destructive: is_destructive(operation) };
        maker.random_structure(rng, &self.operations[operation])
    }
}

fn is_destructive(operation: &str) -> bool {
    ["DisableKey", "ScheduleKeyDeletion", "DeleteImportedKeyMaterial"].contains(&operation)
}

struct InputGenerator<'a> {
    known: &'a KnownResources,
    destructive: bool,
}

impl InputGenerator<'_> {
    fn random_structure(&self, rng: &mut Rng, shape: &Value) -> Value {
        let required = |name: &str| {
            shape["required"].as_array().is_some_and(|names| names.iter().any(|n| n == name))
        };
        let Some(members) = shape["members"].as_object() else { return json!({}) };
        let mut object = Map::new();
        for (name, member) in members {
            if required(name) || rng.u8(..4) == 0 {
                object.insert(name.clone(), self.random_value(rng, name, member));
            }
        }
        Value::Object(object)
    }

    fn random_value(&self, rng: &mut Rng, name: &str, shape: &Value) -> Value {
        match shape["type"].as_str().unwrap_or_default() {
            "blob" => Value::String(self.random_blob(rng, name, shape)),
            "boolean" => rng.bool().into(),
            "integer" => random_integer(rng, shape).into(),
            "timestamp" => (1_800_000_000 + rng.u32(..1_000_000)).into(),
            "list" => {
                let items = 0..rng.usize(1..4);
                items.map(|_| self.random_value(rng, name, &shape["item"])).collect()
            }
            "map" => {
                let pairs = 0..rng.usize(..4);
                pairs
                    .map(|_| (random_text(rng, 1, 12), Value::String(random_text(rng, 1, 12))))
                    .collect()
            }
            "structure" => self.random_structure(rng, shape),
            _ => Value::String(self.random_string(rng, name, shape)),
        }
    }

    fn random_string(&self, rng: &mut Rng, name: &str, shape: &Value) -> String {
        if let Some(texts) = shape["enum"].as_array() {
            let mut choose = || rng.choice(texts).and_then(Value::as_str).unwrap_or_default();
            let mut text = choose();
            // RSA keys are slow to generate, so draw again to make them rarer.
            if name.ends_with("Spec") && text.starts_with("RSA_") {
                text = choose();
            }
            return text.to_owned();
        }
        let known = match name {
            _ if self.destructive && name == "KeyId" => rng.choice(&self.known.disposable_keys),
            "TargetKeyId" => rng.choice(&self.known.keys),
            name if name.ends_with("KeyId") && rng.u8(..8) == 0 => rng.choice(&self.known.aliases),
            name if name.ends_with("KeyId") => rng.choice(&self.known.keys),
            _ => None,
        };
        match (known, name) {
            (Some(known), _) => known.clone(),
            (None, "AliasName") => format!("alias/{}", random_text(rng, 8, 16)),
            (None, "CloudHsmClusterId") => "cluster-abcdefghijk".into(),
            (None, "XksProxyUriEndpoint") => "https://proxy.invalid".into(),
            (None, "XksProxyUriPath") => "/kms/xks/v1".into(),
            (None, "PolicyName") => "default".into(),
            (None, "ReplicaRegion" | "PrimaryRegion") => "eu-west-1".into(),
            (None, "Policy") => r#"{"Version":"2012-10-17","Statement":[]}"#.into(),
            _ => {
                let (min, max) = length_bounds(shape);
                random_text(rng, min, max.min(min + 40))
            }
        }
    }

    fn random_blob(&self, rng: &mut Rng, name: &str, shape: &Value) -> String {
        if name == "CiphertextBlob"
            && let Some(ciphertext) = rng.choice(&self.known.ciphertexts)
        {
            return ciphertext.clone();
        }
        let (min, max) = length_bounds(shape);
        let length = rng.usize(min..=max.min(min + 64));
        STANDARD.encode((0..length).map(|_| rng.u8(..)).collect::<Vec<u8>>())
    }
}

fn length_bounds(shape: &Value) -> (usize, usize) {
    let bound = |name: &str| shape[name].as_u64().and_then(|bound| usize::try_from(bound).ok());
    let min = bound("min").unwrap_or(0);
    (min, bound("max").unwrap_or(4096).max(min))
}

fn random_integer(rng: &mut Rng, shape: &Value) -> i64 {
    let bound = |name: &str, default| shape[name].as_i64().unwrap_or(default);
    rng.i64(bound("min", 0)..=bound("max", 1000))
}

fn random_text(rng: &mut Rng, min: usize, max: usize) -> String {
    (0..rng.usize(min..=max)).map(|_| rng.alphanumeric()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_are_deterministic_and_include_required_members() {
        let catalogue = OperationCatalogue::new().unwrap();
        let known = KnownResources { keys: vec!["the key".into()], ..KnownResources::default() };
        for name in catalogue.names() {
            let input = catalogue.random_input(&mut Rng::with_seed(7), name, &known);
            let again = catalogue.random_input(&mut Rng::with_seed(7), name, &known);
            assert_eq!(input, again);
            for member in catalogue.operations[name]["required"].as_array().unwrap() {
                assert!(input.get(member.as_str().unwrap()).is_some(), "{name} {member}");
            }
        }
        let encrypt = catalogue.random_input(&mut Rng::with_seed(1), "UpdateAlias", &known);
        assert_eq!(encrypt["TargetKeyId"], "the key");
    }
}
