//! Runs MAC and signature operations for tests in other languages, which compare Keystead's results
//! with their own. The keys may be generated externally.
//!
//! Each input line and each output line is one JSON object. All bytes are in hex.
//!
//! | request field | what it is |
//! |---|---|
//! | `spec` | the key spec |
//! | `imported` or `public` | the key material as for ImportKeyMaterial, or only a public key |
//! | `do` | `mac`, `verify_mac`, `sign`, `verify` or `public_key` |
//! | `algorithm`, `message`, `message_type` | as in the API |
//! | `proof` | the MAC or the signature that is verified |
//!
//! The response has `made` with bytes, `valid` with a boolean, or `refused` with a reason.

use std::collections::VecDeque;
use std::io::{self, BufRead, Write};
use std::str::FromStr;

use anyhow::{Context, Result, bail};
use keystead_crypto::OperationError;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::public_key::PublicKey;
use keystead_types::{KeySpec, MessageType};
use serde_json::{Value, json};

const MAX_CACHED_KEYS: usize = 8;

/// Answers requests from standard input until it ends.
///
/// # Errors
/// A line is malformed. A failed cryptographic operation is no error: it gives `refused`.
pub fn run() -> Result<()> {
    let mut output = io::stdout().lock();
    let mut keys = KeyCache::default();
    for line in io::stdin().lock().lines() {
        let request = serde_json::from_str(&line?)?;
        let answer = match keys.get_or_parse(&request)? {
            Ok(key) => key.handle_request(&request)?,
            Err(reason) => json!({ "refused": reason }),
        };
        writeln!(output, "{answer}")?;
        output.flush()?;
    }
    Ok(())
}

/// A cache of the last few keys, because parsing a key takes longer than using it.
#[derive(Default)]
struct KeyCache(VecDeque<(String, Key)>);

enum Key {
    Material(Box<KeyMaterial>),
    Public(Box<PublicKey>),
}

impl KeyCache {
    fn get_or_parse(&mut self, request: &Value) -> Result<Result<&Key, String>> {
        let name = format!("{} {} {}", request["spec"], request["imported"], request["public"]);
        if let Some(at) = self.0.iter().position(|(known, _)| *known == name) {
            return Ok(Ok(&self.0[at].1));
        }
        match Key::parse(request)? {
            Ok(key) => {
                self.0.push_front((name, key));
                self.0.truncate(MAX_CACHED_KEYS);
                Ok(Ok(&self.0[0].1))
            }
            Err(reason) => Ok(Err(reason)),
        }
    }
}

impl Key {
    fn parse(request: &Value) -> Result<Result<Self, String>> {
        let spec: KeySpec = parse_field(request, "spec")?;
        if request.get("public").is_some() {
            let parsed = PublicKey::parse(spec, &hex_field(request, "public")?);
            return Ok(parsed.map(|key| Self::Public(key.into())).map_err(|e| e.to_string()));
        }
        let imported = KeyMaterial::import(spec, &hex_field(request, "imported")?);
        Ok(imported.map(|key| Self::Material(key.into())).map_err(|e| e.to_string()))
    }

    fn handle_request(&self, request: &Value) -> Result<Value> {
        let done = match text_field(request, "do")? {
            "public_key" => {
                Ok(bytes_response(self.public_key().context("it has no public key")?.der()))
            }
            "mac" => self
                .material()?
                .mac(parse_field(request, "algorithm")?, &hex_field(request, "message")?)
                .map(|mac| bytes_response(&mac)),
            "verify_mac" => verify_response(self.material()?.verify_mac(
                parse_field(request, "algorithm")?,
                &hex_field(request, "message")?,
                &hex_field(request, "proof")?,
            )),
            "sign" => self
                .material()?
                .sign(
                    parse_field(request, "algorithm")?,
                    message_type(request)?,
                    &hex_field(request, "message")?,
                )
                .map(|signature| bytes_response(&signature)),
            "verify" => verify_response(self.verify(request)?),
            other => bail!("there is no `{other}`"),
        };
        Ok(done.unwrap_or_else(|error| json!({ "refused": error.to_string() })))
    }

    fn material(&self) -> Result<&KeyMaterial> {
        match self {
            Self::Material(material) => Ok(material),
            Self::Public(_) => bail!("a public key cannot do this"),
        }
    }

    fn public_key(&self) -> Option<&PublicKey> {
        match self {
            Self::Material(material) => material.public_key(),
            Self::Public(public) => Some(public),
        }
    }

    fn verify(&self, request: &Value) -> Result<Result<(), OperationError>> {
        let (algorithm, message_type) =
            (parse_field(request, "algorithm")?, message_type(request)?);
        let (message, signature) = (hex_field(request, "message")?, hex_field(request, "proof")?);
        Ok(match self {
            Self::Material(key) => key.verify(algorithm, message_type, &message, &signature),
            Self::Public(key) => key.verify(algorithm, message_type, &message, &signature),
        })
    }
}

fn bytes_response(bytes: &[u8]) -> Value {
    json!({ "made": hex::encode(bytes) })
}

/// Maps an invalid MAC or signature to `valid: false`. Other errors remain errors.
fn verify_response(verdict: Result<(), OperationError>) -> Result<Value, OperationError> {
    match verdict {
        Ok(()) => Ok(json!({ "valid": true })),
        Err(OperationError::InvalidMac | OperationError::InvalidSignature) => {
            Ok(json!({ "valid": false }))
        }
        Err(error) => Err(error),
    }
}

fn message_type(request: &Value) -> Result<MessageType> {
    parse_field(request, "message_type")
}

fn parse_field<T: FromStr>(request: &Value, member: &str) -> Result<T> {
    let text = text_field(request, member)?;
    text.parse().ok().with_context(|| format!("`{text}` is no {member}"))
}

fn hex_field(request: &Value, member: &str) -> Result<Vec<u8>> {
    hex::decode(text_field(request, member)?).with_context(|| format!("`{member}` is not in hex"))
}

fn text_field<'a>(request: &'a Value, member: &str) -> Result<&'a str> {
    request[member].as_str().with_context(|| format!("there is no text `{member}`"))
}
