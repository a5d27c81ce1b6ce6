//! The keys with which a cluster signs checkpoints and digests. They are in the replicated state.

use keystead_audit_store::Verifier;
use keystead_background::spawn_blocking;
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::Purpose;
use keystead_crypto::material::KeyMaterial;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{self, AuditKey, command};
use keystead_types::{KeySpec, lower_hex};

pub(crate) const CHECKPOINT_KEY: KeySpec = KeySpec::EccNistEdwards25519;
/// `aws cloudtrail validate-logs` knows only RSA.
pub(crate) const DIGEST_KEY: KeySpec = KeySpec::Rsa2048;

fn aad(spec: KeySpec) -> Vec<u8> {
    format!("audit key {}", spec.as_str()).into_bytes()
}

fn stored(view: &View, spec: KeySpec) -> Option<&AuditKey> {
    if spec == CHECKPOINT_KEY { view.audit().checkpoint_key() } else { view.audit().digest_key() }
}

/// Returns the cluster's key of this spec. If there is none, proposes one; the first proposal wins.
pub(crate) async fn open_or_create(
    region: &RegionServer,
    spec: KeySpec,
) -> Result<KeyMaterial, String> {
    if stored(&region.view(), spec).is_none() {
        let generated = spawn_blocking(move || KeyMaterial::generate(spec)).await;
        let key = generated.map_err(text)?.map_err(text)?;
        let sealed = region.keyring().encrypt_value(Purpose::Credential, &aad(spec), &key.encode());
        let public = key.public_key().map(|public| public.der().to_vec()).unwrap_or_default();
        let key = Some(AuditKey { public, sealed_private: sealed.map_err(text)?, created_ms: 0 });
        let (checkpoint_key, digest_key) =
            if spec == CHECKPOINT_KEY { (key, None) } else { (None, key) };
        let create = proto::CreateAuditKeys { checkpoint_key, digest_key };
        region.propose_system(command::Operation::CreateAuditKeys(create)).await.map_err(text)?;
    }
    let view = region.view();
    let sealed = &stored(&view, spec).ok_or("the key was not stored")?.sealed_private;
    let encoded =
        region.keyring().decrypt_value(Purpose::Credential, &aad(spec), sealed).map_err(text)?;
    KeyMaterial::decode(spec, &encoded).map_err(text)
}

pub(crate) fn text(error: impl ToString) -> String {
    error.to_string()
}

fn key_name(view: &View) -> Option<String> {
    Some(format!("keystead/{}/{}", view.region()?, view.cluster_id()?))
}

pub(crate) fn verifier(view: &View) -> Result<Verifier, String> {
    let keys = view.audit().checkpoint_keys().map(|key| &key.public[..]);
    let verifier = || Verifier::new(&key_name(view)?, keys);
    let too_early = "the cluster signs its audit trail once all members run version 0.3.0 or later";
    verifier().ok_or_else(|| too_early.to_owned())
}

/// Returns an RSA-2048 key in the form of PKCS#1, which follows a fixed prefix in its
/// SubjectPublicKeyInfo, and the fingerprint by which digests name it.
pub(crate) fn pkcs1_and_fingerprint(der: &[u8]) -> (&[u8], String) {
    let pkcs1 = der.get(24..).unwrap_or_default();
    (pkcs1, lower_hex(&sha256(pkcs1)[..16]))
}
