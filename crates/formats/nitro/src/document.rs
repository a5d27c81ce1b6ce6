//! Parses attestation documents: a CBOR map inside COSE_Sign1 (RFC 9052).

use std::collections::{BTreeMap, BTreeSet};

use minicbor::data::Type;
use minicbor::decode::Error;
use minicbor::{Decoder, Encoder};

/// The optional tag of COSE_Sign1.
const COSE_SIGN1_TAG: u64 = 18;
/// The protected header `{1: -35}`, which means "algorithm: ES384".
const ES384_HEADER: &[u8] = &[0xA1, 0x01, 0x38, 0x22];
/// AWS's limit on the size of the payload.
const MAX_PAYLOAD_BYTES: usize = 16_384;
/// AWS sends four certificates. The limit bounds the search for a certificate path.
const MAX_CERTIFICATES: usize = 7;
const PCR_COUNT: u8 = 32;

/// A document that is not verified yet.
#[derive(Default)]
pub(crate) struct UnverifiedDocument<'a> {
    /// The bytes that the signature covers: COSE's `Sig_structure`.
    pub(crate) signed_bytes: Vec<u8>,
    pub(crate) signature: &'a [u8],
    pub(crate) module_id: &'a str,
    pub(crate) timestamp_ms: u64,
    pub(crate) is_tpm: bool,
    pub(crate) pcrs: BTreeMap<u8, Vec<u8>>,
    pub(crate) certificate: &'a [u8],
    pub(crate) cabundle: Vec<&'a [u8]>,
    /// Empty if the document has no public key.
    pub(crate) public_key: &'a [u8],
}

impl<'a> UnverifiedDocument<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        let mut cbor = Decoder::new(bytes);
        let is_sign1 = cbor.datatype()? != Type::Tag || cbor.tag()?.as_u64() == COSE_SIGN1_TAG;
        ensure(is_sign1 && matches!(cbor.array(), Ok(Some(4))), "expected COSE_Sign1")?;
        ensure(cbor.bytes()? == ES384_HEADER, "the algorithm must be ES384")?;
        ensure(cbor.map()? == Some(0), "the unprotected header must be empty")?;
        let (payload, signature) = (cbor.bytes()?, cbor.bytes()?);
        ensure(cbor.position() == bytes.len(), "bytes follow the signature")?;
        ensure(payload.len() <= MAX_PAYLOAD_BYTES, "the payload has more than 16384 bytes")?;
        let mut signed = Encoder::new(Vec::new());
        signed
            .array(4)
            .and_then(|array| {
                array.str("Signature1")?.bytes(ES384_HEADER)?.bytes(&[])?.bytes(payload)
            })
            .map_err(Error::message)?;
        let mut document =
            Self { signed_bytes: signed.into_writer(), signature, ..Self::default() };
        document.read_payload(payload)?;
        Ok(document)
    }

    fn read_payload(&mut self, payload: &'a [u8]) -> Result<(), Error> {
        let (mut cbor, mut names) = (Decoder::new(payload), BTreeSet::new());
        read_items(cbor.map()?, &mut cbor, |cbor| {
            let name = cbor.str()?;
            ensure(names.insert(name.trim_start_matches("nitrotpm_")), "a field comes twice")?;
            self.read_field(name, cbor)
        })?;
        ensure(cbor.position() == payload.len(), "bytes follow the payload")?;
        ensure(names.contains("digest"), "digest is missing")?;
        ensure(!self.module_id.is_empty(), "module_id is missing")?;
        ensure(!self.pcrs.is_empty(), "pcrs is missing")?;
        let certificates = 1..=MAX_CERTIFICATES;
        ensure(certificates.contains(&self.cabundle.len()), "cabundle needs 1 to 7 certificates")
    }

    fn read_field(&mut self, name: &str, cbor: &mut Decoder<'a>) -> Result<(), Error> {
        match name {
            "module_id" => self.module_id = cbor.str()?,
            "timestamp" => self.timestamp_ms = cbor.u64()?,
            "digest" => ensure(cbor.str()? == "SHA384", "digest must be SHA384")?,
            "certificate" => self.certificate = cbor.bytes()?,
            "public_key" if cbor.datatype()? != Type::Null => self.public_key = cbor.bytes()?,
            "cabundle" => read_items(cbor.array()?, cbor, |cbor| {
                cbor.bytes().map(|certificate| self.cabundle.push(certificate))
            })?,
            "pcrs" | "nitrotpm_pcrs" => {
                self.is_tpm = name != "pcrs";
                read_items(cbor.map()?, cbor, |cbor| {
                    let (index, value) = (cbor.u8()?, cbor.bytes()?);
                    ensure(index < PCR_COUNT, "a PCR has an index above 31")?;
                    ensure(matches!(value.len(), 32 | 48 | 64), "a PCR is no digest")?;
                    ensure(self.pcrs.insert(index, value.to_vec()).is_none(), "a PCR comes twice")
                })?;
            }
            _ => cbor.skip()?,
        }
        Ok(())
    }
}

/// Reads the items of an array or map. Nitro writes both definite and indefinite lengths.
fn read_items<'a>(
    length: Option<u64>,
    cbor: &mut Decoder<'a>,
    mut read: impl FnMut(&mut Decoder<'a>) -> Result<(), Error>,
) -> Result<(), Error> {
    if let Some(length) = length {
        return (0..length).try_for_each(|_| read(cbor));
    }
    while cbor.datatype()? != Type::Break {
        read(cbor)?;
    }
    cbor.set_position(cbor.position() + 1);
    Ok(())
}

fn ensure(holds: bool, otherwise: &'static str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::message(otherwise)) }
}
