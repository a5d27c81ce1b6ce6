//! What a ciphertext is bound to, and the encryption context that stands for it.

use std::collections::BTreeMap;

use base64_simd::STANDARD;
use bytes::Bytes;
use keystead_crypto::digest::sha256;
use keystead_types::lower_hex;

use crate::fault::Fault;
use crate::fields::shortened;
use crate::{json, parameters};

pub(crate) const NEVER_CONVERGENT: &str = "each ciphertext has a random salt";
/// Begins the names of the pairs that this module adds to an encryption context.
const RESERVED: &str = "transit:";
/// A longer context is bound by its hash, so that it always fits into an encryption context.
const MAX_CONTEXT_BYTES: usize = 4096;
const HASHED_OBJECT: &str = "Policies cannot test the pairs of this context, because it is bound by its \
                             hash. Use only strings, at most 4096 bytes, and no name that begins with transit:";

/// Each member is empty if the request lacks it.
#[derive(Clone)]
pub(crate) struct Binding {
    pub context: Bytes,
    pub associated_data: Bytes,
}

impl Binding {
    /// Reads the binding of a new ciphertext.
    pub fn read(given: parameters::Binding) -> Result<Self, Fault> {
        let binding = Self::read_for_decryption(given)?;
        binding.check_names()?;
        Ok(binding)
    }

    /// Leaves `check_names` to the caller, because Vault's own ciphertexts do not need it.
    pub fn read_for_decryption(given: parameters::Binding) -> Result<Self, Fault> {
        let parameters::Binding { context, associated_data, nonce } = given;
        nonce.refuse(NEVER_CONVERGENT)?;
        Ok(Self {
            context: context.bytes()?.unwrap_or_default(),
            associated_data: associated_data.bytes()?.unwrap_or_default(),
        })
    }

    /// Fails if the encryption context would lack a value of a repeated name.
    pub fn check_names(&self) -> Result<(), Fault> {
        // Most contexts have no second pair, and a hashed context is bound byte by byte.
        if !self.context.contains(&b',') || as_pairs(&self.context).is_none() {
            return Ok(());
        }
        let Ok(json::Parsed { value, repeated_name: Some(name) }) = json::parse(&self.context)
        else {
            return Ok(());
        };
        Err(Fault::invalid(format!(
            "context repeats the name {:?} with different values, which only decrypt takes, and only \
             with the setting transit.decrypt_repeated_names. Keystead 0.4.0 bound only the last \
             value of each name, so what it encrypted opens with the context {}",
            shortened(&name),
            STANDARD.encode_to_string(value.to_string()),
        )))
    }

    /// Returns a warning if the context is a JSON object whose pairs no policy can test.
    pub fn warning(&self) -> Option<&'static str> {
        let is_object = self.context.trim_ascii().starts_with(b"{") && self.context.contains(&b':');
        (is_object && as_pairs(&self.context).is_none()).then_some(HASHED_OBJECT)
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
    use serde_json::{Value, json};

    use super::*;
    use crate::fields::Fields;

    const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn mapped(context: &str, data: &str) -> Value {
        let [context, data] = [context, data].map(|text| STANDARD.encode_to_string(text));
        let mut item = Fields::of(json!({ "context": context, "associated_data": data })).unwrap();
        json!(Binding::read(item.take()).unwrap().encryption_context())
    }

    #[test]
    fn contexts_become_the_documented_pairs() {
        assert_eq!(mapped("", ""), json!({}));
        assert_eq!(mapped("abc", ""), json!({ "transit:context": SHA256_OF_ABC }));
        let both = json!({ "a": "b", "transit:associated_data": SHA256_OF_ABC });
        assert_eq!(mapped(r#"{"a": "b"}"#, "abc"), both);
    }

    #[test]
    fn a_repeated_name_is_refused_with_the_context_that_has_the_same_pairs() {
        let binding = |context: Bytes| Binding { context, associated_data: Bytes::new() };
        let repeated = binding(r#"{"user":"bob", "a":"\n", "\u0075ser":"ann"}"#.into());
        let message = repeated.check_names().unwrap_err().message;
        let advised = STANDARD.decode_to_vec(message.rsplit(' ').next().unwrap()).unwrap();
        let advised = binding(advised.into());
        advised.check_names().unwrap();
        assert_eq!(advised.encryption_context(), repeated.encryption_context());
    }

    #[test]
    fn a_repeated_name_that_loses_no_value_is_accepted() {
        assert_eq!(mapped(r#"{"a":"b","a":"b"}"#, ""), json!({ "a": "b" }));
        assert_ne!(mapped(r#"{"a":1,"a":"b"}"#, ""), mapped(r#"{"a":2,"a":"b"}"#, ""));
    }

    #[test]
    fn no_context_passes_for_associated_data_or_for_none() {
        assert_ne!(mapped(&mapped("", "abc").to_string(), ""), mapped("", "abc"));
        assert_ne!(mapped("{}", ""), mapped("", ""));
    }
}
