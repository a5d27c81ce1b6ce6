//! `keystead audit gaps` and `acknowledge`.

use anyhow::Result;
use clap::Args;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto::AcknowledgeAuditGapRequest;
use keystead_audit_api::client::{ask, gap_to_json};
use keystead_audit_api::{ListedGap, Request};
use keystead_terminal::output::{OutputFormat, print_escaped, print_json_result, print_object};
use keystead_terminal::prompt::eprint_line;
use serde_json::json;

use super::source::Source;
use crate::arguments::RegionArguments;

#[derive(Args)]
pub struct GapsArguments {
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    region: RegionArguments,
}

#[derive(Args)]
pub struct AcknowledgeArguments {
    /// Id of the gap, as `keystead audit gaps` shows it.
    gap_id: String,
    /// Why the records are lost. Everybody who may search the trail sees this, in every account.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    region: RegionArguments,
}

pub async fn list(GapsArguments { output, region }: GapsArguments) -> Result<()> {
    let mut source = Source::operator(&region).await?;
    let gaps: Vec<ListedGap> = ask(&mut source, &Request::ListGaps).await?;
    if output == OutputFormat::Json {
        let to_json = |gap: &ListedGap| {
            let parts = Vec::from_iter(gap.parts.iter().map(gap_to_json));
            json!({ "Id": gap.id, "Parts": parts })
        };
        return print_object(true, &json!({ "Gaps": Vec::from_iter(gaps.iter().map(to_json)) }));
    }
    let mut has_unacknowledged = false;
    for ListedGap { id, parts } in &gaps {
        for part in parts {
            print_escaped(&format!("{id}  {part}"))?;
            has_unacknowledged |= part.acknowledgement.is_none();
        }
    }
    eprint_line(if has_unacknowledged {
        "If the records cannot be brought back, run `keystead audit acknowledge ID --reason TEXT`."
    } else {
        "There is no gap to acknowledge. For damaged files, run `keystead audit verify`."
    });
    Ok(())
}

pub async fn acknowledge(arguments: AcknowledgeArguments) -> Result<()> {
    let AcknowledgeArguments { gap_id, reason, region } = arguments;
    let request =
        AcknowledgeAuditGapRequest { region: region.region_name(), gap_id: gap_id.clone(), reason };
    let response =
        region.connect().await?.api().acknowledge_audit_gap(request).await.into_message()?;
    for gap in &response.descriptions {
        print_escaped(&format!("Acknowledged: {gap}"))?;
    }
    print_json_result(&json!({ "Id": gap_id, "Acknowledged": response.descriptions }))
}
