//! The machines of a disaster, with a supervisor that starts a node again when it exits, as systemd does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use tokio::time::{Instant, sleep};

use super::judge::Judge;
use crate::sim::host::stop_reason;
use crate::sim::image::DiskImage;
use crate::sim::network::HostId;
use crate::sim::world::World;

const SUPERVISION_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Site {
    pub(super) world: Arc<World>,
    pub(super) judge: Judge,
    /// When the supervisor starts the nodes that have exited.
    restarts: RefCell<BTreeMap<HostId, Instant>>,
    /// Held while a node starts, because a host cannot stop such a node.
    starting: tokio::sync::Mutex<()>,
}

impl Site {
    pub(super) fn new(world: &Arc<World>) -> Self {
        let (world, judge) = (Arc::clone(world), Judge::new(Arc::clone(world)));
        Self { world, judge, restarts: RefCell::default(), starting: tokio::sync::Mutex::default() }
    }

    /// Starts a host's node. It may refuse its disk.
    pub(super) async fn start(&self, host: HostId) {
        let _turn = self.starting.lock().await;
        self.restarts.borrow_mut().remove(&host);
        match self.world.hosts[host].start().await {
            Ok(Some(_)) => self.world.trace_event(format!("host {host} runs")),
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
    }

    /// Like `insert_disk`, as a fault: nobody is to blame for what only the former disk had.
    pub(super) fn overwrite_disk(&self, host: HostId, image: &DiskImage) {
        self.judge.note_disaster();
        self.judge.excuse(|| self.insert_disk(host, image));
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

    fn end_process(&self, host: HostId) {
        self.restarts.borrow_mut().remove(&host);
        self.world.hosts[host].sync_disk();
        self.world.crash(host);
    }
}
