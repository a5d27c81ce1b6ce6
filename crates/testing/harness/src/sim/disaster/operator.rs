//! An operator who does what the program advises, and sometimes errs. Where it leaves a choice, the
//! choice is random.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use keystead_raft::traits::Clock;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ResetTime, Tick};
use tokio::time::sleep;

use super::change::Change;
use super::command::{self, Reach, SimulatedMachine};
use super::judge::served_view;
use super::recovery::Recovery;
use super::site::Site;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::Host;
use crate::sim::key_commands::{propose, propose_patiently};
use crate::sim::network::HostId;

/// How long the members have, once all run and reach each other, to find out what was lost.
const DETECTION_TIME: Duration = Duration::from_secs(8);
/// How long a bucket that does not answer delays the start of a node.
const WITNESS_TIME: Duration = Duration::from_secs(10);
/// How long the members need to archive what they have, once the bucket is back.
const CATCH_UP_TIME: Duration = Duration::from_secs(3);
const MAX_CLOCK_AHEAD_MS: u64 = 60_000;

pub(super) struct Operator<'a> {
    site: &'a Site,
    hosts: &'a [Host],
    rng: Rng,
}

impl<'a> Operator<'a> {
    pub(super) fn new(site: &'a Site, rng: Rng) -> Self {
        Self { site, hosts: site.members(), rng }
    }

    /// Waits for the members to find out what has happened, and puts the cluster in order.
    pub(super) async fn look_and_recover(&mut self) -> Result<()> {
        self.look().await;
        self.recover().await
    }

    /// Follows `keystead recover`, until one cluster of three members serves.
    pub(super) async fn recover(&mut self) -> Result<()> {
        let site = self.site;
        site.plan_judge.forget_sources();
        let plans = &site.plan_judge;
        site.judge.forgive_keys(|key| plans.was_left_to_operator(Change::KeyCreated(key)));
        Recovery::new(site, self.rng.fork()).finish().await?;
        if site.bucket.is_down() {
            // The command has warned that it could not read the bucket.
            site.end_outage();
            sleep(CATCH_UP_TIME).await;
            Recovery::new(site, self.rng.fork()).finish().await?;
        }
        site.judge.check_that_all_is_in_order().await;
        for host in self.hosts {
            let served = served_view(host).await.context("a member has stopped again")?;
            site.plan_judge.check_result(&served)?;
            let members = host.running_node().map(|one| one.node.status().members.len());
            ensure!(members == Some(MEMBER_COUNT), "host {} has {members:?} members", host.id);
            ensure!(host.incarnation() == self.hosts[0].incarnation(), "two clusters serve");
        }
        if self.rng.bool() {
            site.delete_old_data();
        }
        Ok(())
    }

    /// Follows `keystead recover` only until a machine has begun an incarnation, and returns that one.
    pub(super) async fn begin_to_recover(&mut self) -> Result<Option<HostId>> {
        self.look().await;
        Recovery::new(self.site, self.rng.fork()).run_until_new_incarnation().await
    }

    /// Recovers from one member although the others are well, as one can from behind a partition.
    pub(super) async fn recover_by_mistake(&mut self, host: HostId) -> Result<()> {
        let site = self.site;
        // Members that are still starting would rightly stop for their successor.
        futures::future::join_all((0..MEMBER_COUNT).map(|one| site.wait_until_serving(one))).await;
        site.stop(host).await;
        site.delete_old_data();
        let machine = &self.hosts[host];
        let (surveyed, _) = command::survey(site, machine, Reach::Nothing).await?;
        SimulatedMachine { site, host: machine, rng: &mut self.rng }
            .recover_own_state(surveyed)
            .await?;
        site.start(host).await;
        sleep(DETECTION_TIME).await;
        site.judge.check_that_others_serve(host).await;
        site.judge.note_disaster();
        Ok(())
    }

    /// Runs `cluster reset-time`, whether or not the clock of this host is right.
    pub(super) async fn reset_time_on(&self, host: HostId) {
        let reset = self.reset_command(host);
        // The cluster may be out of service.
        let _ = propose(&self.hosts[host], reset).await;
    }

    /// Corrects all clocks. One command must then bring the Region's clock back.
    pub(super) async fn correct_clocks(&self) -> Result<()> {
        self.hosts.iter().for_each(|host| host.clock.set_offset(0));
        sleep(Duration::from_secs(4)).await;
        propose_patiently(&self.hosts[0], self.reset_command(0)).await?;
        propose_patiently(&self.hosts[0], Operation::Tick(Tick {})).await?;
        let clock = served_view(&self.hosts[0]).await.context("host 0 is down")?.clock();
        let latest = self.site.world.true_time().plus(MAX_CLOCK_AHEAD_MS);
        ensure!(clock <= latest, "the Region's clock stays at {clock}");
        Ok(())
    }

    fn reset_command(&self, host: HostId) -> Operation {
        let now = self.hosts[host].clock.unix_millis();
        let clock = self.hosts[host].running_node().map(|one| one.node.view().clock());
        if clock > Some(now.plus(MAX_CLOCK_AHEAD_MS)) {
            self.site.note("clocks set back", host);
        }
        Operation::ResetTime(ResetTime { to_ms: now.0 })
    }

    async fn look(&mut self) {
        let site = self.site;
        site.world.trace_event("the operator looks at the cluster");
        for host in (0..MEMBER_COUNT).filter(|host| site.has_data(*host)) {
            site.start(host).await;
        }
        sleep(DETECTION_TIME).await;
        if site.bucket.is_down() && site.bucket.has_archive {
            sleep(WITNESS_TIME).await;
        }
        site.judge.check_that_nothing_lost_is_hidden().await;
        self.try_repairs().await;
    }

    /// Tries `cluster repair` on members that are out of service. It must cost no key.
    async fn try_repairs(&mut self) {
        for one in self.hosts.iter().filter_map(Host::running_node) {
            if one.node.is_out_of_service() {
                let source = self.hosts[self.rng.usize(..MEMBER_COUNT)].node_id();
                one.unless_crashed(one.node.repair(self.rng.bool().then_some(source))).await;
            }
        }
    }
}
