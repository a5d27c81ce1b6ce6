//! `keystead audit inventory`.

use std::io::{BufWriter, Write};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use keystead_cluster_client::inventory::{self, FileFormat, Filter, Row, Shortfalls};
use keystead_config::parse_duration;
use keystead_region::clock;
use keystead_terminal::output::{escape_controls, print_table};
use keystead_terminal::prompt::warn;
use keystead_types::UnixMillis;
use serde_json::Value;

use super::{Format, Progress, ScopeArguments};

const TABLE_COLUMNS: [&str; 9] = [
    "Key",
    "Aliases",
    "State",
    "MaterialAgeDays",
    "Rotation",
    "MaterialExpires",
    "LastUsed",
    "SharedWith",
    "Tags",
];
/// The table has these only with `--all-columns`, because scripts read its last column.
const FURTHER_COLUMNS: [&str; 3] = ["InUseAgeDays", "StoredKeys", "OtherRegions"];

/// Arguments of `keystead audit inventory`.
#[derive(Args)]
pub struct InventoryArguments {
    /// Only keys with key material or a stored key in use that is older than this, such as 365d.
    #[arg(long, value_name = "AGE", value_parser = parse_duration)]
    older_than: Option<Duration>,
    /// Only keys that have existed for this long without a known use, such as 90d.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    unused_for: Option<Duration>,
    /// Only keys that another account or a service may use.
    #[arg(long)]
    shared: bool,
    /// Add the columns for stored keys, versions in use and other Regions; JSON has them.
    #[arg(long)]
    all_columns: bool,
    #[command(flatten)]
    scope: ScopeArguments,
}

pub async fn run(arguments: InventoryArguments) -> Result<()> {
    let InventoryArguments { older_than, unused_for, shared, all_columns, scope } = arguments;
    // The command may run on a node's own machine.
    keystead_background::lower_own_priority();
    let now = clock::now();
    let ago = |age: Duration| {
        UnixMillis(now.0.saturating_sub(age.as_millis().try_into().unwrap_or(u64::MAX)))
    };
    let filter = Filter {
        material_before: older_than.map(ago),
        unused_since: unused_for.map(ago),
        only_shared: shared,
    };
    let file_format = match scope.output {
        Format::Table => None,
        Format::Csv if all_columns => Some(FileFormat::CsvWithAllColumns),
        Format::Csv => Some(FileFormat::Csv),
        Format::Json => Some(FileFormat::Json),
    };
    let (mut shortfalls, mut progress) = (Shortfalls::default(), Progress::new());
    let (mut table, mut file) =
        (Vec::new(), file_format.map(FileFormat::start).unwrap_or_default());
    let (mut is_first, mut needs_further) = (true, false);
    for backend in scope.connect().await? {
        let reading = inventory::read(&backend, (&filter, now), &mut shortfalls, |rows, count| {
            progress.show(&backend, count);
            for row in rows {
                needs_further |= row.needs_further_columns();
                match file_format {
                    Some(format) => file += &format.row(&row, std::mem::take(&mut is_first))?,
                    None => table.push(table_row(&row)),
                }
            }
            Ok(())
        });
        reading.await.context("read the inventory")?;
    }
    // Nothing is printed before the end, so a failure leaves no file that looks complete.
    match file_format {
        Some(format) => {
            let mut out = BufWriter::new(std::io::stdout());
            write!(out, "{file}{}", format.end(&shortfalls))?;
            out.flush()?;
        }
        None => {
            let further = FURTHER_COLUMNS.into_iter().filter(|_| all_columns);
            print_table(&Vec::from_iter(TABLE_COLUMNS.into_iter().chain(further)), &table)?;
        }
    }
    if needs_further && !all_columns && !matches!(file_format, Some(FileFormat::Json)) {
        warn([
            "some keys have stored keys, related keys or older versions in use; add --all-columns",
        ]);
    }
    let denied = shortfalls.denied_keys;
    warn((denied > 0).then(|| format!("you may not read all details of {denied} of these keys")));
    warn(shortfalls.gaps.iter().map(|gap| escape_controls(gap)));
    Ok(())
}

fn table_row(row: &Row) -> Value {
    let text = |name: &str| match name {
        // An ARN ends with `ACCOUNT:key/ID`.
        "Key" => row.text("Arn").splitn(5, ':').last().unwrap_or_default().to_owned(),
        _ => row.text(name),
    };
    TABLE_COLUMNS.into_iter().chain(FURTHER_COLUMNS).map(|name| (name, text(name))).collect()
}
