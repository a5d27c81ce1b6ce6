//! Records where new credentials come from, and which certificates are in use.

use keystead_types::AccountId;

use crate::cluster_versions::CREDENTIALS_VERSION;
use crate::limits::{ANCESTORS_PER_CREDENTIAL, CERTIFICATES_PER_ACCOUNT};
use crate::proto::change_renewal::Change;
use crate::proto::command::Operation;
use crate::proto::{
    CertificateRecord, ChangeRenewal, Command, CredentialLink, LinkKind, OriginRecord,
};
use crate::transition::Transition;
use crate::view::View;

/// A long chain loses links from its middle, and never so many at its beginning and at its end.
const KEPT_AT_EACH_END: usize = 16;

/// Records the origin of the credential that a successful command has made, if any.
pub(super) fn record(next: &mut Transition<'_>, command: &Command, operation: &Operation) {
    if next.view.cluster_version() < CREDENTIALS_VERSION {
        return;
    }
    let Some(made) = operation.made_credential() else { return };
    // The token of a login has the id of the session that asks for it.
    let mut ancestors = command.author_links.clone();
    ancestors.retain(|link| *link != made);
    match operation {
        // A token ends with its parent and with its access key, which its own record names.
        Operation::CreateToken(op) => {
            let Some(token) = &op.token else { return };
            let issuer = CredentialLink::credential(made.account, token.issuer.as_str());
            if !token.parent.is_empty() || ancestors == [issuer] {
                return;
            }
        }
        Operation::ChangeRenewal(op) => {
            if let Some(certificate) = renewed_certificate(next.view, op, &made, &ancestors) {
                learn_certificate(next, &certificate);
            }
            if next.view.certificate(&made.name).is_none() {
                return;
            }
        }
        _ => ancestors = with_earlier_links(next.view, ancestors),
    }
    if !ancestors.is_empty() {
        next.put_origin(OriginRecord { credential: Some(made), ancestors });
    }
}

/// Adds the ancestors and the user of the author's access key, which a thief may delete later.
fn with_earlier_links(view: &View, links: Vec<CredentialLink>) -> Vec<CredentialLink> {
    let Some(first) = links.first() else { return links };
    let Some(key) = view.access_key_by_text(&first.name) else { return links };
    let user =
        key.user.map(|id| CredentialLink::new(LinkKind::User, first.account, id.to_string()));
    let mut all = view.registry.ancestors(first).to_vec();
    for link in user.into_iter().chain(links) {
        if !all.contains(&link) {
            all.push(link);
        }
    }
    // Sessions go first, then deleted access keys. Of equals, the oldest goes.
    let worth = |link: &CredentialLink| match link.kind() {
        LinkKind::Credential if link.is_temporary() => 0,
        LinkKind::Credential if view.access_key_by_text(&link.name).is_none() => 1,
        _ => 2,
    };
    while all.len() > ANCESTORS_PER_CREDENTIAL {
        let middle = KEPT_AT_EACH_END..all.len() - KEPT_AT_EACH_END;
        let place = middle.min_by_key(|place| worth(&all[*place]));
        all.remove(place.unwrap_or(KEPT_AT_EACH_END));
    }
    all
}

/// A renewal keeps the public key of the certificate that asks for it.
fn renewed_certificate(
    view: &View,
    op: &ChangeRenewal,
    made: &CredentialLink,
    ancestors: &[CredentialLink],
) -> Option<CertificateRecord> {
    let Some(Change::RenewOperator(renewal)) = &op.change else { return None };
    let operator = renewal.operator.as_ref()?;
    Some(CertificateRecord {
        fingerprint: made.name.clone(),
        public_key: ancestors.iter().find(|link| link.kind() == LinkKind::PublicKey)?.name.clone(),
        account: None,
        owner: operator.name.clone(),
        user_name: String::new(),
        begins_ms: view.clock.0,
        expires_ms: operator.expires_ms,
    })
}

/// A certificate for which there is no room works all the same, and can be revoked.
pub(super) fn learn_certificate(next: &mut Transition<'_>, record: &CertificateRecord) {
    let is_needed = match next.view.certificate(&record.fingerprint) {
        Some(known) => **known != *record,
        None => next.view.registry.certificate_count(record.account) < CERTIFICATES_PER_ACCOUNT,
    };
    let is_valid = record.account.is_none_or(|number| AccountId::from_number(number).is_some());
    if is_needed && is_valid && next.view.cluster_version() >= CREDENTIALS_VERSION {
        next.put_certificate(record.clone());
    }
}
