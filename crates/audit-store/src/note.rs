//! Signed notes and checkpoints, as C2SP's `signed-note` and `tlog-checkpoint` specify them.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::digest::sha256;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::public_key::PublicKey;
use keystead_types::{KeySpec, MessageType, SigningAlgorithm, lower_hex};

use crate::merkle::{Hash, Tree};

const ED25519_SIGNATURE_TYPE: u8 = 1;
/// What precedes the 32 bytes of an Ed25519 key in its SubjectPublicKeyInfo (RFC 8410).
const ED25519_DER_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// A public key with its name. As text it is a verifier key: `NAME+ID+KEY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verifier {
    name: String,
    /// The signature type, then the key.
    typed_key: Vec<u8>,
}

impl Verifier {
    /// Returns `None` unless `der` is an Ed25519 key.
    pub fn new(name: &str, der: &[u8]) -> Option<Self> {
        let typed_key = [&[ED25519_SIGNATURE_TYPE], der.strip_prefix(ED25519_DER_PREFIX)?].concat();
        Some(Self { name: name.to_owned(), typed_key })
    }

    fn key_id(&self) -> [u8; 4] {
        let hash = sha256(&[self.name.as_bytes(), b"\n", &self.typed_key].concat());
        std::array::from_fn(|at| hash[at])
    }

    /// Returns the text of a note if this key has signed it. Other signatures are ignored.
    pub(crate) fn open<'a>(&self, note: &'a str) -> Option<&'a str> {
        let (text, signatures) = note.split_at(note.rfind("\n\n")? + 1);
        let der = [ED25519_DER_PREFIX, &self.typed_key[1..]].concat();
        let key = PublicKey::parse(KeySpec::EccNistEdwards25519, &der).ok()?;
        let is_valid = |line: &str| {
            let encoded = line.strip_prefix("— ")?.strip_prefix(&self.name)?.strip_prefix(' ')?;
            let bytes = STANDARD.decode(encoded).ok()?;
            let signature = bytes.strip_prefix(&self.key_id())?;
            key.verify(
                SigningAlgorithm::Ed25519Sha512,
                MessageType::Raw,
                text.as_bytes(),
                signature,
            )
            .ok()
        };
        signatures.lines().find_map(is_valid).map(|()| text)
    }

    /// Returns the checkpoint in a note if this key has signed it.
    pub fn open_checkpoint(&self, note: &str) -> Option<Checkpoint> {
        Checkpoint::parse(self.open(note)?)
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, key) = (lower_hex(&self.key_id()), STANDARD.encode(&self.typed_key));
        write!(f, "{}+{id}+{key}", self.name)
    }
}

impl FromStr for Verifier {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (name, rest) = text.trim().split_once('+')?;
            let (id, key) = rest.split_once('+')?;
            let verifier = Self { name: name.to_owned(), typed_key: STANDARD.decode(key).ok()? };
            let is_ed25519 = matches!(&verifier.typed_key[..], [ED25519_SIGNATURE_TYPE, key @ ..] if key.len() == 32);
            (is_ed25519 && lower_hex(&verifier.key_id()) == id).then_some(verifier)
        };
        parse().ok_or("expected the verifier key that `keystead audit key` prints")
    }
}

#[derive(Debug)]
pub struct Signer {
    key: KeyMaterial,
    verifier: Verifier,
}

impl Signer {
    /// Returns `None` unless `key` is an Ed25519 key.
    pub fn new(name: &str, key: KeyMaterial) -> Option<Self> {
        Some(Self { verifier: Verifier::new(name, key.public_key()?.der())?, key })
    }

    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Returns the signed note for `text`, which ends with a line feed.
    pub(crate) fn sign(&self, text: &str) -> std::io::Result<String> {
        let signed =
            self.key.sign(SigningAlgorithm::Ed25519Sha512, MessageType::Raw, text.as_bytes());
        let signature = signed.map_err(std::io::Error::other)?;
        let encoded = STANDARD.encode([&self.verifier.key_id(), &signature[..]].concat());
        Ok(format!("{text}\n— {} {encoded}\n", self.verifier.name))
    }
}

/// The state of a tree at one size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The name of the tree.
    pub origin: String,
    pub size: u64,
    pub(crate) root: Hash,
}

impl Checkpoint {
    pub(crate) fn of_tree(origin: &str, tree: &Tree) -> Self {
        Self { origin: origin.to_owned(), size: tree.size, root: tree.root() }
    }

    /// Reads the checkpoint at the start of a note, without checking a signature.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let (origin, size) = (lines.next()?.to_owned(), lines.next()?.parse().ok()?);
        Some(Self { origin, size, root: lines.next()?.to_owned().try_into().ok()? })
    }

    pub(crate) fn text(&self) -> String {
        format!("{}\n{}\n{}\n", self.origin, self.size, String::from(self.root))
    }
}
