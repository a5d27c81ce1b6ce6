//! `keystead recover` on a simulated machine. The survey, the plan and the new incarnation are the real
//! ones; this file replaces the command's files and sockets.

use std::sync::Arc;

use anyhow::Result;
use fastrand::Rng;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::WrappedRootKey;
use keystead_lifecycle::recovery::{Beginning, RecoverySource};
use keystead_raft::offline::StoredState;
use keystead_raft::traits::Clock;
use keystead_recovery::{
    History, Inventory, LocalDisk, NodeReport, Place, Plan, ReadSettings, RootKeys, Source,
    SourceKind, Survey,
};
use keystead_state_machine::proto::IncarnationCause;
use keystead_state_machine::proto::command::Operation;
use keystead_types::ClusterId;

use super::judge::served_view;
use super::site::Site;
use crate::sim::host::Host;
use crate::sim::key_commands::propose_patiently;

/// The operator has a seal, and the root key never changes.
struct OnlyRootKey(Arc<Keyring>);

impl RootKeys for OnlyRootKey {
    fn open(
        &mut self,
        _: &[WrappedRootKey],
        _: ClusterId,
        _: bool,
    ) -> Result<Arc<Keyring>, String> {
        Ok(Arc::clone(&self.0))
    }
}

/// The answer of a running node.
pub(super) struct MemberAnswer<'a> {
    pub(super) host: &'a Host,
    pub(super) stored: StoredState,
    serves: bool,
}

/// Asks the running nodes of these hosts at once.
pub(super) async fn ask_members(hosts: &[Host]) -> Vec<MemberAnswer<'_>> {
    let asked = hosts.iter().map(|host| async move {
        let serves = served_view(host).await.is_some();
        let running = host.running_node()?;
        let stored = running.unless_crashed(running.node.stored_state()).await?.ok()?;
        stored.view.is_initialised().then_some(MemberAnswer { host, stored, serves })
    });
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

pub(super) async fn list_bucket(site: &Site) -> Inventory {
    let places = [Place { storage: site.bucket.storage_for_command(), is_named: false }];
    let mut inventory = Inventory::list(&places, &site.world.cluster.region).await;
    inventory.open_archives().await;
    inventory
}

/// Adds the sources in the order of the command.
pub(super) async fn take_survey(
    site: &Site,
    host: &Host,
    inventory: Inventory,
    mut answers: Vec<MemberAnswer<'_>>,
) -> Result<Survey> {
    let mut survey = Survey::default();
    if site.has_data(host.id) && answers.iter().all(|answer| answer.host.id != host.id) {
        let stored = host.take_image().read()?;
        if stored.view.is_initialised() {
            answers.push(MemberAnswer { host, stored, serves: false });
        } else {
            survey.local_disk =
                LocalDisk::Admitted(site.world.cluster.cluster_id, host.incarnation());
        }
    }
    answers.sort_by_key(|answer| answer.host.id != host.id);
    for MemberAnswer { host: member, stored, serves } in answers {
        let kind = if member.id == host.id { SourceKind::ThisNode } else { SourceKind::Member };
        let state = state_of(&stored);
        let node = NodeReport {
            id: member.node_id(),
            is_running: member.running_node().is_some(),
            serves,
            doubts: stored.doubts,
            members: stored.members,
        };
        survey.add_node(kind, &member.member().name, state, node);
    }
    let mut root_keys = OnlyRootKey(Arc::clone(&site.world.cluster.keyring));
    survey.read(inventory, &mut root_keys, ReadSettings::default()).await;
    for stored in site.old_data(host.id) {
        let source = Source::new(SourceKind::OldData, "before-recovery", &stored.view);
        survey.add(History::new(state_of(&stored), source));
    }
    Ok(survey)
}

/// Makes the stopped node of `host` the only member of a new incarnation.
pub(super) fn begin(
    site: &Site,
    host: &Host,
    survey: &Survey,
    plan: &Plan,
    rng: &mut Rng,
) -> Result<()> {
    let history = &survey.histories[plan.history];
    let has_node = survey.local_history().is_some() || history.has_source(SourceKind::Member);
    site.note(if has_node { "recoveries" } else { "restores" }, host.id);
    let others = plan.shortfalls.iter().map(|one| survey.histories[one.other].state.clone());
    let beginning = Beginning {
        cause: if has_node { IncarnationCause::Recovery } else { IncarnationCause::Restore },
        choice: survey.choice_for_successor_of(history.view()),
        salvage_from: others.collect(),
        event: None,
    };
    let now = host.clock.unix_millis();
    let mut disk = host.take_image().of_new_node(rng);
    disk.begin_incarnation(history.state.clone(), beginning, host.member(), now, rng)?;
    site.set_data_aside(host.id)?;
    site.insert_disk(host.id, &disk);
    Ok(())
}

/// Adds the keys of the other histories to the cluster that `host` serves, and records the choice.
pub(super) async fn keep(host: &Host, survey: &Survey, plan: &Plan) -> Result<()> {
    let own = &survey.histories[plan.history];
    for shortfall in &plan.shortfalls {
        for loss in shortfall.keys.iter().filter(|loss| loss.is_added_by_default()) {
            let other = &survey.histories[shortfall.other];
            let add = own.state.salvage_command(&other.state, &loss.key)?;
            propose_patiently(host, Operation::SalvageKey(add)).await?;
        }
    }
    propose_patiently(host, Operation::ChooseHistory(survey.choice_for(own.view()))).await?;
    Ok(())
}

/// Returns lines for the trace. They leave out the names of histories, which no seed determines.
pub(super) fn describe(survey: &Survey, plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    for (position, history) in survey.histories.iter().enumerate() {
        let mut sources = Vec::from_iter(history.sources.iter().map(describe_source));
        sources.sort();
        let mark = if position == plan.history { '*' } else { '-' };
        let damage = if history.is_exact { "" } else { " (not exact)" };
        let incarnation = history.view().incarnation();
        lines.push(format!("  {mark} incarnation {incarnation}{damage}: {}", sources.join(", ")));
    }
    lines.sort();
    lines.push(format!(
        "  plan: {:?}; shortfalls: {}; cautions: {}; to stop: {:?}",
        plan.action,
        plan.shortfalls.len(),
        plan.cautions.len(),
        plan.must_stop
    ));
    lines
}

fn describe_source(source: &Source) -> String {
    let Source { kind, location, index, .. } = source;
    match &source.node {
        Some(node) if node.serves => format!("{location} serves at {index}"),
        Some(node) if node.is_intact() => format!("{location} at {index}"),
        Some(node) => format!("{location} at {index} with {:?}", node.doubts.verdict),
        None => format!("{kind} at {index}"),
    }
}

fn state_of(stored: &StoredState) -> RecoverySource {
    RecoverySource::from_member(stored.view.clone(), stored.last_log_term, &stored.keyring)
}
