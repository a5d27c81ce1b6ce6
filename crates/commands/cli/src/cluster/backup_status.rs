//! `keystead backup status`: shows scheduled backups, their copies, and the archive.

use anyhow::{Result, bail};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{self, OutputFormat, print_line};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::arguments::ShowRegionArguments;
use crate::command_line::spellings;

pub async fn show(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let request = proto::BackupScheduleRequest { region: region.region_name() };
    let mut client = region.connect_to_one_node().await?;
    let found = client.root_of_trust().backup_schedule(request).await.into_message()?;
    if found.folder.is_empty() {
        bail!("no backups are scheduled on this node; set backup.folder in its configuration");
    }
    let mut facts = json!({
        "Folder": found.folder,
        "EverySeconds": seconds(found.every_ms),
        "Keep": found.keep,
        "AgeSeconds": found.age_ms.map(seconds),
        "RestoredAgeSeconds": found.restored_age_ms.map(seconds),
        "Failure": Some(found.failure).filter(|why| !why.is_empty()),
        "RemovalFailure": found.removal_failure,
        "Copies": found.copies.into_iter().map(|copies| json!({
            "Place": copies.place,
            "AgeSeconds": copies.age_ms.map(seconds),
            "Failure": Some(copies.failure).filter(|why| !why.is_empty()),
            "RemovalFailure": copies.removal_failure,
        })).collect::<Vec<_>>(),
        "ArchiveBeforeUse": found.strict_archive,
        "WithheldMaterials": found.withheld_materials,
        "LostWithSite": Some(found.site_loss).filter(|loss| !loss.is_empty()),
    });
    let archives = found.archives.iter().map(describe_archive);
    if output == OutputFormat::Json {
        facts["Archives"] = archives.collect();
        return output::print_object(true, &facts);
    }
    let copies = if spellings::is_called_as("backup schedule") {
        facts.get("Copies").cloned()
    } else {
        facts.as_object_mut().and_then(|facts| facts.remove("Copies"))
    };
    output::print_object(false, &facts)?;
    let copies =
        copies.iter().filter_map(Value::as_array).flatten().map(|it| ("Copies", it.clone()));
    copies.chain(archives.map(|archive| ("Archive", archive))).try_for_each(|(title, place)| {
        print_line(&format!("\n{title}")).and_then(|()| output::print_object(false, &place))
    })
}

fn describe_archive(archive: &proto::ArchivePlace) -> Value {
    let time = |millis| UnixMillis(millis).to_string();
    json!({
        "Place": archive.place,
        "Since": archive.oldest_base_ms.map(time),
        "Through": archive.through_ms.map(time),
        "ThroughIndex": archive.through_index,
        "UnarchivedEntries": archive.unarchived_entries,
        "LagSeconds": seconds(archive.lag_ms),
        "RestoredAgeSeconds": archive.restored_age_ms.map(seconds),
        "Failures": archive.failures,
    })
}

fn seconds(millis: u64) -> u64 {
    millis / 1000
}
