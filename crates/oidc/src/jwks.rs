//! The keys of an issuer: a JSON Web Key Set (RFC 7517).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::jose::{JwsAlgorithm, JwsKey};

use super::json::{Json, ObjectMembers};

const MAX_KEYS: usize = 100;

/// An issuer's keys for verifying signatures.
#[derive(Debug, Default)]
pub struct KeySet(Vec<Entry>);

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
        Some(Self(keys.iter().filter_map(entry).collect()))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the set has a key with this id, for any algorithm.
    pub(super) fn has_key_id(&self, id: &str) -> bool {
        self.0.iter().any(|entry| entry.id.as_deref() == Some(id))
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
        self.0.iter().filter(may_be).map(|entry| &entry.key)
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
