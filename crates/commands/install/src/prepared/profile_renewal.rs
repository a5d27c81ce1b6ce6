//! Renews the operator's certificate in a profile when a command uses it.
//!
//! The key stays the same, so one file is replaced, in one step. A failure never stops the command.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::RenewCertificateRequest;
use keystead_files::atomic::Draft;
use keystead_health::NOTICE_MS;
use keystead_lifecycle::renewal::{is_due, lasts_too_long, stems_from_kit, to_pem};
use keystead_net::certificate_facts::{
    CertificateFacts, KIT_OPERATOR_CA, OPERATOR_ISSUER, machine_time,
};
use keystead_terminal::prompt::warn;

use super::operator_profile::CERTIFICATE_FILE;

/// In an outage, a command must not wait long for something that can be done next time.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Keeps the certificate from the kit, which a cluster accepts without a record of its renewal.
const FIRST_CERTIFICATE_FILE: &str = "operator-first.crt";

/// Returns the file of the profile's first certificate, if `error` may come from a restore that has
/// lost its renewal.
pub fn fallback_after(error: &anyhow::Error, folder: &Path) -> Option<PathBuf> {
    let renewed = folder.join(CERTIFICATE_FILE).canonicalize().ok()?;
    let first = renewed.with_file_name(FIRST_CERTIFICATE_FILE);
    let is_valid = CertificateFacts::from_file(&first).first()?.is_valid_at(machine_time());
    // A reset can overtake the node's TLS alert, so a refusal has no error of its own.
    (is_valid && error.is::<AdminClientError>()).then_some(first)
}

pub async fn renew_if_due(client: &mut AdminClient, folder: &Path) {
    let (file, now) = (folder.join(CERTIFICATE_FILE), machine_time());
    let Some(old) = CertificateFacts::from_file(&file).into_iter().next() else { return };
    let is_needed = is_due(&old, now) || is_from_wrong_clock(&old);
    if !stems_from_kit(&old) || !is_needed {
        return;
    }
    if let Err(error) = Box::pin(renew(client, &file, &old)).await
        && old.expires <= now.plus(NOTICE_MS)
    {
        let (file, end) = (file.display(), old.expires);
        warn([format!("{file} expires at {end}, and was not renewed: {error:#}")]);
    }
}

/// The cluster ends such a renewal before its date, so the profile needs another one.
fn is_from_wrong_clock(certificate: &CertificateFacts) -> bool {
    certificate.issuer.starts_with(OPERATOR_ISSUER)
        && lasts_too_long(certificate.expires, machine_time())
}

async fn renew(client: &mut AdminClient, file: &Path, old: &CertificateFacts) -> Result<()> {
    let file = file.canonicalize()?;
    // This comes first, so that the cluster issues nothing for a profile that is read-only.
    let draft = draft_like(&file, &file)?;
    let asking = client.operators().renew_certificate(RenewCertificateRequest {});
    let answer = tokio::time::timeout(TIMEOUT, asking).await.context("the node did not answer")?;
    let text = answer.into_message()?.certificate;
    let new = check_answer(&text, old)?;
    if old.issuer.starts_with(KIT_OPERATOR_CA) {
        let first = to_pem(std::slice::from_ref(old));
        draft_like(&file, &file.with_file_name(FIRST_CERTIFICATE_FILE))?
            .finish(first.as_bytes())?;
    }
    Ok(draft.finish(new.as_bytes())?)
}

fn draft_like(model: &Path, target: &Path) -> Result<Draft> {
    let draft = Draft::unique(target).context("its folder cannot be written")?;
    // Under sudo, the file must remain its owner's.
    let before = model.metadata()?;
    let is_root = rustix::process::geteuid().is_root();
    let owner = if is_root { (Some(before.uid()), Some(before.gid())) } else { (None, None) };
    draft.set_access(owner, before.permissions())?;
    Ok(draft)
}

/// Returns the PEM text that may replace `old`, with which this command has just connected.
fn check_answer(text: &str, old: &CertificateFacts) -> Result<String> {
    let new = CertificateFacts::from_pem(text.as_bytes()).into_iter().next();
    let new = new.context("the node's answer has no certificate")?;
    ensure!(new.public_key == old.public_key, "the node's answer does not fit its key");
    ensure!(
        new.begins <= old.begins && (new.expires >= old.expires || is_from_wrong_clock(old)),
        "the node's answer would shorten it"
    );
    Ok(to_pem(&[new]))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P384_SHA384, date_time_ymd};

    use super::*;

    fn certificate(key: &KeyPair, last_year: i32) -> CertificateFacts {
        let mut parameters = CertificateParams::default();
        parameters.not_after = date_time_ymd(last_year, 1, 1);
        CertificateFacts::parse(parameters.self_signed(key).unwrap().der()).unwrap()
    }

    #[test]
    fn a_shorter_certificate_or_another_key_or_curve_is_refused() {
        const P384_OID: [u8; 7] = [6, 5, 0x2b, 0x81, 4, 0, 0x22];
        let generate = || KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
        let key = generate();
        let (old, new) = (certificate(&key, 2030), certificate(&key, 2031));
        let mut der = new.der.to_vec();
        let curve = der.windows(P384_OID.len()).position(|bytes| bytes == P384_OID).unwrap();
        der[curve + P384_OID.len() - 1] += 1;
        let on_other_curve = CertificateFacts::parse(&der).unwrap();

        check_answer(&to_pem(&[new]), &old).unwrap();
        for wrong in [on_other_curve, certificate(&generate(), 2031), certificate(&key, 2029)] {
            check_answer(&to_pem(&[wrong]), &old).unwrap_err();
        }
    }
}
