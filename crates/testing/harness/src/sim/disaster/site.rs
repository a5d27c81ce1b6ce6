//! The machines of a disaster, with a supervisor that starts a node again when it exits, as systemd does.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use keystead_raft::offline::StoredState;
use tokio::time::{Instant, sleep};

use super::bucket::Bucket;
use super::judge::{Judge, served_view};
use super::plan_judge::PlanJudge;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::{Host, stop_reason};
use crate::sim::image::DiskImage;
use crate::sim::network::HostId;
use crate::sim::world::World;

/// A start takes at most this long, also while the bucket does not answer.
const START_TIMEOUT: Duration = Duration::from_secs(16);
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Site {
    pub(super) world: Arc<World>,
    pub(super) judge: Judge,
    pub(super) plan_judge: PlanJudge,
    pub(super) bucket: Bucket,
    pub(super) spare_hosts_reach_bucket: Cell<bool>,
    /// Whether the clients make no changes.
    pub(super) is_idle: Cell<bool>,
    /// The last number that a client has given to a key or an account.
    pub(super) last_number: Cell<u64>,
    /// The hosts whose data directory has no state.
    empty: RefCell<BTreeSet<HostId>>,
    /// What recoveries have set aside in each data directory.
    old_data: RefCell<BTreeMap<HostId, Vec<Rc<StoredState>>>>,
    /// When the supervisor starts the nodes that have exited.
    restarts: RefCell<BTreeMap<HostId, Instant>>,
    /// Held while a node starts, because a host cannot stop such a node.
    starting: tokio::sync::Mutex<()>,
}

impl Site {
    pub(super) fn new(world: &Arc<World>, has_archive: bool) -> Self {
        Self {
            world: Arc::clone(world),
            judge: Judge::new(Arc::clone(world)),
            plan_judge: PlanJudge::default(),
            bucket: Bucket::new(world.seed, Arc::clone(&world.cluster), has_archive),
            spare_hosts_reach_bucket: Cell::new(false),
            is_idle: Cell::new(false),
            last_number: Cell::new(1),
            empty: RefCell::default(),
            old_data: RefCell::default(),
            restarts: RefCell::default(),
            starting: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn members(&self) -> &[Host] {
        &self.world.hosts[..MEMBER_COUNT]
    }

    pub(super) fn spare_hosts(&self) -> &[Host] {
        &self.world.hosts[MEMBER_COUNT..]
    }

    /// Counts an event, and adds it to the trace.
    pub(super) fn note(&self, what: &'static str, host: HostId) {
        self.world.increment_counter(what);
        self.world.trace_event(format!("{what}: host {host}"));
    }

    pub(super) fn begin_outage(&self) {
        self.world.increment_counter("outages of the store");
        self.world.trace_event("the bucket is down");
        self.bucket.set_down(true);
    }

    pub(super) fn end_outage(&self) {
        if self.bucket.is_down() {
            self.world.trace_event("the bucket is back");
            self.bucket.set_down(false);
        }
    }

    /// Leads the calls of the spare hosts for the members to the spare hosts.
    pub(super) fn connect_spare_hosts_to_bucket_only(&self) {
        self.spare_hosts_reach_bucket.set(true);
        for caller in self.spare_hosts() {
            for (dialled, spare) in self.spare_hosts().iter().enumerate() {
                self.world.network.set_alias(caller.id, dialled, spare.id);
            }
        }
    }

    /// Returns `false` if the node gives up, or takes longer than a start may.
    pub(super) async fn wait_until_serving(&self, host: HostId) -> bool {
        let host = &self.world.hosts[host];
        let deadline = Instant::now() + START_TIMEOUT;
        while served_view(host).await.is_none() {
            let has_given_up = host.running_node().is_none_or(|one| one.node.fork().is_some());
            if has_given_up || deadline <= Instant::now() {
                return false;
            }
            sleep(SUPERVISION_INTERVAL).await;
        }
        true
    }

    /// Starts a host's node. It may refuse its disk.
    pub(super) async fn start(&self, host: HostId) {
        let _turn = self.starting.lock().await;
        self.restarts.borrow_mut().remove(&host);
        match self.world.hosts[host].start().await {
            Ok(Some(_)) => {
                self.world.trace_event(format!("host {host} runs"));
                if host < MEMBER_COUNT || self.spare_hosts_reach_bucket.get() {
                    self.bucket.start_archiving(&self.world.hosts[host]);
                }
            }
            Ok(None) => {}
            Err(error) => self.judge.note_exit(host, &format!("{:#}", anyhow::Error::new(error))),
        }
    }

    pub(super) async fn stop(&self, host: HostId) {
        let _turn = self.starting.lock().await;
        self.end_process(host);
    }

    pub(super) async fn cut_power(&self, hosts: &[HostId]) {
        let _turn = self.starting.lock().await;
        self.restarts.borrow_mut().retain(|host, _| !hosts.contains(host));
        self.judge.excuse(|| hosts.iter().for_each(|host| self.world.crash(*host)));
    }

    /// Gives a stopped host another disk.
    pub(super) fn insert_disk(&self, host: HostId, image: &DiskImage) {
        assert!(self.world.hosts[host].put_back(image), "host {host} is not stopped");
        self.judge.note_other_disk(host);
        self.empty.borrow_mut().remove(&host);
    }

    /// Like `insert_disk`, as a fault: nobody is to blame for what only the former disk had.
    pub(super) fn overwrite_disk(&self, host: HostId, image: &DiskImage) {
        self.judge.note_disaster();
        self.judge.excuse(|| self.insert_disk(host, image));
        self.old_data.borrow_mut().remove(&host);
    }

    pub(super) async fn lose_disks(&self, hosts: &[HostId]) {
        self.world.trace_event(format!("the disks {hosts:?} are lost"));
        self.cut_power(hosts).await;
        self.judge.note_disaster();
        self.judge.excuse(|| hosts.iter().for_each(|host| self.lose_data(*host)));
    }

    /// Empties the whole data directory of a stopped host.
    pub(super) fn lose_data(&self, host: HostId) {
        self.old_data.borrow_mut().remove(&host);
        self.remove_state(host);
    }

    pub(super) fn take_images(&self) -> Vec<DiskImage> {
        self.members().iter().map(Host::take_image).collect()
    }

    pub(super) fn has_data(&self, host: HostId) -> bool {
        !self.empty.borrow().contains(&host)
    }

    pub(super) fn set_data_aside(&self, host: HostId) -> Result<()> {
        let stored = self.world.hosts[host].take_image().read()?;
        if stored.view.is_initialised() {
            self.old_data.borrow_mut().entry(host).or_default().push(Rc::new(stored));
        }
        self.remove_state(host);
        Ok(())
    }

    pub(super) fn old_data(&self, host: HostId) -> Vec<Rc<StoredState>> {
        self.old_data.borrow().get(&host).cloned().unwrap_or_default()
    }

    pub(super) fn delete_old_data(&self) {
        self.old_data.borrow_mut().clear();
    }

    /// Shows each node to the judge, and restarts those that exit.
    pub(super) async fn supervise_until_violation(&self, mut rng: Rng) {
        while self.world.ledger().violations().is_empty() {
            for host in &self.world.hosts {
                if self.restarts.borrow().get(&host.id).is_some_and(|at| *at <= Instant::now()) {
                    self.start(host.id).await;
                }
                let Some(running) = host.running_node() else { continue };
                self.judge.observe(host.id, &running);
                if let Some(reason) = stop_reason(&running) {
                    self.judge.note_exit(host.id, &reason);
                    self.end_process(host.id);
                    let at = Instant::now() + Duration::from_millis(rng.u64(200..3000));
                    self.restarts.borrow_mut().insert(host.id, at);
                }
            }
            sleep(SUPERVISION_INTERVAL).await;
        }
    }

    fn remove_state(&self, host: HostId) {
        assert!(self.world.hosts[host].lose_disk(), "host {host} is not stopped");
        self.empty.borrow_mut().insert(host);
    }

    fn end_process(&self, host: HostId) {
        self.restarts.borrow_mut().remove(&host);
        self.world.hosts[host].sync_disk();
        self.world.crash(host);
    }
}
