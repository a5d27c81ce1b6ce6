//! `keystead seal` and `keystead unseal`: manage the seals that protect the root key.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{PathBuf, absolute};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto;
use keystead_admin_api::proto::add_seal_request::Kind;
use keystead_crypto::seal::shares::Share;
use keystead_install::SecretArguments;
use keystead_terminal::output::{self, OutputFormat, ResultInParts, print_json_result, print_line};
use keystead_terminal::prompt::{
    ask_new_passphrase, ask_optional_secret, ask_secret, ask_yes_no, eprint_line, tell_at_terminal,
    warn,
};
use serde_json::{Value, json};

use crate::arguments::{NodeArguments, RegionArguments, ShowRegionArguments};
use crate::cluster::share_handover::{self, HolderArguments, wait_for_holders};

/// How long `keystead unseal` waits for the node to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub const KIT_REMINDER: &str = "If you have a recovery kit with a removed seal file or passphrase, \
    write a new kit: docs/start/recovery-kit.md#keep-the-kit-current";

/// `keystead seal`
#[derive(Subcommand)]
pub enum SealCommand {
    /// Show the seals of the root key and whether the node is sealed.
    Status(ShowRegionArguments),
    /// Add a seal; any one seal opens the root key.
    Add {
        #[command(flatten)]
        region: RegionArguments,
        #[command(flatten)]
        new_seal: NewSealArguments,
        #[command(flatten)]
        holders: HolderArguments,
    },
    /// Collect your new share, after `seal add` or `root-key rotate` has named you with --holders.
    Collect(RegionArguments),
    /// Remove seals.
    Remove {
        #[command(flatten)]
        region: RegionArguments,
        /// Ids of the seals, from `keystead seal status`.
        #[arg(required = true, value_name = "SEAL")]
        seals: Vec<String>,
    },
    /// Replace a seal: add the new one, then remove the old one.
    Rotate {
        #[command(flatten)]
        region: RegionArguments,
        /// Id of the seal to replace.
        #[arg(value_name = "SEAL")]
        seal: String,
        #[command(flatten)]
        new_seal: NewSealArguments,
        #[command(flatten)]
        holders: HolderArguments,
        /// Do not ask for confirmation before the old seal is removed.
        #[arg(long)]
        yes: bool,
    },
}

/// Which kind of seal.
#[derive(Args)]
#[group(required = true, multiple = false)]
pub struct NewSealArguments {
    /// Seal file on the node's machine: 32 random bytes, mode 0400; copy it to the other nodes.
    #[arg(long = "seal-file", alias = "file", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Key in the PKCS#11 token (HSM) of the node's configuration.
    #[arg(long)]
    pkcs11: bool,
    /// Key of another KMS, from the node's configuration.
    #[arg(long)]
    kms: bool,
    /// Passphrase; prompts for it.
    #[arg(long)]
    passphrase: bool,
    /// Shares for several people: how many are needed, of how many, such as 3/5.
    #[arg(long, value_name = "NEEDED/COUNT", value_parser = parse_shares)]
    shares: Option<(u8, u8)>,
}

/// Parses the threshold and the number of shares, such as 3/5.
pub fn parse_shares(text: &str) -> Result<(u8, u8), String> {
    let parts = text.split_once('/').and_then(|(needed, count)| {
        Some((needed.trim().parse().ok()?, count.trim().parse().ok()?))
    });
    parts.ok_or_else(|| "say two numbers up to 255, such as 3/5".to_owned())
}

impl NewSealArguments {
    fn into_kind(self) -> Result<Kind> {
        Ok(match self {
            // Send an absolute path, because the node may have another working directory.
            Self { file: Some(path), .. } => Kind::File(absolute(path)?.display().to_string()),
            Self { pkcs11: true, .. } => Kind::Pkcs11(proto::Pkcs11 {}),
            Self { kms: true, .. } => Kind::Kms(proto::Kms {}),
            Self { shares: Some((needed, count)), .. } => {
                Kind::Shares(proto::Division { needed: needed.into(), count: count.into() })
            }
            _ => Kind::Passphrase(ask_new_passphrase()?.to_string()),
        })
    }
}

/// Arguments of `keystead unseal`.
#[derive(Args)]
pub struct UnsealArguments {
    #[command(flatten)]
    node: NodeArguments,
    #[command(flatten)]
    secrets: SecretArguments,
    /// Unseal with the seals of the node's configuration, after `keystead node seal`.
    #[arg(long, conflicts_with = "files")]
    automatic: bool,
}

pub async fn run(command: SealCommand) -> Result<()> {
    match command {
        SealCommand::Status(arguments) => status(arguments).await,
        SealCommand::Add { region, new_seal: new, holders } => {
            add(&region, new, holders).await?.finish()
        }
        SealCommand::Collect(region) => share_handover::collect(&region).await,
        SealCommand::Remove { region, seals } => {
            remove(&region, seals.clone()).await?;
            tell_at_terminal(&format!("Removed {}.", seals.join(", ")));
            print_json_result(&json!({ "RemovedSeals": seals }))
        }
        SealCommand::Rotate { region, seal, new_seal: new, holders, yes } => {
            // The new seal is added first, so a failure leaves one seal too many, never too few.
            let result = add(&region, new, holders).await?;
            let asked = !yes && is_interactive();
            if asked && !ask_yes_no(&format!("Remove {seal}?"))? {
                bail!("nothing was removed: both seals open the root key");
            }
            let advice = format!(
                "the new seal is added, so do not repeat `seal rotate`. What is left is `keystead seal remove {seal}`, which has failed"
            );
            remove(&region, vec![seal]).await.context(advice)?;
            result.finish()
        }
    }
}

pub async fn seal_node(node: &NodeArguments) -> Result<()> {
    let mut client = node.connect_to_one_node().await?;
    client.root_of_trust().seal_node(proto::SealNodeRequest {}).await.into_message()?;
    print_line("The node is being sealed. Use `keystead unseal` to unseal it.")
}

pub async fn unseal(arguments: UnsealArguments) -> Result<()> {
    let UnsealArguments { node, secrets, automatic } = arguments;
    let mut client = node.connect_to_one_node().await?;
    if automatic {
        client
            .root_of_trust()
            .unseal(proto::UnsealRequest { secret: None })
            .await
            .into_message()?;
        return print_line("The node is unsealing itself.");
    }
    let mut given: Vec<_> = secrets.read_files().collect::<Result<_>>()?;
    if given.is_empty() {
        if std::io::stdin().is_terminal() {
            let status = client.status().await?;
            if !status.sealed {
                let state = if status.not_ready.is_empty() { "ready" } else { &status.not_ready };
                bail!("the node is not sealed; its state: {state}");
            }
        }
        given.push(ask_secret("Passphrase or share: ")?);
        // A terminal user enters one share, but a file or a pipe may supply several.
        while !std::io::stdin().is_terminal()
            && let Some(more) = ask_optional_secret("")?
        {
            given.push(more);
        }
    }
    let mut last_progress = None;
    for secret in given {
        let secret = Some(secret.to_string());
        let answer = client.root_of_trust().unseal(proto::UnsealRequest { secret }).await;
        let Some(progress) = answer.into_message()?.progress else { continue };
        if progress.given >= progress.needed {
            wait_for_start(&mut client).await;
            print_line(&format!("The node is unsealed by {}.", progress.seal_id))?;
            let progress = progress_to_json(&progress);
            return print_json_result(&json!({ "Sealed": false, "Progress": progress }));
        }
        let proto::UnsealProgress { seal_id, given, needed } = &progress;
        print_line(&format!("{given} of {needed} shares of {seal_id}"))?;
        last_progress = Some(progress_to_json(&progress));
    }
    let Some(progress) = last_progress else { return Ok(()) };
    print_json_result(&json!({ "Sealed": true, "Progress": progress }))
}

fn progress_to_json(progress: &proto::UnsealProgress) -> Value {
    json!({ "Seal": progress.seal_id, "Given": progress.given, "Needed": progress.needed })
}

/// Waits until an unsealed node accepts commands, for at most `START_TIMEOUT`.
async fn wait_for_start(client: &mut AdminClient) {
    let deadline = Instant::now() + START_TIMEOUT;
    while client.status().await.is_ok_and(|status| status.regions.is_empty())
        && Instant::now() < deadline
    {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn status(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let request = proto::SealStatusRequest { region: region.region_name() };
    let found = region
        .connect_to_one_node()
        .await?
        .root_of_trust()
        .seal_status(request)
        .await
        .into_message()?;
    let rows = found.seals.into_iter().map(|seal| {
        let shares = (seal.shares > 0).then(|| format!("{}/{}", seal.shares_needed, seal.shares));
        json!({ "Seal": seal.id, "Shares": shares, "OpensNode": seal.opens })
    });
    let rows: Vec<Value> = rows.collect();
    if output == OutputFormat::Json {
        let progress = found.progress.as_ref().map(progress_to_json);
        let status = json!({
            "Sealed": found.sealed,
            "Seals": rows,
            "Progress": progress,
            "Warnings": found.warnings,
        });
        return output::print_object(true, &status);
    }
    if found.sealed {
        print_line("This node is sealed. Use `keystead unseal` to unseal it.")?;
    }
    if let Some(progress) = found.progress {
        print_line(&format!("{} of {} shares were given.", progress.given, progress.needed))?;
    }
    output::print_table(&["Seal", "Shares", "OpensNode"], &rows)?;
    warn(&found.warnings);
    Ok(())
}

/// The caller finishes the result.
async fn add(
    region: &RegionArguments,
    new: NewSealArguments,
    holders: HolderArguments,
) -> Result<ResultInParts> {
    let (has_holders, holders) = (!holders.holders.is_empty(), holders.holders);
    ensure!(!has_holders || new.shares.is_some(), "--holders needs --shares");
    let needed = new.shares.map_or(0, |(needed, _)| needed);
    let kind = Some(new.into_kind()?);
    let request =
        proto::AddSealRequest { region: region.region_name(), kind, prepare: true, holders };
    let mut client = region.connect_to_one_node().await?;
    let made = client.root_of_trust().add_seal(request).await.into_message()?;
    let message = format!("The root key is under {}, too.", made.seal);
    let mut result = ResultInParts::default();
    let members = json!({ "Seal": made.seal, "Shares": made.shares });
    if !made.waits {
        print_line(&message)?;
        print_shares(&mut result, &made.shares, &members)?;
        warn(&made.warnings);
        return Ok(result);
    }
    let mut confirmation = proto::ConfirmSealRequest {
        region: region.region_name(),
        seal: made.seal,
        shares: Vec::new(),
    };
    if has_holders {
        wait_for_holders(&mut client, region, &made.shares).await?;
        let confirmed = client.root_of_trust().confirm_seal(confirmation).await.into_message()?;
        warn(&confirmed.warnings);
        print_line(&message)?;
        result.add_json(&members)?;
        return Ok(result);
    }
    if !is_interactive() {
        // The shares are printed first, so the seal is never activated if printing fails.
        print_line(&message)?;
        print_shares(&mut result, &made.shares, &members)?;
        warn(&client.root_of_trust().confirm_seal(confirmation).await.into_message()?.warnings);
        return Ok(result);
    }
    print_shares(&mut result, &made.shares, &members)?;
    eprint_line(&format!("Enter {needed} of them to activate the seal."));
    loop {
        confirmation.shares = prompt_for_shares(needed, &made.shares)?;
        match client.root_of_trust().confirm_seal(confirmation.clone()).await.into_message() {
            Ok(confirmed) => {
                print_line(&message)?;
                warn(&confirmed.warnings);
                return Ok(result);
            }
            Err(AdminClientError::Refused(why)) => eprint_line(&why),
            Err(error) => return Err(error.into()),
        }
    }
}

fn is_interactive() -> bool {
    std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
}

async fn remove(region: &RegionArguments, seals: Vec<String>) -> Result<()> {
    let gone = seals.join(", ");
    let mut request = proto::RemoveSealsRequest {
        region: region.region_name(),
        seals,
        careful: is_interactive(),
        secrets: Vec::new(),
    };
    let mut client = region.connect().await?;
    let warnings = loop {
        match client
            .root_of_trust()
            .remove_seals(request.clone())
            .await
            .into_message()
            .map_err(|error| error.of_change("Check `keystead seal status`."))
        {
            Ok(answer) if !answer.unproven => break answer.warnings,
            Ok(_) => eprint_line(
                "Only people could open the root key then. Enter the passphrase of a seal that \
                stays, or as many shares as it needs; an empty line ends them.",
            ),
            // The node rejected the entered secrets, so let the operator try again.
            Err(AdminClientError::Refused(why)) if !request.secrets.is_empty() => eprint_line(&why),
            Err(error) => return Err(error.into()),
        }
        request.secrets.clear();
        while let secret = ask_secret("Passphrase or share: ")?
            && !secret.is_empty()
        {
            request.secrets.push(secret.to_string());
        }
        if request.secrets.is_empty() {
            bail!("nothing was changed");
        }
    };
    print_line(&format!(
        "The root key is not under {gone} any more. Keep what opens it for nodes that are"
    ))?;
    print_line("down just now, until they have started, and for backups that are older.")?;
    eprint_line(KIT_REMINDER);
    warn(&warnings);
    Ok(())
}

/// Makes the operator re-enter `needed` of the new shares. Does nothing without a terminal.
pub fn confirm_shares(needed: u8, shares: &[Share]) -> Result<()> {
    if shares.is_empty() || !is_interactive() {
        return Ok(());
    }
    eprint_line(&format!("Enter {needed} of them to create the cluster."));
    let shares: Vec<_> = shares.iter().map(|share| share.to_text().to_string()).collect();
    prompt_for_shares(needed, &shares).map(drop)
}

/// Prompts until the operator has entered `needed` distinct shares from `shares`. Returns those.
fn prompt_for_shares(needed: u8, shares: &[String]) -> Result<Vec<String>> {
    let mut entered = BTreeMap::new();
    while entered.len() < usize::from(needed) {
        let number = entered.len() + 1;
        match Share::parse(&ask_secret(&format!("Share {number} of {needed}: "))?) {
            Ok(share) if !shares.iter().any(|shown| **shown == *share.to_text()) => {
                eprint_line("this share belongs to another seal");
            }
            Ok(share) if entered.contains_key(&share.number()) => {
                eprint_line("this share was entered before; enter another one");
            }
            Ok(share) => drop(entered.insert(share.number(), share.to_text().to_string())),
            Err(error) => eprint_line(&error.to_string()),
        }
    }
    Ok(entered.into_values().collect())
}

/// Prints the new shares, if there are any. After `--json`, prints `members`, which must have them.
pub fn print_shares(result: &mut ResultInParts, shares: &[String], members: &Value) -> Result<()> {
    match format_shares(shares) {
        Some(text) => result.add(&text, members),
        None => result.add_json(members),
    }
}

/// Returns `None` if there are no shares.
pub fn format_shares(shares: &[impl Borrow<str>]) -> Option<String> {
    let heading = "The shares, which are shown only once. Give each to a different person:";
    (!shares.is_empty()).then(|| format!("{heading}\n{}", shares.join("\n")))
}
