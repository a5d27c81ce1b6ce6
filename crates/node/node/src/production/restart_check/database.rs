//! Checks the files of the database, and says what to do about their damage.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

use futures::future::join_all;
use keystead_config::Config;
use keystead_health::{Condition, Finding, Place, Severity};
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_raft::Node;
use keystead_region::clock;
use keystead_server::health::{privileged, runs_in_chart};

/// The files change while they are read, so only a failure that repeats counts.
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct DatabaseCheck {
    directory: PathBuf,
    may_heal: bool,
    name: String,
}

impl DatabaseCheck {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            directory: config.data_dir.join(DATABASE_DIR),
            may_heal: config.cluster.heals,
            name: config.name.clone(),
        }
    }

    /// Reports missing files, and an earlier failure to read the log. This check reads no file.
    pub(super) async fn check_quickly(&self, node: &Node) -> Option<Finding> {
        let error = node.check_files_exist().await.and(node.check_log_was_readable()).err()?;
        Some(self.describe(node, &error).await)
    }

    pub(super) async fn verify(&self, node: &Node) -> Option<Finding> {
        if node.verify_files().await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
            if let Err(error) = node.verify_files().await {
                return Some(self.describe(node, &error).await);
            }
        }
        node.has_damaged_snapshot().await.unwrap_or_default().then(|| {
            let cause = "The node's snapshot is damaged, so a member that is far behind could not \
                         catch up from it.";
            let repair = "Then restart only this node, which builds a new snapshot.";
            self.finding(node, cause, repair).with_severity(Severity::Warning)
        })
    }

    async fn describe(&self, node: &Node, error: &io::Error) -> Finding {
        let directory = self.directory.display();
        let cause = format!("The database in {directory} would not open again: {error}.");
        let recover = if runs_in_chart() {
            "recover from the saved file, as docs/recover/helm-runbooks.md says"
        } else {
            "let the node's user read the saved file, stop the node, and run `keystead recover \
             --from` with that file"
        };
        let repair = if !self.may_heal || node.members().len() == 1 {
            format!("Then {recover}.")
        } else if has_majority_without(node).await {
            format!(
                "Then, while the other members serve, restart only this node, which heals. If it \
                 does not, {recover}."
            )
        } else {
            format!(
                "Keep the node running: it heals only if the other voters are a majority, so start \
                 those that are down. If there are none, {recover}."
            )
        };
        self.finding(node, &cause, &repair)
    }

    fn finding(&self, node: &Node, cause: &str, repair: &str) -> Finding {
        let mut next = format!(
            "First save the running node's state to another disk, because its memory may be the \
             last good copy. Do so on every member with this condition, before you stop any. If \
             all members have it, stop the clients that make changes, and save again, because a \
             file lacks all later changes. Check the disk and the permissions. {repair}"
        );
        if self.directory.parent().is_some_and(|data_dir| !data_dir.exists()) {
            next.push_str(" The command works once the node's user has a data directory again.");
        }
        let finding = Finding::new(Condition::DatabaseDamaged, cause, next);
        let file = format!("saved-{}-{}.backup", node.id(), clock::now().0);
        if runs_in_chart() {
            // A pod has no other disk.
            let pod = &self.name;
            let kubectl = match env::var("KEYSTEAD_HELM_NAMESPACE") {
                Ok(namespace) => format!("kubectl --namespace {namespace}"),
                Err(_) => "kubectl".to_owned(),
            };
            let save = format!("{kubectl} exec {pod} -- keystead backup create --local - >{file}");
            return finding.with_command(Place::Operator, save);
        }
        let save = privileged(&format!("keystead backup create --local {file}"));
        finding.with_command(Place::Member, save)
    }
}

/// Whether the other voters that answer are a majority of all voters.
async fn has_majority_without(node: &Node) -> bool {
    let mut voters = node.members();
    voters.retain(|member| member.is_voter);
    let others = voters.iter().filter(|voter| voter.id != node.id());
    let answers = join_all(others.map(|voter| node.is_reachable(voter.id))).await;
    2 * answers.into_iter().filter(|answers| *answers).count() > voters.len()
}
