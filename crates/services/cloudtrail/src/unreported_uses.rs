//! The last uses that one member has not reported, in the form in which it sends them to another.

use std::sync::Arc;

use keystead_region::region::RegionServer;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::proto::{CertificateRecord, PersonRecord};
use keystead_state_machine::{IdentityUse, KeyUse};
use keystead_types::UnixMillis;
use prost::Message;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct UnreportedUses {
    keys: Vec<SentKeyUse>,
    identities: Vec<SentIdentityUse>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SentKeyUse {
    key: String,
    at_ms: u64,
    operation: String,
    request_id: String,
    event_id: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct SentIdentityUse {
    id: String,
    at_ms: u64,
    service: String,
    /// The encoded record of a certificate that the state lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    certificate: Option<Vec<u8>>,
    /// The encoded record of a sign-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sign_in: Option<Vec<u8>>,
}

impl UnreportedUses {
    /// Reads the trackers of this node.
    pub fn read(region: &RegionServer, wanted: &UsesOf) -> Self {
        let mut found = Self::default();
        match wanted {
            UsesOf::Keys(ids) => {
                let uses =
                    ids.iter().filter_map(|id| region.key_uses.latest_use(&id.parse().ok()?));
                found.keys.extend(uses.map(SentKeyUse::new));
            }
            UsesOf::Identity(id) => {
                let latest = region.identity_uses.latest_use(&id.as_str().into());
                found.identities.extend(latest.iter().map(SentIdentityUse::new));
            }
            UsesOf::AllIdentities => {
                let uses = region.identity_uses.unreported(&region.view());
                found.identities.extend(uses.iter().map(SentIdentityUse::new));
            }
        }
        found
    }

    /// Adds the uses to the trackers of this node.
    pub fn add_to(self, region: &RegionServer) -> Result<(), String> {
        for sent in self.keys {
            region.key_uses.record(sent.parse().ok_or("it sent a use that cannot be read")?);
        }
        for sent in self.identities {
            let certificate =
                sent.certificate.as_deref().map(CertificateRecord::decode).transpose();
            let certificate =
                certificate.map_err(|_| "it sent a certificate that cannot be read")?;
            let sign_in = sent.sign_in.as_deref().map(PersonRecord::decode).transpose();
            let sign_in = sign_in.map_err(|_| "it sent a sign-in that cannot be read")?;
            region.identity_uses.record(IdentityUse {
                id: sent.id.into(),
                used_at: UnixMillis(sent.at_ms),
                service: sent.service.into(),
                certificate: certificate.map(Arc::new),
                sign_in: sign_in.map(Arc::new),
            });
        }
        Ok(())
    }
}

impl SentKeyUse {
    fn new(known: KeyUse) -> Self {
        Self {
            key: known.key.to_string(),
            at_ms: known.at.0,
            operation: known.operation.to_string(),
            request_id: known.request_id.to_string(),
            event_id: known.event_id.to_string(),
        }
    }

    fn parse(&self) -> Option<KeyUse> {
        Some(KeyUse {
            key: self.key.parse().ok()?,
            at: UnixMillis(self.at_ms),
            operation: self.operation.parse().ok()?,
            request_id: self.request_id.parse().ok()?,
            event_id: self.event_id.parse().ok()?,
        })
    }
}

impl SentIdentityUse {
    fn new(known: &IdentityUse) -> Self {
        Self {
            id: known.id.to_string(),
            at_ms: known.used_at.0,
            service: known.service.to_string(),
            certificate: known.certificate.as_deref().map(Message::encode_to_vec),
            sign_in: known.sign_in.as_deref().map(Message::encode_to_vec),
        }
    }
}
