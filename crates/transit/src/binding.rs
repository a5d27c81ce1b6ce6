//! What a ciphertext is bound to, and the encryption context that stands for it.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_crypto::digest::sha256;
use keystead_types::lower_hex;

use crate::fault::Fault;
use crate::fields::Fields;

pub(crate) const NEVER_CONVERGENT: &str = "each ciphertext has a random salt";
/// Begins the names of the pairs that this module adds to an encryption context.
const RESERVED: &str = "transit:";
/// A longer context is bound by its hash, so that it always fits into an encryption context.
const MAX_CONTEXT_BYTES: usize = 4096;

/// Each member is empty if the request lacks it.
#[derive(Clone)]
pub(crate) struct Binding {
    pub context: Bytes,
    pub associated_data: Bytes,
}

impl Binding {
    pub fn read(item: &mut Fields) -> Result<Self, Fault> {
        item.refuse(&["nonce"], NEVER_CONVERGENT)?;
        let context = item.bytes("context")?.unwrap_or_default();
        Ok(Self { context, associated_data: item.bytes("associated_data")?.unwrap_or_default() })
    }

    /// This mapping is permanent: each ciphertext needs it to decrypt.
    pub fn encryption_context(&self) -> BTreeMap<String, String> {
        let hashed = |name: &str, bytes: &[u8]| {
            (!bytes.is_empty()).then(|| (format!("{RESERVED}{name}"), lower_hex(&sha256(bytes))))
        };
        let mut pairs = as_pairs(&self.context)
            .unwrap_or_else(|| hashed("context", &self.context).into_iter().collect());
        pairs.extend(hashed("associated_data", &self.associated_data));
        pairs
    }
}

/// Reads a context that is a JSON object of strings, as Ceph's is.
fn as_pairs(context: &[u8]) -> Option<BTreeMap<String, String>> {
    let context =
        Some(context).filter(|context| (1..=MAX_CONTEXT_BYTES).contains(&context.len()))?;
    let pairs: BTreeMap<String, String> = serde_json::from_slice(context).ok()?;
    let is_reserved = |name: &String| name.to_ascii_lowercase().starts_with(RESERVED);
    (!pairs.is_empty() && !pairs.keys().any(is_reserved)).then_some(pairs)
}

#[cfg(test)]
mod tests {
    use base64_simd::STANDARD;
    use serde_json::{Value, json};

    use super::*;

    const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn mapped(context: &str, data: &str) -> Value {
        let [context, data] = [context, data].map(|text| STANDARD.encode_to_string(text));
        let mut item = Fields::of(json!({ "context": context, "associated_data": data })).unwrap();
        json!(Binding::read(&mut item).unwrap().encryption_context())
    }

    #[test]
    fn contexts_become_the_documented_pairs() {
        assert_eq!(mapped("", ""), json!({}));
        assert_eq!(mapped("abc", ""), json!({ "transit:context": SHA256_OF_ABC }));
        let both = json!({ "a": "b", "transit:associated_data": SHA256_OF_ABC });
        assert_eq!(mapped(r#"{"a": "b"}"#, "abc"), both);
    }

    #[test]
    fn no_context_passes_for_associated_data_or_for_none() {
        assert_ne!(mapped(&mapped("", "abc").to_string(), ""), mapped("", "abc"));
        assert_ne!(mapped("{}", ""), mapped("", ""));
    }
}
