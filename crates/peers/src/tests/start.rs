//! Tests that a restarted node uses a multi-Region key only with state read after its peers reply.

use std::sync::Arc;

use keystead_region::peer_status::PeerTracker;

use super::fixture::{THERE, TwoRegions, replicate, rotate};

#[tokio::test]
async fn view_from_before_the_first_peer_response_is_stale() {
    let world = TwoRegions::new(|inner| Arc::new(inner)).await;
    let id = replicate(&world.here, THERE).await;
    world.settle().await;
    let before = world.here.view();
    assert!(rotate(&world.here, id).await);
    let after = world.here.view();
    let (old, new) = (before.key(&id).unwrap(), after.key(&id).unwrap());

    let tracker = PeerTracker::new();
    assert!(!tracker.peers_have_responded(&after, new));
    tracker.record_success(&THERE.parse().unwrap(), &after);
    assert!(
        !tracker.peers_have_responded(&before, old) && tracker.wait_for_peers(&before, old).await
    );
    assert!(
        tracker.peers_have_responded(&after, new) && !tracker.wait_for_peers(&after, new).await
    );

    // Only the first response counts: later responses do not make a View stale.
    world.settle().await;
    tracker.record_success(&THERE.parse().unwrap(), &world.here.view());
    assert!(tracker.peers_have_responded(&after, new));
}
