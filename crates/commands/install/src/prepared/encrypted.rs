//! A text file whose contents are encrypted with a passphrase.
//!
//! It is built like a backup: a passphrase seal wraps a random root key, and that key encrypts the
//! contents. Only the base64 between two marker lines is read, so the file survives a password
//! manager or an editor that changes its line breaks.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_crypto::seal::{Seal, SealError, WrappedRootKey, passphrase};
use keystead_types::ClusterId;
use prost::Message;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

const FORMAT: u32 = 1;
/// The layout is the same. At this number, release 0.5.0 asks for a newer version.
const FORMAT_SINCE_0_6: u32 = 2;
/// Likewise for release 0.6.0.
const FORMAT_SINCE_0_7: u32 = 3;
const LINE_BYTES: usize = 48;
/// The root key of such a file belongs to no cluster.
const NO_CLUSTER: [u8; 16] = [0; 16];

/// A text that is wiped when it is dropped, and that has no `Debug`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Secret(pub String);

impl Drop for Secret {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

pub trait Contents: Serialize + DeserializeOwned {
    /// Appears in the marker lines, and is authenticated with the contents.
    const LABEL: &str;

    /// Whether release 0.5.0 would misread these contents, or call them damaged.
    fn needs_release_0_6(&self) -> bool {
        false
    }

    /// Likewise for release 0.6.0.
    fn needs_release_0_7(&self) -> bool {
        false
    }
}

#[derive(Message)]
struct Envelope {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(string, tag = "2")]
    seal_id: String,
    #[prost(bytes, tag = "3")]
    parameters: Vec<u8>,
    #[prost(bytes, tag = "4")]
    check_value: Vec<u8>,
    #[prost(bytes, tag = "5")]
    wrapped_key: Vec<u8>,
    #[prost(bytes, tag = "6")]
    ciphertext: Vec<u8>,
}

pub struct Decrypted<T> {
    pub contents: T,
    pub passphrase: Zeroizing<String>,
}

pub fn encrypt<T: Contents>(contents: &T, seal: &Seal) -> Result<String> {
    let label = T::LABEL;
    let key = RootKey::generate()?;
    let wrapped = seal.wrap(&key, ClusterId::new(NO_CLUSTER))?;
    let json = Zeroizing::new(serde_json::to_vec(contents)?);
    let format = if contents.needs_release_0_7() {
        FORMAT_SINCE_0_7
    } else if contents.needs_release_0_6() {
        FORMAT_SINCE_0_6
    } else {
        FORMAT
    };
    let envelope = Envelope {
        format,
        seal_id: wrapped.seal_id,
        parameters: wrapped.parameters,
        check_value: wrapped.check_value,
        wrapped_key: wrapped.ciphertext,
        ciphertext: Keyring::new(&key)?.encrypt_value(Purpose::Backup, label.as_bytes(), &json)?,
    };
    let mut bytes = envelope.encode_to_vec();
    // Without a checksum, a damaged salt would look like a wrong passphrase.
    bytes.extend(sha256(&bytes));
    let lines = Vec::from_iter(bytes.chunks(LINE_BYTES).map(|line| STANDARD.encode(line)));
    Ok(format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n")))
}

/// Asks for the passphrase only if the file is intact.
pub fn read<T: Contents>(
    path: &Path,
    ask: impl FnOnce(&str) -> Result<Zeroizing<String>>,
) -> Result<Decrypted<T>> {
    let name = path.display();
    let text = keystead_files::text::read(path).with_context(|| format!("read {name}"))?;
    let Some((_, rest)) = text.split_once(&format!("-----BEGIN {}-----", T::LABEL)) else {
        bail!("{name} is another kind of file: it does not contain the words {}", T::LABEL);
    };
    let damaged = || format!("{name} is damaged or incomplete; use another copy");
    let envelope = decode(rest).with_context(damaged)?;
    ensure!(
        [FORMAT, FORMAT_SINCE_0_6, FORMAT_SINCE_0_7].contains(&envelope.format),
        "{name} needs a newer version of Keystead"
    );
    let wrapped = WrappedRootKey {
        seal_id: envelope.seal_id,
        parameters: envelope.parameters,
        check_value: envelope.check_value,
        ciphertext: envelope.wrapped_key,
    };
    let typed = ask("Passphrase: ")?;
    let (seal, passphrase) = match passphrase::find_form(&typed, &wrapped) {
        Err(SealError::WrongPassphrase(_)) => bail!("this is not the passphrase of {name}"),
        opened => opened?,
    };
    let key = seal.unwrap(&wrapped, ClusterId::new(NO_CLUSTER)).ok().with_context(damaged)?;
    let keyring = Keyring::new(&key)?;
    let json = keyring.decrypt_value(Purpose::Backup, T::LABEL.as_bytes(), &envelope.ciphertext);
    let json = json.ok().with_context(damaged)?;
    // The parser's error is dropped, because it could quote a secret.
    let contents = serde_json::from_slice(&json).ok().with_context(damaged)?;
    Ok(Decrypted { contents, passphrase })
}

fn decode(after_marker: &str) -> Option<Envelope> {
    let (lines, _) = after_marker.split_once("-----END")?;
    let bytes = STANDARD.decode(String::from_iter(lines.split_whitespace())).ok()?;
    let (message, checksum) = bytes.split_last_chunk()?;
    if sha256(message) != *checksum {
        return None;
    }
    Envelope::decode(message).ok()
}
