//! The answer to `keystead backup status`: backups, their copies, and the archive.

use std::time::Duration;

use keystead_admin_api::proto;
use keystead_backups::archive::ArchivePlace;
use keystead_backups::destination::CopyStatus;
use keystead_backups::scheduled::backup_ages;
use keystead_server::ServedRegion;
use keystead_state_machine::View;
use tonic::Status;

pub(crate) async fn describe(
    region: &ServedRegion,
) -> Result<proto::BackupScheduleResponse, Status> {
    let Some(schedule) = &region.maintenance.backups else {
        return Ok(proto::BackupScheduleResponse::default());
    };
    let ages = backup_ages(&region.server, schedule).await;
    let ages = ages.map_err(|error| Status::internal(format!("the folder: {error}")))?;
    let copies = Vec::from_iter(schedule.copy_destinations.iter().map(|place| place.status()));
    // This comes before the view, which then has any settings that were recorded meanwhile.
    let machine = region.own_machine.get();
    let has_new_settings = machine.is_some_and(|own| own.has_unrecorded_settings(&region.server));
    let (archive, view) = (region.maintenance.archive.as_ref(), region.server.view());
    let site_loss = match (archive, copies.iter().filter_map(|it| it.newest_backup_age).min()) {
        _ if view.lineage().is_drill() => "all changes of this drill, which stores none".to_owned(),
        (Some(_), _) if region.server.node().fork().is_some() => {
            "unknown: this node has stopped, because its cluster has another history".to_owned()
        }
        (Some(_), _) if region.server.node().leader().is_none() => {
            "unknown: this node has no leader, and may lack changes".to_owned()
        }
        (Some(archive), _) => archive.site_loss(&view, has_new_settings),
        (None, Some(age)) => format!(
            "the changes of the last {} s, new keys included, unless another member writes an archive",
            age.as_secs()
        ),
        (None, None) => "unknown: this node knows of no copy outside its folder".to_owned(),
    };
    let places = archive.iter().flat_map(|archive| &archive.places);
    Ok(proto::BackupScheduleResponse {
        folder: schedule.dir.display().to_string(),
        every_ms: millis(schedule.interval),
        keep: u32::try_from(schedule.keep_count).unwrap_or(u32::MAX),
        age_ms: ages.newest.map(millis),
        restored_age_ms: ages.newest_verified.map(millis),
        failure: schedule.last_failure.load().as_deref().cloned().unwrap_or_default(),
        removal_failure: schedule.last_removal_failure.load().as_deref().cloned(),
        copies: copies.into_iter().map(copy_status_to_proto).collect(),
        archives: places.map(|place| archive_to_proto(place, &view)).collect(),
        strict_archive: view.strict_archive().is_on(),
        withheld_materials: view.strict_archive().waiting().count() as u64,
        site_loss,
    })
}

fn archive_to_proto(place: &ArchivePlace, view: &View) -> proto::ArchivePlace {
    let status = place.status();
    proto::ArchivePlace {
        place: place.location.clone(),
        through_index: status.through().map(|(index, _)| index),
        through_ms: status.through().map(|(_, time)| time.0),
        unarchived_entries: status.unarchived_entries(view),
        lag_ms: millis(status.lag()),
        oldest_base_ms: status.oldest_base().map(|time| time.0),
        restored_age_ms: status.restored_at.map(|at| millis(at.elapsed())),
        failures: status.failures(view),
    }
}

fn copy_status_to_proto(
    CopyStatus { location: place, newest_backup_age: age, failure, removal_failure }: CopyStatus,
) -> proto::BackupCopies {
    proto::BackupCopies {
        place,
        age_ms: age.map(millis),
        failure: failure.unwrap_or_default(),
        removal_failure,
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
