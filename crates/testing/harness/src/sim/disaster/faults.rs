//! The disasters. Each one hits a random set of the members.

use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use tokio::time::sleep;

use super::judge::served_view;
use super::operator::Operator;
use super::site::Site;
use super::{drill, other_site};
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::image::DiskImage;
use crate::sim::network::HostId;
use crate::sim::world::World;

const DAY_MS: i64 = 86_400_000;
/// How long members have to get a leader that they can call.
const HAND_OVER_TIME: Duration = Duration::from_secs(15);

pub(super) struct Faults<'a> {
    world: &'a World,
    site: &'a Site,
    rng: Rng,
    /// The last snapshot of each member's disk.
    images: Vec<DiskImage>,
}

impl<'a> Faults<'a> {
    pub(super) fn new(site: &'a Site, rng: Rng) -> Self {
        Self { world: &site.world, site, rng, images: site.take_images() }
    }

    pub(super) async fn inject_next(&mut self, operator: &mut Operator<'_>) -> Result<()> {
        self.back_up_sometimes().await?;
        if self.rng.u8(..8) == 0 {
            self.site.begin_outage();
        }
        self.pause(4000).await;
        let hosts = self.random_hosts();
        let kinds = if self.site.bucket.has_archive { 116 } else { 100 };
        match self.rng.u32(0..kinds) {
            0..8 => self.take_images(&hosts),
            8..28 => self.roll_back(&hosts).await,
            28..31 => self.roll_back_over_replacement(hosts[0], operator).await?,
            31..42 => self.restart(&hosts).await,
            42..56 => self.set_clocks(&hosts).await,
            56..62 => self.cut_off(&hosts).await,
            62..66 => self.close_port().await,
            66..78 => self.lose_disks(&hosts, operator).await?,
            78..84 => operator.look_and_recover().await?,
            84..88 => operator.recover_by_mistake(hosts[0]).await?,
            88..93 => operator.reset_time_on(hosts[0]).await,
            93..97 => {
                operator.look_and_recover().await?;
                drill::run(self.site, &hosts, &mut self.rng).await;
            }
            97..100 => self.purge_logs(&hosts).await,
            100..108 => self.copy_site(&hosts, operator).await?,
            _ => self.lose_site_for_a_while(operator).await?,
        }
        self.site.end_outage();
        Ok(())
    }

    async fn back_up_sometimes(&mut self) -> Result<()> {
        let host = &self.site.members()[self.rng.usize(..MEMBER_COUNT)];
        if self.rng.u8(..3) == 0
            && let Some(view) = served_view(host).await
        {
            self.site.note("backups", host.id);
            self.site.bucket.add_backup(host, view)?;
        }
        Ok(())
    }

    /// A survivor may have been down and behind. The machine that recovers may be lost next.
    async fn lose_disks(&mut self, hosts: &[HostId], operator: &mut Operator<'_>) -> Result<()> {
        if let Some(survivor) = (0..MEMBER_COUNT).find(|host| !hosts.contains(host))
            && self.rng.bool()
        {
            self.site.cut_power(&[survivor]).await;
            self.pause(8000).await;
        }
        self.site.lose_disks(hosts).await;
        while self.rng.u8(..3) == 0 {
            let Some(founder) = operator.begin_to_recover().await? else { break };
            self.pause(3000).await;
            self.world.increment_counter("recoveries in a row");
            self.site.lose_disks(&[founder]).await;
        }
        operator.look_and_recover().await
    }

    /// The snapshots of two members are older than the intact third, which they do not know.
    async fn roll_back_over_replacement(
        &mut self,
        replaced: HostId,
        operator: &mut Operator<'_>,
    ) -> Result<()> {
        let others = Vec::from_iter((0..MEMBER_COUNT).filter(|host| *host != replaced));
        self.take_images(&others);
        self.site.lose_disks(&[replaced]).await;
        operator.look_and_recover().await?;
        self.roll_back(&others).await;
        operator.look_and_recover().await
    }

    /// Disks may be lost before anybody has decided between the original and the copy.
    async fn copy_site(&mut self, hosts: &[HostId], operator: &mut Operator<'_>) -> Result<()> {
        operator.look_and_recover().await?;
        other_site::run_copy(self.site, &mut self.rng).await?;
        if self.rng.u8(..3) == 0 {
            return self.lose_disks(hosts, operator).await;
        }
        operator.recover().await
    }

    /// The new site takes the members' names, and the lost one returns on the spare hosts.
    async fn lose_site_for_a_while(&mut self, operator: &mut Operator<'_>) -> Result<()> {
        let all = Vec::from_iter(0..MEMBER_COUNT);
        let disks = self.site.take_images();
        self.lose_disks(&all, operator).await?;
        other_site::bring_back(self.site, &disks).await?;
        operator.recover().await
    }

    fn take_images(&mut self, hosts: &[HostId]) {
        self.world.trace_event(format!("snapshots of the disks {hosts:?}"));
        for host in hosts {
            self.images[*host] = self.world.hosts[*host].take_image();
        }
    }

    /// Other members may be down or cut off meanwhile, and come back before or after these.
    async fn roll_back(&mut self, hosts: &[HostId]) {
        let mut stopped = hosts.to_vec();
        if self.rng.bool() {
            stopped.extend(self.random_hosts().into_iter().filter(|host| !hosts.contains(host)));
        }
        self.site.cut_power(&stopped).await;
        for host in hosts {
            self.world.trace_event(format!("the disk of host {host} is rolled back"));
            self.world.increment_counter("disks rolled back");
            self.site.judge.note_rollback(*host);
            self.site.overwrite_disk(*host, &self.images[*host]);
        }
        match self.rng.u32(0..4) {
            0 => {
                let links = self.cut_links(hosts);
                self.start_in_any_order(stopped).await;
                self.restore_links(&links).await;
            }
            _ => self.start_in_any_order(stopped).await,
        }
    }

    async fn restart(&mut self, hosts: &[HostId]) {
        self.site.cut_power(hosts).await;
        self.start_in_any_order(hosts.to_vec()).await;
    }

    /// The clocks jump while the nodes run, or while they are off.
    async fn set_clocks(&mut self, hosts: &[HostId]) {
        let days = [-400, 0, 0, 8, 400][self.rng.usize(0..5)];
        self.world.trace_event(format!("the clocks of {hosts:?} are off by {days} days"));
        self.world.increment_counter("clocks set");
        hosts.iter().for_each(|host| self.world.hosts[*host].clock.set_offset(days * DAY_MS));
        if self.rng.bool() {
            self.restart(hosts).await;
        }
    }

    async fn cut_off(&mut self, hosts: &[HostId]) {
        let links = self.cut_links(hosts);
        self.restore_links(&links).await;
    }

    /// A firewall drops the connections to one host, and lets its own pass.
    async fn close_port(&mut self) {
        let host = self.rng.usize(..MEMBER_COUNT);
        self.world.trace_event(format!("the port of host {host} is closed"));
        self.world.increment_counter("ports closed");
        self.world.network.set_port_closed(host, true);
        sleep(HAND_OVER_TIME).await;
        self.site.judge.check_that_others_serve(host).await;
        self.world.network.set_port_closed(host, false);
        self.world.trace_event(format!("the port of host {host} is open"));
    }

    async fn purge_logs(&mut self, hosts: &[HostId]) {
        for running in hosts.iter().filter_map(|host| self.world.hosts[*host].running_node()) {
            // A node that is stopping takes no snapshot, so errors are ignored.
            let _ = running.unless_crashed(running.node.trigger_snapshot()).await;
        }
    }

    /// Cuts the links between these hosts and the other ones, and returns them.
    fn cut_links(&self, hosts: &[HostId]) -> Vec<(HostId, HostId)> {
        self.world.trace_event(format!("hosts {hosts:?} are cut off"));
        let others = (0..MEMBER_COUNT).filter(|other| !hosts.contains(other));
        let pairs = others.flat_map(|other| hosts.iter().map(move |host| (*host, other)));
        let links: Vec<_> = pairs.flat_map(|(one, other)| [(one, other), (other, one)]).collect();
        links.iter().for_each(|(from, to)| self.world.network.cut(*from, *to));
        links
    }

    async fn restore_links(&mut self, links: &[(HostId, HostId)]) {
        self.pause(8000).await;
        links.iter().for_each(|(from, to)| self.world.network.uncut(*from, *to));
        self.world.trace_event("all hosts reach each other");
    }

    async fn start_in_any_order(&mut self, mut hosts: Vec<HostId>) {
        self.rng.shuffle(&mut hosts);
        for host in hosts {
            let longest_ms = [50, 2000, 12_000][self.rng.usize(0..3)];
            self.pause(longest_ms).await;
            self.site.start(host).await;
        }
    }

    /// Returns one, two or all of the members.
    fn random_hosts(&mut self) -> Vec<HostId> {
        let set = self.rng.usize(1..1 << MEMBER_COUNT);
        (0..MEMBER_COUNT).filter(|host| set & (1 << host) != 0).collect()
    }

    async fn pause(&mut self, longest_ms: u64) {
        sleep(Duration::from_millis(self.rng.u64(0..longest_ms))).await;
    }
}
