//! Tang's two operations, as calls of the KMS API.

use anyhow::{Context, Result};
use keystead_api::kms::{
    DeriveSharedSecretRequest, DeriveSharedSecretResponse, GetPublicKeyRequest,
    KeyAgreementAlgorithmSpec, ListResourceTagsRequest, SignRequest, SignResponse,
    SigningAlgorithmSpec, Tag,
};
use keystead_aws_client::hedging::CallError;
use keystead_cluster_client::pager;
use keystead_crypto::ecdsa_encoding;
use keystead_crypto::ecmr::{NUMBER_LEN, Point};
use keystead_types::tang::{self, ADDRESSES_TAG, MACHINE_TAG, MachineName, PINNABLE_TAG};
use serde_json::Value;

use super::cluster::Calls;
use super::jose::{self, Advertisement, Role};
use super::refusal::Refusal;

struct MarkedKey {
    arn: String,
    point: Point,
    /// The value of [`PINNABLE_TAG`].
    pinnable_beside: Option<String>,
}

/// Multiplies the client's point by an exchange key. The node checks the mark, the address and the
/// machine's current key, so that each unlock and each refusal is one audit record.
pub(super) async fn recover(
    calls: &Calls<'_>,
    machine: &MachineName,
    thumbprint: &str,
    point: &Point,
) -> Result<Value, Refusal> {
    let request = DeriveSharedSecretRequest {
        key_id: Some(machine.thumbprint_alias(thumbprint)),
        key_agreement_algorithm: Some(KeyAgreementAlgorithmSpec::Ecdh.into()),
        public_key: Some(point.public_key_der().to_vec().into()),
        ..Default::default()
    };
    let read = |output: DeriveSharedSecretResponse| {
        Point::from_uncompressed(output.shared_secret())
            .context("the node's program is too old for Tang")
    };
    let product = calls.call(&request, read).await?;
    Ok(jose::public_jwk(&product, Role::Exchange))
}

/// Signs the current public keys of a machine, also with the older key that `trusted` may name.
pub(super) async fn advertise(
    calls: &Calls<'_>,
    machine: &MachineName,
    trusted: Option<&str>,
) -> Result<Value, Refusal> {
    let exchange = find_key(calls, machine, machine.exchange_alias(), Role::Exchange).await?;
    let signing = find_key(calls, machine, machine.signing_alias(), Role::Signing).await?;
    let mut listed = vec![signing.point.clone()];
    let names_of_current = [jose::thumbprint, jose::legacy_thumbprint].map(|of| of(&signing.point));
    let mut signers = vec![signing];
    if let Some(older) = trusted.filter(|asked| names_of_current.iter().all(|own| own != asked)) {
        let alias = machine.thumbprint_alias(older);
        let pinned = find_key(calls, machine, alias, Role::Signing).await?;
        // Clevis binds only if the advertisement also lists the pinned key.
        if pinned.pinnable_beside.as_deref() == signers[0].arn.rsplit('/').next() {
            listed.push(pinned.point.clone());
        }
        signers.push(pinned);
    }
    let advertisement = Advertisement::new(&exchange.point, &listed);

    let mut signatures = Vec::new();
    for MarkedKey { arn, .. } in signers {
        let request = SignRequest {
            key_id: Some(arn),
            message: Some(advertisement.signing_input().into()),
            signing_algorithm: Some(SigningAlgorithmSpec::EcdsaSha512.into()),
            ..Default::default()
        };
        signatures.push(calls.call(&request, read_signature).await?);
    }
    Ok(advertisement.with_signatures(&signatures))
}

/// Returns the key of an alias, if it is enabled, marked for this machine and open to the client.
async fn find_key(
    calls: &Calls<'_>,
    machine: &MachineName,
    alias: String,
    role: Role,
) -> Result<MarkedKey, Refusal> {
    let request = GetPublicKeyRequest { key_id: Some(alias.clone()), ..Default::default() };
    let key = calls.call(&request, Ok).await?;
    let arn = key.key_id().to_owned();
    let tags = list_tags(calls, &arn).await?;
    let tag = |name| tags.iter().find(|tag| tag.tag_key() == name)?.tag_value.as_deref();
    if tag(MACHINE_TAG) != Some(machine.as_str()) {
        return Err(Refusal::forbidden(format!("{arn} lacks the tag {MACHINE_TAG}={machine}")));
    }
    if role == Role::Exchange && !tang::allows_address(tag(ADDRESSES_TAG), calls.client) {
        let cause = format!("the tag {ADDRESSES_TAG} of {arn} does not allow {}", calls.client);
        return Err(Refusal::forbidden(cause));
    }
    let pinnable_beside = tag(PINNABLE_TAG).map(str::to_owned);
    match Point::from_public_key_der(key.public_key()) {
        Ok(point) if key.key_usage().as_text() == role.usage().as_str() => {
            Ok(MarkedKey { arn, point, pinnable_beside })
        }
        _ => Err(Refusal::unknown_key(format!("{alias} is no {} key on P-521", role.name()))),
    }
}

async fn list_tags(calls: &Calls<'_>, arn: &str) -> Result<Vec<Tag>, CallError> {
    let tags = pager::all("ListResourceTags", |marker| async move {
        let request = ListResourceTagsRequest { key_id: Some(arn.to_owned()), marker, limit: None };
        let page = calls.call(&request, Ok).await?;
        Ok((page.tags, page.next_marker))
    });
    tags.await.map_err(|error| {
        error.downcast().unwrap_or_else(|other| CallError::Unavailable(other.to_string()))
    })
}

fn read_signature(output: SignResponse) -> Result<Vec<u8>> {
    ecdsa_encoding::to_fixed(output.signature(), NUMBER_LEN).context("the signature is malformed")
}
