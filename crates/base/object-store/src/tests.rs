//! [`Storage`] against each fault of a store.

use std::time::Duration;
use std::{fs, io};

use futures::future::{join_all, try_join_all};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::testkit::{Faults, MemoryStore, Refusal};
use crate::{ErrorKind, Location, Operation, Storage, directory};

const SECOND: Duration = Duration::from_secs(1);

fn store_with(seed: u64, faults: Faults) -> MemoryStore {
    let store = MemoryStore::new(seed);
    store.set_faults(faults);
    store
}

fn refusing(operation: Option<Operation>, prefix: &str, kind: ErrorKind) -> Faults {
    let refusals = vec![Refusal { operation, prefix: prefix.to_owned(), kind }];
    Faults { refusals, latency_ms: 5..=40, ..Faults::default() }
}

fn contents(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::Rng::with_seed(length as u64).fill(&mut bytes);
    bytes
}

/// Lists and writes in a folder for a minute. Returns how many writes succeeded.
async fn work(storage: &Storage, folder: &str) -> usize {
    let mut written = 0;
    let working = async {
        loop {
            let path = format!("{folder}{:?}", Instant::now());
            if storage.list(folder, "", 1).await.is_ok() {
                written += usize::from(storage.write(&path, vec![1]).await.is_ok());
            }
            sleep(SECOND / 4).await;
        }
    };
    let _ = timeout(60 * SECOND, working).await;
    written
}

#[tokio::test(start_paused = true)]
async fn a_command_gets_through_a_faulty_store_in_a_repeatable_way() {
    async fn run(seed: u64) -> Vec<(Duration, String)> {
        let faults = Faults {
            latency_ms: 1..=50,
            broken_downloads: 0.6,
            lost_replies: 0.3,
            throttling: 0.4,
            ..Faults::default()
        };
        let store = store_with(seed, faults);
        let storage = &store.storage("command");
        let start = Instant::now();
        let round_trips = (0..20).map(|number| async move {
            let path = format!("file-{number}");
            storage.write(&path, contents(number * 100)).await.unwrap();
            assert_eq!(storage.read(&path, None).await.unwrap(), contents(number * 100));
        });
        join_all(round_trips).await;
        assert_eq!(store.overwritten(), [""; 0]);
        store.requests().into_iter().map(|request| (request.at - start, request.path)).collect()
    }
    for seed in 0..20 {
        assert_eq!(run(seed).await, run(seed).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_gives_up_on_a_dead_store() {
    for faults in [
        Faults { hangs: true, ..Faults::default() },
        refusing(None, "", ErrorKind::NoAnswer),
        refusing(None, "", ErrorKind::Throttled),
        refusing(None, "", ErrorKind::Refused),
    ] {
        let storage = store_with(0, faults).storage("command");
        let calls = async { tokio::join!(storage.read("a", None), storage.list_versions("")) };
        let (read, listed) = timeout(31 * SECOND, calls).await.unwrap();
        assert!(read.is_err() && listed.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_download_does_not_mix_two_versions() {
    let faults = Faults { latency_ms: 10..=10, broken_downloads: 1.0, ..Faults::default() };
    let store = store_with(1, faults);
    store.put("file", [1; 1000]);
    let replacing = async {
        sleep(Duration::from_millis(15)).await;
        store.put("file", [2; 1000]);
        store.set_faults(Faults::default());
    };
    let storage = store.storage("command");
    assert_eq!(tokio::join!(storage.read("file", None), replacing).0.unwrap(), [2; 1000]);
}

#[tokio::test(start_paused = true)]
async fn a_refusing_store_gets_one_request_in_five_seconds_from_all_tasks() {
    for kind in [ErrorKind::Refused, ErrorKind::Throttled] {
        for operation in [None, Some(Operation::Write)] {
            let store = store_with(0, refusing(operation, "", kind));
            let copies = store.storage("backups").for_node();
            let archive = copies.essential();
            let other = store.storage("other").sharing_pace_with(&copies).for_node().essential();
            let tasks =
                || join_all([work(&archive, "a/segments/"), work(&copies, ""), work(&other, "b/")]);
            let settled = Instant::now() + 2 * SECOND;
            tasks().await;
            let mut requests = store.requests();
            requests.retain(|request| request.at > settled);
            assert!(requests.len() >= 10, "{requests:?}");
            assert!(requests.windows(2).all(|two| two[1].at - two[0].at >= 5 * SECOND));

            store.set_faults(Faults::default());
            assert!(tasks().await.iter().all(|written| *written > 100));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn all_tasks_back_off_from_an_unreachable_store_and_soon_notice_its_return() {
    let store = store_with(0, refusing(None, "", ErrorKind::NoAnswer));
    let copies = store.storage("backups").for_node();
    let archive = copies.essential();
    let trail = store.storage("trail").sharing_pace_with(&copies).for_node();
    let tasks = || join_all([work(&archive, "a/segments/"), work(&copies, ""), work(&trail, "b/")]);
    tasks().await;
    let before = store.requests().len();
    tasks().await;
    let requests = store.requests().split_off(before);
    assert!((25..=31).contains(&requests.len()), "{}", requests.len());
    for folder in ["a/segments/", "", "b/"] {
        assert!(requests.iter().any(|request| request.path == folder), "{folder} got no turn");
    }

    store.set_faults(Faults::default());
    let listings = [&archive, &copies, &trail].map(|storage| storage.files(""));
    timeout(2 * SECOND + SECOND / 10, try_join_all(listings)).await.unwrap().unwrap();
    assert!(tasks().await.iter().all(|written| *written > 200));
}

#[tokio::test(start_paused = true)]
async fn refusals_of_other_work_do_not_slow_segments() {
    for (operation, prefix) in [
        (Some(Operation::Remove), ""),
        (None, "a/segments/old"),
        (None, "a/bases/"),
        (None, "copy"),
    ] {
        let store = store_with(0, refusing(operation, prefix, ErrorKind::Refused));
        let storage = store.storage("node").for_node();
        let archive = storage.essential();
        let other_work = async {
            for _ in 0..60 {
                let _ = storage.remove("a/segments/old").await;
                let _ = archive.read("a/segments/old", None).await;
                let _ = storage.write("copy", vec![1]).await;
                sleep(SECOND).await;
            }
        };
        let (written, ..) =
            tokio::join!(work(&archive, "a/segments/"), work(&storage, "a/bases/"), other_work);
        assert!(written > 190, "{prefix}: {written}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_stray_refusal_or_expired_credentials_cost_a_node_little() {
    let store = store_with(0, Faults { throttling: 1.0, ..Faults::default() });
    let storage = store.storage("node").for_node().essential();
    let start = Instant::now();
    let healing = async {
        sleep(Duration::from_millis(1)).await;
        store.set_faults(Faults::default());
    };
    tokio::join!(storage.write("a", vec![1]), healing).0.unwrap();
    store.expire_credentials();
    storage.write("b", vec![1]).await.unwrap();
    assert_eq!(store.requests().len(), 4);
    assert!(start.elapsed() < SECOND / 10);
}

#[tokio::test(start_paused = true)]
async fn hidden_and_overwritten_versions_are_listed_and_read() {
    let store = MemoryStore::new(0);
    let storage = store.storage("command");
    store.put("a/hidden", "one");
    store.hide("a/hidden");
    store.put("b/replaced", "two");
    store.put("b/replaced", "three");
    assert_eq!(storage.folders("").await.unwrap(), ["b"]);
    assert_eq!(storage.folders_with_hidden("").await.unwrap(), ["a", "b"]);
    let files = storage.list_versions("").await.unwrap().files;
    assert!(files[0].is_hidden && !files[1].is_hidden);
    let reads = files.iter().flat_map(|file| {
        file.versions.iter().map(|version| storage.read_version(&file.path, version, None))
    });
    assert_eq!(try_join_all(reads).await.unwrap(), ["one", "three", "two"].map(str::as_bytes));

    store.change_faults(|faults| faults.refuses_versions = true);
    let listing = storage.list_versions("").await.unwrap();
    assert_eq!(listing.unavailable.unwrap().kind(), ErrorKind::Refused);
    assert_eq!(listing.files.len(), 1);

    store.make_cold("b/replaced");
    let error = io::Error::from(storage.read("b/replaced", None).await.unwrap_err());
    assert_eq!(ErrorKind::of(&error), Some(ErrorKind::Unreadable));
}

#[tokio::test(start_paused = true)]
async fn each_page_of_a_slow_listing_gets_its_own_time() {
    let store = store_with(0, Faults { delay_per_marker: SECOND / 50, ..Faults::default() });
    for number in 0..6000 {
        store.put(&format!("{number:04}"), "");
        store.hide(&format!("{:04}", number / 2 * 2));
    }
    let start = Instant::now();
    let listed = store.storage("node").for_node().list("", "", usize::MAX).await.unwrap();
    assert_eq!(listed, store.paths());
    assert!(start.elapsed() >= 60 * SECOND);
}

#[tokio::test]
async fn a_refused_overwrite_succeeds_only_with_the_same_contents() {
    let dir = TempDir::new().unwrap();
    let source = dir.path().join("source");
    let large = contents(9 << 20);
    fs::write(&source, &large).unwrap();
    let locked = store_with(0, Faults { refuses_overwrites: true, ..Faults::default() });
    for storage in
        [locked.storage("bucket"), Storage::open(&Location::Directory(dir.path().into()))]
    {
        storage.upload("copy", &source).await.unwrap();
        storage.upload("copy", &source).await.unwrap();
        for other in [large[..8 << 20].to_vec(), [&large[..], &[0]].concat(), Vec::new()] {
            assert_eq!(storage.write("copy", other).await.unwrap_err().kind(), ErrorKind::Exists);
        }
        assert!(storage.read("copy", None).await.unwrap() == large);
        assert_eq!(storage.read("copy", Some(10)).await.unwrap(), large[..10]);
    }
}

#[tokio::test]
async fn a_directory_is_neither_created_nor_removed_and_drops_no_entry() {
    let dir = TempDir::new().unwrap();
    let root = dir.path().join("mount");
    let storage = Storage::open(&Location::Directory(root.clone()));
    assert_eq!(storage.write("a/b", vec![1]).await.unwrap_err().kind(), ErrorKind::Missing);
    fs::create_dir(&root).unwrap();
    storage.write("last", vec![1]).await.unwrap();
    storage.remove("last").await.unwrap();
    assert!(root.is_dir());

    std::os::unix::fs::symlink("unmounted", root.join("segments")).unwrap();
    let error = storage.list("", "", usize::MAX).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Other);
    assert!(error.to_string().contains("segments is a broken symbolic link"), "{error}");
}

#[tokio::test]
async fn a_broken_link_fails_only_the_listings_that_lead_through_it() {
    let dir = TempDir::new().unwrap();
    let storage = Storage::open(&Location::Directory(dir.path().into()));
    storage.write("copy", vec![1]).await.unwrap();
    std::os::unix::fs::symlink("unmounted/disk", dir.path().join("link")).unwrap();
    assert_eq!(storage.files("").await.unwrap(), ["copy", "link"]);
    assert_eq!(storage.folders("").await.unwrap(), ["link"]);
    std::os::unix::fs::symlink("removed", dir.path().join("latest")).unwrap();
    assert_eq!(storage.broken_links("").await.unwrap(), ["link"]);
    assert_eq!(storage.list("", "", usize::MAX).await.unwrap(), ["copy"]);
    for folder in ["link/", "link/segments/"] {
        let error = storage.list(folder, "", usize::MAX).await.unwrap_err();
        assert!(error.to_string().contains("link is a broken symbolic link"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_listing_of_versions_drops_no_visible_file() {
    let store = store_with(0, Faults { max_listed_versions: 1, ..Faults::default() });
    store.put("first", "one");
    store.put("last", "two");
    store.hide("first");
    let files = store.storage("command").list_versions("").await.unwrap().files;
    let found = Vec::from_iter(files.iter().map(|file| (file.path.as_str(), file.is_hidden)));
    assert_eq!(found, [("first", true), ("last", false)]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_write_is_repeated_without_the_right_to_read() {
    let store = store_with(0, refusing(Some(Operation::Write), "", ErrorKind::NoAnswer));
    let storage = store.storage("node").for_node();
    let healing = async {
        // This is after the first attempt, and before its delay ends.
        sleep(Duration::from_millis(45)).await;
        store.set_faults(refusing(Some(Operation::Read), "", ErrorKind::Refused));
    };
    tokio::join!(storage.write("file", vec![1]), healing).0.unwrap();
    assert_eq!(store.paths(), ["file"]);
}

#[test]
fn a_denial_names_the_other_owner() {
    let dir = TempDir::new().unwrap();
    let owner = rustix::process::geteuid().as_raw();
    let denied = io::ErrorKind::PermissionDenied.into();
    let explain = |uid| directory::explain(&denied, &dir.path().join("new"), uid).to_string();
    assert!(explain(owner + 1).contains(&format!("belongs to uid {owner},")));
    assert!(!explain(owner).contains("uid "));
}
