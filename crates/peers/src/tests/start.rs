//! Tests that a restarted node uses a multi-Region key only with state read after its peers reply.

use std::sync::Arc;

use keystead_region::peer_status::PeerTracker;

use super::world::{THERE, World, replicate, rotate};

#[tokio::test]
async fn view_from_before_the_first_peer_response_is_stale() {
    let world = World::new(|inner| Arc::new(inner)).await;
    let id = replicate(&world.here, THERE).await;
    world.settle().await;
    let before = world.here.view();
    assert!(rotate(&world.here, id).await);
    let after = world.here.view();
    let (old, new) = (before.key(&id).unwrap(), after.key(&id).unwrap());

    let heard = PeerTracker::new();
    assert!(!heard.peers_have_responded(&after, new));
    heard.record_success(&THERE.parse().unwrap(), &after);
    assert!(!heard.peers_have_responded(&before, old) && heard.wait_for_peers(&before, old).await);
    assert!(heard.peers_have_responded(&after, new) && !heard.wait_for_peers(&after, new).await);

    // Only the first response counts: later responses do not make a View stale.
    world.settle().await;
    heard.record_success(&THERE.parse().unwrap(), &world.here.view());
    assert!(heard.peers_have_responded(&after, new));
}
