//! Somebody starts copies of a healthy cluster's disks, on hosts that reach the original.

use std::time::Duration;

use fastrand::Rng;
use keystead_raft::traits::Clock;
use tokio::time::{sleep, timeout};

use super::site::Site;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::network::HostId;
use crate::sim::transport::host_address;

const PHASE: Duration = Duration::from_secs(4);

pub(super) async fn run(site: &Site, originals: &[HostId], rng: &mut Rng) {
    let world = &site.world;
    let copies = Vec::from_iter(originals.iter().map(|host| copy_of(*host)));
    world.trace_event(format!("the hosts {copies:?} get copies of the disks {originals:?}"));
    for original in originals {
        let (mut image, copy) =
            (world.hosts[*original].take_image(), &world.hosts[copy_of(*original)]);
        if rng.u8(..4) == 0
            && let Ok(recovered) = image.recovered(copy.member(), copy.clock.unix_millis(), rng)
        {
            image = recovered;
        }
        site.insert_disk(copy.id, &image);
    }
    // The copies may first write a history of their own. In the end they all call the original.
    for share_of_own_names in [[0.0, 0.5, 1.0][rng.usize(..3)], 0.0] {
        for copy in &copies {
            for dialled in 0..MEMBER_COUNT {
                let to = if rng.f64() < share_of_own_names { copy_of(dialled) } else { dialled };
                world.network.set_alias(*copy, dialled, to);
            }
            world.increment_counter("copies started");
            site.start(*copy).await;
        }
        sleep(PHASE).await;
    }
    // A node asks the leader to record its address.
    let seeds = Vec::from_iter((0..MEMBER_COUNT).map(host_address));
    for one in copies.iter().filter_map(|copy| world.hosts[*copy].running_node()) {
        let _ = timeout(PHASE / 4, one.unless_crashed(one.node.enrol(&seeds, false))).await;
    }
    let restarted = rng.usize(..MEMBER_COUNT);
    site.stop(restarted).await;
    sleep(PHASE.mul_f64(rng.f64())).await;
    site.start(restarted).await;
    sleep(PHASE).await;
    site.judge.check_that_all_is_in_order().await;
    for copy in copies {
        site.stop(copy).await;
    }
}

fn copy_of(original: HostId) -> HostId {
    MEMBER_COUNT + original
}
