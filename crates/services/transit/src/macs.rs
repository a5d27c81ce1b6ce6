//! The route hmac, and the verification of its results.

use bytes::Bytes;
use keystead_api::{Error, kms};
use keystead_crypto::public_key::SaltLength;
use keystead_kms::Input;
use keystead_kms::operations::transit_macs::{GenerateTransitMac, VerifyTransitMac};
use keystead_types::KeyUsage;
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::call::{Call, KeyName};
use crate::fault::Fault;
use crate::key_types::Sha2;
use crate::parameters;
use crate::versioned::{self, Versioned};

/// A key with a hash function.
pub(crate) struct Hmac<'a> {
    pub key: KeyName<'a>,
    pub hash: Sha2,
    version: Option<u64>,
}

/// The input of an item.
pub(crate) struct Message {
    pub bytes: Bytes,
    /// `None` stands for the latest.
    pub version: Option<u64>,
    /// Whether the item names another hash function than its batch.
    pub has_other_hash: bool,
}

impl<'a> Hmac<'a> {
    pub const OPTIONS: &'static str = "hash_algorithm or algorithm";

    /// A hash function in the path overrides the parameters.
    pub fn read(
        key: KeyName<'a>,
        in_path: Option<&str>,
        options: parameters::HashOptions,
    ) -> Result<Self, Fault> {
        let (named, version) = read_options(options)?;
        Ok(Self { key, hash: Sha2::find(in_path.or(named.as_deref()))?, version })
    }

    fn algorithm(&self) -> Option<i32> {
        kms::MacAlgorithmSpec::from_text(&format!("HMAC_SHA_{}", self.hash.bits)).map(Into::into)
    }

    pub fn read_message(&self, given: parameters::Message) -> Result<Message, Fault> {
        let (named, version) = read_options(given.options)?;
        let has_other_hash = match named {
            Some(named) => Sha2::find(Some(&named))? != self.hash,
            None => false,
        };
        given.context.refuse("keys for signatures and MACs are not derived")?;
        let bytes = given.input.bytes()?.ok_or_else(|| Fault::invalid("missing input"))?;
        Ok(Message { bytes, version: version.or(self.version), has_other_hash })
    }

    /// Returns the refusal of a key that is not for MACs, if permissions are narrow.
    async fn refusal(&self, call: &Call<'_>) -> Result<Option<Fault>, Error> {
        let earlier = call.services.mounts.earlier;
        let Err(refusal) = earlier.check_wider_use("an HMAC with a key of another type") else {
            return Ok(None);
        };
        let view = Box::pin(call.latest_view()).await?;
        let key = call.key_in(&view, &self.key);
        Ok(key.is_none_or(|key| key.usage != KeyUsage::GenerateVerifyMac).then_some(refusal))
    }

    pub async fn verify(
        &self,
        call: &Call<'_>,
        message: Bytes,
        mac: Versioned,
    ) -> Result<(), Error> {
        let refusal = self.refusal(call).await?;
        let input = kms::VerifyMacRequest {
            key_id: Some(self.key.alias_arn.clone()),
            mac_algorithm: self.algorithm(),
            message: Some(message),
            mac: Some(mac.bytes),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        let version = (Some(mac.version), SaltLength::Hash);
        call.invoke_with_version::<VerifyTransitMac>(input, version, refusal).await.map(drop)
    }
}

impl ItemOperation for Hmac<'_> {
    type Parameters = parameters::Message;
    type Item = Message;

    const FAILS_WITH_ITEM: bool = false;

    fn read_item(&self, given: Self::Parameters) -> Result<Message, Fault> {
        let message = self.read_message(given)?;
        if message.has_other_hash { Err(differs_from_batch(Self::OPTIONS)) } else { Ok(message) }
    }

    async fn run(&self, call: &Call<'_>, message: Message) -> Result<Value, Fault> {
        let refusal = self.refusal(call).await?;
        let input = kms::GenerateMacRequest {
            key_id: Some(self.key.alias_arn.clone()),
            mac_algorithm: self.algorithm(),
            message: Some(message.bytes),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        let version = (message.version, SaltLength::Hash);
        let (output, version) =
            call.invoke_with_version::<GenerateTransitMac>(input, version, refusal).await?;
        Ok(json!({ "hmac": versioned::write(version, output.mac()) }))
    }
}

/// Returns the name of the hash function, and the version. `algorithm` is the older name of the first.
fn read_options(given: parameters::HashOptions) -> Result<(Option<String>, Option<u64>), Fault> {
    let version = given.key_version.number()?.filter(|number| *number > 0).map(u64::from);
    Ok((given.hash_algorithm.word()?.or(given.algorithm.word()?), version))
}

pub(crate) fn differs_from_batch(name: &str) -> Fault {
    Fault::invalid(format!("{name} holds for the whole batch, so it must be beside batch_input"))
}
