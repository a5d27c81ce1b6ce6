//! Repeats the changes of IAM in all Regions of a development node. See [`SharedIam`].

use std::sync::{Arc, Weak};

use keystead_api::Error;
use keystead_state_machine::proto::outcome;
use keystead_state_machine::{Command, Flag};

use crate::region::{AppliedCommand, RegionServer, SharedIam};

impl SharedIam {
    /// Adds a new, empty Region. The first one is the home Region.
    pub async fn add_region(&self, region: &Arc<RegionServer>) -> Result<(), Error> {
        self.region_names.lock().push(region.name().clone());
        if self.home.set(Arc::downgrade(region)).is_ok() {
            return Ok(());
        }
        let mut copies = self.copies.lock().await;
        for change in &copies.changes {
            region.send(change.clone()).await?;
        }
        copies.regions.push(Arc::downgrade(region));
        Ok(())
    }

    pub fn serves(&self, region: &str) -> bool {
        let names = self.region_names.lock();
        names.iter().any(|name| name.as_str() == region)
    }

    pub fn home(&self) -> Option<Arc<RegionServer>> {
        self.home.get()?.upgrade()
    }

    /// Proposes a command. If it changes IAM, the other Regions repeat it.
    pub(crate) async fn propose(
        &self,
        region: &RegionServer,
        command: Command,
    ) -> Result<AppliedCommand, Error> {
        let Some(change) = command.operation.clone().filter(|change| change.has(Flag::ChangesIam))
        else {
            return region.send(command).await;
        };
        let author_links = command.author_links.clone();
        let change = Command { author_links, ..region.system_command(change)? };
        // The lock gives all Regions the same order of changes.
        let mut copies = self.copies.lock().await;
        let applied = region.send(command).await?;
        let result = &applied.outcome.result;
        if !matches!(result, None | Some(outcome::Result::Stale(_) | outcome::Result::Rejected(_)))
        {
            // Any Region takes a revocation, and the home Region must learn of it.
            let all = self.home.get().into_iter().chain(&copies.regions);
            for other in Vec::from_iter(all.filter_map(Weak::upgrade)) {
                if other.name() != region.name() {
                    other.send(change.clone()).await?;
                }
            }
            copies.changes.push(change);
        }
        Ok(applied)
    }
}
