//! Finds out whether the running node would start again. It repeats what the phases of a start read,
//! and changes nothing. `keystead_server::health` says when the checks run.

mod certificates;
mod database;
mod join_secret;
mod next_config;
mod seals;
mod supplied_files;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_health::{Condition, Finding, Severity};
use keystead_raft::peer::join::JoinSecret;
use keystead_region::region::RegionServer;
use keystead_server::health::{RestartCheck, runs_in_chart};

use self::certificates::CertificateCheck;
use self::database::DatabaseCheck;
use self::join_secret::JoinSecretCheck;
use self::next_config::NextStart;
use self::supplied_files::SuppliedFiles;
use super::process::Process;
use crate::config_files::{check_optional_files, is_stream};

/// An installation replaces a certificate and its key one after the other, and an editor may write a file
/// in steps. So a failure counts only if it is still there after this time.
const SETTLING_TIME: Duration = Duration::from_millis(250);

pub(super) struct NodeRestartCheck {
    /// The configuration with which the node has started.
    running: Arc<Config>,
    /// `None` if the configuration has come through a pipe.
    config_file: Option<PathBuf>,
    /// Whether `keystead config check` would have passed at the start.
    had_optional_files: bool,
    server: Arc<RegionServer>,
    certificates: CertificateCheck,
    database: DatabaseCheck,
    join_secret: JoinSecretCheck,
    supplied_files: Arc<SuppliedFiles>,
}

impl NodeRestartCheck {
    /// `join_secret` is the one that the start has read.
    pub(super) fn new(
        process: &Process<'_>,
        server: Arc<RegionServer>,
        join_secret: Option<JoinSecret>,
    ) -> Self {
        let Process { config, config_file, .. } = *process;
        let config_file = (!is_stream(config_file)).then(|| config_file.to_owned());
        Self {
            running: Arc::new(config.clone()),
            supplied_files: Arc::new(SuppliedFiles::read(config_file.as_deref(), config)),
            config_file,
            had_optional_files: check_optional_files(config).is_ok(),
            certificates: CertificateCheck::new(&server, config),
            server,
            database: DatabaseCheck::new(config),
            join_secret: JoinSecretCheck::new(join_secret),
        }
    }

    async fn read_next_start(&self) -> anyhow::Result<NextStart> {
        let running = self.running.clone();
        let file = self.config_file.clone();
        let has_other_members = self.server.node().members().len() > 1;
        let supplied_files = self.supplied_files.clone();
        let reading = spawn_blocking(move || {
            let removed = supplied_files.find_removed();
            NextStart::read(file.as_deref(), &running, has_other_members, removed)
        });
        reading.await?
    }

    async fn read_settled_next_start(&self) -> anyhow::Result<NextStart> {
        if let Ok(next) = self.read_next_start().await {
            return Ok(next);
        }
        tokio::time::sleep(SETTLING_TIME).await;
        self.read_next_start().await
    }

    async fn check_readable_setup(&self, next: &NextStart) -> Vec<Finding> {
        let config = &next.config;
        let lost_seal = seals::check_files(&self.server, &self.running.seals, &config.seals).await;
        let mut found = Vec::from_iter(lost_seal);
        if found.is_empty() && self.had_optional_files {
            found.extend(find_damaged_optional_file(config.clone()).await);
        }
        found.extend(next.removed.iter().map(|file| describe_removed_file(file)));
        let doubtful = next_config::find_doubtful_edit(config, &self.running, self.server.node());
        found.extend(doubtful.as_deref().map(describe_doubtful_edit));
        found.extend(self.certificates.find_damage(config).await);
        found.extend(self.certificates.check_member_files(&self.server, config).await);
        found.extend(self.join_secret.compare(self.server.node(), next).await);
        found
    }

    /// This process sees an edited configuration, but not a new unit or pod that comes with it.
    async fn describe_failure(&self, error: &anyhow::Error) -> Finding {
        let mut finding = Finding::of(Condition::WouldNotStart).with_reason(&redacted(error));
        let file = self.config_file.clone();
        let loaded = spawn_blocking(move || file.as_deref().map(Config::load)).await;
        let may_need_new_process = match loaded {
            Ok(Some(Ok(next))) => next_config::names_other_files(&next, &self.running),
            // A chart may bring the settings of a newer program.
            Ok(Some(Err(_))) => runs_in_chart(),
            Ok(None) | Err(_) => false,
        };
        if may_need_new_process {
            finding.severity = Severity::Warning;
            finding.next =
                "Correct the setting or the file. If only the next start has that file, \
                            permission or program, as in a changed unit or pod, restart only this \
                            node."
                    .to_owned();
        }
        finding
    }
}

async fn find_damaged_optional_file(config: Config) -> Option<Finding> {
    let error = spawn_blocking(move || check_optional_files(&config)).await.ok()?.err()?;
    let cause =
        "`keystead config check` would fail, which the packaged unit runs before each start.";
    let finding =
        Finding::new(Condition::WouldNotStart, cause, Condition::WouldNotStart.next_step());
    Some(finding.with_reason(&redacted(&error)).with_severity(Severity::Warning))
}

fn describe_removed_file(file: &Path) -> Finding {
    let file = file.display().to_string();
    let cause = format!("A script seems to supply {file} for each start, and to remove it again.");
    let next = "Leave the file in place, because health cannot check it otherwise.";
    let finding = Finding::new(Condition::WouldNotStart, cause, next).with_subject(file);
    finding.with_severity(Severity::Advice)
}

fn describe_doubtful_edit(reason: &str) -> Finding {
    let cause = "After a restart, the other members might not find this node.";
    let next = "Correct the setting. If it is right, restart only this node.";
    let finding = Finding::new(Condition::WouldNotStart, cause, next).with_reason(reason);
    finding.with_subject("membership").with_severity(Severity::Warning)
}

fn redacted(error: &anyhow::Error) -> String {
    keystead_files::redact::redact_text(&format!("{error:#}"))
}

impl RestartCheck for NodeRestartCheck {
    fn quick(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async move {
            let mut found = Vec::from_iter(self.database.check_quickly(self.server.node()).await);
            match self.read_settled_next_start().await {
                Ok(next) => found.extend(self.check_readable_setup(&next).await),
                Err(error) => found.push(self.describe_failure(&error).await),
            }
            found
        })
    }

    fn thorough(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async move {
            let node = self.server.node();
            let mut found = Vec::from_iter(self.database.verify(node).await);
            // The quick check reports a configuration that cannot be read.
            if let Ok(next) = self.read_next_start().await {
                let running = &self.running.seals;
                found.extend(
                    seals::check_providers(&self.server, running, &next.config.seals).await,
                );
            }
            // The quick check follows, and asks the members again.
            self.join_secret.forget_result();
            found
        })
    }
}
