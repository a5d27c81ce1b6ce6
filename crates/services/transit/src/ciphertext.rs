//! The ciphertext of a request: ours, or one that Vault wrote before its key was migrated.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_api::ErrorCode;
use keystead_auth::transit_input::VaultCiphertext;
use keystead_crypto::blob::ParsedBlob;
use keystead_kms::Input;
use keystead_kms::operations::Operation;

use crate::binding::Binding;
use crate::call::{Call, KeyName, Terms};
use crate::fault::Fault;
use crate::versioned::Versioned;

pub(crate) struct Ciphertext {
    pub bytes: Bytes,
    binding: Binding,
    writer: Writer,
}

enum Writer {
    Keystead,
    Vault {
        version: u32,
    },
    /// It does not have our header, and the key has no such version from Vault.
    Unknown {
        version: u64,
    },
}

impl Ciphertext {
    /// Finds out who wrote the ciphertext.
    pub async fn identify(
        call: &Call<'_>,
        key: &KeyName<'_>,
        Versioned { version, bytes }: Versioned,
        mut binding: Binding,
    ) -> Result<Self, Fault> {
        // Vault's random nonce can look like our header, but it cannot also have the id of a key.
        let named = ParsedBlob::parse(&bytes).ok().map(|blob| blob.key_id());
        if named.is_some_and(|id| call.services.region.view().key(&id).is_some()) {
            return Ok(Self { bytes, binding, writer: Writer::Keystead });
        }
        // The View above may lack a key that is very new.
        let key = Box::pin(call.peek(key)).await?.filter(|key| Some(key.id) != named);
        let material = key.as_ref().and_then(|key| key.vault_material(version.try_into().ok()?));
        if material.is_some_and(|material| !material.is_derived) {
            // Vault has ignored the context, so no policy may rely on what the caller claims.
            binding.context.clear();
        }
        let writer = match (material.and_then(|material| material.vault_version), named) {
            (Some(version), _) => Writer::Vault { version: version.get() },
            (None, Some(_)) => Writer::Keystead,
            (None, None) => Writer::Unknown { version },
        };
        Ok(Self { bytes, binding, writer })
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
        mut terms: Terms,
    ) -> Result<O::Output, Fault> {
        match self.writer {
            Writer::Keystead => {
                let is_allowed = call.services.mounts.earlier.decrypt_repeated_names;
                terms.refusal =
                    terms.refusal.or(self.binding.check_names().err().filter(|_| !is_allowed));
                Ok(call.invoke_on_terms::<O>(input, terms).await?)
            }
            // Vault has bound each byte of the context, also those of a repeated name.
            Writer::Vault { version } => {
                let Binding { context, associated_data } = self.binding;
                let mut request = call.context_with_terms(terms)?;
                request.vault_ciphertext =
                    Some(Box::new(VaultCiphertext { version, context, associated_data }));
                Ok(Box::pin(call.services.kms.invoke::<O>(&request, input)).await.result?)
            }
            // The call fails, but it checks the caller and writes the audit record.
            Writer::Unknown { version } => call
                .invoke_on_terms::<O>(input, terms)
                .await
                .map_err(|error| name_missing_version(error.into(), version)),
        }
    }
}

fn name_missing_version(fault: Fault, version: u64) -> Fault {
    if fault.code != Some(ErrorCode::InvalidCiphertextException) {
        return fault;
    }
    let message = format!(
        "invalid ciphertext: Keystead did not write it, and the key has no version {version} from Vault; \
         `keystead migrate` adds those"
    );
    Fault { message, ..fault }
}
