//! The faults of real stores, during writing and retention.

use std::time::Duration;

use keystead_object_store::testkit::{Faults, MemoryStore, Refusal};
use keystead_object_store::{ErrorKind, Operation};

use super::site::{DAILY, Disk, OFTEN, Site, files, wait};
use crate::archive::Retention;
use crate::archive::names::SegmentName;

fn refuse(store: &MemoryStore, operation: Option<Operation>, prefix: &str, kind: ErrorKind) {
    let refusals = vec![Refusal { operation, prefix: prefix.into(), kind }];
    store.set_faults(Faults { refusals, ..Faults::default() });
}

#[tokio::test(start_paused = true)]
async fn settings_that_the_state_lacks_would_be_lost() {
    let site = Site::new(&MemoryStore::new(1), OFTEN).await;
    assert_eq!(site.site_loss(), "no change");
    assert!(site.archive().site_loss(&site.server.view(), true).contains("settings"));
    site.stop().await;
}

#[tokio::test(start_paused = true)]
async fn passing_faults_lose_nothing() {
    let seeds = std::env::var("KEYSTEAD_STORE_SEEDS").map_or(2, |count| count.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let store = MemoryStore::new(seed);
        let mut rng = fastrand::Rng::with_seed(seed);
        let site = Site::new(&store, Retention { bases: rng.usize(1..3), ..OFTEN }).await;
        let first_files = store.paths();
        store.set_faults(Faults {
            latency_ms: 2..=80,
            broken_downloads: 0.2,
            lost_replies: 0.2,
            throttling: 0.2,
            refuses_overwrites: true,
            ..Faults::default()
        });
        for _ in 0..8 {
            site.change(4).await;
            store.expire_credentials();
            if site.site_loss() == "no change" {
                site.assert_archived(&store).await;
            }
        }
        for _ in 0..4 {
            let path = rng.choice(store.paths()).unwrap();
            if rng.bool() {
                store.hide(&path);
            } else {
                store.make_cold(&path);
            }
            site.change(2).await;
        }
        store.set_faults(Faults::default());
        site.change(50).await;
        site.assert_archived(&store).await;
        assert_eq!(site.failures(), "");
        assert!(store.overwritten().is_empty());
        assert!(store.paths().iter().all(|path| !first_files.contains(path)));
        site.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusing_store_gets_one_request_in_five_seconds() {
    for (operation, kind, has_archive) in [
        (None, ErrorKind::Refused, true),
        (Some(Operation::Write), ErrorKind::Throttled, true),
        (Some(Operation::Write), ErrorKind::Refused, false),
        (Some(Operation::Read), ErrorKind::Refused, true),
    ] {
        let store = MemoryStore::new(1);
        let disk = match has_archive {
            true => Site::new(&store, DAILY).await.stop().await,
            false => Disk::new().await,
        };
        refuse(&store, operation, "", kind);
        let site = disk.start(&store, DAILY).await;
        site.change(10).await;
        let before = store.requests().len();
        for _ in 0..60 {
            site.change(1).await;
            assert!(!(site.archive().link().probe)().await);
        }
        let count = store.requests().len() - before;
        assert!((1..=120 / 5).contains(&count), "{count} requests with {operation:?} {kind:?}");
        assert!(site.failures().starts_with("segments"));
        assert!(site.place.status().lag() > Duration::from_secs(120));
        store.set_faults(Faults::default());
        wait(60).await;
        site.assert_archived(&store).await;
        site.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn each_lasting_failure_shows_and_keeps_the_old_base() {
    for (operation, work) in [
        (Operation::Write, "bases:"),
        (Operation::Read, "test restore:"),
        (Operation::Remove, "retention:"),
        (Operation::List, "survey:"),
    ] {
        let store = MemoryStore::new(1);
        let site = Site::new(&store, OFTEN).await;
        let old_base = files(&store, ".backup").remove(0);
        refuse(&store, Some(operation), &format!("{}/bases/", site.id()), ErrorKind::Refused);
        site.change(20).await;
        for _ in 0..15 {
            site.change(1).await;
            assert!(site.failures().contains(work), "{work} {}", site.failures());
        }
        assert!(store.get(&old_base).is_some(), "{work}");
        site.assert_archived(&store).await;
        store.set_faults(Faults::default());
        site.change(30).await;
        assert_eq!(site.failures(), "");
        assert!(store.get(&old_base).is_none(), "{work}");
        site.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn many_delete_markers_stop_neither_bases_nor_retention() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, OFTEN).await;
    let mut old_files = store.paths();
    for number in 1..100 {
        let path =
            format!("{}/{}", site.id(), SegmentName { last: number * 100, count: 100, id: 0 });
        store.put(&path, Vec::new());
        // An interrupted removal has left the later ones.
        if number < 70 {
            store.hide(&path);
        }
        old_files.push(path);
    }
    for last in 1..2000 {
        let path = format!("{}/{}", site.id(), SegmentName { last, count: 1, id: 0 });
        store.put(&path, Vec::new());
        store.hide(&path);
    }
    store.change_faults(|faults| faults.delay_per_marker = Duration::from_millis(20));
    let site = site.stop().await.start(&store, OFTEN).await;
    site.change(30).await;
    // This store passes the markers even to list the folders, so that alone fails, and is reported.
    assert!(site.failures().starts_with("comparison"), "{}", site.failures());
    assert_eq!(site.failures().lines().count(), 1);
    assert!(store.paths().iter().all(|path| !old_files.contains(path)));
}

#[tokio::test(start_paused = true)]
async fn an_idle_node_writes_hidden_segments_again() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    wait(40).await;
    store.hide(files(&store, ".segment").last().unwrap());
    wait(65).await;
    site.assert_archived(&store).await;
}

#[tokio::test(start_paused = true)]
async fn damage_brings_a_base_without_a_change() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    store.put(&files(&store, ".backup")[0], b"damaged".to_vec());
    wait(35).await;
    assert!(site.failures().contains("test restore"));
    assert_eq!(files(&store, ".backup").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_stray_segment_is_named_and_brings_no_base() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let stray = SegmentName { last: 99_999, count: 1, id: 0 }.to_string();
    store.put(&format!("{}/{stray}", site.id()), b"stray".to_vec());
    let bases = files(&store, ".backup");
    let site = site.stop().await.start(&store, DAILY).await;
    site.change(25).await;
    assert!(site.place.status().restored_at.is_some());
    assert!(site.failures().contains(&stray));
    assert_eq!(files(&store, ".backup"), bases);
}
