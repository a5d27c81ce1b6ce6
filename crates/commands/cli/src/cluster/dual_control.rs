//! `keystead dual-control`: lets holders of shares approve changes of the root of trust.

use anyhow::{Context, Result};
use clap::Subcommand;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::{self, DualControlStatusResponse, WaitingRequest};
use keystead_install::SecretArguments;
use keystead_terminal::output::{
    self, OutputFormat, print_escaped, print_json_result, print_line, print_result,
};
use keystead_terminal::prompt::{ask_secret, warn};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::arguments::{RegionArguments, ShowRegionArguments};
use crate::cluster::ca_rotation::{PEERS_TO_UPDATE, await_new_ca};

const CHECK_ADVICE: &str = "Run `keystead dual-control status`";

/// `keystead dual-control`
#[derive(Subcommand)]
pub enum DualControlCommand {
    /// Show whether dual control is on, and the requests that wait for shares.
    Status(ShowRegionArguments),
    /// Turn dual control on; holders of shares must approve that.
    On(RegionArguments),
    /// Turn dual control off; holders of shares must approve that.
    Off(RegionArguments),
    /// Show a request, and approve it with your share.
    Approve {
        #[command(flatten)]
        region: RegionArguments,
        #[command(flatten)]
        secrets: SecretArguments,
        /// Id of the request.
        #[arg(value_name = "REQUEST")]
        id: String,
    },
    /// Remove a request, with the approvals that it has.
    Cancel {
        #[command(flatten)]
        region: RegionArguments,
        /// Id of the request.
        #[arg(value_name = "REQUEST")]
        id: String,
    },
}

pub async fn run(command: DualControlCommand) -> Result<()> {
    match command {
        DualControlCommand::Status(arguments) => show_status(arguments).await,
        DualControlCommand::On(region) => turn(&region, true).await,
        DualControlCommand::Off(region) => turn(&region, false).await,
        DualControlCommand::Approve { region, secrets, id } => approve(&region, &secrets, id).await,
        DualControlCommand::Cancel { region, id } => {
            let result = json!({ "Id": id });
            let request = proto::CancelApprovalRequest { region: region.region_name(), id };
            let answer = region.connect().await?.operators().cancel_approval(request).await;
            answer.into_message().map_err(|error| error.of_change(CHECK_ADVICE))?;
            print_result("The request is cancelled.", &result)
        }
    }
}

pub async fn status(
    client: &mut AdminClient,
    region: &RegionArguments,
) -> Result<DualControlStatusResponse, AdminClientError> {
    let request = proto::DualControlStatusRequest { region: region.region_name() };
    client.operators().dual_control_status(request).await.into_message()
}

async fn show_status(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let found = status(&mut region.connect().await?, &region).await?;
    let since = found.since_ms.map(|time| UnixMillis(time).to_string());
    if output == OutputFormat::Json {
        let status = json!({
            "On": since.is_some(),
            "Since": since,
            "Requests": Vec::from_iter(found.requests.iter().map(request_to_json)),
            "AwaitedHolders": found.awaited_holders,
            "Warnings": found.warnings,
        });
        return output::print_object(true, &status);
    }
    match since {
        Some(since) => print_line(&format!("Dual control is on, since {since}."))?,
        None => print_line("Dual control is off.")?,
    }
    if !found.awaited_holders.is_empty() {
        print_escaped(&format!(
            "New shares wait on this node for: {}.",
            found.awaited_holders.join(", ")
        ))?;
    }
    for request in &found.requests {
        print_line("")?;
        show_request(request)?;
    }
    warn(&found.warnings);
    Ok(())
}

async fn turn(region: &RegionArguments, on: bool) -> Result<()> {
    let request = proto::SetDualControlRequest { region: region.region_name(), on };
    let mut client = region.connect().await?;
    let was_on = status(&mut client, region).await?.since_ms.is_some();
    let answer = client.operators().set_dual_control(request).await.into_message();
    if let Err(AdminClientError::Refused(why)) = &answer
        && output::wants_json()
        && let Ok(now) = status(&mut client, region).await
        && let Some(waiting) = now.requests.iter().find(|request| why.contains(&request.id))
    {
        print_json_result(&json!({ "On": was_on, "Request": request_to_json(waiting) }))?;
    }
    let answer = answer.map_err(|error| error.of_change(CHECK_ADVICE))?;
    if !on {
        return print_result("Dual control is off.", &json!({ "On": false }));
    }
    print_line("Dual control is on.")?;
    let peers = match was_on {
        true => Vec::new(),
        false => await_new_ca(&mut client, region.region_name(), false).await?,
    };
    warn(status(&mut client, region).await.map_or(answer.warnings, |now| now.warnings));
    print_json_result(&json!({ "On": true, PEERS_TO_UPDATE: peers }))
}

async fn approve(region: &RegionArguments, secrets: &SecretArguments, id: String) -> Result<()> {
    let mut client = region.connect().await?;
    let requests = status(&mut client, region).await?.requests;
    let request = requests.iter().find(|request| request.id.eq_ignore_ascii_case(&id));
    show_request(
        request.context("there is no such request; `keystead dual-control status` lists them")?,
    )?;
    let mut shares: Vec<_> = secrets.read_files().collect::<Result<_>>()?;
    if shares.is_empty() {
        shares.push(ask_secret("To approve this, enter your share: ")?);
    }
    let mut shares_missing = 0;
    for share in shares {
        let (region, id, share) = (region.region_name(), id.clone(), share.to_string());
        let answer = client.operators().approve(proto::ApproveRequest { region, id, share }).await;
        let answer = answer.into_message().map_err(|error| error.of_change(CHECK_ADVICE))?;
        shares_missing = answer.shares_missing;
        match shares_missing {
            0 => print_line("The request is approved. Its operator can now repeat the command.")?,
            missing => {
                print_line(&format!("The request has your share, and needs {missing} more."))?
            }
        }
    }
    print_json_result(&json!({ "Id": id, "SharesMissing": shares_missing }))
}

fn show_request(request: &WaitingRequest) -> Result<()> {
    let WaitingRequest {
        id,
        operator,
        description,
        expires_ms,
        seal,
        shares,
        shares_needed,
        approvers,
    } = request;
    print_escaped(&format!(
        "Request {id} of {operator}, valid until {}:",
        UnixMillis(*expires_ms)
    ))?;
    description.iter().try_for_each(|line| print_escaped(&format!("  {line}")))?;
    if seal.is_empty() {
        return print_line("Its seals are gone, so nobody can approve it.");
    }
    let numbers = Vec::from_iter(shares.iter().map(ToString::to_string)).join(", ");
    let numbers = if shares.is_empty() {
        String::new()
    } else {
        format!(" Their numbers: {numbers}. Entered by: {}.", approvers.join(", "))
    };
    print_escaped(&format!("It has {} of {shares_needed} shares of {seal}.{numbers}", shares.len()))
}

fn request_to_json(request: &WaitingRequest) -> Value {
    json!({
        "Id": request.id,
        "Operator": request.operator,
        "Description": request.description,
        "Expires": UnixMillis(request.expires_ms).to_string(),
        "Seal": request.seal,
        "Shares": request.shares,
        "Approvers": request.approvers,
        "SharesNeeded": request.shares_needed,
    })
}
