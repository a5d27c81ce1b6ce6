//! `keystead root-key`: manages the root key and the domain keys.

use anyhow::{Result, bail};
use clap::Subcommand;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{self, OutputFormat, ResultInParts, print_json_result, print_line};
use keystead_terminal::prompt::{
    ask_new_passphrase, ask_yes_no, eprint_line, require_terminal, tell_at_terminal,
};
use keystead_types::UnixMillis;
use serde_json::json;
use zeroize::Zeroizing;

use crate::arguments::{RegionArguments, ShowRegionArguments};
use crate::cluster::seal::{KIT_REMINDER, parse_shares, print_shares};
use crate::cluster::share_handover::{HolderArguments, wait_for_holders};

/// `keystead root-key`
#[derive(Subcommand)]
pub enum RootKeyCommand {
    /// Show the version of the root key and the progress of rewrapping key material.
    Status(ShowRegionArguments),
    /// Rotate the root key; old shares and passphrases do not open data written afterwards.
    Rotate {
        #[command(flatten)]
        region: RegionArguments,
        /// Split the new seal into shares, such as 3/5; default: as before.
        #[arg(long, value_name = "NEEDED/COUNT", value_parser = parse_shares)]
        shares: Option<(u8, u8)>,
        /// Add a new passphrase seal; prompts for the passphrase.
        #[arg(long)]
        passphrase: bool,
        #[command(flatten)]
        holders: HolderArguments,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Rotate the domain key now and rewrap all key material; happens every 30 days automatically.
    RotateDomainKey {
        #[command(flatten)]
        region: RegionArguments,
    },
}

pub async fn run(command: RootKeyCommand) -> Result<()> {
    match command {
        RootKeyCommand::Status(ShowRegionArguments { region, output }) => {
            let request = proto::DomainKeyStatusRequest { region: region.region_name() };
            let mut client = region.connect().await?;
            let found = client.root_of_trust().domain_key_status(request).await.into_message()?;
            let status = json!({
                "RootKeysReplaced": found.root_epoch,
                "DomainKeyEpoch": found.epoch,
                "Since": UnixMillis(found.since_ms).to_string(),
                "Materials": found.materials,
                "UnderOlderKeys": found.outdated,
            });
            output::print_object(output == OutputFormat::Json, &status)
        }
        RootKeyCommand::Rotate { region, shares, passphrase, holders, yes } => {
            let new = passphrase.then(ask_new_passphrase).transpose()?;
            rotate(&region, (shares, holders.holders), new, yes).await
        }
        RootKeyCommand::RotateDomainKey { region } => {
            let request = proto::RotateDomainKeyRequest { region: region.region_name() };
            let mut client = region.connect().await?;
            client.root_of_trust().rotate_domain_key(request).await.into_message()?;
            tell_at_terminal(
                "The domain key is rotated. `keystead root-key status` shows the rewrapping.",
            );
            if !output::wants_json() {
                return Ok(());
            }
            // The rotation has succeeded, even if the node does not answer again.
            let request = proto::DomainKeyStatusRequest { region: region.region_name() };
            let found = client.root_of_trust().domain_key_status(request).await.into_message();
            print_json_result(&json!({ "DomainKeyEpoch": found.ok().map(|found| found.epoch) }))
        }
    }
}

async fn rotate(
    region: &RegionArguments,
    (shares, holders): (Option<(u8, u8)>, Vec<String>),
    passphrase: Option<Zeroizing<String>>,
    yes: bool,
) -> Result<()> {
    if !yes {
        // Confirming needs a terminal. Fail now, before any new shares are shown.
        require_terminal()?;
    }
    let mut client = region.connect_to_one_node().await?;
    let division =
        |(needed, count): (u8, u8)| proto::Division { needed: needed.into(), count: count.into() };
    let request = proto::PrepareRootRequest {
        region: region.region_name(),
        shares: shares.map(division),
        passphrase: passphrase.map(|text| text.to_string()),
        holders: holders.clone(),
    };
    let next = client.root_of_trust().prepare_root(request).await.into_message()?;
    // The node refuses the rotation if the seals change after it has prepared the key.
    let request = proto::SealStatusRequest { region: region.region_name() };
    let seals = client.root_of_trust().seal_status(request).await.into_message()?.seals;
    let mut removed: Vec<_> = seals.into_iter().map(|seal| seal.id).collect();
    removed.retain(|id| !next.seals.contains(id));
    if !removed.is_empty() {
        eprint_line(&format!("The rotation removes these seals: {}.", removed.join(", ")));
    }
    let mut result = ResultInParts::default();
    let facts = json!({
        "Seals": next.seals,
        "RemovedSeals": removed,
        "Members": next.members,
        "Shares": next.shares,
    });
    if !holders.is_empty() {
        wait_for_holders(&mut client, region, &next.shares).await?;
        result.add_json(&facts)?;
    } else {
        print_shares(&mut result, &next.shares, &facts)?;
    }
    let members = next.members.join(", ");
    eprint_line(&format!(
        "The members get it: {members}. If one is not yours, say no, remove it and begin again."
    ));
    let question = if next.shares.is_empty() {
        "Replace the root key?"
    } else {
        // Unsealing will need the new shares, so confirm that their holders have them.
        "Does everybody have their share? From now on the old ones open nothing new."
    };
    if !yes && !ask_yes_no(question)? {
        bail!("the root key was not changed; discard the new shares");
    }
    let request = proto::RotateRootRequest { region: region.region_name(), id: next.id };
    let answer = client.root_of_trust().rotate_root(request).await.into_message();
    let advice = "Keep both the old and the new shares until `keystead seal status` shows which \
        seals exist";
    let answer = answer.map_err(|error| error.of_change(advice));
    for node in answer?.untold {
        eprint_line(&format!("warning: node {node} was away; it may need `keystead unseal`"));
    }
    eprint_line("Give your auditors the output of `keystead audit verifier-keys` again.");
    eprint_line("Backups from before need a seal from before: keep it as long as you keep them.");
    if !removed.is_empty() {
        eprint_line(KIT_REMINDER);
    }
    print_line(&format!("The root key was rotated. Its seals: {}.", next.seals.join(", ")))?;
    result.finish()
}
