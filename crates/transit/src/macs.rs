//! The route hmac, and the verification of its results.

use bytes::Bytes;
use keystead_api::{Error, kms};
use keystead_kms::Input;
use keystead_kms::operations::generate_mac::GenerateMac;
use keystead_kms::operations::verify_mac::VerifyMac;
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::call::{Call, KeyName};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::{key_types, versioned};

/// A key with a hash function.
pub(crate) struct Hmac<'a> {
    pub key: KeyName<'a>,
    pub hash: &'static str,
}

impl<'a> Hmac<'a> {
    /// A hash function in the path overrides the parameters.
    pub fn new(
        key: KeyName<'a>,
        in_path: Option<&str>,
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        versioned::require_latest(fields.number("key_version")?, 1)?;
        let named = fields.word("hash_algorithm")?.or(fields.word("algorithm")?);
        Ok(Self { key, hash: key_types::hash(in_path.or(named.as_deref()))? })
    }

    fn algorithm(&self) -> Option<i32> {
        kms::MacAlgorithmSpec::from_text(&format!("HMAC_{}", self.hash)).map(Into::into)
    }

    pub async fn verify(&self, call: &Call<'_>, message: Bytes, mac: Bytes) -> Result<(), Error> {
        let input = kms::VerifyMacRequest {
            key_id: Some(self.key.alias_arn.clone()),
            mac_algorithm: self.algorithm(),
            message: Some(message),
            mac: Some(mac),
            ..Default::default()
        };
        call.invoke::<VerifyMac>(Input::WithAnyLength(input, |it| &mut it.message)).await.map(drop)
    }
}

impl ItemOperation for Hmac<'_> {
    const FAILS_WITH_ITEM: bool = false;

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let input = kms::GenerateMacRequest {
            key_id: Some(self.key.alias_arn.clone()),
            mac_algorithm: self.algorithm(),
            message: Some(message(item)?),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        Ok(json!({ "hmac": versioned::write(1, call.invoke::<GenerateMac>(input).await?.mac()) }))
    }
}

pub(crate) fn message(item: &mut Fields) -> Result<Bytes, Fault> {
    item.refuse(&["context"], "keys for signatures and MACs are not derived")?;
    item.bytes("input")?.ok_or_else(|| Fault::invalid("missing input"))
}
