//! Decides whether a key that is here already may serve as a copy.
//!
//! Whoever created that key has chosen its policy. So it counts only if the caller has created it as
//! this copy, or accepts it by its id. A complete copy from before the cluster's upgrade needs only a
//! warning: releases up to 0.4.0 left no proof of its creator.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use keystead_aws_client::{Client, error_code, sts};
use keystead_cluster_client::{Backend, Kms, to_millis};
use keystead_crypto::copy_proof::CopyProof;
use keystead_review_api::GetCaller;
use keystead_terminal::output::print_line;
use keystead_terminal::prompt::warn;
use keystead_types::{KeyArn, KeyId};

use super::key_users::KeyUsers;
use super::source::retry_if_throttled;

pub(super) struct ExistingKeys {
    client: Client,
    /// The caller's `aws:userid`, once a key has needed it.
    caller: Option<String>,
    /// The cluster's answer to [`read_proofs_since`], once a key has needed it.
    proofs_since: Option<Option<u64>>,
    /// The values of `--use-existing`.
    accepted: BTreeSet<KeyId>,
    checked: BTreeSet<KeyId>,
    not_accepted: BTreeSet<KeyId>,
    users: Vec<KeyUsers>,
}

/// A key that has the name or the tag of a copy.
pub(super) struct Candidate<'a> {
    pub arn: &'a KeyArn,
    pub original: &'a str,
    /// Whether the run would give the key versions or aliases.
    pub would_change: bool,
}

/// Returns a client that signs for the key's Region. A user of the transit API need not set a Region.
fn client_for(client: &Client, key: &KeyArn) -> Client {
    let region = key.region.to_string();
    client.clone().with_region(Some(region.as_str()))
}

/// Returns when the cluster was upgraded from release 0.4.0, in milliseconds, unless it has not been.
async fn read_proofs_since(client: &Client) -> Result<Option<u64>> {
    let backend = Backend::of_client(client);
    match retry_if_throttled(async || backend.review(&GetCaller {}).await).await {
        Ok(caller) => Ok(caller.copy_proofs_since),
        Err(error) if error_code(&error) == Some("UnknownOperationException") => Ok(None),
        Err(error) => Err(error),
    }
}

impl ExistingKeys {
    pub fn new(client: &Client, accepted: &[KeyId]) -> Self {
        Self {
            client: client.clone(),
            caller: None,
            proofs_since: None,
            accepted: accepted.iter().copied().collect(),
            checked: BTreeSet::new(),
            not_accepted: BTreeSet::new(),
            users: Vec::new(),
        }
    }

    pub async fn is_own(&mut self, arn: &KeyArn, original: &str) -> Result<bool> {
        if self.caller.is_none() {
            let identity = client_for(&self.client, arn).call_sts("GetCallerIdentity", &[]).await?;
            self.caller = sts::element_text(&String::from_utf8_lossy(identity.body()), "UserId");
        }
        let creator = self.caller.as_deref().context("STS named no caller")?;
        Ok(CopyProof { creator, original }.holds_for(arn))
    }

    pub fn is_accepted(&self, arn: &KeyArn) -> bool {
        self.accepted.contains(&arn.id)
    }

    /// Returns why the run must not use the key. Also notes who may use it, for [`Self::print`].
    pub async fn objection(&mut self, candidate: Candidate<'_>) -> Result<Option<String>> {
        let Candidate { arn, original, would_change } = candidate;
        let id = arn.id;
        self.checked.insert(id);
        if self.is_own(arn, original).await? {
            return Ok(None);
        }
        let is_accepted = self.is_accepted(arn);
        if is_accepted && !would_change {
            return Ok(None);
        }
        let mut objections = Vec::new();
        if !is_accepted {
            self.not_accepted.insert(id);
            objections.push(format!("taken by the key {id}, which may be somebody else's"));
        }
        match KeyUsers::read(&client_for(&self.client, arn), id).await {
            Ok(users) => self.users.push(users),
            Err(error) if error_code(&error).is_some() => {
                objections.push(format!("cannot show who may use the key here: {error:#}"));
            }
            Err(error) => return Err(error),
        }
        if !would_change && self.predates_proofs(arn).await? {
            warn([format!("nothing is copied for {original}: {}", objections.join("; "))]);
            return Ok(None);
        }
        Ok((!objections.is_empty()).then(|| objections.join("; ")))
    }

    async fn predates_proofs(&mut self, arn: &KeyArn) -> Result<bool> {
        let client = client_for(&self.client, arn);
        if self.proofs_since.is_none() {
            self.proofs_since = Some(read_proofs_since(&client).await?);
        }
        let Some(since) = self.proofs_since.flatten() else { return Ok(true) };
        match retry_if_throttled(async || client.describe_key(&arn.to_string()).await).await {
            Ok(key) => Ok(key.creation_date.is_some_and(|created| to_millis(created).0 <= since)),
            Err(error) if error_code(&error) == Some("AccessDeniedException") => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub fn print(&self) -> Result<()> {
        self.users.iter().try_for_each(KeyUsers::print)?;
        if self.not_accepted.is_empty() {
            return Ok(());
        }
        let ids = Vec::from_iter(self.not_accepted.iter().map(KeyId::to_string)).join(",");
        print_line(&format!(
            "\nNothing proves that you created these keys with this command. Their users would get your data.\n\
             If you trust them all, add: --use-existing {ids}"
        ))
    }

    /// Fails if the caller has accepted a key that the plan no longer has.
    pub fn require_accepted_in_plan(&self) -> Result<()> {
        if let Some(id) = self.accepted.difference(&self.checked).next() {
            bail!("--use-existing names the key {id}, which the plan does not use");
        }
        Ok(())
    }
}
