//! The values that the settings of a kit have had, in this kit and in those that it was made from.
//!
//! A folder's date says nothing about that, because an old kit can write a new folder.

use std::collections::BTreeMap;

use keystead_crypto::digest::sha256;
use keystead_types::lower_hex;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Setting {
    OperatorCa,
    NodeCa,
    Buckets,
    LoadBalancer,
    Protocols,
    IssuerRisks,
}

impl Setting {
    fn name(self) -> &'static str {
        match self {
            Self::OperatorCa => "the CA for operators",
            Self::NodeCa => "the CA of the nodes",
            Self::Buckets => "the buckets or their access key",
            Self::LoadBalancer => "the load balancer",
            Self::Protocols => "transit or KMIP",
            Self::IssuerRisks => "the --risk options",
        }
    }
}

/// The digests of each setting's values. The current one is the last.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct KitHistory(BTreeMap<Setting, Vec<String>>);

/// The names of the settings in which a kit differs from the installed one.
#[derive(Default)]
pub struct Changes {
    pub all: Vec<&'static str>,
    /// The kit does not know of the change that gave these their installed values.
    pub reverted: Vec<&'static str>,
}

impl KitHistory {
    pub fn record(&mut self, setting: Setting, value: &[u8]) {
        let values = self.0.entry(setting).or_default();
        values.push(digest(value));
        values.dedup();
    }

    pub fn mentions_protocols(&self) -> bool {
        self.0.contains_key(&Setting::Protocols)
    }

    pub fn mentions_issuer_risks(&self) -> bool {
        self.0.contains_key(&Setting::IssuerRisks)
    }

    pub fn changes_from(&self, installed: &Self) -> Changes {
        let mut changes = Changes::default();
        for (setting, installed) in &installed.0 {
            let own = self.0.get(setting).map_or(&[][..], Vec::as_slice);
            if own.last() != installed.last() {
                changes.all.push(setting.name());
                if !own.starts_with(installed) {
                    changes.reverted.push(setting.name());
                }
            }
        }
        changes
    }
}

pub fn digest(contents: &[u8]) -> String {
    lower_hex(&sha256(contents))
}
