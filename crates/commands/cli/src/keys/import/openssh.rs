//! Reads an Ed25519 key in the format of OpenSSH's `PROTOCOL.key`. `ssh-keygen` converts the other
//! types to PKCS#8, but many of its versions cannot convert this one.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::material::KeyMaterial;
use keystead_types::KeySpec;
use zeroize::Zeroizing;

pub(super) const BEGIN: &str = "-----BEGIN OPENSSH PRIVATE KEY-----";
const END: &str = "-----END OPENSSH PRIVATE KEY-----";
const MAGIC: &[u8] = b"openssh-key-v1\0";
const ED25519: &[u8] = b"ssh-ed25519";
/// What precedes the seed in PKCS#8 (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

pub(super) enum Content {
    Pkcs8(Zeroizing<Vec<u8>>),
    /// The key has a passphrase, or another type than Ed25519.
    NeedsConversion,
    /// The private key is in a FIDO token.
    TokenHandle,
}

/// Returns `None` if the file is damaged.
pub(super) fn read(text: &str) -> Option<Content> {
    let (lines, _) = text.split_once(BEGIN)?.1.split_once(END)?;
    let encoded = Zeroizing::new(Vec::from_iter(lines.split_whitespace()).concat());
    let mut bytes = Zeroizing::new(Vec::new());
    STANDARD.decode_vec(encoded.as_bytes(), &mut bytes).ok()?;

    let mut file = Reader(bytes.strip_prefix(MAGIC)?);
    let (cipher, _derivation, _its_options) = (file.string()?, file.string()?, file.string()?);
    if file.number()? != 1 {
        return None;
    }
    let (mut public, private) = (Reader(file.string()?), Reader(file.string()?));
    match public.string()? {
        ED25519 if cipher == b"none" => to_pkcs8(private, public.string()?).map(Content::Pkcs8),
        key_type if key_type.starts_with(b"sk-") => Some(Content::TokenHandle),
        _ => Some(Content::NeedsConversion),
    }
}

fn to_pkcs8(mut private: Reader<'_>, public_key: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (check, repeated_check) = (private.number()?, private.number()?);
    if check != repeated_check || private.string()? != ED25519 || private.string()? != public_key {
        return None;
    }
    let seed = private.string()?.strip_suffix(public_key)?;
    let pkcs8 = Zeroizing::new([PKCS8_PREFIX, seed].concat());
    // Any 32 bytes are a seed, so only the public key shows damage.
    let key = KeyMaterial::import(KeySpec::EccNistEdwards25519, &pkcs8).ok()?;
    (key.public_key()?.der().last_chunk::<32>()?.as_slice() == public_key).then_some(pkcs8)
}

/// Reads the types of RFC 4251.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn number(&mut self) -> Option<u32> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u32::from_be_bytes(*number))
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        let (string, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(string)
    }
}
