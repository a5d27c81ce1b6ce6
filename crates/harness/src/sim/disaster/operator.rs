//! An operator who does what the nodes' messages and the runbooks advise, and sometimes errs. Where
//! they leave a choice, the choice is random.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use keystead_raft::MembershipStatus;
use keystead_raft::traits::Clock;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{ResetTime, Tick};
use tokio::time::{sleep, timeout};

use super::judge::served_view;
use super::site::Site;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::Host;
use crate::sim::image::DiskImage;
use crate::sim::key_commands::{propose, propose_patiently};
use crate::sim::network::HostId;

/// How long the members have, once all run and reach each other, to find out what was lost.
const DETECTION_TIME: Duration = Duration::from_secs(8);
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_CLOCK_AHEAD_MS: u64 = 60_000;

pub(super) struct Operator<'a> {
    site: &'a Site,
    hosts: &'a [Host],
    rng: Rng,
    backup: DiskImage,
    /// The data directories that were moved aside, until their keys are salvaged.
    kept: Vec<DiskImage>,
}

impl<'a> Operator<'a> {
    pub(super) fn new(site: &'a Site, rng: Rng) -> Self {
        let hosts = &site.world.hosts[..MEMBER_COUNT];
        Self { site, hosts, rng, backup: hosts[0].take_image(), kept: Vec::new() }
    }

    pub(super) async fn follow_runbooks(&mut self) {
        self.follow_runbooks_without(&[]).await;
    }

    pub(super) async fn replace_lost_disks(&mut self, lost: &[HostId]) {
        self.site.world.trace_event(format!("the disks {lost:?} are lost"));
        self.site.cut_power(lost).await;
        for host in lost {
            self.site.overwrite_disk(*host, &self.backup.of_new_node(&mut self.rng));
        }
        self.follow_runbooks_without(lost).await;
    }

    /// Recovers from one member although the others are well, as one can from behind a partition.
    pub(super) async fn recover_by_mistake(&mut self, host: HostId) {
        self.site.stop(host).await;
        let done = self.begin_incarnation(host, Some(&self.hosts[host].take_image())).await;
        self.report(done);
        sleep(DETECTION_TIME).await;
        self.site.judge.check_that_others_serve(host).await;
        self.site.judge.note_disaster();
    }

    /// Runs `cluster reset-time`, whether or not the clock of this host is right.
    pub(super) async fn reset_time_on(&self, host: HostId) {
        let reset = self.reset_command(host);
        // The cluster may be out of service.
        let _ = propose(&self.hosts[host], reset).await;
    }

    /// Corrects all clocks. One command must then bring the Region's clock back.
    pub(super) async fn correct_clocks(&self) {
        self.hosts.iter().for_each(|host| host.clock.set_offset(0));
        sleep(Duration::from_secs(4)).await;
        let reset = async {
            propose_patiently(&self.hosts[0], self.reset_command(0)).await?;
            propose_patiently(&self.hosts[0], Operation::Tick(Tick {})).await?;
            let clock = served_view(&self.hosts[0]).await.context("host 0 is down")?.clock();
            let latest = self.site.world.true_time().plus(MAX_CLOCK_AHEAD_MS);
            ensure!(clock <= latest, "the Region's clock stays at {clock}");
            Ok(())
        };
        self.report(reset.await);
    }

    fn reset_command(&self, host: HostId) -> Operation {
        let now = self.hosts[host].clock.unix_millis();
        let clock = self.hosts[host].running_node().map(|one| one.node.view().clock());
        if clock > Some(now.plus(MAX_CLOCK_AHEAD_MS)) {
            self.note("clocks set back", host);
        }
        Operation::ResetTime(ResetTime { to_ms: now.0 })
    }

    async fn follow_runbooks_without(&mut self, lost: &[HostId]) {
        self.site.world.trace_event("the operator looks at the cluster");
        let with_disk = Vec::from_iter((0..MEMBER_COUNT).filter(|host| !lost.contains(host)));
        for host in &with_disk {
            self.site.start(*host).await;
        }
        sleep(DETECTION_TIME).await;
        let serving = self.site.judge.check_that_nothing_lost_is_hidden().await;
        let done = self.put_in_order(&with_disk, &serving).await;
        self.report(done);
        self.site.judge.check_that_all_is_in_order().await;
    }

    async fn put_in_order(&mut self, with_disk: &[HostId], serving: &[HostId]) -> Result<()> {
        self.try_repairs().await;
        let with = |one: &HostId| {
            let wanted = self.hosts[*one].incarnation();
            Vec::from_iter(
                serving.iter().copied().filter(|it| self.hosts[*it].incarnation() == wanted),
            )
        };
        let good = match serving.iter().map(with).find(|side| 2 * side.len() > MEMBER_COUNT) {
            Some(majority) => majority,
            None => vec![self.recover_or_restore(with_disk).await?],
        };
        for host in (0..MEMBER_COUNT).filter(|host| !good.contains(host)) {
            self.rejoin(host, good[0]).await?;
        }
        self.salvage(&self.hosts[good[0]]).await?;
        self.backup = self.hosts[good[0]].take_image();
        Ok(())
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

    /// Returns the only member of the new incarnation.
    async fn recover_or_restore(&mut self, with_disk: &[HostId]) -> Result<HostId> {
        let running = with_disk.iter().filter(|host| self.hosts[**host].running_node().is_some());
        let chosen = self.rng.choice(Vec::from_iter(running)).or(with_disk.first()).copied();
        for host in 0..MEMBER_COUNT {
            self.site.stop(host).await;
        }
        let (host, disk) = (chosen.unwrap_or(0), chosen.map(|host| self.hosts[host].take_image()));
        self.begin_incarnation(host, disk.as_ref()).await?;
        Ok(host)
    }

    /// Runs `cluster recover` on `disk`, or else `backup restore`.
    async fn begin_incarnation(&mut self, host: HostId, disk: Option<&DiskImage>) -> Result<()> {
        self.note(if disk.is_some() { "recoveries" } else { "restores" }, host);
        let (member, now) = (self.hosts[host].member(), self.hosts[host].clock.unix_millis());
        let recovered = disk.unwrap_or(&self.backup).recovered(member, now, &mut self.rng)?;
        self.site.insert_disk(host, &recovered);
        self.site.start(host).await;
        Ok(())
    }

    /// Moves the data directory of `host` aside, and lets it join the cluster of `member`.
    async fn rejoin(&mut self, host: HostId, member: HostId) -> Result<()> {
        self.note("disks moved aside", host);
        self.site.stop(host).await;
        self.kept.push(self.hosts[host].take_image());
        self.site.insert_disk(host, &self.hosts[member].take_image().of_new_node(&mut self.rng));
        self.site.start(host).await;
        let joined = timeout(JOIN_TIMEOUT, self.site.world.enrol(host, MembershipStatus::Voter));
        joined.await.with_context(|| format!("host {host} cannot join"))
    }

    /// Adds every key that `cluster salvage` lists, and then deletes the kept directories.
    async fn salvage(&mut self, host: &Host) -> Result<()> {
        while let Some(disk) = self.kept.pop() {
            let theirs = disk.read()?.view;
            let ours = served_view(host).await.context("the cluster does not serve")?;
            for loss in ours.losses(&theirs) {
                let add = Operation::SalvageKey(ours.salvage_command(&theirs, &loss.key));
                propose_patiently(host, add).await?;
                self.site.world.increment_counter("keys salvaged");
            }
        }
        Ok(())
    }

    fn note(&self, what: &'static str, host: HostId) {
        self.site.world.increment_counter(what);
        self.site.world.trace_event(format!("{what}: host {host}"));
    }

    fn report(&self, done: Result<()>) {
        if let Err(error) = done {
            self.site.judge.violation(format!("a runbook fails: {error:#}"));
        }
    }
}
