//! Tests that the traffic between Regions reveals nothing to an eavesdropper.

use std::sync::Arc;

use prost::Message;

use super::fixture::{
    REGION_B, RecordingTransport, Transcript, TwoRegions, create_key, create_replicated_key,
    rotate_key, update_primary_region,
};

fn occurs_in(needle: &[u8], bytes: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window == needle)
}

#[tokio::test]
async fn peer_traffic_leaks_no_key_material_or_metadata() {
    let transcript = Arc::new(Transcript::default());
    let world = TwoRegions::new(|inner| {
        Arc::new(RecordingTransport { inner, transcript: Arc::clone(&transcript) })
    })
    .await;
    let own = create_key(&world.a, false).await;
    let shared = create_replicated_key(&world.a, REGION_B).await;
    world.deliver_all().await;
    for _ in 0..3 {
        assert!(rotate_key(&world.a, shared).await);
        world.deliver_all().await;
    }
    assert!(update_primary_region(&world.a, shared, world.b.name()).await);
    world.deliver_all().await;

    let recorded = transcript.all();
    let recorded: Vec<_> = recorded.iter().map(|(_, signed)| signed.encode_to_vec()).collect();
    let view = world.b.view();
    let key = view.key(&shared).unwrap();
    assert_eq!(key.materials.len(), 4);
    for material in &key.materials {
        let plain = world.b.unwrapped_material(&view, key, material).unwrap().encode();
        assert!(!recorded.iter().any(|bytes| occurs_in(&plain, bytes)), "material is said");
        assert!(
            !recorded.iter().any(|bytes| occurs_in(&material.wrapped, bytes)),
            "a wrap is said"
        );
    }
    let view = world.a.view();
    let description = view.key(&own).unwrap().description.clone();
    for id in [own, shared] {
        let names: [&[u8]; 2] = [id.bytes(), &id.to_string().into_bytes()];
        for name in names {
            assert!(!recorded.iter().any(|bytes| occurs_in(name, bytes)), "{id} is said");
        }
    }
    assert!(!recorded.iter().any(|bytes| occurs_in(description.as_bytes(), bytes)));

    // Positive control: the search does find the key material in a message before encryption.
    assert!(rotate_key(&world.b, shared).await);
    let view = world.b.view();
    let (_, message) = view.outbox(world.a.name()).next().unwrap();
    let open = world.exchange_b.unwrap_outgoing_material(&view, message).unwrap().encode_to_vec();
    let key = view.key(&shared).unwrap();
    let newest = world.b.unwrapped_material(&view, key, key.materials.last().unwrap()).unwrap();
    assert!(occurs_in(&newest.encode(), &open) && occurs_in(shared.bytes(), &open));
}
