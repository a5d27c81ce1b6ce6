//! `keystead cluster`: creates and manages clusters.

pub mod admission;
pub mod backup;
pub mod backup_status;
pub mod bench;
pub mod break_glass;
pub mod ca_rotation;
pub mod config_check;
pub mod creation;
pub mod diagnose;
pub mod dual_control;
pub mod health;
mod init;
pub mod member_removal;
mod members;
pub mod operator;
pub mod region;
pub mod repair;
pub mod report;
pub mod root_key;
pub mod seal;
pub mod settings;
pub mod share_handover;
pub mod status;
pub mod time;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_config::parse_duration;
use keystead_install::{ConfigArguments, install, prepare};
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::cluster;
use keystead_node::remembered_seeds::all_seeds;
use keystead_node::setup::read_join_credential;
use keystead_terminal::output::{self, print_json_result, print_line, print_result};
use keystead_terminal::prompt::tell_at_terminal;
use keystead_types::AccountId;
use serde_json::json;

use self::admission::{issue_node_cert, parse_admission};
use self::ca_rotation::{PEERS_TO_UPDATE, await_new_ca};
use crate::arguments::{NodeArguments, ShowNodeArguments};
use crate::recover::{lost_majority, revocations, salvage};

/// `keystead cluster`
#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Write a folder for each machine, the administrator's profile and a recovery kit.
    Prepare(Box<prepare::PrepareArguments>),
    /// Install this machine's folder from `cluster prepare`, and start the service.
    Install(install::InstallArguments),
    /// Create a cluster with its root key and first account, and print that account's access key.
    Init {
        #[command(flatten)]
        config: ConfigArguments,
        /// Id of the first account: twelve digits.
        #[arg(long, value_name = "ID")]
        account: AccountId,
        /// File to apply to the new cluster, in the format of `keystead access apply`.
        #[arg(long, value_name = "FILE")]
        apply: Option<PathBuf>,
        /// Add a seal that is split into shares: how many are needed, of how many, such as 3/5.
        #[arg(long, value_name = "NEEDED/COUNT", value_parser = seal::parse_shares)]
        shares: Option<(u8, u8)>,
        /// Add a passphrase seal; prompts for the passphrase.
        #[arg(long)]
        passphrase: bool,
        /// Create an empty cluster although this node finds audit records or backups of an earlier one.
        #[arg(long)]
        ignore_earlier_cluster: bool,
    },
    /// Let new nodes that run with cluster.expect create a cluster, and wait for it.
    Create {
        #[command(flatten)]
        config: ConfigArguments,
        /// Create an empty cluster although the nodes find audit records or backups of an earlier one.
        #[arg(long)]
        ignore_earlier_cluster: bool,
    },
    /// Join a cluster: prepare an empty data directory, so that `keystead server` starts as a
    /// member.
    Join(JoinArguments),
    /// Recover the cluster from this node alone after the permanent loss of the majority.
    Recover(lost_majority::RecoverArguments),
    /// Replace the state of a member that has diverged by the state of the majority.
    Repair(repair::RepairArguments),
    /// List the keys and revocations that only a backup or an old data directory has; add or repeat them.
    Salvage(salvage::SalvageArguments),
    /// Accept that the revocations which a salvage has left are not repeated, so that health is silent.
    DismissRevocations(NodeArguments),
    /// Confirm that the time is right after a clock jump, so that postponed deletions take place.
    ConfirmTime(time::TimeArguments),
    /// Set the cluster clock back after the clocks of the members were ahead; revokes all sessions.
    ResetTime(time::TimeArguments),
    /// Show the members of the cluster.
    Status(ShowNodeArguments),
    /// List publicly accessible and published keys, old and root access keys, and unsafe settings.
    Report(report::ReportArguments),
    /// Measure the throughput and latency of a cluster.
    Bench(bench::BenchArguments),
    /// Show the machines and settings that the cluster has recorded, and where members differ.
    Settings(ShowNodeArguments),
    /// Write the cluster's harmless settings that this machine lacks into its configuration file.
    AdoptSettings(ConfigArguments),
    /// Accept the members' present settings, so that their differences are no longer reported.
    AcceptSettings(NodeArguments),
    /// Promote a learner to voter.
    Promote(MemberArguments),
    /// Remove a member from the cluster, after copying its audit trail to another member.
    Remove {
        #[command(flatten)]
        target: MemberArguments,
        /// Go on even if the cluster loses its quorum, until the members that are down return.
        #[arg(long = "allow-quorum-loss", alias = "force")]
        force: bool,
    },
    /// End the warning about the disk of a machine that healing has removed, after you have erased it.
    AcknowledgeDisk(MemberArguments),
    /// Transfer leadership to the given member; without one, away from the node you ask.
    TransferLeader {
        #[command(flatten)]
        node: NodeArguments,
        /// Name or node id of the member.
        #[arg(value_name = "NODE")]
        member: Option<String>,
    },
    /// Print a token that lets one new node join, once.
    JoinToken {
        #[command(flatten)]
        node: NodeArguments,
        /// Lifetime of the token, at most one day.
        #[arg(long, value_name = "TIME", default_value = "1h", value_parser = parse_duration)]
        valid_for: Duration,
        /// Print a token that unseals this member instead; requires cluster.unseal_members.
        #[arg(long, value_name = "NODE")]
        unseal: Option<String>,
    },
    /// Replace the authority that signs the members' certificates, such as after a leak.
    RotateAuthority {
        #[command(flatten)]
        node: NodeArguments,
    },
    /// Print the certificate, key and settings for a new node that cannot reach a member.
    IssueNodeCert {
        #[command(flatten)]
        node: NodeArguments,
    },
}

/// Arguments of `keystead cluster join`.
#[derive(Args)]
pub struct JoinArguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// File with the join secret or a join token; default: cluster.join_secret.
    #[arg(long = "join-secret", alias = "secret-file", value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Host and port of a member; may be repeated; default: cluster.seeds.
    #[arg(long = "seed", value_name = "HOST:PORT")]
    seeds: Vec<String>,
    /// File with the output of `keystead cluster issue-node-cert`; no member is contacted.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["secret_file", "seeds"])]
    admission: Option<PathBuf>,
}

/// Arguments that name a member.
#[derive(Args)]
pub struct MemberArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Name or node id of the member.
    #[arg(value_name = "NODE")]
    member: String,
}

pub async fn run(command: ClusterCommand) -> Result<()> {
    let region = String::new();
    match command {
        ClusterCommand::Prepare(arguments) => prepare::run(&arguments),
        ClusterCommand::Install(arguments) => Box::pin(install::run(arguments)).await,
        ClusterCommand::Init {
            config,
            account,
            apply,
            shares,
            passphrase,
            ignore_earlier_cluster,
        } => {
            let declared = apply.as_deref();
            init::run(&config, account, declared, shares, passphrase, ignore_earlier_cluster).await
        }
        ClusterCommand::Create { config, ignore_earlier_cluster } => {
            creation::run(&config, ignore_earlier_cluster).await
        }
        ClusterCommand::Recover(arguments) => lost_majority::run(&arguments).await,
        ClusterCommand::Repair(arguments) => repair::run(arguments).await,
        ClusterCommand::Salvage(arguments) => salvage::run(arguments).await,
        ClusterCommand::DismissRevocations(node) => revocations::dismiss(&node).await,
        ClusterCommand::ConfirmTime(arguments) => time::confirm_time(arguments).await,
        ClusterCommand::ResetTime(arguments) => time::reset_time(arguments).await,
        ClusterCommand::Report(arguments) => Box::pin(report::run(arguments)).await,
        ClusterCommand::Bench(arguments) => Box::pin(bench::run(arguments)).await,
        ClusterCommand::Settings(arguments) => settings::show(&arguments).await,
        ClusterCommand::AdoptSettings(config) => settings::adopt(&config).await,
        ClusterCommand::AcceptSettings(node) => settings::accept(&node).await,
        ClusterCommand::AcknowledgeDisk(MemberArguments { node, member }) => {
            member_removal::acknowledge_disk(&node, member).await
        }
        ClusterCommand::Join(arguments) => join(arguments).await,
        ClusterCommand::Status(ShowNodeArguments { node, output }) => {
            members::print(&node, output).await
        }
        ClusterCommand::Promote(MemberArguments { node, member }) => {
            let request = proto::PromoteRequest { region, node: member.clone() };
            node.connect()
                .await?
                .api()
                .promote(request)
                .await
                .into_message()
                .map_err(|error| error.of_change("Check `keystead cluster status`."))?;
            tell_at_terminal(&format!("{member} is a voter."));
            print_json_result(&json!({ "Member": member, "Voter": true }))
        }
        ClusterCommand::Remove { target: MemberArguments { node, member }, force } => {
            member_removal::run(&node, &member, force).await
        }
        ClusterCommand::TransferLeader { node, member } => transfer_leader(&node, member).await,
        ClusterCommand::JoinToken { node, valid_for, unseal } => {
            let valid_ms = u64::try_from(valid_for.as_millis())?;
            let sealed_node = unseal.unwrap_or_default();
            let request = proto::CreateJoinTokenRequest { region, valid_ms, sealed_node };
            let answer = node.connect().await?.api().create_join_token(request).await;
            let token = answer.into_message()?.token;
            print_result(&token, &json!({ "Token": token }))
        }
        ClusterCommand::RotateAuthority { node } => {
            let peers = await_new_ca(&mut node.connect().await?, region, true).await?;
            print_json_result(&json!({ PEERS_TO_UPDATE: peers }))
        }
        ClusterCommand::IssueNodeCert { node } => issue_node_cert(&node).await,
    }
}

async fn transfer_leader(node: &NodeArguments, member: Option<String>) -> Result<()> {
    let mut client = node.connect().await?;
    let request = proto::TransferLeadershipRequest {
        region: String::new(),
        node: member.unwrap_or_default(),
    };
    let answer = client.api().transfer_leadership(request).await.into_message();
    answer.map_err(|error| error.of_change("Check `keystead cluster status`."))?;
    tell_at_terminal("`keystead cluster status` shows the new leader.");
    if !output::wants_json() {
        return Ok(());
    }
    // The transfer has succeeded, even if the node does not answer again.
    let found = client.api().members(proto::MembersRequest::default()).await.into_message();
    print_json_result(&json!({ "Leader": found.ok().map(|found| found.leader) }))
}

async fn join(arguments: JoinArguments) -> Result<()> {
    let config = arguments.config.harden_and_load()?;
    if boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some() {
        bail!("{} already belongs to a cluster; nothing was changed", config.data_dir.display());
    }
    if let Some(path) = &arguments.admission {
        let text = keystead_files::text::read(path)
            .with_context(|| format!("read the admission {}", path.display()))?;
        let admission = parse_admission(&text).with_context(|| {
            format!("{} is not the output of `keystead cluster issue-node-cert`", path.display())
        })?;
        cluster::join_with_admission(&config.region, &config.data_dir, &config.seals, admission)?;
    } else {
        let file = arguments.secret_file.as_deref().or(config.cluster.join_secret_file.as_deref());
        let ticket = read_join_credential(
            file.context("no join secret: use --join-secret or set cluster.join_secret")?,
        )?;
        if !ticket.secret.is_token() {
            config.seals.open_available(&[]).context("open the seal of the cluster")?;
        }
        let seeds =
            if arguments.seeds.is_empty() { all_seeds(&config) } else { arguments.seeds.clone() };
        cluster::join(&config.region, &config.data_dir, &config.seals, &seeds, &ticket).await?;
    }
    print_line(&format!("{} is ready. Start the node with", config.data_dir.display()))?;
    print_line(&format!("  keystead server --config {}", arguments.config.path().display()))?;
    print_json_result(&json!({
        "Region": config.region.to_string(),
        "DataDirectory": config.data_dir.display().to_string(),
    }))
}
