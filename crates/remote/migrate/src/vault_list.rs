//! Reads a list of Vault's API to its end.
//!
//! In OpenBao, a policy with `pagination_limit` shortens a list, and the reply does not say so. So
//! the list is asked for again, with `after`, until a page brings no new name. Vault ignores `after`,
//! and repeats the whole list.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use keystead_aws_client::transport::encode_form;
use keystead_terminal::prompt::warn;

use crate::vault_api::{Api, Reply, refusal_status};

const DENIED: Option<u16> = Some(403);
const FILTER_WARNING: &str = "the token's policy has pagination_limit, so the lists are read in pages. \
    If it also has list_scan_response_keys_filter_path, a page of hidden names looks like the end of a \
    list; then use a token without one of the two";

/// A KV mount has many lists, and one warning is enough.
static HAS_WARNED_OF_FILTER: AtomicBool = AtomicBool::new(false);

#[derive(Default)]
pub(super) struct List {
    pub names: BTreeSet<String>,
    /// What the server has said of the pages that brought names.
    pub warnings: Vec<String>,
}

/// Returns all names of the list at `path`, which is below the mount.
pub(super) async fn read(api: &Api, path: &str) -> Result<List> {
    let mut list = List::default();
    let (route, mut page) = first_page(api, path).await?;
    while let Some(mut reply) = page {
        let names: Vec<String> =
            serde_json::from_value(reply.data["keys"].take()).context("the list is malformed")?;
        let has_new_name = names.iter().any(|name| !list.names.contains(name));
        let Some(last) = names.last().filter(|_| has_new_name) else { return Ok(list) };
        let after = encode_form([("after", last.as_str())].into_iter());
        list.names.extend(names);
        list.warnings.extend(reply.warnings);
        page = api.read_whole(&format!("{route}&{after}")).await.with_context(|| {
            format!("cannot read the list to its end, after {} names", list.names.len())
        })?;
    }
    warn_if_page_may_be_hidden(api, path).await;
    Ok(list)
}

/// Also returns the route that the server has accepted.
async fn first_page(api: &Api, path: &str) -> Result<(String, Option<Reply>)> {
    let route = format!("{path}?list=true");
    let denial = match api.read_whole(&route).await {
        Err(error) if refusal_status(&error) == DENIED => error,
        page => return Ok((route, page?)),
    };
    // A policy may have `limit` in its `required_parameters`. The value `max` cannot be the first
    // attempt, because OpenBao does not understand it from a root token.
    let route = format!("{route}&limit=max");
    match api.read_whole(&route).await {
        Ok(page) => Ok((route, page)),
        Err(_) => Err(denial),
    }
}

/// OpenBao filters a page after it has cut it, and answers for an emptied page as for the end of the
/// list. No reply reveals a filter. A limit shows, because a request for a larger page is denied.
async fn warn_if_page_may_be_hidden(api: &Api, path: &str) {
    if HAS_WARNED_OF_FILTER.load(Ordering::Relaxed) {
        return;
    }
    let largest_page = api.read_whole(&format!("{path}?list=true&limit={}", i32::MAX)).await;
    if largest_page.is_err_and(|error| refusal_status(&error) == DENIED) {
        HAS_WARNED_OF_FILTER.store(true, Ordering::Relaxed);
        warn([FILTER_WARNING]);
    }
}
