//! A restore finds out whether an idle cluster still runs.

use std::io;
use std::sync::Arc;

use keystead_object_store::ErrorKind;
use keystead_object_store::Operation::{Read, Write};
use keystead_object_store::testkit::{MemoryStore, Refusal};
use keystead_state_machine::proto::Tick;
use keystead_state_machine::proto::command::Operation;
use keystead_types::UnixMillis;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::site::{DAILY, Site, files, wait};
use crate::archive::names::SegmentName;
use crate::archive::node::roll_calls::{MAX_ANSWERS, answer_roll_calls};
use crate::archive::{ArchiveFolder, ArchiveReader, RollCall};

/// Without this, a site behaves like one of 0.5.0.
async fn answer(site: &Site) -> JoinHandle<()> {
    let (server, place) = (Arc::clone(&site.server), Arc::clone(&site.place));
    let answering = tokio::spawn(async move {
        answer_roll_calls(server.node(), server.keyring(), &place).await;
    });
    wait(20).await;
    site.change(1).await;
    answering
}

async fn open(store: &MemoryStore, site: &Site) -> RollCall {
    let folder = ArchiveFolder::new(store.storage("restore"), format!("{}/", site.id()), site.id());
    ArchiveReader::open(folder).await.unwrap().roll_call()
}

async fn finds_writer(call: &RollCall, now: UnixMillis) -> io::Result<bool> {
    RollCall::find_writers(&[call], now, |_| true).await.remove(0)
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_answers_each_call_and_a_lost_one_costs_seconds() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let answering = answer(&site).await;
    // The restoring machine's clock plays no part.
    for now in [UnixMillis(0), UnixMillis(u64::MAX)] {
        assert!(finds_writer(&open(&store, &site).await, now).await.unwrap());
    }
    let call = open(&store, &site).await;
    answering.abort();
    site.stop().await;
    let began = Instant::now();
    assert!(!finds_writer(&call, UnixMillis(0)).await.unwrap());
    assert!(began.elapsed().as_secs() < 15);
    assert!(files(&store, "roll-call").is_empty());
}

#[tokio::test(start_paused = true)]
async fn leftover_files_do_not_hide_a_running_cluster() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let _answering = answer(&site).await;
    let before = files(&store, ".segment").len();
    store.put(&format!("{}/roll-call", site.id()), "interrupted");
    wait(50).await;
    assert_eq!(files(&store, ".segment").len(), before + MAX_ANSWERS);

    let far_ahead = SegmentName { last: 900_000, count: 1, id: 1 };
    store.put(&format!("{}/{far_ahead}", site.id()), "");
    assert!(finds_writer(&open(&store, &site).await, UnixMillis(0)).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_cannot_be_asked_is_found_by_its_idle_segments() {
    for operation in [None, Some(Read), Some(Write)] {
        let store = MemoryStore::new(1);
        let site = Site::new(&store, DAILY).await;
        if operation.is_some() {
            let prefix = format!("{}/roll-call", site.id());
            let refusal = Refusal { operation, prefix, kind: ErrorKind::Refused };
            store.change_faults(|faults| faults.refusals.push(refusal));
            let _answering = answer(&site).await;
        }
        let call = open(&store, &site).await;
        site.propose(Operation::Tick(Tick {})).await;
        let now = site.server.view().clock();
        assert!(!finds_writer(&call, now.plus(UnixMillis::DAY_MS)).await.unwrap());
        let next_idle_tick = async {
            wait(65).await;
            site.propose(Operation::Tick(Tick {})).await;
        };
        let (found, ()) = tokio::join!(finds_writer(&call, now), next_idle_tick);
        assert!(found.unwrap(), "{operation:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_segments_of_a_lost_cluster_are_no_answer() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let answering = answer(&site).await;
    let call = open(&store, &site).await;
    answering.abort();
    site.change(2).await;
    let last_segment = async {
        wait(3).await;
        site.change(1).await;
    };
    let (found, ()) = tokio::join!(finds_writer(&call, UnixMillis(0)), last_segment);
    assert!(!found.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_node_answers_a_file_that_it_may_not_read() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let _answering = answer(&site).await;
    let before = files(&store, ".segment").len();
    let prefix = format!("{}/roll-call", site.id());
    let refusal = Refusal { operation: Some(Read), prefix, kind: ErrorKind::Refused };
    store.change_faults(|faults| faults.refusals.push(refusal));
    wait(20).await;
    assert!(files(&store, ".segment").len() >= before + 2);
}

#[tokio::test(start_paused = true)]
async fn only_the_answer_of_an_original_ends_the_wait_for_the_others() {
    let (store, other_store) = (MemoryStore::new(1), MemoryStore::new(2));
    let (site, other) = (Site::new(&store, DAILY).await, Site::new(&other_store, DAILY).await);
    let _answering = answer(&site).await;
    answer(&other).await.abort();
    let silent = open(&other_store, &other).await;
    other.stop().await;
    for is_original in [true, false] {
        let running = open(&store, &site).await;
        let began = Instant::now();
        let found =
            RollCall::find_writers(&[&silent, &running], UnixMillis(0), |_| is_original).await;
        assert!(matches!(found[..], [Ok(false), Ok(true)]));
        assert_eq!(began.elapsed().as_secs() < 10, is_original);
        assert!(files(&other_store, "roll-call").is_empty());
    }
}
