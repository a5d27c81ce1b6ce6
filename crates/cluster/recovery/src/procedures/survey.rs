//! Takes the survey, and asks the archives which of a cluster's timelines still run.

use std::collections::BTreeSet;

use anyhow::Result;
use keystead_backups::archive::RollCall;
use keystead_state_machine::View;
use keystead_types::{Incarnation, UnixMillis};

use super::environment::{Operator, Sources};
use crate::inventory::Inventory;
use crate::source::SourceKind;
use crate::survey::Survey;

pub struct Surveyed {
    pub survey: Survey,
    roll_calls: Vec<RollCall>,
}

pub async fn take_survey(sources: &mut impl Sources) -> Result<Surveyed> {
    let mut survey = Survey::default();
    let mut inventory = sources.list_places().await?;
    // The archives are listed before any node is asked. Otherwise the archive of a busy cluster would
    // seem to be ahead of it.
    inventory.open_archives().await;
    let roll_calls = prepare_roll_calls(&sources.archive_places(), &inventory);
    sources.add_local(&mut survey, &mut inventory).await?;
    sources.ask_members(&mut survey).await;
    sources.read(&mut survey, inventory).await?;
    sources.add_old_data(&mut survey);
    // Without the join secret, it takes a root key to ask, and the archive may have given the first.
    sources.ask_members(&mut survey).await;
    sources.note_unheard_members(&mut survey);
    Ok(Surveyed { survey, roll_calls })
}

/// A new timeline can stop only the clusters that archive where it will archive itself.
fn prepare_roll_calls(archive_places: &[String], inventory: &Inventory) -> Vec<RollCall> {
    let mut calls = Vec::new();
    for place in archive_places.iter().map(|place| place.trim_end_matches('/')) {
        for reader in inventory.archives.iter().filter_map(|archive| archive.reader.as_ref()) {
            let is_there = reader.folder.location == format!("{place}/{}", reader.folder.id);
            if is_there && !reader.is_wholly_hidden() {
                calls.push(reader.roll_call());
            }
        }
    }
    calls
}

impl Surveyed {
    /// Returns the timelines of the cluster of `view` that keep writing to their archives. If the
    /// original is among them, a restore replaces nothing, and the result may lack the others.
    pub(super) async fn running_timelines(
        &self,
        view: &View,
        now: UnixMillis,
        operator: &impl Operator,
    ) -> BTreeSet<Incarnation> {
        // Members that have answered are known not to serve.
        let members = self.survey.nodes().filter(|(source, _)| source.kind == SourceKind::Member);
        let compared = BTreeSet::from_iter(members.map(|(source, _)| source.incarnation));
        let calls = Vec::from_iter(self.roll_calls.iter().filter(|call| {
            let id = &call.folder.id;
            Some(id.cluster) == view.cluster_id()
                && !compared.contains(&id.incarnation)
                && !self.survey.is_long_gone(id.incarnation, view, now)
        }));
        let waits = BTreeSet::from_iter(calls.iter().filter_map(|call| call.describe_wait(now)));
        if !waits.is_empty() {
            operator.notify(
                "Checking whether the original cluster still writes to its archive. A drill skips \
                 this. So does --replace-original, for an original that is permanently gone.",
            );
        }
        waits.iter().for_each(|wait| operator.notify(wait));
        let is_original = |timeline: Incarnation| {
            self.survey.has_running_original(view, &BTreeSet::from([timeline]))
        };
        let answers = RollCall::find_writers(&calls, now, is_original).await;
        let mut running = BTreeSet::new();
        for (call, answer) in calls.into_iter().zip(answers) {
            match answer {
                Ok(is_running) => running.extend(is_running.then_some(call.folder.id.incarnation)),
                Err(error) => operator.notify(&format!(
                    "warning: cannot list {}, so its cluster counts as gone: {error}.",
                    call.folder.location
                )),
            }
        }
        running
    }
}
