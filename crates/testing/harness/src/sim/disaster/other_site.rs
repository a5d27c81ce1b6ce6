//! A second site that reaches the bucket, but not the members: clones, a restore, or a lost site.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use futures::future::join_all;
use keystead_recovery::procedures::recover;
use tokio::time::{Instant, sleep};

use super::command::{Reach, SimulatedMachine};
use super::judge::served_view;
use super::site::Site;
use super::{command, workload};
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::image::DiskImage;

/// The time in which a change reaches the archive.
const ARCHIVE_DELAY: Duration = Duration::from_secs(2);
/// The time in which a cluster starts, and compares itself with the archive.
const START_TIME: Duration = Duration::from_secs(5);

/// Runs a copy that makes more changes than the idle original, and restarts a member of the original.
pub(super) async fn run_copy(site: &Site, rng: &mut Rng) -> Result<()> {
    site.is_idle.set(true);
    sleep(ARCHIVE_DELAY).await;
    let first = &site.spare_hosts()[0];
    if rng.u8(..4) == 0 {
        site.lose_data(first.id);
        let (surveyed, _) = command::survey(site, first, Reach::Bucket).await?;
        let proposed = surveyed.survey.propose(|_| true).context("the bucket has no state")?;
        let chosen = surveyed.survey.name_of(proposed);
        // Without `--replace-original`, the original answers the roll call, and the copy leaves it alone.
        let options = recover::Options {
            chosen: Some(&chosen),
            replaces_original: rng.bool(),
            ..Default::default()
        };
        SimulatedMachine { site, host: first, rng }.recover(surveyed, options).await?;
        site.connect_spare_hosts_to_bucket_only();
        site.start(first.id).await;
    } else {
        site.note("clones started", first.id);
        start_from(site, &site.take_images()).await;
    }
    if site.wait_until_serving(first.id).await {
        for _ in 0..rng.usize(1..8) {
            workload::make_change(site, first, rng).await?;
        }
        sleep(ARCHIVE_DELAY).await;
    }
    site.is_idle.set(rng.bool());
    let restarted = rng.usize(..MEMBER_COUNT);
    site.stop(restarted).await;
    sleep(ARCHIVE_DELAY.mul_f64(rng.f64())).await;
    site.start(restarted).await;
    for host in [restarted].into_iter().chain(0..MEMBER_COUNT) {
        ensure!(site.wait_until_serving(host).await, "a copy has stopped the healthy host {host}");
    }
    site.judge.check_that_all_is_in_order().await;
    site.is_idle.set(false);
    stop(site).await;
    Ok(())
}

/// The power returns in a site that a restore has replaced.
pub(super) async fn bring_back(site: &Site, disks: &[DiskImage]) -> Result<()> {
    // The restore cannot know of an incarnation that has never reached the bucket.
    let mut known = Vec::from_iter(site.spare_hosts().iter().zip(disks));
    known.retain(|(_, disk)| site.bucket.has_archive_of(disk.metadata.incarnation));
    sleep(ARCHIVE_DELAY).await;
    site.note("sites returned", MEMBER_COUNT);
    start_from(site, disks).await;
    let end = Instant::now() + START_TIME;
    while Instant::now() < end {
        let views = join_all(known.iter().map(|(host, _)| served_view(host))).await;
        ensure!(views.iter().all(Option::is_none), "a lost site serves beside its successor");
        sleep(Duration::from_millis(200)).await;
    }
    site.judge.check_that_all_is_in_order().await;
    stop(site).await;
    Ok(())
}

async fn start_from(site: &Site, disks: &[DiskImage]) {
    site.connect_spare_hosts_to_bucket_only();
    for (host, disk) in site.spare_hosts().iter().zip(disks) {
        site.insert_disk(host.id, disk);
        site.start(host.id).await;
    }
}

async fn stop(site: &Site) {
    for host in site.spare_hosts() {
        site.stop(host.id).await;
    }
    site.spare_hosts_reach_bucket.set(false);
    site.judge.allow_keys_of_copies();
}
