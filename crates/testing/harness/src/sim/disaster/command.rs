//! The commands that recover, on a simulated machine. The procedures are those that operators run, and
//! this file gives them simulated disks, members and a bucket.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, bail};
use fastrand::Rng;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::WrappedRootKey;
use keystead_lifecycle::recovery::RecoverySource;
use keystead_raft::offline::StoredState;
use keystead_raft::traits::Clock;
use keystead_recovery::procedures::recover::{self, Guide, Proposal};
use keystead_recovery::procedures::{
    Machine, NewIncarnation, Operator, ServingCluster, Sources, Surveyed, lost_majority,
    take_survey,
};
use keystead_recovery::{
    History, Inventory, LocalDisk, NodeReport, Obstacle, Place, Plan, ReadSettings, RootKeys,
    Source, SourceKind, Survey,
};
use keystead_state_machine::View;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChooseHistory, IncarnationCause, SalvageKey};
use keystead_types::{ClusterId, UnixMillis};

use super::judge::served_view;
use super::site::Site;
use crate::sim::host::Host;
use crate::sim::key_commands::propose_patiently;

const OLD_DATA: &str = "before-recovery";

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

/// What a command can reach besides its own disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Nothing,
    Bucket,
    BucketAndMembers,
}

/// The state of a node, from its answer or from its disk.
struct NodeState<'a> {
    host: &'a Host,
    stored: StoredState,
    serves: bool,
}

struct SimulatedSources<'a> {
    site: &'a Site,
    host: &'a Host,
    reach: Reach,
    /// The other members that have answered, until the survey takes their states.
    answers: Vec<NodeState<'a>>,
    /// The states of all nodes that were read, for the judge.
    node_states: Vec<Arc<View>>,
}

/// Also returns the states of the nodes that the survey has read.
pub(super) async fn survey(
    site: &Site,
    host: &Host,
    reach: Reach,
) -> Result<(Surveyed, Vec<Arc<View>>)> {
    let mut sources =
        SimulatedSources { site, host, reach, answers: Vec::new(), node_states: Vec::new() };
    let surveyed = take_survey(&mut sources).await?;
    Ok((surveyed, sources.node_states))
}

/// Asks the running nodes of these hosts at once.
async fn ask_nodes(hosts: &[Host]) -> Vec<NodeState<'_>> {
    let asked = hosts.iter().map(|host| async move {
        let serves = served_view(host).await.is_some();
        let running = host.running_node()?;
        let stored = running.unless_crashed(running.node.stored_state()).await?.ok()?;
        stored.view.is_initialised().then_some(NodeState { host, stored, serves })
    });
    futures::future::join_all(asked).await.into_iter().flatten().collect()
}

impl SimulatedSources<'_> {
    fn add_node(&mut self, survey: &mut Survey, kind: SourceKind, node: NodeState<'_>) {
        let NodeState { host, stored, serves } = node;
        self.node_states.push(Arc::new(stored.view.clone()));
        let state = state_of(&stored);
        let report = NodeReport {
            id: host.node_id(),
            is_running: host.running_node().is_some(),
            serves,
            doubts: stored.doubts,
            members: stored.members,
        };
        survey.add_node(kind, &host.member().name, state, report);
    }
}

impl Sources for SimulatedSources<'_> {
    async fn list_places(&mut self) -> Result<Inventory> {
        if self.reach == Reach::Nothing {
            return Ok(Inventory::default());
        }
        let places = [Place { storage: self.site.bucket.storage_for_command(), is_named: false }];
        Ok(Inventory::list(&places, &self.site.world.cluster.region).await)
    }

    fn archive_places(&self) -> Vec<String> {
        vec![self.site.bucket.storage_for_command().name().to_owned()]
    }

    async fn add_local(&mut self, survey: &mut Survey, _: &mut Inventory) -> Result<()> {
        let host = self.host;
        if self.reach == Reach::BucketAndMembers {
            self.answers = ask_nodes(self.site.members()).await;
        }
        if let Some(position) = self.answers.iter().position(|answer| answer.host.id == host.id) {
            let answer = self.answers.remove(position);
            self.add_node(survey, SourceKind::ThisNode, answer);
        } else if self.site.has_data(host.id) {
            let stored = host.take_image().read()?;
            if stored.view.is_initialised() {
                self.add_node(
                    survey,
                    SourceKind::ThisNode,
                    NodeState { host, stored, serves: false },
                );
            } else {
                let cluster = self.site.world.cluster.cluster_id;
                survey.local_disk = LocalDisk::Admitted(cluster, host.incarnation());
            }
        }
        Ok(())
    }

    async fn ask_members(&mut self, survey: &mut Survey) {
        for answer in std::mem::take(&mut self.answers) {
            self.add_node(survey, SourceKind::Member, answer);
        }
    }

    async fn read(&mut self, survey: &mut Survey, inventory: Inventory) -> Result<()> {
        let mut root_keys = OnlyRootKey(Arc::clone(&self.site.world.cluster.keyring));
        survey.read(inventory, &mut root_keys, ReadSettings::default()).await;
        Ok(())
    }

    fn add_old_data(&mut self, survey: &mut Survey) {
        for stored in self.site.old_data(self.host.id) {
            let source = Source::new(SourceKind::OldData, OLD_DATA, &stored.view);
            survey.add(History::new(state_of(&stored), source));
        }
    }

    /// A member that runs and can be reached always answers.
    fn note_unheard_members(&mut self, _: &mut Survey) {}
}

/// The machine on which the operator runs a command.
pub(super) struct SimulatedMachine<'a> {
    pub site: &'a Site,
    pub host: &'a Host,
    pub rng: &'a mut Rng,
}

impl SimulatedMachine<'_> {
    /// Runs `keystead recover --yes` with further options.
    pub(super) async fn recover(
        &mut self,
        surveyed: Surveyed,
        options: recover::Options<'_>,
    ) -> Result<()> {
        let options = recover::Options {
            is_confirmed: true,
            is_running: self.host.running_node().is_some(),
            ..options
        };
        Box::pin(recover::run(surveyed, options, self, &Unattended, &Unattended)).await
    }

    /// Runs `keystead cluster recover --choose-this-state --yes`.
    pub(super) async fn recover_own_state(&mut self, surveyed: Surveyed) -> Result<()> {
        let options = lost_majority::Options { is_chosen: true, replaces_original: false };
        Box::pin(lost_majority::run(surveyed, options, self, &Unattended)).await
    }
}

impl Machine for SimulatedMachine<'_> {
    fn now(&self) -> UnixMillis {
        self.host.clock.unix_millis()
    }

    fn data_dir(&self) -> &Path {
        Path::new("data")
    }

    fn audit_dir(&self) -> Option<PathBuf> {
        None
    }

    /// The members that a command can reach have all given their states.
    async fn unheard_live_members(&self, _: &RecoverySource) -> Vec<String> {
        Vec::new()
    }

    /// Simulated nodes have the root key without a seal.
    fn check_seals(&mut self, _: &View) -> Result<()> {
        Ok(())
    }

    fn set_data_aside(&mut self) -> Result<PathBuf> {
        self.site.note("disks moved aside", self.host.id);
        self.site.set_data_aside(self.host.id)?;
        Ok(OLD_DATA.into())
    }

    async fn begin(&mut self, new: NewIncarnation) -> Result<()> {
        let host = self.host;
        let is_recovery = new.beginning.cause == IncarnationCause::Recovery;
        self.site.note(if is_recovery { "recoveries" } else { "restores" }, host.id);
        let mut disk = host.take_image().of_new_node(self.rng);
        disk.begin_incarnation(new.state, new.beginning, host.member(), self.now(), self.rng)?;
        self.site.set_data_aside(host.id)?;
        self.site.insert_disk(host.id, &disk);
        Ok(())
    }

    async fn connect(&self) -> Result<impl ServingCluster> {
        Ok(ServingHost(self.host))
    }
}

struct ServingHost<'a>(&'a Host);

impl ServingCluster for ServingHost<'_> {
    /// The simulated operator repeats revocations from the plan's list, and does not read health.
    async fn advise_revocations(&mut self, _: &History, _: &History) -> Result<()> {
        Ok(())
    }

    async fn salvage_key(&mut self, _: &History, key: SalvageKey, _: &str) -> Result<()> {
        propose_patiently(self.0, Operation::SalvageKey(key)).await.map(drop)
    }

    async fn choose_history(&mut self, _: &History, choice: ChooseHistory) -> Result<()> {
        propose_patiently(self.0, Operation::ChooseHistory(choice)).await.map(drop)
    }
}

/// Confirms everything and reads no text. The simulated operator acts on the plan itself.
struct Unattended;

impl Operator for Unattended {
    fn print(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn notify(&self, _: &str) {}

    fn confirm(&self, _: &str) -> Result<()> {
        Ok(())
    }
}

impl Guide for Unattended {
    fn how_to_search(&self) -> Vec<String> {
        Vec::new()
    }

    fn how_to_choose(&self) -> String {
        String::new()
    }

    fn ask_for_history(&self, _: &Survey, _: Option<&str>) -> Result<usize> {
        bail!("the command demands a choice that its plan did not announce")
    }

    fn describe_plan(&self, _: Proposal<'_>) -> Vec<String> {
        Vec::new()
    }

    fn detour(&self, _: Proposal<'_>) -> Option<Vec<String>> {
        None
    }

    fn describe_obstacle(&self, obstacle: Obstacle, _: &Plan) -> String {
        format!("{obstacle:?}")
    }

    fn after_plan(&self, _: Proposal<'_>) -> Vec<String> {
        Vec::new()
    }

    fn left_to_do(&self, _: Proposal<'_>) -> Vec<String> {
        Vec::new()
    }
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
