//! The keys of an issuer: a JSON Web Key Set (RFC 7517).

use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::digest::sha256;
use keystead_crypto::fips;
use keystead_crypto::jose::{JwsAlgorithm, JwsKey};
use quick_cache::sync::Cache;

use super::json::{Json, ObjectMembers};

const MAX_KEYS: usize = 100;
const MAX_KNOWN_SIGNATURES: usize = 4096;

/// An issuer's keys for verifying signatures.
#[derive(Debug, Default)]
pub struct KeySet {
    keys: Vec<Entry>,
    /// The hashes of texts and of their valid signatures. A new set of keys starts without any.
    known_signatures: OnceLock<Cache<[[u8; 32]; 2], ()>>,
}

#[derive(Debug)]
struct Entry {
    id: Option<String>,
    /// The only algorithm allowed for the key, if the issuer specifies one.
    algorithm: Option<JwsAlgorithm>,
    key: JwsKey,
}

impl KeySet {
    /// Parses a key set, skipping keys of unknown types or uses as RFC 7517 says. Returns `None` if
    /// the text is not a key set, or has too many keys.
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let set = Json::parse_object(text)?;
        let Json::List(keys) = set.get("keys")? else { return None };
        if keys.len() > MAX_KEYS {
            return None;
        }
        let entry = |key: &Json| match key {
            Json::Object(key) => parse_entry(key),
            _ => None,
        };
        Some(Self { keys: keys.iter().filter_map(entry).collect(), ..Self::default() })
    }

    /// Calls `verify` unless it has accepted this signature before, because gRPC clients send their token
    /// with each call. The FIPS build always calls it: each request needs the module's indicator.
    pub(super) fn verify_once(
        &self,
        text: &[u8],
        signature: &[u8],
        verify: impl FnOnce() -> bool,
    ) -> bool {
        let hashes = [text, signature].map(sha256);
        if self.known_signatures.get().is_some_and(|known| known.get(&hashes).is_some()) {
            return true;
        }
        let is_valid = verify();
        if is_valid && !fips::IS_BUILD {
            self.known_signatures
                .get_or_init(|| Cache::new(MAX_KNOWN_SIGNATURES))
                .insert(hashes, ());
        }
        is_valid
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether the set has a key with this id, for any algorithm.
    pub(super) fn has_key_id(&self, id: &str) -> bool {
        self.keys.iter().any(|entry| entry.id.as_deref() == Some(id))
    }

    /// Returns the keys that fit `algorithm`. If the token names a key id, only keys with that id
    /// are returned.
    pub(super) fn candidates(
        &self,
        algorithm: JwsAlgorithm,
        id: Option<&str>,
    ) -> impl Iterator<Item = &JwsKey> {
        let may_be = move |entry: &&Entry| {
            id.is_none_or(|id| entry.id.as_deref() == Some(id))
                && entry.algorithm.is_none_or(|own| own == algorithm)
                && entry.key.supports(algorithm)
        };
        self.keys.iter().filter(may_be).map(|entry| &entry.key)
    }
}

fn parse_entry(key: &ObjectMembers) -> Option<Entry> {
    let text = |name: &str| key.get(name).map(Json::as_str);
    let algorithm = match text("alg") {
        None => None,
        Some(name) => Some(JwsAlgorithm::from_name(name?)?),
    };
    if text("use").is_some_and(|usage| usage != Some("sig")) {
        return None;
    }
    let verifies = |operations: &Json| {
        operations.as_strings().is_some_and(|operations| operations.contains(&"verify"))
    };
    if !key.get("key_ops").is_none_or(verifies) {
        return None;
    }
    let number = |name: &str| URL_SAFE_NO_PAD.decode(text(name)??).ok();
    let public = match text("kty")?? {
        "RSA" => JwsKey::rsa(&number("n")?, &number("e")?)?,
        "EC" => JwsKey::ec(text("crv")??, &number("x")?, &number("y")?)?,
        _ => return None,
    };
    let id = match text("kid") {
        None => None,
        Some(id) => Some(id?.to_owned()),
    };
    Some(Entry { id, algorithm, key: public })
}
