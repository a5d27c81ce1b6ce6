//! Archives with several histories, added bases, and earlier times.

use keystead_state_machine::proto::{Ancestry, ReplacedIncarnation};
use keystead_types::Incarnation;

use super::cluster::{Cluster, accounts};
use crate::archive::{
    ArchiveReader, ArchiveTestError, ReadOptions, Replayed, Stop, drop_superseded, find_archive,
};

/// `KEYSTEAD_TEST_ARCHIVE_SEEDS=0..2000` runs more of them.
fn seeds() -> std::ops::Range<u64> {
    let range = std::env::var("KEYSTEAD_TEST_ARCHIVE_SEEDS").unwrap_or_else(|_| "0..60".into());
    let (start, end) = range.split_once("..").unwrap();
    start.parse().unwrap()..end.parse().unwrap()
}

/// Returns up to four clusters that have written into one folder. Odd seeds give version 0.4.0.
fn branching_archive(seed: u64) -> Vec<Cluster> {
    let mut clusters = vec![Cluster::new(seed, seed.is_multiple_of(2))];
    for _ in 0..30 {
        let position = fastrand::usize(..clusters.len());
        if clusters.len() < 4 && fastrand::u8(..12) == 0 {
            clusters.push(clusters[position].fork());
        }
        clusters[position].step();
    }
    clusters.iter_mut().for_each(|cluster| cluster.run(2));
    clusters
}

#[tokio::test(start_paused = true)]
async fn each_branch_is_one_complete_history() {
    for seed in seeds() {
        let clusters = branching_archive(seed);
        let histories = clusters[0].histories().await;
        assert_eq!(histories.len(), clusters.len(), "seed {seed}");
        for history in &histories {
            assert_eq!(history.findings, [], "seed {seed}");
        }
        for cluster in &clusters {
            assert!(histories.iter().any(|one| cluster.is_restored_by(one)), "seed {seed}");
        }
        let ends = histories.iter().map(|history| history.end.as_ref().unwrap().applied_index());
        assert!(ends.rev().is_sorted(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_file_hides_no_branch_and_spoils_only_those_that_need_it() {
    for seed in seeds() {
        let clusters = branching_archive(seed);
        let first = &clusters[0];
        let mut paths = first.store.paths();
        // Nothing shows that the first or the last file of a history is gone.
        paths.retain(|path| *path != first.path(first.bases[0]));
        paths.retain(|path| clusters.iter().all(|one| *path != one.path(one.end())));
        let lost = fastrand::choice(paths).unwrap();
        if fastrand::bool() {
            first.store.erase(&lost);
        } else {
            first.store.make_cold(&lost);
        }
        let histories = first.histories().await;
        for cluster in &clusters {
            let has_its_end = |history: &&Replayed| {
                history.end.as_ref().is_some_and(|view| view.clock() == cluster.view.clock())
            };
            let history = histories.iter().find(has_its_end);
            let history = history.unwrap_or_else(|| panic!("seed {seed}: a branch is hidden"));
            let base = cluster.bases.last().unwrap();
            let mut later = cluster.segments.iter().filter(|segment| segment.last > base.index);
            let is_needed =
                cluster.path(base) == lost || later.any(|one| cluster.path(one) == lost);
            if is_needed && !history.is_complete {
                assert_ne!(history.findings, [], "seed {seed}");
            } else {
                assert!(cluster.is_restored_by(history), "seed {seed}: {:?}", history.findings);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_test_restore_follows_the_history_of_its_node() {
    for seed in seeds() {
        for cluster in branching_archive(seed) {
            let reader = ArchiveReader::open_visible(cluster.folder()).await.unwrap();
            let tested = reader.restore_recent(&cluster.keyring, Some(cluster.end())).await;
            let (view, _) = tested.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert_eq!(accounts(&view), cluster.accounts, "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_bases_of_a_clone_do_not_cover_up_damage() {
    let mut cluster = Cluster::new(0, true);
    let mut clone = cluster.fork();
    for _ in 0..3 {
        clone.run(1);
        clone.write_base();
    }
    cluster.run(8);
    cluster.store.hide(&cluster.path(cluster.segments[1]));
    let reader = ArchiveReader::open_visible(cluster.folder()).await.unwrap();
    let tested = reader.restore_recent(&cluster.keyring, Some(cluster.end())).await;
    assert!(matches!(tested, Err(ArchiveTestError::Damaged(_))));
}

#[tokio::test(start_paused = true)]
async fn a_longer_branch_without_changes_of_its_own_is_not_restored() {
    let mut dead = Cluster::new(0, true);
    let mut cluster = dead.fork();
    cluster.start_from_base();
    (0..10).for_each(|_| dead.commit_blank());
    dead.write_segment();
    let reader = cluster.reader().await;
    let restored = reader.restore(&cluster.keyring, ReadOptions::default()).await.unwrap();
    assert!(cluster.is_restored_by(&restored.replayed));
    assert_eq!(restored.replayed.findings, []);
}

#[tokio::test(start_paused = true)]
async fn what_retention_leaves_of_a_superseded_branch_is_no_history() {
    let mut dead = Cluster::new(0, true);
    let mut cluster = dead.fork();
    cluster.start_from_base();
    (0..10).for_each(|_| dead.commit_blank());
    dead.write_segment();
    cluster.store.erase(&cluster.path(cluster.bases[0]));
    let histories = cluster.histories().await;
    assert_eq!(histories.len(), 1);
    assert!(cluster.is_restored_by(&histories[0]));

    // A branch with a change of its own must show, also if its end cannot be read.
    dead.run(1);
    assert_eq!(cluster.histories().await.len(), 2);
    dead.store.make_cold(&dead.path(dead.end()));
    assert_eq!(cluster.histories().await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_history_that_has_lost_changes_supersedes_none_that_has_them() {
    let mut dead = Cluster::new(0, true);
    dead.run(2);
    let mut cluster = dead.fork();
    cluster.run(4);
    (0..3).for_each(|_| dead.commit_blank());
    dead.start_from_base();
    cluster.store.erase(&cluster.path(cluster.segments[1]));
    let reader = cluster.reader().await;
    let options = ReadOptions::default();
    let mut histories = reader.read_histories(&cluster.keyring, options).await.unwrap();
    drop_superseded(&mut histories);
    assert!(histories.iter().any(|one| dead.is_restored_by(&one.replayed)));
}

#[tokio::test(start_paused = true)]
async fn the_base_of_a_clone_does_not_fill_a_gap() {
    let origin = Cluster::new(0, false);
    let mut cluster = origin.fork();
    let mut clone = origin.fork();
    cluster.run(1);
    clone.run(2);
    clone.write_base();
    (0..4).for_each(|_| cluster.change());
    let gap_start = cluster.end();
    cluster.start_from_base();
    assert!((gap_start.last..cluster.end().last).contains(&clone.end().last));
    let history = cluster.histories().await.remove(0);
    assert!(cluster.is_restored_by(&history));
    assert_eq!(history.gaps.len(), 1);
}

async fn with_added_base(cluster: &Cluster, survivor: &Cluster) -> Replayed {
    let mut reader = cluster.reader().await;
    reader.add_base(survivor.backup()).unwrap();
    let mut histories = cluster.histories_of(&reader).await;
    assert_eq!(histories.len(), 1);
    histories.remove(0)
}

#[tokio::test(start_paused = true)]
async fn an_added_base_completes_only_its_own_history() {
    for (has_lineage, loses_base) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut cluster = Cluster::new(0, has_lineage);
        cluster.run(2);
        let mut stranger = cluster.fork();
        cluster.run(1);
        let mut survivors = vec![cluster.clone()];
        cluster.change();
        survivors.push(cluster.clone());
        cluster.run(2);
        survivors.push(cluster.clone());
        if loses_base {
            cluster.store.erase(&cluster.path(cluster.bases[0]));
        } else {
            cluster.store.erase(&cluster.path(cluster.segments[3]));
        }
        assert!(!cluster.histories().await[0].is_complete);
        for survivor in &survivors {
            assert!(cluster.is_restored_by(&with_added_base(&cluster, survivor).await));
        }
        for _ in 0..8 {
            assert!(!with_added_base(&cluster, &stranger).await.is_complete);
            stranger.change();
        }
        // Only its lineage can show that a state continues the end of the archive.
        let ahead = cluster.fork();
        assert_eq!(ahead.is_restored_by(&with_added_base(&cluster, &ahead).await), has_lineage);
    }
}

#[tokio::test(start_paused = true)]
async fn an_added_base_of_another_history_does_not_spoil_a_whole_archive() {
    for has_lineage in [true, false] {
        let mut cluster = Cluster::new(0, has_lineage);
        let mut stranger = cluster.fork();
        cluster.run(2);
        (0..3).for_each(|_| cluster.change());
        cluster.start_from_base();
        cluster.run(1);
        for _ in 0..12 {
            let history = with_added_base(&cluster, &stranger).await;
            assert!(cluster.is_restored_by(&history));
            assert_eq!(history.findings, []);
            stranger.change();
        }
    }
}

async fn stop_at(moment: &Cluster) -> Stop {
    let options = ReadOptions { until: Some(moment.view.clock()), ..ReadOptions::default() };
    let restored = moment.reader().await.restore(&moment.keyring, options).await.unwrap();
    restored.replayed.stop.unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_earlier_state_is_complete_unless_it_needs_a_lost_file() {
    let mut cluster = Cluster::new(0, true);
    let mut moments = Vec::new();
    for segment in 1..=6 {
        cluster.change();
        moments.push(cluster.clone());
        cluster.run(1);
        if segment % 2 == 0 {
            cluster.write_base();
        }
    }
    cluster.store.erase(&cluster.path(cluster.segments[2]));
    cluster.store.erase(&cluster.path(cluster.segments[5]));
    for (moment, is_complete) in moments.iter().zip([true, false, true, true, false, false]) {
        let stop = stop_at(moment).await;
        assert_eq!(stop.is_complete, is_complete);
        assert_eq!(accounts(&stop.view) == moment.accounts, is_complete);
    }
    // An outage leaves a gap, but no file is lost.
    let before_outage = cluster.clone();
    cluster.change();
    cluster.start_from_base();
    assert!(stop_at(&before_outage).await.is_complete);
}

#[tokio::test(start_paused = true)]
async fn a_replaced_root_key_names_the_needed_seal_and_no_damage() {
    let mut cluster = Cluster::new(0, true);
    cluster.run(2);
    let before = cluster.clone();
    cluster.rotate_root_key();
    cluster.run(2);
    let seal = cluster.rotate_root_key();
    cluster.run(2);
    let history = before.histories().await.remove(0);
    assert_eq!((history.is_complete, history.findings), (false, vec![]));
    assert_eq!(history.needed_seals, [seal]);
    assert!(cluster.is_restored_by(&cluster.histories().await[0]));
}

#[tokio::test(start_paused = true)]
async fn the_ancestry_chooses_a_successor_that_is_shorter_than_its_parent() {
    let mut parent = Cluster::new(0, true);
    let mut successor = parent.fork();
    successor.id.incarnation = Incarnation(9);
    successor.run(1);
    parent.run(9);
    let place = parent.store.storage("reader");
    assert!(find_archive(&place, &parent.id.region).await.is_err());
    let incarnation = parent.id.incarnation.0;
    let replaced = ReplacedIncarnation { incarnation, last_index: parent.end().last, decision: 1 };
    successor.ancestry = Some(Ancestry { origins: Vec::new(), replaced: vec![replaced] });
    successor.run(1);
    let chosen = find_archive(&place, &parent.id.region).await.unwrap().unwrap();
    assert_eq!(chosen.folder.id, successor.id);
}
