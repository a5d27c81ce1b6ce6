//! One key of the module's token, with its certificates.

use anyhow::{Context, Result, anyhow, ensure};
use keystead_crypto::public_key::PublicKey;
use keystead_crypto::spec;
use keystead_types::{Arn, KeySpec, KeyUsage};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use x509_parser::prelude::{FromDer, X509Certificate};

pub const TOKEN_LABEL: &str = "Keystead";
/// The largest number of certificates of one key.
pub const MAX_CHAIN_LEN: usize = 10;
/// A URI has only the unreserved characters of RFC 3986 as they are.
const ENCODED_IN_URI: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

#[derive(Debug)]
pub struct Key {
    label: String,
    arn: String,
    public_key: PublicKey,
    chain: Vec<Vec<u8>>,
}

impl Key {
    /// `public_key` is a SubjectPublicKeyInfo in DER.
    pub fn new(label: &str, arn: &str, key_spec: KeySpec, public_key: &[u8]) -> Result<Self> {
        ensure!(!label.is_empty(), "the label is empty");
        ensure!(!label.contains(char::is_control), "the label has a control character");
        let is_of_key = |arn: Arn<'_>| !arn.region.is_empty() && arn.resource.starts_with("key/");
        ensure!(Arn::parse(arn).is_some_and(is_of_key), "arn is not the ARN of a key");
        let can_sign = spec::lookup(key_spec).usage(KeyUsage::SignVerify).is_some();
        ensure!(can_sign, "a key of {key_spec} cannot sign");
        let public_key = PublicKey::parse(key_spec, public_key)
            .map_err(|_| anyhow!("public_key is not a public key of {key_spec}"))?;
        Ok(Self { label: label.to_owned(), arn: arn.to_owned(), public_key, chain: Vec::new() })
    }

    /// Sets the certificates, in DER: first that of the key, and then the issuer of each.
    pub fn set_chain(&mut self, chain: Vec<Vec<u8>>) -> Result<()> {
        ensure!(chain.len() <= MAX_CHAIN_LEN, "a chain has at most {MAX_CHAIN_LEN} certificates");
        for (position, der) in chain.iter().enumerate() {
            let certificate =
                parse_certificate(der).with_context(|| format!("certificate {}", position + 1))?;
            ensure!(
                position > 0 || self.is_subject_of(&certificate),
                "the first certificate is for another key"
            );
        }
        self.chain = chain;
        Ok(())
    }

    pub fn is_subject_of(&self, certificate: &X509Certificate<'_>) -> bool {
        certificate.public_key().raw == self.public_key.der()
    }

    pub fn label(&self) -> &str {
        &self.label
    }

    pub fn arn(&self) -> &str {
        &self.arn
    }

    pub fn region(&self) -> &str {
        Arn::parse(&self.arn).map_or("", |arn| arn.region)
    }

    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    pub fn chain(&self) -> &[Vec<u8>] {
        &self.chain
    }

    /// Returns the URI (RFC 7512) of the private key, the public key and the certificate.
    pub fn uri(&self) -> String {
        let object = utf8_percent_encode(&self.label, ENCODED_IN_URI);
        format!("pkcs11:token={TOKEN_LABEL};object={object}")
    }
}

/// Parses exactly one certificate in DER.
pub fn parse_certificate(der: &[u8]) -> Result<X509Certificate<'_>> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(anyhow!("it is not an X.509 certificate")),
    }
}
