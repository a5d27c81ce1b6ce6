//! The routes encrypt, decrypt, rewrap and datakey.

use std::collections::BTreeMap;

use base64_simd::STANDARD;
use bytes::Bytes;
use keystead_api::{ErrorCode, kms, messages};
use keystead_crypto::blob::ParsedBlob;
use keystead_kms::Input;
use keystead_kms::operations::generate_data_key::GenerateDataKey;
use keystead_kms::operations::generate_data_key_without_plaintext::GenerateDataKeyWithoutPlaintext;
use keystead_kms::operations::{decrypt, encrypt, re_encrypt};
use keystead_state_machine::Key;
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::binding::{Binding, NEVER_CONVERGENT};
use crate::call::{Call, KeyName, Output, Terms};
use crate::ciphertext::Ciphertext;
use crate::fault::Fault;
use crate::fields::Field;
use crate::keys::NewKey;
use crate::parameters;
use crate::versioned::{self, Alphabet, Versioned};

const CONVERGENT: &str = "this key was convergent in Vault, and Keystead's ciphertexts are not: equal \
    plaintexts would get different ones. To accept that, repeat `keystead migrate` with --give-up-convergence";

pub(crate) struct Encrypt<'a> {
    key: KeyName<'a>,
    options: Options,
}

/// Those of an item override those of its batch.
struct Options {
    version: Option<Version>,
    /// For a key that the request creates.
    key_type: Option<String>,
}

/// A `key_version`. The number 0 means the latest.
#[derive(Clone, Copy)]
struct Version {
    number: u32,
    /// Vault ignores it there and uses the latest, so an older one is refused.
    is_beside_batch: bool,
}

impl Version {
    fn read(field: Field) -> Result<Option<Self>, Fault> {
        Ok(field.number()?.map(|number| Self { number, is_beside_batch: false }))
    }

    fn check_place(self, key: &Key) -> Result<(), Fault> {
        match key.latest_version() {
            Some((latest, _)) if self.is_beside_batch && latest > self.number as usize => {
                Err(Fault::invalid(format!(
                    "key_version must be the latest version, {latest}, unless it is in each item"
                )))
            }
            _ => Ok(()),
        }
    }
}

impl<'a> Encrypt<'a> {
    pub fn read(key: KeyName<'a>, options: parameters::EncryptionOptions) -> Result<Self, Fault> {
        Ok(Self { key, options: Options::read(options)? })
    }

    async fn encrypt(&self, call: &Call<'_>, item: &EncryptItem) -> Result<Value, Fault> {
        let wish = Wish { version: item.options.version, binding: &item.binding };
        let terms = wish.terms(call, &self.key).await?;
        let input = kms::EncryptRequest {
            key_id: Some(self.key.alias_arn.clone()),
            plaintext: Some(item.plaintext.clone()),
            encryption_context: context_for_encryption(call, &item.binding),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.plaintext);
        let output = call.invoke_on_terms::<encrypt::Encrypt>(input, terms).await?;
        wish.describe(call, output.ciphertext_blob())
    }

    /// As in Vault, the key is derived if the request has a context. A caller who may not create the
    /// key gets the error `missing`.
    async fn create_and_encrypt(
        &self,
        call: &Call<'_>,
        item: &EncryptItem,
        missing: Fault,
    ) -> Result<Value, Fault> {
        if call.services.mounts.earlier.narrow_permissions {
            return Err(missing);
        }
        let Options { version, key_type } = &item.options;
        let new = NewKey::of_type(key_type.as_deref(), 0, false)?;
        if !new.is_symmetric() || version.is_some_and(|version| version.number > 1) {
            let cause = "and no new key for encryption has this type and key_version";
            return Err(Fault { message: format!("{}, {cause}", missing.message), ..missing });
        }
        let new = NewKey::of_type(key_type.as_deref(), 0, !item.binding.context.is_empty())?;
        match new.create(call, &self.key).await {
            Err(fault) if fault.status == 403 => Err(missing),
            Err(fault) => Err(fault),
            Ok(_) => self.encrypt(call, item).await,
        }
    }
}

impl Options {
    fn read(given: parameters::EncryptionOptions) -> Result<Self, Fault> {
        given.convergent_encryption.refuse(NEVER_CONVERGENT)?;
        let key_type = given.r#type.or_from_query().word()?;
        Ok(Self { version: Version::read(given.key_version)?, key_type })
    }

    fn or(self, batch: &Self) -> Self {
        let key_type = self.key_type.or_else(|| batch.key_type.clone());
        Self { version: self.version.or(batch.version), key_type }
    }
}

fn read_ciphertext(field: Field) -> Result<Versioned, Fault> {
    let ciphertext = versioned::read_as(Alphabet::Standard, field)?;
    ciphertext.ok_or_else(|| Fault::invalid("missing ciphertext to decrypt"))
}

pub(crate) struct EncryptItem {
    plaintext: Bytes,
    binding: Binding,
    options: Options,
}

impl ItemOperation for Encrypt<'_> {
    type Parameters = parameters::Encrypt;
    type Item = EncryptItem;

    const FAILS_WITH_ITEM: bool = true;

    fn begin_batch(&mut self) {
        if let Some(version) = &mut self.options.version {
            version.is_beside_batch = true;
        }
    }

    fn read_item(&self, given: Self::Parameters) -> Result<Self::Item, Fault> {
        let missing = || Fault::invalid("missing plaintext to encrypt");
        Ok(EncryptItem {
            options: Options::read(given.options)?.or(&self.options),
            plaintext: given.plaintext.bytes()?.ok_or_else(missing)?,
            binding: Binding::read(given.binding)?,
        })
    }

    async fn run(&self, call: &Call<'_>, item: Self::Item) -> Result<Value, Fault> {
        match self.encrypt(call, &item).await {
            Err(fault) if fault.code == Some(ErrorCode::NotFoundException) => {
                Box::pin(self.create_and_encrypt(call, &item, fault)).await
            }
            // A policy for the key's alias allows nothing until the key exists.
            Err(denial)
                if denial.is_denial() && Box::pin(call.peek(&self.key)).await?.is_none() =>
            {
                Box::pin(self.create_and_encrypt(call, &item, denial.clone())).await.or(Err(denial))
            }
            result => result,
        }
    }
}

pub(crate) struct Decrypt<'a>(pub KeyName<'a>);

pub(crate) struct DecryptItem {
    ciphertext: Versioned,
    binding: Binding,
}

impl ItemOperation for Decrypt<'_> {
    type Parameters = parameters::Decrypt;
    type Item = DecryptItem;

    const FAILS_WITH_ITEM: bool = true;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "plaintext": "" })
    }

    fn read_item(&self, given: Self::Parameters) -> Result<Self::Item, Fault> {
        let binding = Binding::read_for_decryption(given.binding)?;
        Ok(DecryptItem { ciphertext: read_ciphertext(given.ciphertext)?, binding })
    }

    async fn run(&self, call: &Call<'_>, item: Self::Item) -> Result<Value, Fault> {
        let ciphertext = Ciphertext::identify(call, &self.0, item.ciphertext, item.binding).await?;
        let input = kms::DecryptRequest {
            key_id: Some(self.0.alias_arn.clone()),
            ciphertext_blob: Some(ciphertext.bytes.clone()),
            encryption_context: ciphertext.encryption_context(),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        let output = ciphertext.invoke::<decrypt::Decrypt>(call, input, Terms::default()).await?;
        Ok(json!({ "plaintext": STANDARD.encode_to_string(output.plaintext()) }))
    }
}

pub(crate) struct Rewrap<'a>(pub Encrypt<'a>);

pub(crate) struct RewrapItem {
    ciphertext: Versioned,
    binding: Binding,
    version: Option<Version>,
}

impl ItemOperation for Rewrap<'_> {
    type Parameters = parameters::Rewrap;
    type Item = RewrapItem;

    const FAILS_WITH_ITEM: bool = false;

    fn begin_batch(&mut self) {
        self.0.begin_batch();
    }

    fn read_item(&self, given: Self::Parameters) -> Result<Self::Item, Fault> {
        Ok(RewrapItem {
            binding: Binding::read(given.binding)?,
            ciphertext: read_ciphertext(given.ciphertext)?,
            version: Options::read(given.options)?.or(&self.0.options).version,
        })
    }

    async fn run(&self, call: &Call<'_>, item: Self::Item) -> Result<Value, Fault> {
        let RewrapItem { ciphertext, binding, version } = item;
        let key = &self.0.key;
        let ciphertext = Ciphertext::identify(call, key, ciphertext, binding.clone()).await?;
        let wish = Wish { version, binding: &binding };
        let terms = wish.terms(call, key).await?;
        let key_id = Some(key.alias_arn.clone());
        let input = kms::ReEncryptRequest {
            source_key_id: key_id.clone(),
            destination_key_id: key_id,
            ciphertext_blob: Some(ciphertext.bytes.clone()),
            source_encryption_context: ciphertext.encryption_context(),
            destination_encryption_context: context_for_encryption(call, &binding),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        let output = ciphertext.invoke::<re_encrypt::ReEncrypt>(call, input, terms).await?;
        wish.describe(call, output.ciphertext_blob())
    }
}

pub(crate) struct DataKey<'a> {
    key: KeyName<'a>,
    with_plaintext: bool,
    bytes: i32,
    binding: Binding,
    version: Option<Version>,
}

impl<'a> DataKey<'a> {
    pub fn read(key: KeyName<'a>, kind: &str, given: parameters::DataKey) -> Result<Self, Fault> {
        let bytes = match given.bits.number()?.unwrap_or(256) {
            bits @ (128 | 256 | 512) => bits as i32 / 8,
            _ => return Err(Fault::invalid("bits must be 128, 256 or 512")),
        };
        let with_plaintext = match kind {
            "plaintext" => true,
            "wrapped" => false,
            _ => {
                return Err(Fault::invalid(
                    "the path must have plaintext or wrapped after datakey",
                ));
            }
        };
        let binding = Binding::read(given.binding)?;
        Ok(Self { key, with_plaintext, bytes, binding, version: Version::read(given.key_version)? })
    }

    pub async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        let Self { key, with_plaintext, bytes, binding, version } = self;
        let wish = Wish { version, binding: &binding };
        let terms = wish.terms(call, &key).await?;
        let key_id = Some(key.alias_arn);
        let encryption_context = context_for_encryption(call, &binding);
        let number_of_bytes = Some(bytes);
        if with_plaintext {
            let input = kms::GenerateDataKeyRequest {
                key_id,
                encryption_context,
                number_of_bytes,
                ..Default::default()
            };
            let output = call.invoke_on_terms::<GenerateDataKey>(input, terms).await?;
            let mut data = wish.describe(call, output.ciphertext_blob())?;
            data["plaintext"] = STANDARD.encode_to_string(output.plaintext()).into();
            Ok(data.into())
        } else {
            let input = kms::GenerateDataKeyWithoutPlaintextRequest {
                key_id,
                encryption_context,
                number_of_bytes,
                ..Default::default()
            };
            let output =
                call.invoke_on_terms::<GenerateDataKeyWithoutPlaintext>(input, terms).await?;
            Ok(wish.describe(call, output.ciphertext_blob())?.into())
        }
    }
}

/// What a request asks of a new ciphertext.
struct Wish<'a> {
    version: Option<Version>,
    binding: &'a Binding,
}

impl Wish<'_> {
    /// Most requests meet no obstacle, and need no second barrier. `describe` checks them again.
    async fn terms(&self, call: &Call<'_>, name: &KeyName<'_>) -> Result<Terms, Fault> {
        let view = call.services.region.view();
        let seems_refused =
            call.key_in(&view, name).is_some_and(|key| self.check_traits(key).is_err());
        let version = self.version.filter(|version| version.number != 0);
        let needs_key = seems_refused || version.is_some_and(|version| version.is_beside_batch);
        let key = if needs_key { Box::pin(call.peek(name)).await? } else { None };
        let refusal = key.and_then(|key| {
            self.check_traits(&key).err().or_else(|| version?.check_place(&key).err())
        });
        // A refused request is not asked for the permission to choose a version.
        let version = version.filter(|_| refusal.is_none()).map(|version| version.number);
        Ok(Terms { refusal, version })
    }

    fn check_traits(&self, key: &Key) -> Result<(), Fault> {
        match key.transit_traits() {
            Some(traits) if traits.is_convergent && !traits.gave_up_convergence => {
                Err(Fault::invalid(CONVERGENT))
            }
            Some(traits) if traits.is_derived && self.binding.context.is_empty() => {
                Err(Fault::invalid(
                    "missing 'context' for key derivation: the key was created with derived",
                ))
            }
            _ => Ok(()),
        }
    }

    /// The version of a ciphertext is that of its key material.
    fn describe(&self, call: &Call<'_>, blob: &[u8]) -> Result<Value, Fault> {
        let view = call.services.region.view();
        let parsed = ParsedBlob::parse(blob).map_err(|_| messages::internal())?;
        let key = view.key(&parsed.key_id()).ok_or_else(messages::internal)?;
        let prefix = parsed.material_id_prefix();
        let version = key.versions().find(|(_, material)| material.id.bytes().starts_with(prefix));
        let (version, _) = version.ok_or_else(messages::internal)?;
        // The key may have changed since `terms`.
        self.check_traits(key)?;
        Ok(json!({ "ciphertext": versioned::write(version, blob), "key_version": version }))
    }
}

fn context_for_encryption(call: &Call<'_>, binding: &Binding) -> BTreeMap<String, String> {
    if let Some(warning) = binding.warning() {
        call.warning.get_or_init(|| warning);
    }
    binding.encryption_context()
}
