//! The routes sign and verify.

use std::borrow::Cow;

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms};
use keystead_crypto::ecdsa_encoding;
use keystead_crypto::public_key::SaltLength;
use keystead_kms::Input;
use keystead_kms::operations::{sign, verify};
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::call::{Call, KeyName};
use crate::fault::Fault;
use crate::fields::{Fields, belongs_in_body};
use crate::macs::{Hmac, Message, differs_from_batch};
use crate::signing_options::{MisplacedOptions, Options, Scheme};
use crate::versioned::{self, Alphabet, Versioned};
use crate::{key_types, parameters};

/// An item may differ from its batch in an option that does not apply to the key.
pub(crate) struct SignItem {
    message: Message,
    options: Options,
}

pub(crate) struct Sign<'a> {
    keyed: Hmac<'a>,
    options: Options,
    misplaced: MisplacedOptions,
    /// Vault's name of the key's type, once `prepare` has found the key.
    key_type: Option<&'static str>,
}

impl<'a> Sign<'a> {
    pub fn read(
        key: KeyName<'a>,
        hash_in_path: Option<&str>,
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        let mut hashing: parameters::HashOptions = fields.take();
        let mut signing: parameters::SigningOptions = fields.take();
        let misplaced = MisplacedOptions::take(fields, &mut hashing, &mut signing);
        let keyed = Hmac::read(key, hash_in_path, hashing)?;
        Ok(Self { keyed, options: Options::read(signing)?, misplaced, key_type: None })
    }

    /// Reads what the items for signatures and for MACs have in common.
    fn read_signed(&self, given: parameters::Sign) -> Result<SignItem, Fault> {
        let options = Options::read(given.options)?;
        Ok(SignItem { message: self.keyed.read_message(given.message)?, options })
    }

    /// Fails if the query or the item asks for another encoding of the signature than the body.
    fn check_marshaling(&self, item: &SignItem) -> Result<(), Fault> {
        match self.misplaced.marshaling {
            Some(name) => Err(belongs_in_body(name)),
            None => item.options.check_in_batch(&self.options),
        }
    }

    fn refusal(&self, item: &SignItem) -> Option<Fault> {
        let scheme = self.scheme();
        let of_item = scheme.refusal(&item.options, item.message.has_other_hash);
        self.misplaced.refusal(&scheme).or(of_item)
    }

    fn scheme(&self) -> Scheme<'_> {
        Scheme { key_type: self.key_type, hash: self.keyed.hash, options: &self.options }
    }

    async fn verify(
        &self,
        call: &Call<'_>,
        item: SignItem,
        signed: Versioned,
    ) -> Result<(), Error> {
        let scheme = self.scheme();
        let refusal = self.refusal(&item);
        let signature = match scheme.fixed_number_len() {
            // A signature of another length is wrong, as is this one.
            Some(len) => {
                ecdsa_encoding::to_der(&signed.bytes, len).unwrap_or_else(|| vec![0]).into()
            }
            None => signed.bytes,
        };
        let (message_type, message) = scheme.input(item.message.bytes);
        let input = kms::VerifyRequest {
            key_id: Some(self.keyed.key.alias_arn.clone()),
            signing_algorithm: scheme.algorithm(),
            message_type: Some(message_type.into()),
            message: Some(message),
            signature: Some(signature),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        let version = (Some(signed.version), self.options.salt());
        call.invoke_with_version::<verify::Verify>(input, version, refusal).await.map(drop)
    }
}

impl ItemOperation for Sign<'_> {
    type Parameters = parameters::Sign;
    type Item = SignItem;

    const FAILS_WITH_ITEM: bool = false;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "key_version": 0 })
    }

    fn read_item(&self, given: Self::Parameters) -> Result<SignItem, Fault> {
        let item = self.read_signed(given)?;
        self.check_marshaling(&item)?;
        Ok(item)
    }

    async fn prepare(&mut self, call: &Call<'_>) -> Result<(), Fault> {
        let key = call.peek(&self.keyed.key).await?;
        self.key_type = key.map(|key| key_types::type_of(key.spec.as_str()));
        Ok(())
    }

    async fn run(&self, call: &Call<'_>, item: SignItem) -> Result<Value, Fault> {
        let scheme = self.scheme();
        let refusal = self.refusal(&item);
        let refusal = refusal.or_else(|| scheme.refusal_to_sign());
        let (message_type, message) = scheme.input(item.message.bytes);
        let input = kms::SignRequest {
            key_id: Some(self.keyed.key.alias_arn.clone()),
            signing_algorithm: scheme.algorithm(),
            message_type: Some(message_type.into()),
            message: Some(message),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        let version = (item.message.version, SaltLength::Hash);
        let (output, version) =
            call.invoke_with_version::<sign::Sign>(input, version, refusal).await?;
        let signature = match scheme.fixed_number_len() {
            Some(len) => ecdsa_encoding::to_fixed(output.signature(), len).map(Cow::Owned),
            None => Some(Cow::Borrowed(output.signature())),
        };
        let signature = signature.ok_or_else(keystead_api::messages::internal)?;
        if let Some(warning) = scheme.warning(&item.options) {
            call.warning.get_or_init(|| warning);
        }
        let text = versioned::write_as(self.options.alphabet(), version, &signature);
        Ok(json!({ "signature": text, "key_version": version }))
    }
}

pub(crate) struct Verify<'a>(pub Sign<'a>);

pub(crate) enum VerifyItem {
    Signature { signed: SignItem, signature: Versioned },
    Mac { message: Bytes, mac: Versioned },
}

impl ItemOperation for Verify<'_> {
    type Parameters = parameters::Verify;
    type Item = VerifyItem;

    const FAILS_WITH_ITEM: bool = false;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "valid": false })
    }

    fn read_item(&self, given: Self::Parameters) -> Result<Self::Item, Fault> {
        given.cmac.refuse("Keystead has no keys for CMAC")?;
        let signed = self.0.read_signed(given.signed)?;
        let mac = versioned::read_as(Alphabet::Standard, given.hmac)?;
        if mac.is_none() {
            self.0.check_marshaling(&signed)?;
        } else if let Some(name) = self.0.misplaced.hash {
            return Err(belongs_in_body(name));
        }
        let signature = versioned::read_as(self.0.options.alphabet(), given.signature)?;
        let named = signature.as_ref().or(mac.as_ref()).map(|proof| proof.version);
        if signed.message.version.zip(named).is_some_and(|(asked, named)| asked != named) {
            return Err(Fault::invalid(
                "key_version is not the version of the signature or the hmac",
            ));
        }
        match (signature, mac) {
            (Some(signature), None) => Ok(VerifyItem::Signature { signed, signature }),
            (None, Some(_)) if signed.message.has_other_hash => {
                Err(differs_from_batch(Hmac::OPTIONS))
            }
            (None, Some(mac)) => Ok(VerifyItem::Mac { message: signed.message.bytes, mac }),
            _ => Err(Fault::invalid("provide either signature or hmac")),
        }
    }

    async fn prepare(&mut self, call: &Call<'_>) -> Result<(), Fault> {
        self.0.prepare(call).await
    }

    async fn run(&self, call: &Call<'_>, item: Self::Item) -> Result<Value, Fault> {
        let result = match item {
            VerifyItem::Signature { signed, signature } => {
                self.0.verify(call, signed, signature).await
            }
            VerifyItem::Mac { message, mac } => self.0.keyed.verify(call, message, mac).await,
        };
        let mismatches =
            [ErrorCode::KMSInvalidSignatureException, ErrorCode::KMSInvalidMacException];
        match result {
            Err(error) if !mismatches.contains(&error.code()) => Err(error.into()),
            result => Ok(json!({ "valid": result.is_ok() })),
        }
    }
}
