//! Reads the record of the cluster's machines and their settings.

use std::collections::{BTreeMap, BTreeSet};

use keystead_types::NodeId;

use crate::proto::{MachineRecord, SetupRecord};

impl SetupRecord {
    /// Ends the name of a value that is a digest of the public keys of trusted CAs.
    pub const CA_SUFFIX: &str = ".public_keys";

    pub fn machine(&self, node: NodeId) -> Option<&MachineRecord> {
        self.machines.iter().find(|machine| machine.node_id == node.0)
    }

    /// Returns the names of the settings in which `own` differs from the cluster.
    pub fn differences(&self, own: &BTreeMap<String, String>) -> BTreeSet<String> {
        let names = self.settings.keys().chain(own.keys());
        names.filter(|name| self.settings.get(*name) != own.get(*name)).cloned().collect()
    }

    /// Says in a clause how one setting of a machine differs from the cluster's.
    pub fn describe_difference(&self, name: &str, own: &BTreeMap<String, String>) -> String {
        let here = own.get(name).map_or("not set (the default)", String::as_str);
        let usual = self.settings.get(name).map_or("not set (the default)", String::as_str);
        format!("{name} is {here} on this machine, and {usual} in the cluster's record")
    }

    /// Whether the cluster has a value for this setting that none of its machines has any more.
    pub fn is_lost(&self, name: &str) -> bool {
        self.settings.get(name).is_some_and(|value| {
            self.machines.iter().all(|machine| machine.settings.get(name) != Some(value))
        })
    }
}
