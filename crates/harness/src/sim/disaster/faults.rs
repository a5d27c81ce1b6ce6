//! The disasters. Each one hits a random set of the members.

use std::time::Duration;

use fastrand::Rng;
use tokio::time::sleep;

use super::drill;
use super::operator::Operator;
use super::site::Site;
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
        let world = &*site.world;
        let images = world.hosts[..MEMBER_COUNT].iter().map(|host| host.take_image()).collect();
        Self { world, site, rng, images }
    }

    pub(super) async fn inject_next(&mut self, operator: &mut Operator<'_>) {
        self.pause(4000).await;
        let hosts = self.random_hosts();
        match self.rng.u32(0..100) {
            0..8 => self.take_images(&hosts),
            8..30 => self.roll_back(&hosts).await,
            30..44 => self.restart(&hosts).await,
            44..58 => self.set_clocks(&hosts).await,
            58..65 => self.cut_off(&hosts).await,
            65..70 => self.close_port().await,
            70..76 => operator.replace_lost_disks(&hosts).await,
            76..84 => operator.follow_runbooks().await,
            84..87 => operator.recover_by_mistake(hosts[0]).await,
            87..92 => operator.reset_time_on(hosts[0]).await,
            92..97 => {
                operator.follow_runbooks().await;
                drill::run(self.site, &hosts, &mut self.rng).await;
            }
            _ => self.purge_logs(&hosts).await,
        }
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
