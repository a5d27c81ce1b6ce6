//! Repeats the revocations of credentials that other histories have, or advises to do so.

use std::path::{self, Path};

use anyhow::{Context, Result, bail, ensure};
use keystead_admin_api::client::{AdminClient, IntoMessage, is_unknown_call};
use keystead_admin_api::proto::{DismissRevocationsRequest, RepeatRevocationsRequest};
use keystead_auth::administrators::Ending;
use keystead_lifecycle::backup::Backup;
use keystead_recovery::{History, SourceKind};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChangeRevocationAdvice, Command, LeftRevocations};
use keystead_state_machine::salvage::{
    Cause, KeptCredential, MAX_SPARED, Repetition, RepetitionPlan,
};
use keystead_state_machine::{Credential, REPEATED_REVOCATIONS_VERSION, View};
use keystead_terminal::output::{escape_controls, print_result, print_section};
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::{AccountId, CredentialId};
use prost::Message;
use serde_json::{Value, json};

use crate::arguments::NodeArguments;
use crate::recover::survey::download_backup;

/// A second round ends what was made while the first one ran. Its makers have ended by then.
const ROUNDS: usize = 2;

/// The revocations that one source has, and the serving cluster lacks.
pub struct SourceRevocations<'s> {
    /// A path or an S3 address, as a later command would name it.
    source: String,
    own: &'s History,
    /// The ids of `--spare`.
    chosen: &'s [CredentialId],
    /// An archive may have several histories.
    plans: Vec<(&'s View, RepetitionPlan)>,
}

impl<'s> SourceRevocations<'s> {
    pub fn find(
        source: String,
        own: &'s History,
        others: &[&'s History],
        chosen: &'s [CredentialId],
    ) -> Result<Self> {
        ensure!(
            chosen.len() <= MAX_SPARED,
            "--spare takes at most {MAX_SPARED} ids; nothing was changed"
        );
        let plan = |other: &&'s History| {
            (other.view(), own.view().plan_repetition_sparing(other.view(), chosen))
        };
        let found = Self { source, own, chosen, plans: others.iter().map(plan).collect() };
        chosen.iter().try_for_each(|id| found.check_spared(id))?;
        Ok(found)
    }

    /// After a typing error in an id, the repetition would end the application that it was to spare.
    fn check_spared(&self, id: &CredentialId) -> Result<()> {
        if self.spared().iter().any(|credential| credential.id == *id) {
            return Ok(());
        }
        if self.repetitions().any(|one| one.subject.name == id.as_str()) {
            bail!(
                "{id} cannot be spared, because it is no access key or KMIP certificate here; nothing was changed"
            );
        }
        bail!(
            "this salvage would not revoke {id}, so it cannot spare it; nothing was changed. \
             Without --spare, --repeat-revocations --plan shows the ids"
        )
    }

    /// Returns what is spared, unless another history of the source ends it.
    fn spared(&self) -> Vec<&Credential> {
        let mut spared = Vec::from_iter(self.plans.iter().flat_map(|(_, plan)| &plan.spared));
        spared.retain(|credential| {
            let mut removed = self.repetitions().filter_map(|one| one.removed.as_ref());
            !removed.any(|it| (it.account, &it.id) == (credential.account, &credential.id))
        });
        spared.sort_by_key(|credential| (credential.account, credential.id.clone()));
        spared.dedup_by_key(|credential| (credential.account, credential.id.clone()));
        spared
    }

    fn accounts_without_administrator(&self) -> Vec<AccountId> {
        let view = self.own.view();
        let Some(region) = view.region() else { return Vec::new() };
        let mut credentials = Vec::new();
        let mut persons = Vec::new();
        for (other, plan) in &self.plans {
            credentials.extend(plan.ended_credentials(view, other));
            persons.extend(plan.revoked_persons().cloned());
        }
        let ending = Ending { view, region, credentials: &credentials, persons: &persons };
        ending.accounts_without_administrator()
    }

    pub fn source(&self) -> &str {
        &self.source
    }

    pub fn count(&self) -> usize {
        self.repetitions().count()
    }

    fn repetitions(&self) -> impl Iterator<Item = &Repetition> {
        self.plans.iter().flat_map(|(_, plan)| &plan.repetitions)
    }

    pub fn plan_as_json(&self) -> Value {
        json!({
            "Ends": self.ending_rows(),
            "Stays": self.staying_rows(),
            "Spared": self.spared_rows(),
            "LeavesNoAdministrator": !self.accounts_without_administrator().is_empty(),
        })
    }

    pub fn print_plan(&self) -> Result<()> {
        print_section("Revocations to repeat", &["Name", "Owner", "Reason"], &self.ending_rows())?;
        let title = "These stay, although they stem from something that ends";
        print_section(title, &["Name", "Owner", "Reason"], &self.staying_rows())
    }

    pub fn print_spared(&self) -> Result<()> {
        if self.chosen.is_empty() {
            return Ok(());
        }
        print_section("Spared", &["Name", "Owner", "Reason"], &self.spared_rows())
    }

    fn spared_rows(&self) -> Vec<Value> {
        let row = |credential: &Credential| {
            let reason = match self.chosen.contains(&credential.id) {
                true => "--spare names it",
                false => "it stems from a spared access key",
            };
            let owner = self.owner_of(credential);
            json!({ "Name": credential.id.as_str(), "Owner": owner, "Reason": reason })
        };
        self.spared().into_iter().map(row).collect()
    }

    fn ending_rows(&self) -> Vec<Value> {
        let row = |repetition: &Repetition| {
            let reason = match repetition.cause {
                Cause::Revoked => "it is revoked in the source",
                Cause::RevokedAndReadmitted => {
                    "the source has readmitted the person, so only earlier sessions end"
                }
                Cause::Deleted => "it is deleted in the source",
                Cause::Descendant => "it is only here, and stems from what the source has revoked",
            };
            let owner = repetition.removed.as_ref().map(|credential| self.owner_of(credential));
            json!({ "Name": repetition.subject.description(), "Owner": owner, "Reason": reason })
        };
        self.repetitions().map(row).collect()
    }

    fn staying_rows(&self) -> Vec<Value> {
        let row = |KeptCredential { credential, is_in_other_history }: &KeptCredential| {
            let reason = match is_in_other_history {
                true => "the source still has it",
                false => "it is only here, and no revocation of the source covers it",
            };
            let owner = self.owner_of(credential);
            json!({ "Name": credential.id.as_str(), "Owner": owner, "Reason": reason })
        };
        self.plans.iter().flat_map(|(_, plan)| &plan.kept).map(row).collect()
    }

    fn owner_of(&self, credential: &Credential) -> String {
        match (self.own.view().principal_arn(&credential.owner), credential.account) {
            (Some(arn), _) => arn.to_string(),
            (None, Some(account)) if credential.owner.is_empty() => {
                format!("arn:aws:iam::{account}:root")
            }
            (None, _) => credential.owner.clone(),
        }
    }

    /// Prints what the tables of the plan cannot show.
    pub fn explain_plan(&self) {
        eprint_line(
            "Sessions and tokens that came from these are revoked too. Credentials that only the \
             source has, such as replacements, are not added.",
        );
        warn(self.accounts_without_administrator().iter().map(|account| {
            format!(
                "no administrator would be left in account {account}: no other one has an active \
                 access key or certificate, or has signed in. Create one first, and spare the new \
                 access key with --spare if the plan then lists it"
            )
        }));
        if !self.can_be_exact() {
            eprint_line(&format!(
                "warning: before cluster version {REPEATED_REVOCATIONS_VERSION}, a user is revoked \
                 as of now. So the user's later sessions and tokens are revoked too, and so are \
                 later certificates that the cluster has not seen."
            ));
        }
    }

    fn can_be_exact(&self) -> bool {
        self.own.view().cluster_version() >= REPEATED_REVOCATIONS_VERSION
    }

    /// Lets health advise the repetition. Earlier cluster versions cannot record that.
    pub async fn advise(&self, client: &mut AdminClient) -> Result<()> {
        for (other, plan) in &self.plans {
            if self.can_be_exact() && !plan.repetitions.is_empty() {
                let added = LeftRevocations {
                    spared: self.chosen.iter().map(ToString::to_string).collect(),
                    ..LeftRevocations::new(&self.source, other, plan.repetitions.len())
                };
                let change = ChangeRevocationAdvice { added: Some(added), removed: Vec::new() };
                let step = "record that the source has revocations to repeat";
                self.send(client, Operation::ChangeRevocationAdvice(change), step).await?;
            }
        }
        Ok(())
    }

    /// Carries the plans out, and compares the cluster with the source again.
    pub async fn repeat(&self, client: &mut AdminClient) -> Result<()> {
        let mut ours = self.own.view().clone();
        let mut rests = Vec::from_iter(self.plans.iter().map(|(_, plan)| plan.clone()));
        for _ in 0..ROUNDS {
            let mut commands = Vec::new();
            for ((other, _), rest) in self.plans.iter().zip(&rests) {
                commands.extend(rest.commands(&ours, other));
            }
            if commands.is_empty() {
                break;
            }
            for command in commands {
                self.send(client, command, "repeat a revocation; repeat the command to go on")
                    .await?;
            }
            let read = self.read_cluster(client).await;
            ours =
                read.context("check the repeated revocations; repeat the command to check them")?;
            for ((other, _), rest) in self.plans.iter().zip(&mut rests) {
                *rest = ours.plan_rest_of_repetition(other, rest);
                self.name_new_descendants(rest);
            }
        }
        self.settle_advice(client, &ours, &rests).await?;
        self.report(&ours, &rests)
    }

    fn name_new_descendants(&self, rest: &RepetitionPlan) {
        for new in rest.repetitions.iter().filter(|one| one.cause == Cause::Descendant) {
            if self.repetitions().all(|planned| planned.subject != new.subject) {
                let name = new.subject.description();
                eprint_line(&format!(
                    "{name} was created after the plan, and must be revoked too."
                ));
            }
        }
    }

    async fn read_cluster(&self, client: &mut AdminClient) -> Result<View> {
        let bytes = download_backup(client).await?;
        Ok(self.own.state.open_later_backup(Backup::open(&bytes[..])?)?)
    }

    /// Ends the advice about each history of which nothing is left.
    async fn settle_advice(
        &self,
        client: &mut AdminClient,
        ours: &View,
        rests: &[RepetitionPlan],
    ) -> Result<()> {
        let is_settled = |left: &&LeftRevocations| {
            let mut histories = self.plans.iter().zip(rests);
            histories.any(|((other, _), rest)| rest.repetitions.is_empty() && left.are_in(other))
        };
        let removed = Vec::from_iter(ours.left_revocations().iter().filter(is_settled).cloned());
        if removed.is_empty() {
            return Ok(());
        }
        let change = ChangeRevocationAdvice { added: None, removed };
        let step = "end the advice to repeat the revocations; repeat the command to go on";
        self.send(client, Operation::ChangeRevocationAdvice(change), step).await
    }

    fn report(&self, ours: &View, rests: &[RepetitionPlan]) -> Result<()> {
        let left = Vec::from_iter(rests.iter().flat_map(|rest| &rest.repetitions));
        let repeated = self.count().saturating_sub(left.len());
        eprint_line(&format!("Revocations repeated: {repeated}. Not repeated: {}.", left.len()));
        for credential in self.spared() {
            let owner = escape_controls(&self.owner_of(credential));
            eprint_line(&format!("Spared: {} of {owner}.", credential.id));
        }
        for repetition in &left {
            let reason = if repetition.lacks_account(ours) {
                "the cluster lacks its account".to_owned()
            } else if ours.cluster_version() < REPEATED_REVOCATIONS_VERSION {
                format!(
                    "this needs cluster version {REPEATED_REVOCATIONS_VERSION}: upgrade all \
                     members, and repeat the command"
                )
            } else {
                "the source's clock is ahead of the cluster's, or the cluster has changed meanwhile"
                    .to_owned()
            };
            let name = escape_controls(&repetition.subject.description());
            eprint_line(&format!("Not repeated: {name}: {reason}."));
        }
        if !left.is_empty() {
            bail!("{} of the revocations could not be repeated", left.len());
        }
        Ok(())
    }

    /// `step` is the context of an error.
    async fn send(
        &self,
        client: &mut AdminClient,
        operation: Operation,
        step: &'static str,
    ) -> Result<()> {
        let command = Command { operation: Some(operation), ..Command::default() };
        let request = RepeatRevocationsRequest {
            region: String::new(),
            command: command.encode_to_vec(),
            source: self.source.clone(),
        };
        let answer = client.root_of_trust().repeat_revocations(request).await;
        if answer.as_ref().is_err_and(is_unknown_call) {
            bail!(
                "this node's version cannot repeat revocations, so none was repeated. Upgrade the \
                 node first, or revoke the credentials of the plan with `keystead credentials \
                 revoke`"
            );
        }
        answer.into_message().context(step)?;
        Ok(())
    }
}

/// Returns a name for a file or a bucket that holds in every working directory.
pub fn lasting_name(source: &Path) -> String {
    let is_bucket = source.to_string_lossy().starts_with("s3://");
    let absolute = path::absolute(source).ok().filter(|_| !is_bucket);
    absolute.as_deref().unwrap_or(source).display().to_string()
}

/// Returns how a salvage names a history, unless only the disks of nodes have it.
pub fn source_for_salvage(history: &History) -> Option<String> {
    let mut sources = history.sources.iter();
    let source =
        sources.find(|it| !matches!(it.kind, SourceKind::ThisNode | SourceKind::Member))?;
    Some(lasting_name(Path::new(&source.location)))
}

/// `keystead cluster dismiss-revocations`.
pub async fn dismiss(node: &NodeArguments) -> Result<()> {
    let mut client = node.connect().await?;
    let request = DismissRevocationsRequest::default();
    let sources = client.root_of_trust().dismiss_revocations(request).await.into_message()?.sources;
    let text = match sources.as_slice() {
        [] => "No salvage has left revocations, and nothing was changed.".to_owned(),
        sources => format!(
            "Health no longer advises to repeat the revocations of {}. They are not in effect here.",
            escape_controls(&sources.join(", "))
        ),
    };
    print_result(&text, &json!({ "Sources": sources }))
}
