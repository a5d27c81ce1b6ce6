//! Attested recipients. If a request has an attestation document, the secret in the response is
//! encrypted for the key in that document and never returned as plaintext.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_nitro::Attestation;
use keystead_types::{AccountId, UnixMillis};

use crate::call::Call;
use crate::service::Kms;

pub(crate) async fn verify_attestation(
    kms: &Kms,
    account: AccountId,
    recipient: &kms::RecipientInfo,
    now: UnixMillis,
) -> Result<Attestation, Error> {
    let Some(roots) = kms.attestation_cas.clone() else {
        let text =
            "Recipient needs the setting attestation.ca_file, which this node does not have.";
        return Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    };
    let Some(document) = recipient.attestation_document.clone() else {
        return Err(messages::missing_required_field("recipient.attestationDocument"));
    };
    // The document and its certificates have five P-384 signatures. Verifying them takes
    // milliseconds, so use the thread pool.
    let verified = kms.private_key_pool.run(account, move || roots.verify(&document, now)).await?;
    verified.map_err(|why| {
        let text = format!("The attestation document is not valid: {why}.");
        Error::new(ErrorCode::ValidationException, text)
    })
}

/// Returns a secret as (plaintext, `CiphertextForRecipient`). Exactly one of the two is set.
pub(crate) fn encrypt_if_attested(
    call: &Call<'_>,
    secret: &[u8],
) -> Result<(Option<Bytes>, Option<Bytes>), Error> {
    let Some(recipient) = call.recipient else {
        return Ok((Some(Bytes::copy_from_slice(secret)), None));
    };
    let enveloped = recipient.recipient_key.encrypt(secret).map_err(|_| messages::internal())?;
    Ok((None, Some(enveloped.into())))
}

/// Returns the fields that CloudTrail records for a recipient.
pub(crate) fn audit_fields(recipient: &Attestation) -> BTreeMap<String, String> {
    let pcrs = recipient.pcrs.iter().filter_map(|(index, value)| {
        let name = match (recipient.is_tpm, index) {
            (false, 0) => "EnclaveImageDigest".to_owned(),
            (false, 1..=4 | 8) => format!("EnclavePCR{index}"),
            (true, 4 | 7..=9 | 16 | 23) => format!("NitroTPMPCR{index}"),
            _ => return None,
        };
        Some((format!("attestationDocument{name}"), STANDARD.encode(value)))
    });
    pcrs.chain([("attestationDocumentModuleId".to_owned(), recipient.module_id.clone())]).collect()
}
