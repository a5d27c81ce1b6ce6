//! One simulated Region: its hosts, network, ledger and trace.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use keystead_raft::MembershipStatus;
use keystead_types::UnixMillis;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::clock::true_time;
use super::commands::SimulatedRegion;
use super::fault_schedule::{MEMBER_COUNT, Target};
use super::host::{Host, RunningNode, stop_reason};
use super::ledger::{Ledger, Vote};
use super::network::{HostId, Network};
use super::transport::host_address;

/// The interval at which all nodes are observed.
const TICK_INTERVAL: Duration = Duration::from_millis(10);
/// Every this many ticks, each node's View is checked against all acknowledged commands.
const FULL_CHECK_TICKS: u32 = 100;
/// The pause between two enrolment steps of a joining node.
const ENROL_INTERVAL: Duration = Duration::from_millis(200);
/// The time limit for initialising the cluster and adding all members.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct World {
    pub(super) seed: u64,
    pub(super) network: Arc<Network>,
    pub(super) hosts: Vec<Host>,
    /// Held from a disk's loss until its node is replaced, so that only one disk is lost at a time.
    pub(super) disk_loss_lock: tokio::sync::Mutex<()>,
    /// Held while a clock is skewed, so that only one clock is wrong at a time.
    pub(super) clock_skew_lock: tokio::sync::Mutex<()>,
    /// Held while a temporary member is added and removed, so that there is at most one.
    pub(super) temp_member_lock: tokio::sync::Mutex<()>,
    members: usize,
    pub(super) cluster: Arc<SimulatedRegion>,
    sim_start: Instant,
    ledger: Mutex<Ledger>,
    trace: Mutex<Trace>,
    stopped: AtomicBool,
    // Set while clock skew is the only fault. The replicated clock must then be up to date.
    only_clock_faults: AtomicBool,
}

/// The events of a run, in order.
#[derive(Default)]
struct Trace {
    hasher: DefaultHasher,
    lines: Vec<String>,
    counts: BTreeMap<&'static str, u64>,
}

impl World {
    /// Creates a Region with `members` hosts, plus one host for the temporary member.
    pub(super) fn new(seed: u64, members: usize) -> Result<Arc<Self>> {
        Self::with_spare_hosts(seed, members, 1)
    }

    pub(super) fn with_spare_hosts(seed: u64, members: usize, spare: usize) -> Result<Arc<Self>> {
        let (sim_start, network) = (Instant::now(), Arc::new(Network::new(seed)));
        let (cluster, next_boot_id) = (Arc::new(SimulatedRegion::new()?), Arc::default());
        let host = |id| {
            let (cluster, network) = (Arc::clone(&cluster), Arc::clone(&network));
            Host::new(id, seed, sim_start, cluster, network, Arc::clone(&next_boot_id))
        };
        Ok(Arc::new(Self {
            seed,
            hosts: (0..members + spare).map(host).collect(),
            members,
            network,
            disk_loss_lock: tokio::sync::Mutex::default(),
            clock_skew_lock: tokio::sync::Mutex::default(),
            temp_member_lock: tokio::sync::Mutex::default(),
            cluster,
            sim_start,
            ledger: Mutex::default(),
            trace: Mutex::default(),
            stopped: AtomicBool::new(false),
            only_clock_faults: AtomicBool::new(false),
        }))
    }

    /// Bootstraps the Region: the first host initialises it, and the others join.
    pub(super) async fn bootstrap(self: &Arc<Self>) -> Result<()> {
        let founding = async {
            self.start_node(0).await;
            let first = self.hosts[0].running_node();
            let first = first.ok_or_else(|| anyhow::anyhow!("the first node does not run"))?;
            first.node.initialise().await?;
            first.node.propose(self.cluster.init_command()).await?;
            for host in 1..self.members {
                self.start_node(host).await;
                self.enrol(host, MembershipStatus::Voter).await;
            }
            Ok(())
        };
        timeout(BOOTSTRAP_TIMEOUT, founding).await?
    }

    /// Starts a host's node, unless it is running.
    pub(super) async fn start_node(&self, host: HostId) {
        match self.hosts[host].start().await {
            Ok(Some(running)) => {
                let node = running.node.status().node_id;
                self.trace_event(format!("host {host} runs as {node}"));
            }
            Ok(None) => {}
            Err(error) if self.hosts[host].is_disk_damaged() => {
                self.trace_event(format!("host {host} does not start: {error}"));
            }
            Err(error) => {
                self.ledger()
                    .record_violation(format!("host {host} cannot start any more: {error}"));
            }
        }
    }

    /// Simulates a power failure of a host.
    pub(super) fn crash(&self, host: HostId) {
        self.record_crash(host, self.hosts[host].crash());
    }

    /// Kills a host's node and drops some of the disk's most recently synced writes.
    pub(super) fn damage_disk(&self, host: HostId) {
        self.record_crash(host, self.hosts[host].damage_disk());
    }

    fn record_crash(&self, host: HostId, ended: Option<RunningNode>) {
        let Some(ended) = ended else { return };
        self.increment_counter("crashes");
        if ended.is_leader() {
            self.increment_counter("crashes of a leader");
        }
        self.trace_event(format!("host {host} crashes"));
    }

    /// Adds a host's node to the cluster, retrying until it has the status `until` or is a voter.
    /// A temporary member is still a voter if its last removal failed. If the cluster has removed
    /// the node, this erases the host's disk and enrols a new node.
    pub(super) async fn enrol(&self, host: HostId, until: MembershipStatus) {
        let seeds: Vec<String> =
            (0..MEMBER_COUNT).filter(|id| *id != host).map(host_address).collect();
        while !self.is_stopped() {
            if let Some(running) = self.hosts[host].running_node() {
                let learner = until == MembershipStatus::Learner;
                let standing = running.unless_crashed(running.node.enrol(&seeds, learner)).await;
                if standing == Some(Ok(until)) || standing == Some(Ok(MembershipStatus::Voter)) {
                    return;
                }
            }
            if self.was_removed(host) && self.hosts[host].lose_disk() {
                self.start_node(host).await;
            }
            sleep(ENROL_INTERVAL).await;
        }
    }

    /// Returns whether any other running node knows that this host's node was removed.
    fn was_removed(&self, host: HostId) -> bool {
        let id = self.hosts[host].node_id();
        let others = self.hosts.iter().filter(|other| other.id != host);
        others
            .filter_map(Host::running_node)
            .any(|other| other.node.peer_request_handler().is_removed(id))
    }

    /// Observes all nodes on every tick, until the task is aborted.
    pub(super) async fn observe_nodes(self: Arc<Self>) {
        let mut leader: Option<Vote> = None;
        for tick in 0..=u32::MAX {
            for host in &self.hosts {
                let Some(running) = host.running_node() else { continue };
                if let Some(reason) = stop_reason(&running) {
                    self.handle_stopped_node(host, &reason);
                    continue;
                }
                let (status, view) = (running.node.status(), running.node.view());
                let mut ledger = self.ledger();
                ledger.observe(host.id, running.boot_id, &status, &view, self.true_time());
                if tick.is_multiple_of(FULL_CHECK_TICKS) {
                    ledger.check_all_acks(&view, &format!("host {}", host.id));
                }
                drop(ledger);
                let vote = (status.term, status.node_id);
                if running.is_leader() && leader.is_none_or(|last| last < vote) {
                    leader = Some(vote);
                    self.trace_event(format!("host {} leads term {}", host.id, status.term));
                }
            }
            sleep(TICK_INTERVAL).await;
        }
    }

    fn handle_stopped_node(&self, host: &Host, reason: &str) {
        if host.has_sync_fault() {
            self.increment_counter("disks failed");
        } else {
            self.ledger().record_violation(format!("host {} stopped by itself: {reason}", host.id));
        }
        self.crash(host.id);
    }

    /// Returns a random host whose node is running.
    pub(super) fn random_running_node(&self, rng: &mut Rng) -> Option<(HostId, RunningNode)> {
        let running = |host: &Host| Some((host.id, host.running_node()?));
        let running: Vec<_> = self.hosts.iter().filter_map(running).collect();
        rng.choice(running)
    }

    /// Returns the leader's host. If several nodes claim to lead, picks the highest [`Vote`].
    pub(super) fn leader(&self) -> Option<HostId> {
        let leading = self.hosts.iter().filter_map(|host| {
            let status = host.running_node().filter(RunningNode::is_leader)?.node.status();
            Some(((status.term, status.node_id), host.id))
        });
        leading.max().map(|(_, host)| host)
    }

    /// Returns the host that `target` currently refers to.
    pub(super) fn resolve_target(&self, target: Target) -> Option<HostId> {
        match target {
            Target::Leader => self.leader(),
            Target::Host(host) => Some(host),
        }
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    pub(super) fn true_time(&self) -> UnixMillis {
        true_time(self.sim_start)
    }

    pub(super) fn trace_event(&self, what: impl AsRef<str>) {
        let line = format!("{:9.3} s  {}", self.sim_start.elapsed().as_secs_f64(), what.as_ref());
        let mut trace = self.trace();
        trace.hasher.write(line.as_bytes());
        trace.lines.push(line);
    }

    pub(super) fn increment_counter(&self, what: &'static str) {
        *self.trace().counts.entry(what).or_default() += 1;
    }

    /// Returns the counters, the trace's lines and the trace's digest.
    pub(super) fn trace_summary(&self) -> (BTreeMap<&'static str, u64>, Vec<String>, u64) {
        let trace = self.trace();
        (trace.counts.clone(), trace.lines.clone(), trace.hasher.finish())
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    pub(super) fn set_only_clock_faults(&self, only_clock_faults: bool) {
        self.only_clock_faults.store(only_clock_faults, Ordering::Relaxed);
    }

    pub(super) fn has_only_clock_faults(&self) -> bool {
        self.only_clock_faults.load(Ordering::Relaxed)
    }

    fn trace(&self) -> MutexGuard<'_, Trace> {
        self.trace.lock()
    }
}
