//! CMS EnvelopedData (RFC 5652) for an attested recipient: RSAES-OAEP with SHA-256, AES-256-CBC.
//!
//! AWS KMS mixes definite and indefinite ASN.1 lengths, and AWS's enclave SDK reads only that mix.
//! CMS libraries write only definite lengths (DER), so this module encodes the elements by hand.

use aws_lc_rs::cipher::{AES_256, PaddedBlockEncryptingKey, UnboundCipherKey};
use keystead_types::{EncryptionAlgorithm, KeySpec};
use zeroize::Zeroizing;

use crate::der::encode_element;
use crate::digest::sha256;
use crate::error::{CryptoError, OperationError};
use crate::fips::{self, Service};
use crate::public_key::PublicKey;
use crate::random;

const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const KEY_IDENTIFIER: u8 = 0x80;
const CONTEXT_TAG_0: u8 = 0xA0;
const CONTEXT_TAG_1: u8 = 0xA1;

const VERSION_2: &[u8] = b"\x02\x01\x02";
const NULL: &[u8] = b"\x05\x00";
const ID_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const ID_ENVELOPED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x03";
const ID_RSAES_OAEP: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x07";
const ID_MGF1: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08";
const ID_SHA256: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01";
const ID_AES256_CBC: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01\x2a";

pub struct RecipientKey(PublicKey);

impl RecipientKey {
    /// Reads a `SubjectPublicKeyInfo`; `None` unless it is RSA with 2048, 3072 or 4096 bits.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let specs = [KeySpec::Rsa2048, KeySpec::Rsa3072, KeySpec::Rsa4096];
        specs.into_iter().find_map(|spec| PublicKey::parse(spec, der).ok()).map(Self)
    }

    pub fn encrypt(&self, secret: &[u8]) -> Result<Vec<u8>, OperationError> {
        let key = Zeroizing::new(random::bytes::<32>()?);
        let recipients = encode_element(SET, &[&self.recipient_info(&*key)?]);
        let enveloped = encode_indefinite(
            SEQUENCE,
            &[VERSION_2, &recipients, &encrypted_content_info(&*key, secret)?],
        );
        Ok(encode_indefinite(
            SEQUENCE,
            &[ID_ENVELOPED_DATA, &encode_indefinite(CONTEXT_TAG_0, &[&enveloped])],
        ))
    }

    fn recipient_info(&self, key: &[u8]) -> Result<Vec<u8>, OperationError> {
        let hash = encode_element(SEQUENCE, &[ID_SHA256, NULL]);
        let mask = encode_element(CONTEXT_TAG_1, &[&encode_element(SEQUENCE, &[ID_MGF1, &hash])]);
        let parameters =
            encode_element(SEQUENCE, &[&encode_element(CONTEXT_TAG_0, &[&hash]), &mask]);
        let algorithm = encode_element(SEQUENCE, &[ID_RSAES_OAEP, &parameters]);
        let id = encode_element(KEY_IDENTIFIER, &[&sha256(self.0.der())]);
        let wrapped = self.0.encrypt(EncryptionAlgorithm::RsaesOaepSha256, key)?;
        Ok(encode_element(
            SEQUENCE,
            &[VERSION_2, &id, &algorithm, &encode_element(OCTET_STRING, &[&wrapped])],
        ))
    }
}

fn encrypted_content_info(key: &[u8], secret: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let mut text = Zeroizing::new(secret.to_vec());
    let context = UnboundCipherKey::new(&AES_256, key)
        .and_then(PaddedBlockEncryptingKey::cbc_pkcs7)
        .and_then(|key| fips::call(Service::AesCbc, || key.encrypt(&mut *text)))
        .or(Err(CryptoError::Library))?;
    let iv: &[u8] = (&context).try_into().or(Err(CryptoError::Library))?;
    let algorithm =
        encode_element(SEQUENCE, &[ID_AES256_CBC, &encode_element(OCTET_STRING, &[iv])]);
    let encrypted = encode_indefinite(CONTEXT_TAG_0, &[&encode_element(OCTET_STRING, &[&text])]);
    Ok(encode_indefinite(SEQUENCE, &[ID_DATA, &algorithm, &encrypted]))
}

fn encode_indefinite(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    [&[tag, 0x80], &parts.concat()[..], &[0, 0]].concat()
}
