//! The members of a Region that heals, its spare host, and the records of its healing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::{FutureExt, future};
use keystead_raft::traits::Store;
use keystead_raft::{
    AddressHolder, Confirmed, HealingAct, HealingOptions, MemberClaim, MembershipStatus,
    NotConfirmed,
};
use keystead_state_machine::CLUSTER_VERSION;
use keystead_state_machine::proto::RaiseVersion;
use keystead_state_machine::proto::command::Operation;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::sim::key_commands::propose_patiently;
use crate::sim::network::HostId;
use crate::sim::transport::host_address;
use crate::sim::world::World;

/// No other fault silences a member for this long.
pub(super) const DEAD_AFTER: Duration = Duration::from_secs(12);
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

type Records = Mutex<Vec<(Instant, HealingAct)>>;

pub(super) struct Site {
    pub(super) world: Arc<World>,
    pub(super) members: Vec<HostId>,
    pub(super) spare: HostId,
    records: Arc<Records>,
}

impl Site {
    pub(super) async fn found(seed: u64, size: usize) -> Result<Self> {
        let (world, records) = (World::new(seed, size)?, Arc::new(Records::default()));
        let kept = Arc::clone(&records);
        let record = Arc::new(move |act: HealingAct| {
            kept.lock().push((Instant::now(), act));
            future::ok::<(), String>(()).boxed()
        });
        let options = HealingOptions { dead_after: DEAD_AFTER, record };
        world.cluster.healing.get_or_init(|| options);
        world.bootstrap().await?;
        let raise = Operation::RaiseVersion(RaiseVersion { version: CLUSTER_VERSION });
        propose_patiently(&world.hosts[0], raise).await?;
        Ok(Self { world, members: (0..size).collect(), spare: size, records })
    }

    /// Returns when such an act was last recorded.
    pub(super) fn recorded_at(&self, is_it: impl Fn(&HealingAct) -> bool) -> Option<Instant> {
        let records = self.records.lock();
        records.iter().rev().find(|(_, act)| is_it(act)).map(|(at, _)| *at)
    }

    pub(super) fn seeds_of(&self, host: HostId) -> Vec<String> {
        self.members.iter().copied().filter(|other| *other != host).map(host_address).collect()
    }

    /// Starts a new node, which asks for a vote until it has one.
    pub(super) async fn join(&self, host: HostId) {
        self.world.start_node(host).await;
        let seeds = self.seeds_of(host);
        loop {
            if let Some(running) = self.world.hosts[host].running_node() {
                let status = running.unless_crashed(running.node.enrol(&seeds, false)).await;
                if status == Some(Ok(MembershipStatus::Voter)) {
                    return;
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Whether each member runs, and knows exactly these members, all of them as voters.
    pub(super) fn is_whole(&self) -> bool {
        let hosts = || self.members.iter().map(|host| &self.world.hosts[*host]);
        let expected = BTreeSet::from_iter(hosts().map(|host| (host.node_id(), true)));
        hosts().all(|host| {
            let known =
                host.running_node().map(|one| one.node.status().members).unwrap_or_default();
            BTreeSet::from_iter(known.iter().map(|one| (one.id, one.is_voter))) == expected
        })
    }

    /// Waits until the cluster is whole and all its members serve, and returns the leader.
    pub(super) async fn settle(&self) -> HostId {
        loop {
            sleep(RETRY_INTERVAL).await;
            let mut serves = true;
            for running in self.members.iter().filter_map(|at| self.world.hosts[*at].running_node())
            {
                serves &= running.node.barrier(Instant::now() + RETRY_INTERVAL).await.is_ok();
            }
            let leader = self.world.leader().filter(|host| self.members.contains(host));
            if let Some(leader) = leader.filter(|_| serves && self.is_whole()) {
                return leader;
            }
        }
    }

    /// Returns what a host knows about its node without the database.
    pub(super) fn claim_of(&self, host: HostId) -> Result<MemberClaim> {
        let host = &self.world.hosts[host];
        Ok(MemberClaim {
            cluster_identity: host.take_image().metadata.cluster_identity(),
            node: host.node_id(),
            name: host.member().name,
            watermark: host.disk().read_watermark()?.unwrap_or_default(),
            landmarks: Vec::new(),
        })
    }

    /// Asks the members in turn until one confirms. Otherwise returns their refusals.
    pub(super) async fn confirm(
        &self,
        claim: &MemberClaim,
    ) -> Result<Confirmed, Vec<NotConfirmed>> {
        self.confirm_from(true, claim).await
    }

    pub(super) async fn confirm_from(
        &self,
        is_at_recorded_address: bool,
        claim: &MemberClaim,
    ) -> Result<Confirmed, Vec<NotConfirmed>> {
        let holder =
            if is_at_recorded_address { AddressHolder::Claimant } else { AddressHolder::Other };
        let mut refusals = Vec::new();
        for running in self.members.iter().filter_map(|at| self.world.hosts[*at].running_node()) {
            let find_holder_of = move |_| future::ready(holder).boxed();
            match running
                .unless_crashed(running.node.confirm_damaged_member(claim, find_holder_of))
                .await
            {
                Some(Ok(confirmed)) => return Ok(confirmed),
                Some(Err(refusal)) => refusals.push(refusal),
                None => {}
            }
        }
        Err(refusals)
    }
}
