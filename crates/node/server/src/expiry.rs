//! The certificates and the imported key material that expire soon.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use keystead_admin_api::proto::{Expiry, ExpiryKind};
use keystead_auth::resource::key_arn;
use keystead_lifecycle::renewal::NodeRenewal;
use keystead_net::tls::ServedChain;
use keystead_net::validity::Validity;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_review_api::MATERIAL_NOTICE_MS;
use keystead_state_machine::{Key, View};
use keystead_types::{KeyState, UnixMillis};

/// The certificates that a node uses.
#[derive(Default)]
pub struct NodeCertificates {
    pub served: Vec<ServedChain>,
    /// The CAs as they were at the node's start.
    pub trusted: Vec<Validity>,
    /// A development node has none.
    pub renewal: Option<Arc<NodeRenewal>>,
    /// Whether the node has a folder that was written after `--successor add`.
    pub has_successor_ca: bool,
}

impl NodeCertificates {
    /// Returns each certificate once, earliest expiry first. Two listeners may share a file.
    pub fn all(&self) -> BTreeSet<Validity> {
        let served = self.served.iter().flat_map(ServedChain::validities);
        served.chain(self.trusted.iter().cloned()).collect()
    }

    /// A listener knows only the installed file, even while it presents a renewal.
    pub fn with_actual_file(&self, mut one: Validity) -> Validity {
        if let Some(file) = self.renewal.as_ref().and_then(|it| it.renewed_file_of(&one)) {
            one.file = file;
        }
        one
    }

    pub fn expiring(&self) -> Vec<Expiry> {
        let now = clock::now();
        let due = self.all().into_iter().filter(|one| one.expires_soon(now));
        due.map(|one| describe_certificate(self.with_actual_file(one))).collect()
    }

    /// Returns when the first CA of each file expires, or `None` for a file without a CA.
    pub fn first_ca_expiries(&self) -> BTreeMap<PathBuf, Option<UnixMillis>> {
        let mut files = BTreeMap::<_, Option<_>>::new();
        for certificate in self.all() {
            let first = files.entry(certificate.file).or_default();
            if certificate.is_ca {
                first.get_or_insert(certificate.expires);
            }
        }
        files
    }
}

fn describe_certificate(certificate: Validity) -> Expiry {
    let kind = if certificate.is_ca { ExpiryKind::Ca } else { ExpiryKind::Certificate };
    Expiry {
        kind: kind.into(),
        name: certificate.file.display().to_string(),
        subject: certificate.subject,
        expires_ms: certificate.expires.0,
    }
}

/// Returns up to `limit` keys whose imported material expires soon, earliest first.
pub fn expiring_material(region: &RegionServer, limit: usize) -> Vec<Expiry> {
    let view = region.view();
    let horizon = clock::now().max(view.clock()).plus(MATERIAL_NOTICE_MS);
    let describe = |key: &Key| {
        Some(Expiry {
            kind: ExpiryKind::KeyMaterial.into(),
            name: key_arn(region.name(), key).to_string(),
            subject: String::new(),
            expires_ms: key.next_expiry()?.0,
        })
    };
    keys_expiring_by(&view, horizon).take(limit).filter_map(describe).collect()
}

pub fn first_material_expiry(view: &View) -> Option<UnixMillis> {
    keys_expiring_by(view, UnixMillis(u64::MAX)).next()?.next_expiry()
}

/// Leaves out keys that are pending deletion: they accept no import, so a warning could not be ended.
pub fn keys_expiring_by(view: &View, time: UnixMillis) -> impl Iterator<Item = &Key> {
    let keys = view.keys_with_expired_material(time).filter_map(|id| view.key(&id));
    keys.map(|key| &**key).filter(|key| !is_pending_deletion(key))
}

fn is_pending_deletion(key: &Key) -> bool {
    matches!(key.state, KeyState::PendingDeletion | KeyState::PendingReplicaDeletion)
}
