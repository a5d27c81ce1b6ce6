//! Downloads the inventory of the account's keys.

use keystead_aws_client::now;
use keystead_cluster_client::inventory::{self, FileFormat, Filter, Shortfalls};
use keystead_policy::action;

use super::visit::{Answer, Outcome, Visit};
use crate::problem::Problem;
use crate::text::Time;

pub(super) async fn download(visit: &Visit<'_>) -> Outcome {
    visit.require("export the inventory", action!("kms:ListKeys"))?;
    let extension = visit.form.get("format");
    let format = match extension {
        "csv" => FileFormat::Csv,
        "json" => FileFormat::Json,
        _ => return Err(Problem::invalid("The format of an export is csv or json.")),
    };
    let (mut content, mut shortfalls) = (format.start(), Shortfalls::default());
    let (now, mut is_first) = (now(), true);
    inventory::read(visit.backend, (&Filter::default(), now), &mut shortfalls, |rows, _| {
        for row in rows {
            content += &format.row(&row, std::mem::take(&mut is_first))?;
        }
        Ok(())
    })
    .await?;
    content += &format.end(&shortfalls);
    let name = format!("inventory-{}-{}.{extension}", visit.caller.account, now.0.day());
    Ok(Answer::Download { name, content })
}
