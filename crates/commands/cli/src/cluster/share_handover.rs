//! Lets each holder collect one new share from the node, so that no operator sees all of them.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::{CollectShareRequest, CollectShareResponse};
use keystead_terminal::output::{print_line, print_result};
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::{ask_secret, eprint_line};
use serde_json::json;

use crate::arguments::RegionArguments;
use crate::cluster::dual_control;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// For how long the node may fail to answer.
const PATIENCE: Duration = Duration::from_secs(120);
const BEGIN_AGAIN: &str = "nothing was changed; discard the new shares, and begin again";

#[derive(Args)]
pub struct HolderArguments {
    /// Operators who collect one new share each, separated by commas; default: print all shares.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub holders: Vec<String>,
}

/// Waits until all holders have their shares. `shown` are the shares in the node's response.
pub async fn wait_for_holders(
    client: &mut AdminClient,
    region: &RegionArguments,
    shown: &[String],
) -> Result<()> {
    ensure!(shown.is_empty(), "--holders needs a node of version 0.5.0; nothing was changed");
    eprint_line(
        "Each holder now runs `keystead seal collect`, with the address of this node. If you are one, use another terminal.",
    );
    let (mut announced, mut last_answer) = (Vec::new(), Instant::now());
    loop {
        // The wait can take hours, and an error would waste the approval and the collected shares.
        let awaited = match dual_control::status(client, region).await {
            Ok(status) => status.awaited_holders,
            Err(error) if last_answer.elapsed() > PATIENCE => {
                return Err(error).context(BEGIN_AGAIN);
            }
            Err(_) => {
                tokio::time::sleep(POLL_INTERVAL).await;
                *client = region.connect_to_one_node().await.unwrap_or_else(|_| client.clone());
                continue;
            }
        };
        last_answer = Instant::now();
        if awaited.is_empty() {
            return Ok(());
        }
        if awaited != announced {
            eprint_line(&format!("Waiting for: {}.", awaited.join(", ")));
            announced = awaited;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// `keystead seal collect`
pub async fn collect(region: &RegionArguments) -> Result<()> {
    harden_process();
    let mut client = region.connect_to_one_node().await?;
    let mut call = async |received| {
        let request = CollectShareRequest { region: region.region_name(), received };
        client.operators().collect_share(request).await.into_message()
    };
    let CollectShareResponse { share, description } = call(None).await?;
    eprint_line(&description);
    eprint_line("Your new share, which is shown only now:");
    print_result(&share, &json!({ "Share": share, "Description": description }))?;
    if !std::io::stdin().is_terminal() || !std::io::stdout().is_terminal() {
        return Ok(call(Some(share)).await.map(drop)?);
    }
    loop {
        match call(Some(ask_secret("Store it. Then enter it: ")?.to_string())).await {
            Ok(_) => return print_line("The node has forgotten your share."),
            Err(AdminClientError::Refused(why)) => eprint_line(&why),
            Err(error) => return Err(error.into()),
        }
    }
}
