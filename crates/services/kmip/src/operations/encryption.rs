//! Encrypt and Decrypt, with a stored AES key in the mode CBC or GCM.

use keystead_crypto::client_cipher::{self, BLOCK_LEN, Mode};
use keystead_crypto::{fips, random};
use keystead_kmip_wire::codes::{Reason, algorithm};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_stored_keys::Use;

use super::aes_key::{self, Purpose};
use super::call::{Call, Response, id_item};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object;

const CBC: u32 = 1;
const GCM: u32 = 9;
const NO_PADDING: u32 = 1;
const PKCS5: u32 = 3;
const GCM_IV_LEN: usize = 12;
const GCM_IV_LENGTHS: std::ops::RangeInclusive<usize> = 8..=128;
const GCM_TAG_LENGTHS: std::ops::RangeInclusive<usize> = 12..=16;

pub(super) async fn encrypt(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let request = Request::read(call, &mut payload)?;
    payload.finish()?;
    let (key, parameters) = request.fetch_key(call, Purpose::Encrypt).await?;
    let mode = parameters.mode(&request, None)?;
    if matches!(mode, Mode::Gcm { .. }) && fips::refuses_unapproved() {
        let text = "GCM with an IV from outside the FIPS module is not approved, and fips.refuse_unapproved is true.";
        return Err(Fault::unsupported(text));
    }
    // With GCM, a client that may choose the IV can decrypt a ciphertext by encrypting it.
    if matches!(mode, Mode::Gcm { .. }) && request.iv.is_some() {
        let (key, id) = (call.scope.key, request.id.as_str());
        call.scope
            .fetch((id, Use::Decrypt), &|view| object::find_live(view, key, id).cloned())
            .await?;
    }
    if matches!(mode, Mode::Cbc { is_padded: false })
        && !request.data.len().is_multiple_of(BLOCK_LEN)
    {
        return Err(Fault::invalid("Without a Padding Method, Data must consist of whole blocks."));
    }
    let iv = match (&request.iv, parameters.has_random_iv) {
        (Some(iv), None | Some(false)) => iv.clone(),
        (None, None | Some(true)) => parameters.random_iv()?,
        _ => {
            return Err(Fault::new(
                Reason::InvalidMessage,
                "Give either IV/Counter/Nonce or Random IV.",
            ));
        }
    };
    parameters.check_iv(&iv)?;
    let mut data =
        client_cipher::encrypt(mode, &key, &iv, &request.data).map_err(|_| Fault::internal())?;
    // Before version 1.4, the tag has no field of its own.
    let tag = match mode {
        Mode::Gcm { .. } if call.minor >= 4 => Some(data.split_off(request.data.len())),
        _ => None,
    };
    let mut response = vec![id_item(&request.id), Item::bytes(tags::DATA, data)];
    response.extend(request.iv.is_none().then(|| Item::bytes(tags::IV_COUNTER_NONCE, iv)));
    response.extend(tag.map(|tag| Item::bytes(tags::AUTHENTICATED_ENCRYPTION_TAG, tag)));
    Ok(response)
}

pub(super) async fn decrypt(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let request = Request::read(call, &mut payload)?;
    let tag = payload.bytes(tags::AUTHENTICATED_ENCRYPTION_TAG)?;
    payload.finish()?;
    let (key, parameters) = request.fetch_key(call, Purpose::Decrypt).await?;
    let mode = parameters.mode(&request, tag.as_deref())?;
    let iv = request
        .iv
        .as_ref()
        .ok_or_else(|| Fault::new(Reason::InvalidMessage, "IV/Counter/Nonce is missing."))?;
    parameters.check_iv(iv)?;
    let ciphertext = [request.data.as_slice(), tag.as_deref().unwrap_or_default()].concat();
    let data = client_cipher::decrypt(mode, &key, iv, &ciphertext)
        .map_err(|_| Fault::new(Reason::CryptographicFailure, "The data cannot be decrypted."))?;
    Ok(vec![id_item(&request.id), Item::bytes(tags::DATA, data.as_slice())])
}

struct Request {
    id: String,
    parameters: Option<Value>,
    data: Vec<u8>,
    iv: Option<Vec<u8>>,
    associated_data: Vec<u8>,
}

impl Request {
    fn read(call: &Call<'_>, payload: &mut Fields) -> Result<Self, Fault> {
        let is_first = payload.boolean(tags::INIT_INDICATOR)?.unwrap_or(false);
        let is_last = payload.boolean(tags::FINAL_INDICATOR)?.unwrap_or(false);
        if is_first != is_last || payload.take(tags::CORRELATION_VALUE)?.is_some() {
            return Err(Fault::unsupported("Keystead does not take Data in several parts."));
        }
        Ok(Self {
            id: call.take_id(payload)?,
            parameters: payload.take(tags::CRYPTOGRAPHIC_PARAMETERS)?,
            data: payload.bytes(tags::DATA)?.unwrap_or_default(),
            iv: payload.bytes(tags::IV_COUNTER_NONCE)?,
            associated_data: payload
                .bytes(tags::AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA)?
                .unwrap_or_default(),
        })
    }

    /// Returns the key, and the parameters of the request or else those of the key.
    async fn fetch_key(
        &self,
        call: &Call<'_>,
        purpose: Purpose,
    ) -> Result<(Vec<u8>, Parameters), Fault> {
        let (object, key) = aes_key::fetch(call, &self.id, purpose).await?;
        let parameters =
            self.parameters.as_ref().or(object.attributes.get(tags::CRYPTOGRAPHIC_PARAMETERS));
        let parameters =
            parameters.ok_or_else(|| Fault::missing(tags::CRYPTOGRAPHIC_PARAMETERS))?;
        Ok((key, Parameters::read(parameters.clone())?))
    }
}

struct Parameters {
    is_gcm: bool,
    is_padded: bool,
    has_random_iv: Option<bool>,
    iv_len: Option<usize>,
    tag_len: Option<usize>,
}

impl Parameters {
    fn read(value: Value) -> Result<Self, Fault> {
        let mut fields = Fields::of(Item::new(tags::CRYPTOGRAPHIC_PARAMETERS, value))?;
        let is_aes = matches!(
            fields.enumeration(tags::CRYPTOGRAPHIC_ALGORITHM)?,
            None | Some(algorithm::AES)
        );
        let mode = fields.required(tags::BLOCK_CIPHER_MODE, Fields::enumeration)?;
        let (is_gcm, is_padded) =
            match (mode, fields.enumeration(tags::PADDING_METHOD)?.unwrap_or(NO_PADDING)) {
                (CBC, NO_PADDING) if is_aes => (false, false),
                (CBC, PKCS5) if is_aes => (false, true),
                (GCM, NO_PADDING) if is_aes => (true, false),
                _ => {
                    return Err(Fault::unsupported(
                        "Keystead has AES with GCM, and with CBC and no padding or PKCS5.",
                    ));
                }
            };
        let has_random_iv = fields.boolean(tags::RANDOM_IV)?;
        // A length that is no valid size becomes one that no mode takes.
        let size = |number: i32| usize::try_from(number).unwrap_or(usize::MAX);
        let iv_len = fields.integer(tags::IV_LENGTH)?.map(|length| match length {
            // OpenBao counts bytes. As a number of bits, this would be too short for any mode.
            ..64 => size(length),
            bits if bits % 8 == 0 => size(bits / 8),
            _ => usize::MAX,
        });
        let tag_len = fields.integer(tags::TAG_LENGTH)?.map(size);
        aes_key::ignore_other_parameters(&mut fields);
        fields.finish().map(|()| Self { is_gcm, is_padded, has_random_iv, iv_len, tag_len })
    }

    fn mode<'r>(&self, request: &'r Request, tag: Option<&[u8]>) -> Result<Mode<'r>, Fault> {
        if !self.is_gcm {
            return match request.associated_data.is_empty()
                && tag.is_none()
                && self.tag_len.is_none()
            {
                true => Ok(Mode::Cbc { is_padded: self.is_padded }),
                false => {
                    Err(Fault::invalid("CBC has no tag, and authenticates no additional data."))
                }
            };
        }
        let tag_len = self.tag_len.unwrap_or(*GCM_TAG_LENGTHS.end());
        if !GCM_TAG_LENGTHS.contains(&tag_len) {
            return Err(Fault::new(
                Reason::GeneralFailure,
                "Tag Length must be from 12 to 16 bytes.",
            ));
        }
        if tag.is_some_and(|tag| tag.len() != tag_len) {
            return Err(Fault::invalid(format!(
                "The tag must have {tag_len} bytes, or Tag Length must name its length."
            )));
        }
        Ok(Mode::Gcm { associated_data: &request.associated_data, tag_len })
    }

    fn random_iv(&self) -> Result<Vec<u8>, Fault> {
        let len = self.iv_len.unwrap_or(if self.is_gcm { GCM_IV_LEN } else { BLOCK_LEN });
        let mut iv = vec![0; len.min(*GCM_IV_LENGTHS.end())];
        random::fill(&mut iv).map_err(|_| Fault::internal())?;
        Ok(iv)
    }

    fn check_iv(&self, iv: &[u8]) -> Result<(), Fault> {
        let fits_mode =
            if self.is_gcm { GCM_IV_LENGTHS.contains(&iv.len()) } else { iv.len() == BLOCK_LEN };
        if !fits_mode || self.iv_len.is_some_and(|len| len != iv.len()) {
            return Err(Fault::invalid(
                "An IV has 16 bytes for CBC, 8 to 128 for GCM, and as many bits as IV Length says.",
            ));
        }
        Ok(())
    }
}
