//! Asks the archives which of a cluster's timelines still run.

use std::collections::BTreeSet;

use keystead_backups::archive::RollCall;
use keystead_config::Config;
use keystead_recovery::{Inventory, SourceKind};
use keystead_state_machine::View;
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt::eprint_line;
use keystead_types::Incarnation;

use super::Surveyed;

/// A new timeline can stop only the clusters that archive where it will archive itself.
pub fn prepare_roll_calls(config: &Config, inventory: &Inventory) -> Vec<RollCall> {
    let mut calls = Vec::new();
    for destination in config.backups.iter().flat_map(|backups| &backups.archive_destinations) {
        let place = destination.storage().name().trim_end_matches('/');
        for reader in inventory.archives.iter().filter_map(|archive| archive.reader.as_ref()) {
            let is_there = reader.folder.location == format!("{place}/{}", reader.folder.id);
            if is_there && !reader.is_wholly_hidden() {
                calls.push(reader.roll_call());
            }
        }
    }
    calls
}

impl Surveyed<'_> {
    /// Returns the timelines of the cluster of `view` that keep writing to their archives. If the
    /// original is among them, a restore replaces nothing, and the result may lack the others.
    pub async fn running_timelines(&self, view: &View) -> BTreeSet<Incarnation> {
        // Members that have answered are known not to serve.
        let members = self.survey.nodes().filter(|(source, _)| source.kind == SourceKind::Member);
        let compared = BTreeSet::from_iter(members.map(|(source, _)| source.incarnation));
        // The wait is in real time, so the clock that tests can move does not apply.
        let now = keystead_aws_client::now();
        let calls = Vec::from_iter(self.roll_calls.iter().filter(|call| {
            let id = &call.folder.id;
            Some(id.cluster) == view.cluster_id()
                && !compared.contains(&id.incarnation)
                && !self.survey.is_long_gone(id.incarnation, view, now)
        }));
        let waits = BTreeSet::from_iter(calls.iter().filter_map(|call| call.describe_wait(now)));
        if !waits.is_empty() {
            eprint_line(
                "Checking whether the original cluster still writes to its archive. A drill skips \
                 this. So does --replace-original, for an original that is gone for good.",
            );
        }
        waits.iter().for_each(|wait| eprint_line(wait));
        let is_original = |timeline: Incarnation| {
            self.survey.has_running_original(view, &BTreeSet::from([timeline]))
        };
        let answers = RollCall::find_writers(&calls, now, is_original).await;
        let mut running = BTreeSet::new();
        for (call, answer) in calls.into_iter().zip(answers) {
            match answer {
                Ok(is_running) => running.extend(is_running.then_some(call.folder.id.incarnation)),
                Err(error) => eprint_line(&escape_controls(&format!(
                    "warning: cannot list {}, so its cluster counts as gone: {error}.",
                    call.folder.location
                ))),
            }
        }
        running
    }
}
