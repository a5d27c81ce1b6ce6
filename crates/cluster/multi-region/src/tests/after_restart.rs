//! After a restart, a multi-Region key needs a View taken after each peer has responded once.

use std::sync::Arc;

use keystead_region::peer_status::PeerTracker;

use super::fixture::{REGION_B, TwoRegions, create_replicated_key, rotate_key};

#[tokio::test]
async fn view_from_before_the_first_peer_response_is_stale() {
    let world = TwoRegions::new(|inner| Arc::new(inner)).await;
    let id = create_replicated_key(&world.a, REGION_B).await;
    world.deliver_all().await;
    let before = world.a.view();
    assert!(rotate_key(&world.a, id).await);
    let after = world.a.view();
    let (old, new) = (before.key(&id).unwrap(), after.key(&id).unwrap());

    let tracker = PeerTracker::new();
    assert!(!tracker.peers_have_responded(&after, new));
    tracker.record_success(&REGION_B.parse().unwrap(), &after);
    assert!(
        !tracker.peers_have_responded(&before, old) && tracker.wait_for_peers(&before, old).await
    );
    assert!(
        tracker.peers_have_responded(&after, new) && !tracker.wait_for_peers(&after, new).await
    );

    // Only the first response after the restart counts. Later responses do not outdate a View.
    world.deliver_all().await;
    tracker.record_success(&REGION_B.parse().unwrap(), &world.a.view());
    assert!(tracker.peers_have_responded(&after, new));
}
