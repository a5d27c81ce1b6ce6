//! Reads `[seal]`: the seals with which a node unwraps the root key without an operator.

use anyhow::{Result, anyhow, ensure};
use keystead_hsm::Pkcs11Key;
use keystead_lifecycle::seals::{AutomaticSeals, KmsKey};
use keystead_net::bearer_secrets::parse_secure_url;

use super::read::{SettingsReader, expand_home_unless_present};
use super::settings;

/// Reads all configured seals. Empty entries in `seal.path` are ignored.
pub fn read_seals(read: &SettingsReader) -> Result<AutomaticSeals> {
    let files = read.string_list(settings::SEAL_PATH)?.into_iter().filter(|path| !path.is_empty());
    let files = files.map(|path| expand_home_unless_present(&path)).collect::<Result<_>>()?;
    Ok(AutomaticSeals {
        files,
        copied_from: read.path(settings::SEAL_COPIED_FROM)?,
        pkcs11: read_pkcs11_key(read)?,
        kms: read_kms_key(read)?,
    })
}

fn read_pkcs11_key(read: &SettingsReader) -> Result<Option<Pkcs11Key>> {
    let Some(module) = read.path(settings::SEAL_PKCS11_MODULE)? else { return Ok(None) };
    Ok(Some(Pkcs11Key {
        module,
        token_label: read.required_text(settings::SEAL_PKCS11_TOKEN)?,
        key_label: read.required_text(settings::SEAL_PKCS11_KEY)?,
        pin_file: expand_home_unless_present(&read.required_text(settings::SEAL_PKCS11_PIN_FILE)?)?,
    }))
}

fn read_kms_key(read: &SettingsReader) -> Result<Option<KmsKey>> {
    let Some(key) = read.text(settings::SEAL_KMS_KEY)? else { return Ok(None) };
    ensure!(
        !key.contains("alias/"),
        "seal.kms_key = {key:?} is an alias, which may point to another key later: use the key's \
        id or ARN"
    );
    let region = read.required_text(settings::SEAL_KMS_REGION)?;
    let endpoint = read.text(settings::SEAL_KMS_ENDPOINT)?;
    if let Some(url) = &endpoint {
        ensure!(
            parse_secure_url(url).is_some(),
            "seal.kms_endpoint = {url:?} must use https, or http on the loopback address"
        );
    }
    let named = KmsKey::new(key, region, endpoint);
    named.map(Some).map_err(|reason| anyhow!("seal.kms_key: {reason}"))
}
