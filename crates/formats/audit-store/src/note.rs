//! Signed notes and checkpoints, as C2SP's `signed-note` and `tlog-checkpoint` specify them.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::digest::sha256;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::public_key::PublicKey;
use keystead_types::{KeySpec, MessageType, SigningAlgorithm, lower_hex};

use crate::blocks::Span;
use crate::merkle::{Hash, Tree};

const NO_VERIFIER_KEY: &str =
    "expected the verifier key that `keystead audit verifier-keys` prints";
const ED25519_SIGNATURE_TYPE: u8 = 1;
/// What precedes the 32 bytes of an Ed25519 key in its SubjectPublicKeyInfo (RFC 8410).
const ED25519_DER_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// The keys that have signed a cluster's trail, the newest first. As text, each is a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verifier(Vec<NamedKey>);

impl Verifier {
    /// Returns `None` unless there are keys, and all are Ed25519 keys.
    pub fn new<'a>(name: &str, keys: impl IntoIterator<Item = &'a [u8]>) -> Option<Self> {
        let keys: Vec<_> =
            keys.into_iter().map(|der| NamedKey::new(name, der)).collect::<Option<_>>()?;
        (!keys.is_empty()).then_some(Self(keys))
    }

    /// Returns the text of a note if one of the keys has signed it, and how many keys are newer.
    pub(crate) fn open<'a>(&self, note: &'a str) -> Option<(&'a str, usize)> {
        self.0.iter().enumerate().find_map(|(age, key)| Some((key.open(note)?, age)))
    }

    /// Returns the checkpoint in a note if one of the keys has signed it.
    pub fn open_checkpoint(&self, note: &str) -> Option<Checkpoint> {
        Checkpoint::parse(self.open(note)?.0)
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(NamedKey::to_string)).join("\n"))
    }
}

impl FromStr for Verifier {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let keys: Vec<_> = text.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(NO_VERIFIER_KEY) } else { Ok(Self(keys)) }
    }
}

/// A public key with its name. As text it is a verifier key: `NAME+ID+KEY`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct NamedKey {
    name: String,
    /// The signature type, then the key.
    typed_key: Vec<u8>,
}

impl NamedKey {
    fn new(name: &str, der: &[u8]) -> Option<Self> {
        let typed_key = [&[ED25519_SIGNATURE_TYPE], der.strip_prefix(ED25519_DER_PREFIX)?].concat();
        Some(Self { name: name.to_owned(), typed_key })
    }

    fn key_id(&self) -> [u8; 4] {
        let hash = sha256(&[self.name.as_bytes(), b"\n", &self.typed_key].concat());
        std::array::from_fn(|at| hash[at])
    }

    /// Returns the text of a note if this key has signed it. Other signatures are ignored.
    fn open<'a>(&self, note: &'a str) -> Option<&'a str> {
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
}

impl fmt::Display for NamedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, key) = (lower_hex(&self.key_id()), STANDARD.encode(&self.typed_key));
        write!(f, "{}+{id}+{key}", self.name)
    }
}

impl FromStr for NamedKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (name, rest) = text.trim().split_once('+')?;
            let (id, key) = rest.split_once('+')?;
            let verifier = Self { name: name.to_owned(), typed_key: STANDARD.decode(key).ok()? };
            let is_ed25519 = matches!(&verifier.typed_key[..], [ED25519_SIGNATURE_TYPE, key @ ..] if key.len() == 32);
            (is_ed25519 && lower_hex(&verifier.key_id()) == id).then_some(verifier)
        };
        parse().ok_or(NO_VERIFIER_KEY)
    }
}

#[derive(Debug)]
pub struct Signer {
    key: KeyMaterial,
    verifier: Verifier,
}

impl Signer {
    /// Returns `None` unless `key` is the newest key of `verifier`.
    pub fn new(key: KeyMaterial, verifier: Verifier) -> Option<Self> {
        let newest = &verifier.0[0];
        (NamedKey::new(&newest.name, key.public_key()?.der())? == *newest)
            .then_some(Self { key, verifier })
    }

    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Returns the signed note for `text`, which ends with a line feed.
    pub(crate) fn sign(&self, text: &str) -> std::io::Result<String> {
        let signed =
            self.key.sign(SigningAlgorithm::Ed25519Sha512, MessageType::Raw, text.as_bytes());
        let signature = signed.map_err(std::io::Error::other)?;
        let encoded = STANDARD.encode([&self.verifier.0[0].key_id(), &signature[..]].concat());
        Ok(format!("{text}\n— {} {encoded}\n", self.verifier.0[0].name))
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

/// The extension lines of a checkpoint.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Extensions {
    /// The times of the segment that the checkpoint closes.
    pub times: Option<Span>,
    /// The latest records of the tree that the node found without a signature.
    pub adopted: Vec<Range<u64>>,
}

impl Extensions {
    /// Reads the signed part of a note, without checking the signature.
    pub fn parse(note: &str) -> Self {
        let mut found = Self::default();
        for line in note.lines().skip(3).take_while(|line| !line.is_empty()) {
            let (name, rest) = line.split_once(' ').unwrap_or_default();
            let (first, second) = rest.split_once(' ').unwrap_or_default();
            match (name, first.parse(), second.parse()) {
                ("times", Ok(earliest), Ok(latest)) => {
                    found.times = Some(Span { earliest, latest })
                }
                ("adopted", Ok(start), Ok(end)) => found.adopted.push(start..end),
                _ => {}
            }
        }
        found
    }

    pub fn text(&self) -> String {
        let times = self.times.map(|span| format!("times {} {}\n", span.earliest, span.latest));
        let adopted = self.adopted.iter().map(|one| format!("adopted {} {}\n", one.start, one.end));
        times.into_iter().chain(adopted).collect()
    }
}
