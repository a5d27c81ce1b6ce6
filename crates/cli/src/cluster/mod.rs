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
pub mod member_removal;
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

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_audit::{Operator, Parameters};
use keystead_config::{Config, parse_duration};
use keystead_crypto::seal::{passphrase, shares};
use keystead_health::Answer;
use keystead_install::{ConfigArguments, install, prepare};
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::cluster;
use keystead_node::audit::open_audit;
use keystead_node::remembered_seeds::all_seeds;
use keystead_node::setup::{build_node_setup, ensure_join_secret, read_join_credential};
use keystead_node::{declared, serve};
use keystead_raft::peer::GrpcTransport;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_terminal::output::{self, OutputFormat, print_line};
use keystead_terminal::prompt::{self, eprint_line};
use keystead_types::AccountId;
use serde_json::{Value, json};

use self::admission::{issue_node_cert, parse_admission};
use self::ca_rotation::await_new_ca;
use self::status::warn_of_faults;
use crate::access::account::print_root_access_keys;
use crate::arguments::{NodeArguments, ShowNodeArguments};
use crate::recover::{lost_majority, salvage};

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
    /// List the keys and revocations that only a backup or an old data directory has, and add keys.
    Salvage(salvage::SalvageArguments),
    /// Confirm that the time is right after a clock jump, so that postponed deletions take place.
    ConfirmTime(time::TimeArguments),
    /// Set the cluster clock back after the clocks of the members were ahead; all sessions end.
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
            init(&config, account, apply.as_deref(), shares, passphrase, ignore_earlier_cluster)
                .await
        }
        ClusterCommand::Create { config, ignore_earlier_cluster } => {
            creation::run(&config, ignore_earlier_cluster).await
        }
        ClusterCommand::Recover(arguments) => lost_majority::run(&arguments).await,
        ClusterCommand::Repair(arguments) => repair::run(arguments).await,
        ClusterCommand::Salvage(arguments) => salvage::run(arguments).await,
        ClusterCommand::ConfirmTime(arguments) => time::confirm_time(arguments).await,
        ClusterCommand::ResetTime(arguments) => time::reset_time(arguments).await,
        ClusterCommand::Report(arguments) => Box::pin(report::run(arguments)).await,
        ClusterCommand::Bench(arguments) => Box::pin(bench::run(arguments)).await,
        ClusterCommand::Settings(arguments) => settings::show(&arguments).await,
        ClusterCommand::AdoptSettings(config) => settings::adopt(&config).await,
        ClusterCommand::AcceptSettings(node) => settings::accept(&node).await,
        ClusterCommand::Join(arguments) => join(arguments).await,
        ClusterCommand::Status(ShowNodeArguments { node, output }) => {
            print_status(&node, output).await
        }
        ClusterCommand::Promote(MemberArguments { node, member }) => {
            let request = proto::PromoteRequest { region, node: member };
            node.connect()
                .await?
                .api()
                .promote(request)
                .await
                .into_message()
                .map_err(|error| error.of_change("Check `keystead cluster status`."))?;
            Ok(())
        }
        ClusterCommand::Remove { target: MemberArguments { node, member }, force } => {
            member_removal::run(&node, &member, force).await
        }
        ClusterCommand::TransferLeader { node, member } => {
            let member = member.unwrap_or_default();
            let request = proto::TransferLeadershipRequest { region, node: member };
            node.connect()
                .await?
                .api()
                .transfer_leadership(request)
                .await
                .into_message()
                .map_err(|error| error.of_change("Check `keystead cluster status`."))?;
            Ok(())
        }
        ClusterCommand::JoinToken { node, valid_for, unseal } => {
            let valid_ms = u64::try_from(valid_for.as_millis())?;
            let sealed_node = unseal.unwrap_or_default();
            let request = proto::CreateJoinTokenRequest { region, valid_ms, sealed_node };
            let answer = node.connect().await?.api().create_join_token(request).await;
            print_line(&answer.into_message()?.token)
        }
        ClusterCommand::RotateAuthority { node } => {
            await_new_ca(&mut node.connect().await?, region, true).await
        }
        ClusterCommand::IssueNodeCert { node } => issue_node_cert(&node).await,
    }
}

async fn init(
    arguments: &ConfigArguments,
    account: AccountId,
    declared: Option<&Path>,
    shares: Option<(u8, u8)>,
    passphrase: bool,
    ignore_earlier_cluster: bool,
) -> Result<()> {
    let config = arguments.harden_and_load()?;
    let place = DataLocation::Folder(config.data_dir.clone());
    if boot::read_metadata(&place)?.is_none() {
        ensure_no_other_cluster(&config).await?;
        if !ignore_earlier_cluster {
            creation::ensure_no_earlier_cluster(&config).await?;
        }
    }
    let declared = match declared {
        Some(path) => {
            let state = keystead_config::declared::read(path)?;
            let tried = declared::dry_run(&config.region, account, &state).await;
            tried.with_context(|| format!("apply {}", path.display()))?;
            Some((path, state, open_audit(&config)?))
        }
        None => None,
    };
    if (passphrase || shares.is_some()) && boot::read_metadata(&place)?.is_some() {
        bail!(
            "{} already has a root key and its seals; nothing was changed. If `cluster init` was \
            interrupted, run it again without --shares and --passphrase. To add a seal to a \
            cluster, use `keystead seal add`",
            config.data_dir.display()
        );
    }
    let mut seals = config.seals.open_or_create(&[], true).collect::<Result<Vec<_>, _>>()?;
    let mut divided = Vec::new();
    if let Some((needed, count)) = shares {
        let (seal, created) = shares::create(needed, count)?;
        seals.push(seal);
        divided = created;
    }
    if passphrase {
        seals.push(passphrase::create(&prompt::ask_new_passphrase()?)?);
    }
    if seals.is_empty() {
        bail!("no seal for the root key: set seal.path, or use --shares or --passphrase");
    }
    ensure_join_secret(&config)?;
    // Show the shares before creating the cluster, which could be lost without them.
    let texts: Vec<_> = divided.iter().map(shares::Share::to_text).collect();
    seal::print_shares(texts.iter().map(|text| text.as_str()))?;
    seal::confirm_shares(shares.map_or(0, |(needed, _)| needed), &divided)?;
    let setup = build_node_setup(
        &config,
        &place,
        &seals,
        Arc::new(GrpcTransport::new(&config.cluster.seeds, config.timings.clone())),
        None,
    );
    let server = setup.open_or_initialise().await?;
    let server = Arc::new(server);
    let founding = async {
        bootstrap_cluster(&config, &server, account).await?;
        // The record waits in the replicated state until the node starts.
        let mut event = Operator::this_process().admin_call_event("InitCluster", clock::now());
        let ids: Vec<_> = seals.iter().map(|seal| seal.id().to_owned()).collect();
        event.set_parameters(
            Parameters::new().text_if_any("account", &account.to_string()).text_list("seals", &ids),
        );
        server.replicate(event).await?;
        let Some((path, state, audit)) = &declared else { return Ok(()) };
        print_root_access_keys(&declared::apply(&server, audit, state, path).await?)?;
        print_line(&format!("Applied {}.", path.display()))
    };
    let outcome = founding.await;
    if let Some((_, _, audit)) = &declared {
        // If this fails, the records of the steps are still in the replicated state.
        let _ = audit.close().await;
    }
    outcome.and(serve::stop_node(&server).await)
}

/// Fails if a seed node belongs to a cluster, because this node should then join that cluster.
async fn ensure_no_other_cluster(config: &Config) -> Result<()> {
    let path = config.cluster.join_secret_file.as_deref().filter(|path| path.exists());
    let own = path.map(read_join_credential).transpose()?;
    if let Some(seed) = cluster::find_member_seed(&all_seeds(config), own.as_ref()).await {
        bail!(
            "{seed} is a member of a cluster; nothing was changed. To add this node to it, run \
            `keystead server` with the seal file and the join secret of that member, or \
            `keystead cluster join` with a token"
        );
    }
    Ok(())
}

async fn bootstrap_cluster(
    config: &Config,
    server: &RegionServer,
    account: AccountId,
) -> Result<()> {
    if server.view().accounts().next().is_some() {
        bail!("{} already contains a cluster; nothing was changed", config.data_dir.display());
    }
    cluster::ensure_identity(server, &config.data_dir).await?;
    let new = NewAccount::generate(account)?;
    accounts::ensure_account(server, &new).await?;
    eprint_line(&format!(
        "Created a cluster for {} in {}.",
        config.region,
        config.data_dir.display()
    ));
    for path in &config.seals.files {
        eprint_line(&format!("Back up the seal file {}: without a seal,", path.display()));
        eprint_line("the data is lost; with it, anyone can read the data.");
    }
    if !config.cluster.seeds.is_empty() {
        eprint_line("Do not run `cluster init` on the other machines: they join this cluster.");
    }
    eprint_line("");
    print_root_access_keys(&[new])
}

async fn join(arguments: JoinArguments) -> Result<()> {
    let config = arguments.config.harden_and_load()?;
    if boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some() {
        bail!("{} already belongs to a cluster; nothing was changed", config.data_dir.display());
    }
    if let Some(path) = &arguments.admission {
        let text = keystead_text_file::read(path)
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
    print_line(&format!("  keystead server --config {}", arguments.config.path().display()))
}

async fn print_status(node: &NodeArguments, shown: OutputFormat) -> Result<()> {
    let request = proto::MembersRequest { region: String::new(), with_health: true };
    let mut client = node.connect().await?;
    let found = client.api().members(request).await.into_message()?;
    let role = |member: &proto::Member| match (member.leader, member.voter) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "learner",
    };
    let row = |member: &proto::Member| {
        json!({
            "Name": member.name,
            "NodeId": member.node_id,
            "Address": member.address,
            "Role": role(member),
            "Voter": member.voter,
            "MatchedIndex": member.matched,
            "Answers": member.answers,
            "InMajority": member.in_majority,
            "StateDigest": member.state_digest,
            "Version": member.software,
            "Commit": member.commit,
            "MaxClusterVersion": member.max_cluster_version,
        })
    };
    let rows: Vec<Value> = found.members.iter().map(row).collect();
    let columns = [
        "Name",
        "NodeId",
        "Address",
        "Role",
        "Voter",
        "MatchedIndex",
        "Answers",
        "InMajority",
        "StateDigest",
        "Version",
        "Commit",
        "MaxClusterVersion",
    ];
    let health = Answer::decode(&found.health);
    if shown == OutputFormat::Json {
        let members = json!({
            "Region": found.region,
            "Leader": found.leader,
            "Members": rows,
            "Health": health.as_ref().map(Answer::to_json),
        });
        return output::print_object(true, &members);
    }
    warn_of_faults(&client.status().await?);
    if let Some(health) = &health {
        health::warn_of_problems(health);
    }
    output::print_table(&columns, &rows)
}
