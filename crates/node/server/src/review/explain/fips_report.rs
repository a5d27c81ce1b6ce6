//! Lists the keys and seals that `fips.refuse_unapproved` affects.

use keystead_admin_api::proto::{FipsReport, UnapprovedUse};
use keystead_crypto::fips::{self, Service};
use keystead_state_machine::Key;
use keystead_types::{KeySpec, KeyUsage, MessageType, Origin};

use super::Explainer;

impl Explainer<'_> {
    /// Returns `None` if the operator has not asked for this, and FIPS 140 is of no concern to the node.
    pub fn fips_report(&self, is_requested: bool) -> Option<FipsReport> {
        if !(is_requested || fips::IS_BUILD || fips::refuses_unapproved()) {
            return None;
        }
        let mut report = FipsReport::default();
        for key in self.view.accounts().flat_map(|account| self.view.keys_of(account.id, None)) {
            let row = |(service, refused)| {
                to_proto(self.region.key_arn(key).to_string(), service, refused)
            };
            report.keys.extend(refused_uses(key).map(row));
        }
        for root in self.view.wrapped_root_keys() {
            let row =
                |service| to_proto(root.seal_id.clone(), service, "unseal, break-glass, restore");
            report.seals.extend(root.unapproved_service().map(row));
        }
        Some(report)
    }
}

fn refused_uses(key: &Key) -> impl Iterator<Item = (Service, &'static str)> {
    let own = match key.usage {
        KeyUsage::EncryptDecrypt if key.spec != KeySpec::SymmetricDefault => {
            Some((Service::RsaOaep, "Encrypt, Decrypt, ReEncrypt"))
        }
        KeyUsage::SignVerify => match Service::of_signature(key.spec, MessageType::Digest) {
            Some(service @ Service::Secp256k1) => Some((service, "Sign, Verify")),
            service => service.map(|service| (service, "Sign and Verify of a DIGEST")),
        },
        _ => None,
    };
    let import =
        (key.origin == Origin::External).then_some((Service::RsaOaep, "ImportKeyMaterial"));
    own.into_iter().chain(import).filter(|(service, _)| !service.is_approved())
}

fn to_proto(of: String, service: Service, refused: &str) -> UnapprovedUse {
    UnapprovedUse { of, service: service.name().to_owned(), refused: refused.to_owned() }
}
