//! `keystead region`: manages the Regions that share multi-Region keys.

mod fail_over;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Subcommand;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{self, OutputFormat, print_json_result, print_line, print_result};
use keystead_terminal::prompt::tell_at_terminal;
use keystead_types::{ClusterId, Region, UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::arguments::{RegionArguments, ShowRegionArguments};

/// `keystead region`
#[derive(Subcommand)]
pub enum RegionCommand {
    /// Print the connection card of this Region, for the operators of other Regions.
    Card(RegionArguments),
    /// Manage peer Regions.
    #[command(subcommand)]
    Peer(PeerCommand),
    /// Fail over from a lost Region: promote replica keys here whose primary key was there.
    FailOver(fail_over::FailOverArguments),
    /// List changes that a failover discarded, and replicas that another Region refused.
    Report(ShowRegionArguments),
    /// Show the replication lag and connection errors of each peer Region.
    Status(ShowRegionArguments),
}

/// `keystead region peer`
#[derive(Subcommand)]
pub enum PeerCommand {
    /// Add a peer Region by its card, or update its endpoints; the peer must add this Region, too.
    Add {
        #[command(flatten)]
        region: RegionArguments,
        /// File with the output of `keystead region card` of that Region.
        #[arg(value_name = "CARD")]
        card: PathBuf,
        /// Endpoint of a node of the peer (`[listen] regions`); repeat for each node.
        #[arg(long = "endpoint", value_name = "HOST:PORT", required = true)]
        endpoints: Vec<String>,
    },
    /// List the peer Regions.
    List(ShowRegionArguments),
    /// Remove a peer Region: stop all replication with it.
    Remove {
        #[command(flatten)]
        region: RegionArguments,
        /// Region to remove.
        #[arg(value_name = "REGION")]
        peer: Region,
    },
}

/// A connection card: the JSON file that tells another Region how to authenticate this Region.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Card {
    region: String,
    /// The cluster id, as 32 hexadecimal digits.
    cluster_id: String,
    /// The keys that verify the Region's signatures, in base64.
    identity: String,
    /// The CA certificate, as DER in base64.
    authority: String,
}

pub async fn run(command: RegionCommand) -> Result<()> {
    match command {
        RegionCommand::Card(arguments) => print_card(arguments).await,
        RegionCommand::Peer(PeerCommand::Add { region, card, endpoints }) => {
            let card = read_card(&card)?;
            let result = json!({
                "Region": card.region,
                "ClusterId": format_cluster_id(&card.cluster_id),
                "Endpoints": endpoints.join(" "),
            });
            let peer = Some(card);
            let request =
                proto::AddRegionPeerRequest { region: region.region_name(), peer, endpoints };
            region.connect().await?.api().add_region_peer(request).await.into_message()?;
            tell_at_terminal(
                "The peer is added. `keystead region status` shows whether it answers.",
            );
            print_json_result(&result)
        }
        RegionCommand::Peer(PeerCommand::Remove { region, peer }) => {
            let peer = peer.to_string();
            let result = json!({ "Region": peer });
            let request = proto::RemoveRegionPeerRequest { region: region.region_name(), peer };
            region.connect().await?.api().remove_region_peer(request).await.into_message()?;
            tell_at_terminal("The peer is removed.");
            print_json_result(&result)
        }
        RegionCommand::Peer(PeerCommand::List(arguments)) => list_peers(arguments).await,
        RegionCommand::FailOver(arguments) => fail_over::run(arguments).await,
        RegionCommand::Report(arguments) => fail_over::report_incidents(arguments).await,
        RegionCommand::Status(arguments) => print_status(arguments).await,
    }
}

async fn print_card(arguments: RegionArguments) -> Result<()> {
    let request = proto::ShowRegionRequest { region: arguments.region_name() };
    let card = arguments.connect().await?.api().show_region(request).await.into_message()?;
    let card = Card {
        region: card.region,
        cluster_id: format_cluster_id(&card.cluster_id),
        identity: STANDARD.encode(card.identity),
        authority: STANDARD.encode(card.authority),
    };
    print_result(&serde_json::to_string_pretty(&card)?, &json!(card))
}

fn read_card(path: &Path) -> Result<proto::RegionCard> {
    let read = || format!("read the card {}", path.display());
    let text = keystead_files::text::read(path).with_context(read)?;
    let card: Card = serde_json::from_str(&text).with_context(read)?;
    let cluster: ClusterId = card.cluster_id.parse().with_context(read)?;
    Ok(proto::RegionCard {
        region: card.region,
        cluster_id: cluster.bytes().to_vec(),
        identity: STANDARD.decode(card.identity).with_context(read)?,
        authority: STANDARD.decode(card.authority).with_context(read)?,
    })
}

fn format_cluster_id(bytes: &[u8]) -> String {
    bytes.try_into().map(|bytes| ClusterId::new(bytes).to_string()).unwrap_or_default()
}

async fn fetch_peers(arguments: &RegionArguments) -> Result<proto::ListRegionPeersResponse> {
    let request = proto::ListRegionPeersRequest { region: arguments.region_name() };
    Ok(arguments.connect().await?.api().list_region_peers(request).await.into_message()?)
}

async fn list_peers(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let rows = fetch_peers(&region).await?.peers.into_iter().map(|peer| {
        json!({
            "Region": peer.region,
            "ClusterId": format_cluster_id(&peer.cluster_id),
            "Endpoints": peer.endpoints.join(" "),
            "Added": UnixMillis(peer.added_ms).to_string(),
        })
    });
    let columns = ["Region", "ClusterId", "Endpoints", "Added"];
    output::print_rows(output, "Peers", &columns, rows.collect())
}

async fn print_status(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let found = fetch_peers(&region).await?;
    if output == OutputFormat::Table && found.leader.as_ref() != Some(&found.node) {
        let leader = found.leader.as_deref().unwrap_or("nobody that it knows");
        print_line(&format!("{} answers; {leader} leads, and carries what waits", found.node))?;
    }
    let rows = found.peers.into_iter().map(|peer| {
        json!({
            "Region": peer.region,
            "Waiting": peer.waiting,
            "OldestSeconds": std::time::Duration::from_millis(peer.oldest_ms).as_secs_f64(),
            "Heard": peer.heard_ms.map(|heard| UnixMillis(heard).to_string()),
            "State": peer_state(&peer),
            "Since": peer.silent_since_ms.map(|since| UnixMillis(since).to_string()),
            "LastError": peer.failure,
        })
    });
    let columns = ["Region", "Waiting", "OldestSeconds", "Heard", "State", "Since", "LastError"];
    output::print_rows(output, "Peers", &columns, rows.collect())
}

fn peer_state(peer: &proto::RegionPeer) -> &'static str {
    if peer.silent_since_ms.is_some() {
        "not reached"
    } else if peer.asked {
        "was set back"
    } else if peer.heard_ms.is_none() {
        "not asked yet"
    } else {
        "in step"
    }
}
