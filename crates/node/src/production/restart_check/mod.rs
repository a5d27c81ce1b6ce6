//! Finds out whether the running node would start again. It repeats what the phases of a start read,
//! and changes nothing. `keystead_server::health` says when the checks run.

mod certificates;
mod database;
mod join_secret;
mod next_config;
mod seals;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_health::{Condition, Finding};
use keystead_region::region::RegionServer;
use keystead_server::health::RestartCheck;

use self::certificates::CertificateCheck;
use self::database::DatabaseCheck;
use self::join_secret::JoinSecretCheck;
use self::next_config::NextStart;
use super::process::Process;
use crate::config_files::is_stream;

/// An installation replaces a certificate and its key one after the other, and an editor may write a file
/// in steps. So a failure counts only if it is still there after this time.
const SETTLING_TIME: Duration = Duration::from_millis(250);

pub(super) struct NodeRestartCheck {
    /// The configuration with which the node has started.
    running: Arc<Config>,
    /// `None` if the configuration has come through a pipe.
    config_file: Option<PathBuf>,
    server: Arc<RegionServer>,
    certificates: CertificateCheck,
    database: DatabaseCheck,
    join_secret: JoinSecretCheck,
}

impl NodeRestartCheck {
    pub(super) fn new(process: &Process<'_>, server: Arc<RegionServer>) -> Self {
        let Process { config, config_file, .. } = *process;
        Self {
            running: Arc::new(config.clone()),
            config_file: (!is_stream(config_file)).then(|| config_file.to_owned()),
            server,
            certificates: CertificateCheck::new(config),
            database: DatabaseCheck::new(config),
            join_secret: JoinSecretCheck::new(config),
        }
    }

    async fn read_next_start(&self) -> anyhow::Result<NextStart> {
        let running = self.running.clone();
        let file = self.config_file.clone();
        let has_other_members = self.server.node().members().len() > 1;
        spawn_blocking(move || NextStart::read(file.as_deref(), &running, has_other_members))
            .await?
    }

    async fn read_settled_next_start(&self) -> anyhow::Result<NextStart> {
        if let Ok(next) = self.read_next_start().await {
            return Ok(next);
        }
        tokio::time::sleep(SETTLING_TIME).await;
        self.read_next_start().await
    }
}

impl RestartCheck for NodeRestartCheck {
    fn quick(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async move {
            let node = self.server.node();
            let mut found = Vec::from_iter(self.database.check_presence(node).await);
            match self.read_settled_next_start().await {
                Ok(next) => {
                    let (running, next_seals) = (&self.running.seals, &next.config.seals);
                    found.extend(seals::check_files(&self.server, running, next_seals).await);
                    found.extend(self.certificates.find_damage(&next.config).await);
                    found
                        .extend(certificates::check_member_files(&self.server, &next.config).await);
                    found.extend(self.join_secret.compare(node, &next).await);
                }
                Err(error) => {
                    let reason = keystead_redact::redact_text(&format!("{error:#}"));
                    found.push(Finding::of(Condition::WouldNotStart).with_reason(&reason));
                }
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
                let (running, next_seals) = (&self.running.seals, &next.config.seals);
                found.extend(seals::check_providers(&self.server, running, next_seals).await);
            }
            // The quick check follows, and asks the members again.
            self.join_secret.forget_result();
            found
        })
    }
}
