//! `keystead region fail-over` and `keystead region report`: recovery from the loss of a Region.

use anyhow::{Result, bail};
use clap::Args;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{self, OutputFormat, print_line};
use keystead_terminal::prompt::confirm;
use keystead_types::{Region, UnixMillis};
use proto::region_incident::What;
use serde_json::{Value, json};

use crate::arguments::{RegionArguments, ShowRegionArguments};

/// Arguments of `keystead region fail-over`.
#[derive(Args)]
pub struct FailOverArguments {
    #[command(flatten)]
    region: RegionArguments,
    /// The lost Region.
    #[arg(value_name = "REGION")]
    lost: Region,
    /// Fail over these keys only.
    #[arg(value_name = "KEY_ID")]
    keys: Vec<String>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// Shows what a failover would change and which data may be lost. Fails over after confirmation.
pub(super) async fn run(arguments: FailOverArguments) -> Result<()> {
    let FailOverArguments { region, lost, keys, yes, output } = arguments;
    let request = proto::FailOverRequest {
        region: region.region_name(),
        lost: lost.to_string(),
        key_ids: keys,
        carry_out: false,
    };
    let mut client = region.connect().await?;
    let plan = client.api().fail_over(request.clone()).await.into_message()?;
    if plan.keys.is_empty() {
        bail!("no replica key here has its primary key in {lost}; nothing was changed");
    }
    if output == OutputFormat::Table {
        show_plan(&plan, &lost)?;
    }
    confirm(yes, &format!("Fail over from {lost}? Do so in one Region only."))?;
    let request = proto::FailOverRequest { carry_out: true, ..request };
    let done = client
        .api()
        .fail_over(request)
        .await
        .into_message()
        .map_err(|error| error.of_change("Repeat the command in this Region."))?;
    let promoted = done.keys.iter().filter(|key| key.promoted).count();
    match output {
        OutputFormat::Table if promoted == 1 => {
            print_line("1 replica key was promoted to primary key")
        }
        OutputFormat::Table => {
            print_line(&format!("{promoted} replica keys were promoted to primary keys"))
        }
        OutputFormat::Json => output::print_rows(output, "Keys", &COLUMNS, rows(&done)),
    }
}

const COLUMNS: [&str; 3] = ["KeyId", "Change", "RotationDue"];

fn rows(plan: &proto::FailOverResponse) -> Vec<Value> {
    let row = |key: &proto::FailOverKey| {
        json!({
            "KeyId": key.key_id,
            "Change": match key {
                key if key.promoted => "becomes a primary key",
                key if key.incomplete => "stays without key material",
                _ => "waits for the Region no more",
            },
            "RotationDue": key.rotation_ms.map(|due| UnixMillis(due).to_string()),
        })
    };
    plan.keys.iter().map(row).collect()
}

fn show_plan(plan: &proto::FailOverResponse, lost: &Region) -> Result<()> {
    output::print_table(&COLUMNS, &rows(plan))?;
    match plan.heard_ms {
        Some(heard) => print_line(&format!(
            "{lost} last answered this node at {}. Rotations and other changes made there since \
            then are missing here.",
            UnixMillis(heard)
        ))?,
        None => print_line(&format!(
            "{lost} has not answered this node since it started. Rotations and other changes made \
            there meanwhile are missing here."
        ))?,
    }
    if plan.keys.iter().any(|key| key.rotation_ms.is_some()) {
        print_line(
            "Keys with a date in the last column were due for a rotation, which may have taken \
            place.",
        )?;
    }
    Ok(())
}

/// Lists the incidents of multi-Region keys: refused replicas and discarded changes.
pub(super) async fn report_incidents(arguments: ShowRegionArguments) -> Result<()> {
    let ShowRegionArguments { region, output } = arguments;
    let request = proto::ReportRegionsRequest { region: region.region_name() };
    let found = region.connect().await?.api().report_regions(request).await.into_message()?;
    let rows = found.incidents.into_iter().map(|incident| {
        let (event, details) = match incident.what {
            Some(What::Refused(reason)) => ("replica refused", json!(reason)),
            Some(What::GivenUp(given_up)) => {
                ("changes given up", describe_discarded_changes(given_up, output))
            }
            None => ("unknown", Value::Null),
        };
        json!({
            "KeyId": incident.key_id,
            "Region": incident.region,
            "Time": UnixMillis(incident.at_ms).to_string(),
            "Event": event,
            "Details": details,
        })
    });
    let columns = ["KeyId", "Region", "Time", "Event", "Details"];
    output::print_rows(output, "Events", &columns, rows.collect())
}

fn describe_discarded_changes(given_up: proto::GivenUp, format: OutputFormat) -> Value {
    let proto::GivenUp { key_material_ids, rotation_period_in_days, replicas } = given_up;
    if format == OutputFormat::Json {
        return json!({
            "KeyMaterialIds": key_material_ids,
            "RotationPeriodInDays": rotation_period_in_days,
            "ReplicaRegions": replicas,
        });
    }
    let mut parts = Vec::new();
    if !key_material_ids.is_empty() {
        parts.push(format!("{} rotations", key_material_ids.len()));
    }
    parts.extend(rotation_period_in_days.map(|days| match days {
        0 => "no automatic rotation".to_owned(),
        days => format!("rotation every {days} days"),
    }));
    parts.extend(replicas.into_iter().map(|region| format!("replica in {region}")));
    json!(parts)
}
