//! `keystead access unused`.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_cluster_client::pager::Pager;
use keystead_region::clock;
use keystead_review_api::{IdlePrincipal, ListUnusedAccess, UnusedAccess};
use keystead_terminal::output::{self, escape_controls};
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use super::{Format, Progress, ScopeArguments};
use crate::audit::filter::parse_time;

const COLUMNS: [&str; 7] =
    ["Key", "Aliases", "Principal", "UnusedSince", "Certain", "HasConditions", "Actions"];

/// Arguments of `keystead access unused`.
#[derive(Args)]
pub struct UnusedArguments {
    /// Start of the period: an age such as 30d, a date, or a time in RFC 3339.
    #[arg(long, value_name = "TIME", default_value = "90d", value_parser = parse_time)]
    since: u64,
    /// Also list who has used a key, with the actions that they have not used.
    #[arg(long)]
    by_action: bool,
    #[command(flatten)]
    scope: ScopeArguments,
}

pub async fn run(UnusedArguments { since, by_action, scope }: UnusedArguments) -> Result<()> {
    ensure!(since <= clock::now().seconds(), "--since is in the future");
    let (mut rows, mut hidden_keys, mut gaps) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut progress = Progress::new();
    for backend in scope.connect().await? {
        let (mut pager, mut count) = (Pager::new("ListUnusedAccess"), 0);
        while let Some(marker) = pager.next_page() {
            let request = ListUnusedAccess { since: since * 1000, marker, by_action };
            let page = backend.review(&request).await.context("find the unused permissions")?;
            ensure!(
                page.by_action == by_action,
                "--by-action needs a node that is newer than 0.5.0"
            );
            pager.continue_at(page.next_marker)?;
            count += page.examined;
            progress.show(&backend, (count, page.total));
            hidden_keys.extend(page.hidden_keys);
            for access in page.keys {
                rows.extend(access.principals.iter().map(|principal| row(&access, principal)));
                gaps.extend(access.gaps);
                gaps.extend(access.principals.into_iter().filter_map(|principal| principal.doubt));
            }
        }
    }
    match scope.output {
        Format::Table if rows.is_empty() => eprint_line("No unused permission was found."),
        Format::Table => output::print_table(&COLUMNS, &rows)?,
        Format::Csv => print_csv(&rows, &hidden_keys)?,
        Format::Json => {
            let answer = json!({ "Unused": rows, "HiddenKeys": hidden_keys, "Gaps": gaps });
            output::print_object(true, &answer)?;
        }
    }
    let hidden = hidden_keys.len();
    warn((hidden > 0).then(|| format!("you may not see who can use {hidden} other keys")));
    warn(gaps.iter().map(|gap| format!("uses may be missing: {}", escape_controls(gap))));
    Ok(())
}

fn row(access: &UnusedAccess, principal: &IdlePrincipal) -> Value {
    json!({
        "Key": access.key.arn,
        "Aliases": access.key.aliases,
        "Principal": principal.principal,
        "UnusedSince": UnixMillis(principal.idle_since / 1000 * 1000).to_string(),
        "Certain": access.gaps.is_empty() && principal.doubt.is_none(),
        "HasConditions": principal.has_conditions,
        "Actions": principal.actions,
    })
}

fn print_csv(rows: &[Value], hidden_keys: &[String]) -> Result<()> {
    let denied = keystead_cluster_client::inventory::DENIED;
    let hidden =
        Vec::from_iter(hidden_keys.iter().map(|key| json!({ "Key": key, "Principal": denied })));
    output::print_csv(&COLUMNS, &[rows, &hidden].concat())
}
