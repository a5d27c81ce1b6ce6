//! The credentials with which AWS KMS signs its requests to this external key store (XKS) proxy.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use keystead_sigv4::{self as sigv4, ExpectedScope, SigningKey};
use keystead_test_hooks::{shift_clock, skew_clock};
use keystead_types::UnixMillis;
use parking_lot::RwLock;
use zeroize::Zeroizing;

use super::refusal::Refusal;

/// The shortest secret that AWS accepts for an external key store.
const MIN_AWS_SECRET_LEN: usize = 43;

/// An access key id and a secret. During a rotation, the same id may appear with two secrets.
type Credential = (String, Zeroizing<String>);

pub struct Credentials {
    path: PathBuf,
    entries: RwLock<Vec<Credential>>,
}

impl Credentials {
    pub fn load(path: PathBuf) -> Result<Self> {
        Ok(Self { entries: RwLock::new(read(&path)?), path })
    }

    /// Reads the file again. If it is invalid, the current credentials are kept.
    pub fn reload(&self) {
        match read(&self.path) {
            Ok(new) => {
                *self.entries.write() = new;
                tracing::info!("SIGHUP: the credentials were read again");
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(
                    error,
                    "SIGHUP: the credentials cannot be read; the former ones stay"
                );
            }
        }
    }

    /// Checks that one of the credentials signed the request. AWS may call from any Region.
    pub(super) fn authenticate(&self, request: &sigv4::Request<'_>) -> Result<(), Refusal> {
        let claim = sigv4::parse(request)?;
        let regions = [claim.region];
        let expect = ExpectedScope::new(&regions, &[keystead_xks::SIGV4_SERVICE]);
        // Hide the access key id from `verify`, which applies IAM's rule that an id beginning with
        // `ASIA` needs a session token. The prefix of an XKS id has no meaning.
        let without_id = sigv4::Authorization { access_key_id: "", ..claim };
        let entries = self.entries.read();
        let mut refusal = Refusal::UnknownAccessKey;
        for (_, secret) in entries.iter().filter(|(id, _)| id == claim.access_key_id) {
            let key = SigningKey::derive(secret, claim.scope_date, claim.region, claim.service);
            match sigv4::verify(request, &without_id, &key, now(), &expect) {
                Ok(()) => return Ok(()),
                Err(rejection) => refusal = rejection.into(),
            }
        }
        Err(refusal)
    }
}

/// Reads the credentials. Errors quote neither the path nor a line, as either may be a secret.
fn read(path: &Path) -> Result<Vec<Credential>> {
    let text =
        Zeroizing::new(keystead_files::text::read(path).context("read the file of --credentials")?);
    let credentials = (1..)
        .zip(text.lines().map(str::trim))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| {
            parse(number, line).with_context(|| format!("--credentials, line {number}"))
        })
        .collect::<Result<Vec<_>>>()?;
    ensure!(!credentials.is_empty(), "the file of --credentials is empty");
    Ok(credentials)
}

fn parse(number: usize, line: &str) -> Result<Credential> {
    let words = line.split(|letter: char| letter.is_whitespace() || ":,;\"'".contains(letter));
    let [id, secret] = words.filter(|word| !word.is_empty()).collect::<Vec<_>>()[..] else {
        bail!("expected an access key id, a space and a secret");
    };
    let is_base32 = id.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'2'..=b'7'));
    ensure!(
        is_base32 && (20..=30).contains(&id.len()),
        "an access key id has 20 to 30 capital letters or digits from 2 to 7"
    );
    let is_base64 =
        secret.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    // A secret that is too short for AWS still works for other clients, so it only gets a warning.
    ensure!(
        is_base64 && (40..=64).contains(&secret.len()),
        "a secret has 43 to 64 characters of base64"
    );
    if secret.len() < MIN_AWS_SECRET_LEN {
        tracing::warn!(line = number, "a secret in --credentials is too short for AWS");
    }
    Ok((id.to_owned(), secret.to_owned().into()))
}

/// Returns the time against which signatures are checked.
fn now() -> UnixMillis {
    let elapsed = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    UnixMillis(shift_clock(skew_clock(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))))
}
