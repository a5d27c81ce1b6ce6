//! Generates, encrypts and decrypts stored keys. Each function is one call of KMS.

use std::sync::Arc;

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms};
use keystead_auth::pipeline::ServiceError;
use keystead_kms::Input;
use keystead_kms::operations::Operation;
use keystead_kms::operations::decrypt::Decrypt;
use keystead_kms::operations::encrypt::Encrypt;
use keystead_kms::operations::generate_data_key::GenerateDataKey;
use keystead_kms::operations::generate_data_key_pair::GenerateDataKeyPair;
use keystead_state_machine::View;
use keystead_state_machine::proto::StoredKeyRecord;

use crate::action;
use crate::scope::{Scope, Step, encryption_context};

pub use keystead_policy::condition_keys::StoredKeyUse as Use;

pub const MAX_SECRET_BYTES: usize = 16 * 1024;
/// A fetch begins again if the stored key has changed meanwhile.
const MAX_FETCH_ATTEMPTS: usize = 8;

pub struct Fetched {
    pub record: Arc<StoredKeyRecord>,
    pub secret: Bytes,
}

impl Scope<'_> {
    /// Returns a new random key for this id, and its ciphertext.
    pub async fn generate(&self, id: &str, bytes: i32) -> Result<(Bytes, Bytes), Error> {
        let input = kms::GenerateDataKeyRequest {
            key_id: Some(self.key_arn.clone()),
            number_of_bytes: Some(bytes),
            encryption_context: encryption_context(id),
            ..Default::default()
        };
        let output = self.invoke::<GenerateDataKey>(input.into()).await?;
        Ok((output.plaintext.unwrap_or_default(), output.ciphertext_blob.unwrap_or_default()))
    }

    /// Returns a new private key in PKCS #8, and its SubjectPublicKeyInfo.
    pub async fn generate_pair(
        &self,
        id: &str,
        spec: kms::DataKeyPairSpec,
    ) -> Result<(Bytes, Bytes), Error> {
        let input = kms::GenerateDataKeyPairRequest {
            key_id: Some(self.key_arn.clone()),
            key_pair_spec: Some(spec.into()),
            encryption_context: encryption_context(id),
            ..Default::default()
        };
        let output = self.invoke::<GenerateDataKeyPair>(input.into()).await?;
        Ok((
            output.private_key_plaintext.unwrap_or_default(),
            output.public_key.unwrap_or_default(),
        ))
    }

    /// Returns the ciphertext of a client's own key.
    pub async fn encrypt(&self, id: &str, secret: &[u8]) -> Result<Bytes, Error> {
        if !(1..=MAX_SECRET_BYTES).contains(&secret.len()) {
            let text = format!("A stored key has 1 to {MAX_SECRET_BYTES} bytes.");
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        let input = kms::EncryptRequest {
            key_id: Some(self.key_arn.clone()),
            plaintext: Some(Bytes::copy_from_slice(secret)),
            encryption_context: encryption_context(id),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.plaintext);
        Ok(self.invoke::<Encrypt>(input).await?.ciphertext_blob.unwrap_or_default())
    }

    /// Decrypts the stored key that `select` finds, and that it allows for this use. `id` names the
    /// wanted key, if that is known.
    ///
    /// The usual fetch passes the read barrier once. It selects on the node's own View, and again after
    /// Decrypt, whose barrier has brought that View up to date. An error of `select` reaches the client
    /// only through an authorised step.
    pub async fn fetch<F: ServiceError>(
        &self,
        (id, purpose): (&str, Use),
        select: &(dyn Fn(&View) -> Result<Arc<StoredKeyRecord>, F> + Sync),
    ) -> Result<Fetched, F> {
        let selected = || select(&self.services.region.view()).ok();
        for _ in 0..MAX_FETCH_ATTEMPTS {
            let mut context = self.next_context()?;
            context.stored_key_use = Some(purpose.name());
            let Some(record) = selected().filter(|record| record.unarchived_index == 0) else {
                let step = Step { event_name: "FindStoredKey", action: action::FETCH, id };
                let record = self.read_in(&context, step, &|view| select(view)).await?;
                self.wait_for_archive([&record]).await?;
                continue;
            };
            let input = kms::DecryptRequest {
                key_id: Some(self.key_arn.clone()),
                ciphertext_blob: Some(record.ciphertext.clone().into()),
                encryption_context: encryption_context(&record.id),
                ..Default::default()
            };
            let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
            let output = self.note(
                Box::pin(self.services.kms.invoke::<Decrypt>(&context, input)).await.result,
            )?;
            if let Some(record) = selected().filter(|latest| latest.ciphertext == record.ciphertext)
            {
                return Ok(Fetched { record, secret: output.plaintext.unwrap_or_default() });
            }
        }
        let text = "The stored key changes too often to be read. Try again.";
        Err(Error::new(ErrorCode::ThrottlingException, text).into())
    }

    /// Makes a call that prepares a new stored key.
    async fn invoke<O: Operation>(&self, input: Input<O::Input>) -> Result<O::Output, Error> {
        let mut context = self.next_context()?;
        context.is_part_of_change = true;
        self.note(Box::pin(self.services.kms.invoke::<O>(&context, input)).await.result)
    }
}
