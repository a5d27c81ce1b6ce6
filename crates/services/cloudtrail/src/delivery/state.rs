//! How far a node has delivered its trail. The file is signed, so that no edit can skip records.

use std::collections::BTreeMap;
use std::{fs, io};

use keystead_audit_store::{Position, Span, Store};
use keystead_crypto::digest::sha256;
use keystead_state_machine::proto::{DeliveryRecord, DigestLink, ReportDelivery};
use keystead_types::lower_hex;
use serde::{Deserialize, Serialize};

use super::objects::Link;

const STATE_FILE: &str = "delivery.json";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    /// Everything before this place is delivered.
    pub position: Position,
    pub chains: BTreeMap<String, Link>,
    /// The time and the end of the delivery that has begun.
    pub plan: Option<(u64, Position)>,
    /// The last replicated change before that end.
    pub planned_change: u64,
    pub extent: Extent,
    /// Signs the other fields.
    pub note: String,
}

/// The records of the present tree that the chains have. See `DeliveryRecord`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Extent {
    pub origin: String,
    pub first: u64,
    pub end: u64,
    pub since: u64,
    pub until: u64,
    pub change: u64,
    pub skipped: Span,
}

impl State {
    /// Release 0.3.0 did not sign the file. So it needs a signature only once a delivery `is_reported`.
    pub fn read(store: &Store, is_reported: bool) -> io::Result<Self> {
        let refuse = |cause: &dyn ToString| {
            io::Error::other(format!(
                "{STATE_FILE}: {}; remove it to deliver all records again",
                cause.to_string()
            ))
        };
        let state: Self = match fs::read(store.dir().join(STATE_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            text => serde_json::from_slice(&text?).map_err(|error| refuse(&error))?,
        };
        match store.has_signed_line(&state.signed_line()?, &state.note) {
            true => Ok(state),
            false if is_reported => Err(refuse(&"it has no valid signature")),
            false => Ok(Self {
                extent: Extent::default(),
                planned_change: 0,
                note: String::new(),
                ..state
            }),
        }
    }

    pub fn save(mut self, store: &Store) -> io::Result<Self> {
        // A plan must not name records that a power cut can take back.
        store.sync()?;
        self.note = store.sign_line(&self.signed_line()?)?;
        keystead_files::atomic::replace(&store.dir().join(STATE_FILE), &serde_json::to_vec(&self)?)
            .map(|()| self)
    }

    fn signed_line(&self) -> io::Result<String> {
        let text = serde_json::to_vec(&Self { note: String::new(), ..self.clone() })?;
        Ok(format!("keystead audit delivery {}", lower_hex(&sha256(&text))))
    }

    pub fn to_report(&self) -> ReportDelivery {
        let Extent { origin, first, end, since, until, change, skipped } = self.extent.clone();
        let link = |one: &Link| DigestLink { object: one.object.clone(), hash: one.hash.clone() };
        let digests =
            self.chains.iter().map(|(account, last)| (account.clone(), link(last))).collect();
        let delivery = Some(DeliveryRecord {
            origin: origin.clone(),
            first,
            end,
            since,
            until,
            digests,
            skipped_since: skipped.earliest,
            skipped_until: skipped.latest,
        });
        ReportDelivery { origin, delivered_change: change, delivery }
    }
}
