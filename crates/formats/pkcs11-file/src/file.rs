//! The text of the file, which is TOML.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::key::Key;

pub const MAX_KEYS: usize = 100;
const HEADER: &str =
    "# The keys of libkeystead-pkcs11.so. `keystead pkcs11 setup` has written this file.\n";

/// The keys, and the options of `keystead pkcs11 setup` that say how to reach their cluster.
#[derive(Debug, Default)]
pub struct ModuleFile {
    pub profile: Option<String>,
    pub region: Option<String>,
    pub endpoint_urls: Vec<String>,
    pub keys: Vec<Key>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileTable {
    profile: Option<String>,
    region: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    endpoint_urls: Vec<String>,
    #[serde(rename = "key")]
    keys: Vec<KeyTable>,
}

/// The public key and the certificates are DER in base64.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyTable {
    label: String,
    arn: String,
    spec: String,
    public_key: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    certificates: Vec<String>,
}

impl ModuleFile {
    /// If the file cannot be opened, the error is an [`io::Error`].
    pub fn read(path: &Path) -> Result<Self> {
        let read_and_parse = || {
            // Opening a named pipe would wait without a limit.
            if !fs::metadata(path)?.is_file() {
                return Err(io::Error::other("it is not a regular file").into());
            }
            Self::parse(&keystead_files::text::read(path)?)
        };
        read_and_parse().with_context(|| format!("read {}", path.display()))
    }

    pub fn parse(text: &str) -> Result<Self> {
        // The parser's whole error quotes a line, and the file may be another one, with secrets.
        let table: FileTable = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let line = before.split('\n').count();
            let remark = keystead_files::text::remark_on_lookalike(text, before.len());
            anyhow!("line {line}: {}{remark}", without_values(error.message()))
        })?;
        check_key_count(table.keys.len())?;
        let mut keys = Vec::new();
        for (position, key) in table.keys.iter().enumerate() {
            keys.push(key.to_key().with_context(|| format!("key {}", position + 1))?);
        }
        let FileTable { profile, region, endpoint_urls, .. } = table;
        let file = Self { profile, region, endpoint_urls, keys };
        file.check_keys_are_distinct()?;
        Ok(file)
    }

    /// Fails for keys that the module would refuse.
    pub fn to_text(&self) -> Result<String> {
        check_key_count(self.keys.len())?;
        self.check_keys_are_distinct()?;
        let table = FileTable {
            profile: self.profile.clone(),
            region: self.region.clone(),
            endpoint_urls: self.endpoint_urls.clone(),
            keys: self.keys.iter().map(KeyTable::of).collect(),
        };
        Ok(format!("{HEADER}{}", toml::to_string_pretty(&table)?))
    }

    fn check_keys_are_distinct(&self) -> Result<()> {
        let mut labels = BTreeSet::new();
        let mut arns = BTreeSet::new();
        for key in &self.keys {
            ensure!(arns.insert(key.arn()), "the key {} is named twice", key.arn());
            ensure!(labels.insert(key.label()), "two keys have the label {}", key.label());
        }
        Ok(())
    }
}

/// Serde's message for a wrong type has the value in quotation marks. It may be a URL with a password.
fn without_values(message: &str) -> String {
    match message.find('"').zip(message.rfind('"')) {
        Some((start, end)) => [&message[..start], "\"...\"", &message[end + 1..]].concat(),
        None => message.to_owned(),
    }
}

fn check_key_count(count: usize) -> Result<()> {
    ensure!((1..=MAX_KEYS).contains(&count), "the module takes 1 to {MAX_KEYS} keys, not {count}");
    Ok(())
}

impl KeyTable {
    fn of(key: &Key) -> Self {
        Self {
            label: key.label().to_owned(),
            arn: key.arn().to_owned(),
            spec: key.public_key().spec().to_string(),
            public_key: STANDARD.encode(key.public_key().der()),
            certificates: key.chain().iter().map(|der| STANDARD.encode(der)).collect(),
        }
    }

    fn to_key(&self) -> Result<Key> {
        let public_key = STANDARD.decode(&self.public_key).context("public_key is not base64")?;
        let mut key = Key::new(&self.label, &self.arn, self.spec.parse()?, &public_key)?;
        let chain: Result<_, _> =
            self.certificates.iter().map(|text| STANDARD.decode(text)).collect();
        key.set_chain(chain.context("a certificate is not base64")?)?;
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every later release must read this file. The public key is that of RFC 8410, section 10.1.
    const FIRST_FORMAT: &str = r#"profile = "signer"
region = "eu-central-1"
endpoint_urls = ["https://kms-0.example:9470"]

[[key]]
label = "release/2027"
arn = "arn:aws:kms:eu-central-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab"
spec = "ECC_NIST_EDWARDS25519"
public_key = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="
"#;

    fn error_of(text: &str) -> String {
        format!("{:#}", ModuleFile::parse(text).unwrap_err())
    }

    #[test]
    fn the_first_format_is_read_and_written() {
        let file = ModuleFile::parse(FIRST_FORMAT).unwrap();
        assert_eq!(file.keys[0].uri(), "pkcs11:token=Keystead;object=release%2F2027");
        assert_eq!(file.keys[0].region(), "eu-central-1");
        assert_eq!(file.to_text().unwrap(), format!("{HEADER}{FIRST_FORMAT}"));
    }

    #[test]
    fn each_mistake_is_named() {
        for (right, wrong, cause) in [
            ("region =", "regoin =", "line 2: unknown field `regoin`"),
            ("EDWARDS25519", "P256", "key 1: public_key is not a public key of ECC_NIST_P256"),
            ("ECC_NIST_EDWARDS25519", "HMAC_256", "key 1: a key of HMAC_256 cannot sign"),
            (":key/", ":alias/", "key 1: arn is not the ARN of a key"),
            ("spec =", "certificates = ['AAAA']\nspec =", "key 1: certificate 1: it is not"),
        ] {
            let error = error_of(&FIRST_FORMAT.replace(right, wrong));
            assert!(error.starts_with(cause), "{error}");
        }
        let (_, key) = FIRST_FORMAT.split_once("\n\n").unwrap();
        assert!(error_of(&key.repeat(2)).ends_with("is named twice"));
        assert!(error_of(&key.repeat(MAX_KEYS + 1)).contains("1 to 100 keys"));
    }

    #[test]
    fn no_error_quotes_a_secret() {
        for line in [
            "aws_secret_access_key = hunter2",
            "export AWS_SECRET_ACCESS_KEY='hunter2'",
            "endpoint_urls = 'https://bob:hunter2@kms.example'",
        ] {
            assert!(!error_of(line).contains("hunter2"));
        }
    }
}
