//! The faults that must heal, and what must hold afterwards.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use futures::future;
use keystead_raft::{HealingAct, MembershipChange, NotConfirmed};
use tokio::time::{Instant, sleep, timeout};

use super::site::{DEAD_AFTER, RETRY_INTERVAL, Site};
use crate::sim::fault_schedule::{Fault, ScheduledFault, Target, generate_schedule};
use crate::sim::faults::execute_plan;
use crate::sim::network::HostId;
use crate::sim::run::wait_for_tasks;

/// Longer than any step.
const HUNG_SYNC_MS: u64 = 1_000_000;

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    DeadVoter,
    OneDamagedMember,
    TwoDamagedMembers,
    HungDisk,
}

pub(super) const ALL: [Step; 4] =
    [Step::DeadVoter, Step::OneDamagedMember, Step::TwoDamagedMembers, Step::HungDisk];

impl Step {
    pub(super) async fn run(self, site: &mut Site, rng: &mut Rng) -> Result<()> {
        let leader = site.settle().await;
        // The faults hit the first members.
        rng.shuffle(&mut site.members);
        match self {
            Self::DeadVoter => replace_dead_voter(site, rng).await?,
            Self::OneDamagedMember => damage_minority(site, 1, rng).await?,
            Self::TwoDamagedMembers if site.members.len() == 3 => damage_majority(site).await?,
            Self::TwoDamagedMembers => damage_minority(site, 2, rng).await?,
            Self::HungDisk => hang_disk(site, leader).await?,
        }
        site.settle().await;
        Ok(())
    }
}

/// Returns faults that hit while the cluster heals. None of them starts a host that is down.
fn disturbances(rng: &mut Rng) -> Vec<ScheduledFault> {
    let mut plan = generate_schedule(rng.u64(..), 20);
    plan.retain(|step| {
        !matches!(
            step.fault,
            Fault::Crash(Target::Host(_))
                | Fault::FailDisk(_)
                | Fault::DamageDisk(_)
                | Fault::LoseDisk(_)
                | Fault::SkewClock(..)
                | Fault::AddAndRemoveMember
        )
    });
    plan.truncate(3);
    if let Some(first) = plan.first_mut() {
        first.delay = Duration::from_millis(rng.u64(0..60));
    }
    plan
}

/// Kills a voter, and adds the spare host under another name. The dead voter returns: in half of the
/// cases at any moment, and otherwise after it has lost its vote.
async fn replace_dead_voter(site: &mut Site, rng: &mut Rng) -> Result<()> {
    let victim = site.members[0];
    (site.members[0], site.spare) = (site.spare, victim);
    let site = &*site;
    let world = &site.world;
    let (id, died_at) = (world.hosts[victim].node_id(), Instant::now());
    world.crash(victim);
    let passed_at =
        || site.recorded_at(|act| matches!(act, HealingAct::PassVote { dead, .. } if dead.0 == id));
    let (returns_early, plan) = (rng.bool(), disturbances(rng));
    let [joins_after, returns_after, disturbs_after] =
        [1.2, 1.5, 3.0].map(|most: f64| DEAD_AFTER.mul_f64(most * rng.f64()));
    let joining = async {
        sleep(joins_after).await;
        site.join(site.members[0]).await;
    };
    let returning = async {
        if returns_early {
            sleep(returns_after).await;
            world.start_node(victim).await;
        }
    };
    let disturbing = async {
        // Most disturbances begin with the joint change.
        let passing = async {
            while passed_at().is_none() {
                sleep(Duration::from_millis(5)).await;
            }
        };
        if timeout(disturbs_after.min(DEAD_AFTER * 3 / 2), passing).await.is_ok() {
            world.increment_counter("successions disturbed");
        }
        wait_for_tasks(execute_plan(world, plan).await).await;
    };
    future::join3(joining, returning, disturbing).await;
    // Lost messages may have begun the silence a little before the death.
    ensure!(passed_at().is_none_or(|at| at >= died_at + DEAD_AFTER / 2), "a vote passed too early");
    if returns_early {
        if passed_at().is_none() {
            ensure!(!site.is_whole(), "a voter was removed without a record");
            world.increment_counter("voters back in time");
        }
        remove_as_operator(site, victim).await;
    } else {
        ensure!(passed_at().is_some(), "the successor votes, but no vote has passed");
        site.settle().await;
        world.increment_counter("votes passed");
        return_too_late(site, victim).await?;
    }
    world.hosts[victim].lose_disk();
    Ok(())
}

async fn remove_as_operator(site: &Site, host: HostId) {
    let world = &site.world;
    world.crash(host);
    let removal = MembershipChange::Remove { id: world.hosts[host].node_id(), force: false };
    while !site.is_whole() {
        if let Some(leader) = world.leader().and_then(|leader| world.hosts[leader].running_node()) {
            let result = leader.node.change_membership(removal.clone()).await;
            world.trace_event(format!("the operator removes host {host}: {result:?}"));
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Starts a voter that has lost its vote. It must learn that, and must not become a member again.
async fn return_too_late(site: &Site, host: HostId) -> Result<()> {
    let world = &site.world;
    ensure!(site.confirm(&site.claim_of(host)?).await.is_err(), "a removed member may heal");
    world.start_node(host).await;
    let running = world.hosts[host].running_node().context("the dead voter does not start")?;
    let seeds = site.seeds_of(host);
    while !running.node.was_removed(&seeds).await {
        sleep(RETRY_INTERVAL).await;
    }
    ensure!(running.node.enrol(&seeds, false).await.is_err(), "a removed voter has enrolled");
    // It has time to stand for election.
    sleep(Duration::from_secs(2)).await;
    ensure!(site.is_whole(), "the return of a dead voter has changed the members");
    world.increment_counter("dead voters returned");
    Ok(())
}

async fn damage_minority(site: &Site, count: usize, rng: &mut Rng) -> Result<()> {
    let (world, hosts) = (&site.world, &site.members[..count]);
    for host in hosts {
        world.damage_disk(*host);
    }
    // A new node takes the old one's place after three seconds of silence.
    let (disturbs_after, plan) = (Duration::from_millis(rng.u64(0..4000)), disturbances(rng));
    let disturbing = async {
        sleep(disturbs_after).await;
        wait_for_tasks(execute_plan(world, plan).await).await;
    };
    let healing = future::try_join_all(hosts.iter().map(|host| start_damaged(site, *host)));
    if future::join(healing, disturbing).await.0? == [true, true] {
        world.increment_counter("pairs of damaged members healed");
    }
    Ok(())
}

/// Does what the program does at its start. Returns whether the member has healed.
async fn start_damaged(site: &Site, host: HostId) -> Result<bool> {
    let world = &site.world;
    // The node starts if it had acknowledged none of the lost writes.
    let Err(error) = world.hosts[host].start().await else { return Ok(false) };
    world.trace_event(format!("host {host} does not start: {error:?}"));
    let (claim, mut heals) = (site.claim_of(host)?, error.is_damage());
    while heals && let Err(refusals) = site.confirm(&claim).await {
        let needs_operator = [NotConfirmed::OtherHistory, NotConfirmed::NoLastEntry];
        heals = !refusals.iter().any(|refusal| needs_operator.contains(refusal));
        sleep(RETRY_INTERVAL).await;
    }
    let act =
        HealingAct::ConfirmDamagedMember { member: (claim.node, claim.name), has_moved: false };
    ensure!(site.recorded_at(|it| *it == act).is_some() || !heals, "a healing has no record");
    world.hosts[host].lose_disk();
    site.join(host).await;
    world.increment_counter(match heals {
        true => "damaged members healed",
        false => "damaged members left to the operator",
    });
    Ok(heals)
}

/// Two of three databases do not open. They may have the only copies of a change, so neither heals.
/// Then they open again, as after the repair of a controller.
async fn damage_majority(site: &Site) -> Result<()> {
    let (world, hosts) = (&site.world, &site.members[..2]);
    for host in hosts {
        world.crash(*host);
    }
    for host in hosts {
        ensure!(site.confirm(&site.claim_of(*host)?).await.is_err(), "healing without a quorum");
    }
    world.increment_counter("damaged majorities refused");
    for host in hosts {
        world.start_node(*host).await;
    }
    Ok(())
}

async fn hang_disk(site: &Site, leader: HostId) -> Result<()> {
    let (world, began) = (&site.world, Instant::now());
    world.hosts[leader].set_extra_sync_ms(HUNG_SYNC_MS);
    while world.leader().is_none_or(|now| now == leader) {
        sleep(RETRY_INTERVAL).await;
    }
    // Lost messages may have caused an election before that.
    let handed_over = site.recorded_at(|act| matches!(act, HealingAct::HandOver { .. }));
    if let Some(at) = handed_over.filter(|at| *at > began) {
        ensure!(at > began + Duration::from_secs(5), "a leader has handed over too early");
        world.increment_counter("hung leaders handed over");
    }
    world.crash(leader);
    world.start_node(leader).await;
    Ok(())
}
