//! Reads the aliases of all machines.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use keystead_aws_client::Client;
use keystead_cluster_client::Kms;
use keystead_gateways::tang::jose;
use keystead_types::tang::{ALIAS_PREFIX, MachineName};

/// The targets of a machine's aliases.
#[derive(Default)]
pub(super) struct Aliases {
    pub exchange: Option<String>,
    pub signing: Option<String>,
    /// By the thumbprints of both lengths.
    pub by_thumbprint: BTreeMap<String, String>,
}

impl Aliases {
    pub fn is_current(&self, id: &str) -> bool {
        [&self.exchange, &self.signing].iter().any(|current| current.as_deref() == Some(id))
    }

    /// Returns the ids of all keys of the machine.
    pub fn keys(&self) -> BTreeSet<&str> {
        let all = self.exchange.iter().chain(&self.signing).chain(self.by_thumbprint.values());
        all.map(String::as_str).collect()
    }

    /// Returns the names of the aliases. That of the current exchange key comes first.
    pub fn names(&self, machine: &MachineName) -> Vec<String> {
        let exchange = self.exchange.is_some().then(|| machine.exchange_alias());
        let signing = self.signing.is_some().then(|| machine.signing_alias());
        let others = self.by_thumbprint.keys().map(|one| machine.thumbprint_alias(one));
        exchange.into_iter().chain(signing).chain(others).collect()
    }
}

/// Returns the machines that have at least one alias.
pub(super) async fn read(client: &Client) -> Result<BTreeMap<MachineName, Aliases>> {
    let mut machines = BTreeMap::<MachineName, Aliases>::new();
    for alias in client.list_aliases().await? {
        let Some(path) = alias.alias_name().strip_prefix(ALIAS_PREFIX) else {
            continue;
        };
        let (name, rest) = path.split_once('/').map_or((path, None), |(name, it)| (name, Some(it)));
        let Ok(name) = name.parse() else { continue };
        let target = alias.target_key_id().to_owned();
        match rest {
            None => machines.entry(name).or_default().exchange = Some(target),
            Some("signing") => machines.entry(name).or_default().signing = Some(target),
            Some(text) if jose::is_thumbprint(text) => {
                machines.entry(name).or_default().by_thumbprint.insert(text.to_owned(), target);
            }
            Some(_) => {}
        }
    }
    Ok(machines)
}
