//! `keystead cluster create`: lets nodes that wait for it create a cluster.

use std::time::Duration;

use anyhow::{Result, bail};
use keystead_config::Config;
use keystead_install::ConfigArguments;
use keystead_lifecycle::cluster::{CreationProgress, EARLIER_CLUSTER_ADVICE, request_creation};
use keystead_node::earlier_cluster::{Failure, search_before_init};
use keystead_node::setup::read_join_credential;
use keystead_raft::peer::join::Creation;
use keystead_terminal::output::{escape_controls, print_escaped, print_json_result};
use keystead_terminal::prompt::eprint_line;
use serde_json::json;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn run(arguments: &ConfigArguments, ignore_earlier_cluster: bool) -> Result<()> {
    let cluster = arguments.harden_and_load()?.cluster;
    let (Some(expected), Some(secret_file), false) =
        (cluster.bootstrap_expect, &cluster.join_secret_file, cluster.seeds.is_empty())
    else {
        bail!(
            "this needs cluster.expect and cluster.seeds; without them, run `keystead cluster init`"
        );
    };
    let (secret, mut shown) = (read_join_credential(secret_file)?.secret, None);
    let creation = match ignore_earlier_cluster {
        true => Creation::DespiteEarlierCluster,
        false => Creation::UnlessEarlierCluster,
    };
    loop {
        match request_creation(&cluster.seeds, &secret, creation).await? {
            CreationProgress::Member(name) => {
                let existed = shown.is_none();
                print_escaped(&match existed {
                    true => format!("{name} is in a cluster already; nothing was changed."),
                    false => format!("The cluster exists, and {name} is a member."),
                })?;
                return print_json_result(&json!({ "Member": name, "Existed": existed }));
            }
            // While nodes are missing, one of them may be a member that the others will join.
            CreationProgress::NewNodes { names, earlier_cluster: Some(found) }
                if names.len() >= expected && !ignore_earlier_cluster =>
            {
                let found = escape_controls(&found);
                bail!("no cluster was created, because {found}; {EARLIER_CLUSTER_ADVICE}");
            }
            CreationProgress::NewNodes { names, .. } if shown.as_ref() != Some(&names) => {
                let count = names.len();
                let line = format!("{count} of {expected} new nodes answer. {}", names.join(", "));
                eprint_line(escape_controls(&line).trim_end());
                shown = Some(names);
            }
            CreationProgress::NewNodes { .. } => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The same guard for `cluster init`.
pub async fn ensure_no_earlier_cluster(config: &Config) -> Result<()> {
    let search = Box::pin(search_before_init(config)).await?;
    for Failure { place, error } in search.failures {
        let warning = format!("warning: cannot look for an earlier cluster in {place}: {error}");
        eprint_line(&escape_controls(&warning));
    }
    let Some(found) = search.found else { return Ok(()) };
    bail!(
        "no cluster was created, because an earlier one has left {found}. To get its keys back, run \
         `keystead recover`. To begin without them, add --ignore-earlier-cluster"
    )
}
