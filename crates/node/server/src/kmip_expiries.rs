//! When the certificates expire that KMIP clients have shown to this node.
//!
//! The state lacks that date for a certificate that was enrolled by its fingerprint. Some clients
//! connect only when they start, so the node keeps the dates in its data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use keystead_state_machine::View;
use keystead_state_machine::proto::KmipClientRecord;
use keystead_types::{UnixMillis, lower_hex};
use parking_lot::{Mutex, MutexGuard};

const FILE_NAME: &str = "kmip-expiries.json";

/// Milliseconds since 1970, by fingerprint in hexadecimal.
type Dates = BTreeMap<String, u64>;

#[derive(Default)]
pub(crate) struct KmipExpiries(Mutex<Dates>);

impl KmipExpiries {
    /// Notes an enrolled certificate with which a client has connected.
    pub(crate) fn note(&self, fingerprint: &[u8], expires: UnixMillis) {
        self.dates().insert(lower_hex(fingerprint), expires.0);
    }

    pub(crate) fn has_seen(&self, client: &KmipClientRecord) -> bool {
        self.dates().contains_key(&lower_hex(&client.fingerprint))
    }

    pub(crate) fn of(&self, client: &KmipClientRecord) -> Option<UnixMillis> {
        match client.expires_ms {
            0 => self.dates().get(&lower_hex(&client.fingerprint)).copied().map(UnixMillis),
            enrolled => Some(UnixMillis(enrolled)),
        }
    }

    /// Adds the dates of the file to those in memory, and saves new ones. May block.
    pub(crate) fn synchronise(&self, data_dir: &Path, view: &View) -> io::Result<()> {
        if view.kmip_clients().next().is_none() {
            return Ok(());
        }
        let path = data_dir.join(FILE_NAME);
        let saved: Dates = match fs::read(&path) {
            // The next connections replace a damaged file.
            Ok(json) => serde_json::from_slice(&json).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Dates::new(),
            Err(error) => return Err(error),
        };
        self.dates().extend(saved.clone());
        let enrolled =
            BTreeSet::from_iter(view.kmip_clients().map(|it| lower_hex(&it.fingerprint)));
        let mut current = self.dates().clone();
        current.retain(|fingerprint, _| enrolled.contains(fingerprint));
        if current == saved {
            return Ok(());
        }
        keystead_files::atomic::replace(&path, &serde_json::to_vec(&current)?)
    }

    fn dates(&self) -> MutexGuard<'_, Dates> {
        self.0.lock()
    }
}
