//! The ciphertext of a request: ours, or one that Vault wrote before its key was migrated.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_access::context::VaultCiphertext;
use keystead_api::Error;
use keystead_crypto::blob::ParsedBlob;
use keystead_kms::Input;
use keystead_kms::operations::Operation;

use crate::binding::Binding;
use crate::call::{Call, KeyName};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::versioned;

pub(crate) struct Ciphertext {
    pub bytes: Bytes,
    binding: Binding,
    /// Set if it has Vault's format.
    vault_version: Option<u32>,
}

impl Ciphertext {
    pub async fn read(
        call: &Call<'_>,
        key: &KeyName<'_>,
        item: &mut Fields,
        mut binding: Binding,
    ) -> Result<Self, Fault> {
        let missing = || Fault::invalid("missing ciphertext to decrypt");
        let (version, bytes) =
            versioned::read_with_version(item, "ciphertext")?.ok_or_else(missing)?;
        // Vault's random nonce can look like our header, but it cannot also have the id of a key.
        let named = ParsedBlob::parse(&bytes).ok().map(|blob| blob.key_id());
        if named.is_some_and(|id| call.services.region.view().key(&id).is_some()) {
            return Ok(Self { bytes, binding, vault_version: None });
        }
        // The View above may lack a key that is very new.
        let key = Box::pin(call.peek(key)).await?.filter(|key| Some(key.id) != named);
        let material = key.as_ref().and_then(|key| key.vault_material(version));
        if material.is_some_and(|material| !material.is_derived) {
            // Vault has ignored the context, so no policy may rely on what the caller claims.
            binding.context.clear();
        }
        Ok(Self { bytes, binding, vault_version: material.map(|_| version) })
    }

    /// Returns the pairs that the decryption will prove.
    pub fn encryption_context(&self) -> BTreeMap<String, String> {
        self.binding.encryption_context()
    }

    /// Calls an operation whose input has this ciphertext.
    pub async fn invoke<O: Operation>(
        self,
        call: &Call<'_>,
        input: Input<O::Input>,
    ) -> Result<O::Output, Error> {
        let Some(version) = self.vault_version else { return call.invoke::<O>(input).await };
        let Binding { context, associated_data } = self.binding;
        let mut request = call.context_for_record()?;
        request.vault_ciphertext =
            Some(Box::new(VaultCiphertext { version, context, associated_data }));
        Box::pin(call.services.kms.invoke::<O>(&request, input)).await.result
    }
}
