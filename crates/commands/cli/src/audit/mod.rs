//! `keystead audit`: searches, exports, verifies and proves the audit trail.

mod alias_in_files;
mod aliases;
mod coverage;
mod files;
pub mod filter;
mod format;
mod gaps;
pub mod inventory;
mod people_in_files;
mod search;
pub mod source;
mod tail;
mod trace;
pub mod usage;
mod verify;
mod way_back;

use anyhow::Result;
use clap::Subcommand;

use crate::arguments::RegionArguments;

#[derive(Subcommand)]
pub enum AuditCommand {
    /// Show the newest records that match, from the trails of all members.
    Search(search::SearchArguments),
    /// Show new records as they arrive.
    Tail(tail::TailArguments),
    /// Write all records that match to standard output, oldest first.
    Export(search::ExportArguments),
    /// Follow a leaked credential: the credentials that it created, what they did, and the way back.
    Trace(trace::TraceArguments),
    /// List all keys with their age, rotation, last use and users outside the account.
    Inventory(inventory::keys::InventoryArguments),
    /// Name every record that was changed, removed or added; or check a proof.
    Verify(verify::VerifyArguments),
    /// List the gaps in the audit trail, with their ids and acknowledgements.
    Gaps(gaps::GapsArguments),
    /// Accept a gap. Commands still report the gap, but no longer fail because of it.
    Acknowledge(gaps::AcknowledgeArguments),
    /// Print a proof that one record is in the trail; it shows no other record.
    Prove {
        /// The eventID of the record.
        event_id: String,
        #[command(flatten)]
        region: RegionArguments,
    },
    /// Print the verifier keys, with which anyone can check checkpoints and proofs.
    VerifierKeys(RegionArguments),
    /// Print the recorded checkpoints of a node, to keep them outside of the cluster.
    Checkpoints {
        /// Name or id of the node; default: the node that is asked.
        #[arg(long, value_name = "NODE")]
        node: Option<String>,
        #[command(flatten)]
        region: RegionArguments,
    },
}

pub async fn run(command: AuditCommand) -> Result<()> {
    let result = match command {
        AuditCommand::Search(arguments) => search::search(arguments).await,
        AuditCommand::Tail(arguments) => tail::run(arguments).await,
        AuditCommand::Trace(arguments) => trace::run(arguments).await,
        AuditCommand::Export(arguments) => search::export(arguments).await,
        // A closed pipe must not turn findings into success.
        AuditCommand::Verify(arguments) => return verify::verify(arguments).await,
        AuditCommand::Inventory(arguments) => return inventory::keys::run(arguments).await,
        AuditCommand::Gaps(arguments) => gaps::list(arguments).await,
        AuditCommand::Acknowledge(arguments) => gaps::acknowledge(arguments).await,
        AuditCommand::Prove { event_id, region } => verify::prove(&region, &event_id).await,
        AuditCommand::VerifierKeys(region) => verify::print_key(&region).await,
        AuditCommand::Checkpoints { node, region } => {
            verify::print_checkpoints(&region, node).await
        }
    };
    // A reader such as `head` has seen enough.
    let is_closed = |error: &anyhow::Error| {
        error
            .downcast_ref::<std::io::Error>()
            .is_some_and(|e| e.kind() == std::io::ErrorKind::BrokenPipe)
    };
    result.or_else(|error| if is_closed(&error) { Ok(()) } else { Err(error) })
}
