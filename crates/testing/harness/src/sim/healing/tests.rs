//! The cases in which healing must do nothing.

use keystead_raft::{Confirmed, HUNG_DISK_AFTER, MemberClaim, NotConfirmed};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{MachineRecord, RecordMachine};
use keystead_types::{Incarnation, NodeId};
use tokio::time::sleep;

use super::site::{DEAD_AFTER, RETRY_INTERVAL, Site};
use crate::sim::clients::try_create_account;
use crate::sim::key_commands::propose_patiently;
use crate::sim::network::HostId;
use crate::sim::run::new_runtime;

fn with_three_members(test: impl AsyncFnOnce(&Site, HostId)) {
    new_runtime(1).unwrap().block_on(async {
        let site = Site::found(1, 3).await.unwrap();
        let leader = site.settle().await;
        test(&site, leader).await;
    });
}

async fn create_accounts(site: &Site, host: HostId, numbers: std::ops::Range<u64>) {
    let running = site.world.hosts[host].running_node().unwrap();
    for number in numbers {
        while !try_create_account(&site.world, number, &running).await {
            sleep(RETRY_INTERVAL).await;
        }
    }
}

async fn assert_refused(site: &Site, claim: &MemberClaim, expected: NotConfirmed) {
    let refusals = site.confirm(claim).await.unwrap_err();
    assert!(refusals.contains(&expected), "{refusals:?}");
}

#[test]
fn only_a_stopped_member_of_this_timeline_is_confirmed() {
    with_three_members(async |site, leader| {
        let follower = (leader + 1) % 3;
        let claim = site.claim_of(follower).unwrap();
        assert_refused(site, &claim, NotConfirmed::StillRunning).await;
        site.world.crash(follower);
        let stranger = MemberClaim { node: NodeId(7), ..claim.clone() };
        assert_refused(site, &stranger, NotConfirmed::NotAMember).await;
        let mut of_other_timeline = claim.clone();
        of_other_timeline.cluster_identity.incarnation = Incarnation(9);
        assert_refused(site, &of_other_timeline, NotConfirmed::OtherTimeline).await;
        assert_eq!(site.recorded_at(|_| true), None);
        assert_eq!(site.confirm(&claim).await, Ok(Confirmed::AtRecordedAddress));
    });
}

#[test]
fn a_claimant_at_another_address_waits_until_the_member_counts_as_dead() {
    with_three_members(async |site, leader| {
        let original = (leader + 1) % 3;
        let claim = site.claim_of(original).unwrap();
        assert_eq!(site.confirm_from(false, &claim).await, Err(vec![NotConfirmed::Clone; 3]));
        site.world.crash(original);
        sleep(DEAD_AFTER / 2).await;
        assert_eq!(site.confirm_from(false, &claim).await, Err(vec![NotConfirmed::Elsewhere; 2]));
        assert_eq!(site.recorded_at(|_| true), None);
        sleep(DEAD_AFTER).await;
        assert_eq!(site.confirm_from(false, &claim).await, Ok(Confirmed::Elsewhere));
    });
}

/// A member that heals may get a snapshot in place of the entries that removed earlier members.
#[test]
fn a_member_refuses_a_former_member_whose_removal_it_has_not_seen() {
    with_three_members(async |site, leader| {
        let host = &site.world.hosts[leader];
        let node = &host.running_node().unwrap().node;
        let former = NodeId(7);
        for (id, is_removed) in [(former, false), (node.id(), true)] {
            let machine = Some(MachineRecord { node_id: id.0, ..MachineRecord::default() });
            let report = RecordMachine { machine, members: vec![id.0] };
            propose_patiently(host, Operation::RecordMachine(report)).await.unwrap();
            assert_eq!(node.peer_request_handler().is_removed(former), is_removed);
        }
    });
}

#[test]
fn a_majority_that_was_rolled_back_confirms_nothing() {
    with_three_members(async |site, _| {
        let world = &site.world;
        let images = [0, 1].map(|host: HostId| world.hosts[host].take_image());
        create_accounts(site, 2, 1..10).await;
        let claim = site.claim_of(2).unwrap();
        for host in 0..3 {
            world.crash(host);
        }
        for (host, image) in images.iter().enumerate() {
            assert!(world.hosts[host].put_back(image));
            world.start_node(host).await;
        }
        // The new history is first shorter than the lost one, and then longer.
        for numbers in [10..11, 11..30] {
            create_accounts(site, 0, numbers).await;
            assert_refused(site, &claim, NotConfirmed::OtherHistory).await;
        }
    });
}

#[test]
fn a_leader_with_a_hung_disk_stays_if_the_others_could_elect_nobody() {
    with_three_members(async |site, leader| {
        let world = &site.world;
        world.crash((leader + 1) % 3);
        world.hosts[leader].set_extra_sync_ms(1_000_000);
        let running = world.hosts[leader].running_node().unwrap();
        assert!(!try_create_account(world, 1, &running).await);
        sleep(2 * HUNG_DISK_AFTER).await;
        assert!(running.node.pending_sync_time() > HUNG_DISK_AFTER);
        assert_eq!(site.recorded_at(|_| true), None);
    });
}
