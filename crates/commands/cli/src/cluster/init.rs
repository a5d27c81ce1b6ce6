//! `keystead cluster init`: creates a cluster with its root key and its first account.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use keystead_audit::{Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::seal::{passphrase, shares};
use keystead_install::ConfigArguments;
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
use keystead_terminal::output::{ResultInParts, print_line};
use keystead_terminal::prompt::{self, eprint_line};
use keystead_types::AccountId;
use serde_json::json;

use crate::access::account::{ROOT_ACCESS_KEYS, announce_root_access_key};
use crate::cluster::{creation, seal};

pub async fn run(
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
    let texts = Vec::from_iter(texts.iter().map(|text| text.as_str()));
    let mut result = ResultInParts::default();
    let json = json!({ "Shares": texts });
    match seal::format_shares(&texts) {
        Some(text) => result.add(&text, &json)?,
        None => result.add_json(&json)?,
    }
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
        let first = bootstrap_cluster(&config, &server, account).await?;
        let (text, json) =
            announce_root_access_key(account, first.access_key_id.as_str(), &first.secret);
        result.add(&text, &json)?;
        // The record waits in the replicated state until the node starts.
        let mut event = Operator::this_process().admin_call_event("InitCluster", clock::now());
        let ids: Vec<_> = seals.iter().map(|seal| seal.id().to_owned()).collect();
        event.set_parameters(
            Parameters::new().text_if_any("account", &account.to_string()).text_list("seals", &ids),
        );
        server.replicate(event).await?;
        result.add_json(&json!({
            "Region": config.region.to_string(),
            "DataDirectory": config.data_dir.display().to_string(),
            "Seals": ids,
        }))?;
        result.begin_list(ROOT_ACCESS_KEYS)?;
        let Some((path, state, audit)) = &declared else { return Ok(()) };
        for new in declared::apply(&server, audit, state, path).await? {
            let (text, json) =
                announce_root_access_key(new.account, new.access_key_id.as_str(), &new.secret);
            result.add_item(&text, &json)?;
        }
        print_line(&format!("Applied {}.", path.display()))
    };
    let outcome = founding.await;
    if let Some((_, _, audit)) = &declared {
        // If this fails, the records of the steps are still in the replicated state.
        let _ = audit.close().await;
    }
    outcome.and(serve::stop_node(&server).await)?;
    result.finish()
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
) -> Result<NewAccount> {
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
    Ok(new)
}
