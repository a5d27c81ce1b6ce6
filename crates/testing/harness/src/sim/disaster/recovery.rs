//! The operator runs `keystead recover` on machine after machine, and does what it prints.
//!
//! The steps after each command are those of `cli/recover/steps.rs`. Beyond them, the operator only sees which nodes do
//! not serve or alert, and their messages advise the same command.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use futures::future::join_all;
use keystead_lifecycle::recovery::RecoverySource;
use keystead_raft::MembershipStatus;
use keystead_recovery::procedures::Surveyed;
use keystead_recovery::procedures::recover;
use keystead_recovery::{Action, Obstacle, Plan, Problem, SourceKind, Survey};
use keystead_state_machine::proto::command::Operation;
use keystead_types::Incarnation;
use tokio::time::timeout;

use super::change::Change;
use super::command::{Reach, SimulatedMachine};
use super::judge::served_view;
use super::site::Site;
use super::{command, workload};
use crate::sim::host::Host;
use crate::sim::key_commands::propose_patiently;
use crate::sim::network::HostId;

const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Advice that needs more commands than this goes round in circles.
const MAX_COMMANDS: usize = 24;
/// The operator overrules one proposal in this many, and at most one in a recovery.
const OVERRULES_ONE_IN: u8 = 4;

pub(super) struct Recovery<'a> {
    site: &'a Site,
    rng: Rng,
    /// The machines on which the program has said to run the command next.
    next_hosts: VecDeque<HostId>,
    /// The argument of `--choose`, when the operator repeats a command.
    chosen: Option<String>,
    has_overruled: bool,
    /// The machine that has last begun an incarnation.
    founder: Option<HostId>,
    commands: usize,
}

impl<'a> Recovery<'a> {
    pub(super) fn new(site: &'a Site, mut rng: Rng) -> Self {
        let next_hosts = VecDeque::from([rng.usize(..site.members().len())]);
        Self {
            site,
            rng,
            next_hosts,
            chosen: None,
            has_overruled: false,
            founder: None,
            commands: 0,
        }
    }

    pub(super) async fn finish(mut self) -> Result<()> {
        while self.run_next_command().await? {}
        Ok(())
    }

    /// Stops early if a machine has begun an incarnation, and returns that machine.
    pub(super) async fn run_until_new_incarnation(mut self) -> Result<Option<HostId>> {
        while self.founder.is_none() && self.run_next_command().await? {}
        Ok(self.founder)
    }

    /// Returns `false` if nothing is left to do.
    async fn run_next_command(&mut self) -> Result<bool> {
        if self.next_hosts.is_empty() {
            let complaining = self.complaining_hosts().await;
            self.next_hosts.extend(self.rng.choice(complaining));
        }
        let Some(host) = self.next_hosts.pop_front() else { return Ok(false) };
        self.commands += 1;
        ensure!(self.commands <= MAX_COMMANDS, "the advice does not come to an end");
        Box::pin(self.run_command(&self.site.members()[host])).await?;
        Ok(true)
    }

    async fn complaining_hosts(&self) -> Vec<HostId> {
        let bucket = &self.site.bucket;
        let views = join_all(self.site.members().iter().map(served_view)).await;
        let complains = |host: &HostId| match &views[*host] {
            Some(view) => !bucket.is_down() && bucket.alerts(*host, view),
            None => true,
        };
        (0..views.len()).filter(complains).collect()
    }

    async fn run_command(&mut self, host: &Host) -> Result<()> {
        let site = self.site;
        site.note("surveys", host.id);
        let (surveyed, reachable) = self.survey_under_observation(host).await?;
        let survey = &surveyed.survey;
        let Some(plan) = self.choose(survey) else {
            ensure!(site.bucket.is_down(), "the survey finds no state");
            site.end_outage();
            self.next_hosts.push_front(host.id);
            return Ok(());
        };
        command::describe(survey, &plan).iter().for_each(|line| site.world.trace_event(line));
        if self.remove_obstacle(host, &plan).await {
            self.chosen = plan.needs_choice().then(|| survey.name_of(plan.history));
            self.next_hosts.push_front(host.id);
            return Ok(());
        }
        site.plan_judge.check_plan(&plan, survey.histories[plan.history].view(), &reachable)?;
        self.carry_out(host, surveyed, &plan).await
    }

    /// Also returns the changes that the sources have, as the judge knows them.
    async fn survey_under_observation(&self, host: &Host) -> Result<(Surveyed, Vec<Change>)> {
        let site = self.site;
        let mut states = site.bucket.reachable_states();
        states.extend(site.old_data(host.id).iter().map(|old| Arc::new(old.view.clone())));
        let (surveyed, node_states) = command::survey(site, host, Reach::BucketAndMembers).await?;
        states.extend(node_states);
        let reachable = site.plan_judge.note_sources(&states);
        let survey = &surveyed.survey;
        let names_bucket = survey.unread.iter().any(|one| one.kind == SourceKind::Place);
        ensure!(names_bucket || !site.bucket.is_down(), "the survey does not name the bucket");
        for unread in &survey.unread {
            let is_damaged = matches!(unread.problem, Problem::Damaged(_));
            ensure!(!is_damaged, "no fault has touched a file, but {unread}");
        }
        Ok((surveyed, reachable))
    }

    fn choose(&mut self, survey: &Survey) -> Option<Plan> {
        if let Some(position) = self.chosen.take().and_then(|name| survey.find(&name)) {
            return Some(survey.plan(position));
        }
        let proposed = survey.plan(survey.propose(|_| true)?);
        if !proposed.needs_choice() || self.has_overruled || self.rng.u8(..OVERRULES_ONE_IN) > 0 {
            return Some(proposed);
        }
        let mut others = Vec::from_iter(0..survey.histories.len());
        others.remove(proposed.history);
        // The order in the survey depends on the random names of files.
        others.sort_by_key(|position| {
            let view = survey.histories[*position].view();
            (view.incarnation(), view.applied_index(), view.clock())
        });
        let Some(other) = self.rng.choice(others) else { return Some(proposed) };
        self.has_overruled = true;
        self.site.world.increment_counter("proposals overruled");
        Some(survey.plan(other))
    }

    /// Returns whether the command has refused, and has said to stop nodes and repeat it.
    async fn remove_obstacle(&self, host: &Host, plan: &Plan) -> bool {
        let to_stop = match plan.obstacle(host.running_node().is_some()) {
            Some(Obstacle::OtherHistoryServes) => self.hosts_named(&plan.must_stop),
            Some(Obstacle::NodeRuns) => vec![host.id],
            None => return false,
        };
        for host in to_stop {
            self.site.stop(host).await;
        }
        true
    }

    /// Runs the command, and then does what it leaves to the operator.
    async fn carry_out(&mut self, host: &Host, surveyed: Surveyed, plan: &Plan) -> Result<()> {
        let site = self.site;
        let survey = &surveyed.survey;
        // The command frees its survey.
        let states: Vec<_> = survey.histories.iter().map(|history| history.state.clone()).collect();
        let members_behind = self.hosts_named(&survey.members_to_recover(plan));
        let is_undisputed = survey.propose(|_| true) == Some(plan.history)
            && !plan.needs_choice()
            && survey.contenders(plan).is_empty();
        let chosen = (!is_undisputed).then(|| survey.name_of(plan.history));
        if matches!(plan.action, Action::Rejoin | Action::Begin) {
            // The lock on the data directory keeps the supervisor from starting the node.
            site.stop(host.id).await;
        }
        if plan.action == Action::Begin {
            site.judge.note_disaster();
        }
        let mut machine = SimulatedMachine { site, host, rng: &mut self.rng };
        let options = recover::Options { chosen: chosen.as_deref(), ..Default::default() };
        machine.recover(surveyed, options).await?;
        match plan.action {
            Action::Nothing => self.turn_to(members_behind).await,
            Action::Keep => {
                site.note("histories kept", host.id);
                self.work_through_lists(host, &states, plan).await?;
                self.turn_to(members_behind).await;
            }
            Action::Start if host.running_node().is_some() => {
                site.wait_until_serving(host.id).await;
            }
            Action::Start | Action::Rejoin => {
                self.start(host, states[plan.history].view().incarnation()).await?;
                if !plan.shortfalls.is_empty() {
                    self.next_hosts.push_back(host.id);
                }
            }
            Action::Begin => {
                self.founder = Some(host.id);
                site.start(host.id).await;
                ensure!(site.wait_until_serving(host.id).await, "the new cluster does not serve");
                self.work_through_lists(host, &states, plan).await?;
                let others = (0..site.members().len()).filter(|other| *other != host.id);
                self.turn_to(others.collect()).await;
            }
        }
        Ok(())
    }

    /// Starts a node. With an empty data directory, it joins the members of `incarnation`.
    async fn start(&mut self, host: &Host, incarnation: Incarnation) -> Result<()> {
        let site = self.site;
        if site.has_data(host.id) {
            site.start(host.id).await;
        } else {
            let mut disk = host.take_image().of_new_node(&mut self.rng);
            disk.metadata.incarnation = incarnation;
            site.insert_disk(host.id, &disk);
            site.start(host.id).await;
            let joined = timeout(JOIN_TIMEOUT, site.world.enrol(host.id, MembershipStatus::Voter));
            joined.await.with_context(|| format!("host {} cannot join", host.id))?;
        }
        site.wait_until_serving(host.id).await;
        Ok(())
    }

    /// Stops these nodes, to run the command on their machines.
    async fn turn_to(&mut self, mut hosts: Vec<HostId>) {
        self.rng.shuffle(&mut hosts);
        self.next_hosts.retain(|host| !hosts.contains(host));
        for host in hosts {
            self.site.stop(host).await;
            self.next_hosts.push_back(host);
        }
    }

    fn hosts_named(&self, names: &[impl AsRef<str>]) -> Vec<HostId> {
        let is_named = |host: &&Host| names.iter().any(|name| name.as_ref() == host.member().name);
        self.site.members().iter().filter(is_named).map(|host| host.id).collect()
    }

    /// Repeats the listed revocations, and salvages the keys that the command has left out.
    async fn work_through_lists(
        &self,
        host: &Host,
        states: &[RecoverySource],
        plan: &Plan,
    ) -> Result<()> {
        let world = &self.site.world;
        for shortfall in &plan.shortfalls {
            for revocation in &shortfall.revocations {
                let Some(change) = workload::parse_revocation(revocation) else { continue };
                let Some(ours) = served_view(host).await else { bail!("the cluster has stopped") };
                if change.is_dropped_by(&ours) {
                    // A client may get there first. The judge sees the result.
                    let _ = propose_patiently(host, workload::operation_for(world, change)?).await;
                    world.increment_counter("revocations repeated");
                }
            }
            for loss in &shortfall.keys {
                world.increment_counter("keys salvaged");
                if !loss.is_added_by_default() {
                    let other = &states[shortfall.other];
                    let add = states[plan.history].salvage_command(other, &loss.key)?;
                    propose_patiently(host, Operation::SalvageKey(add)).await?;
                }
            }
        }
        Ok(())
    }
}
