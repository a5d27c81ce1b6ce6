//! Checks the files of the database, and says what to do about their damage.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use keystead_config::Config;
use keystead_health::{Condition, Finding, Place};
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_raft::Node;
use keystead_region::clock;
use keystead_server::health::privileged;

/// The files change while they are read, so only a failure that repeats counts.
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct DatabaseCheck {
    directory: PathBuf,
    may_heal: bool,
    /// The file for the node's state. Its name stays the same while the process runs.
    backup_file: OnceLock<String>,
}

impl DatabaseCheck {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            directory: config.data_dir.join(DATABASE_DIR),
            may_heal: config.cluster.heals,
            backup_file: OnceLock::new(),
        }
    }

    pub(super) async fn check_presence(&self, node: &Node) -> Option<Finding> {
        let error = node.check_files_exist().await.err()?;
        Some(self.describe(node, &error))
    }

    pub(super) async fn verify(&self, node: &Node) -> Option<Finding> {
        node.verify_files().await.err()?;
        tokio::time::sleep(RETRY_DELAY).await;
        let error = node.verify_files().await.err()?;
        Some(self.describe(node, &error))
    }

    fn describe(&self, node: &Node, error: &io::Error) -> Finding {
        let directory = self.directory.display();
        let cause = format!("The database in {directory} would not open again: {error}.");
        let file = self
            .backup_file
            .get_or_init(|| format!("saved-{}-{}.backup", node.id(), clock::now().0));
        let recover = format!("stop it, and run `keystead recover --from {file}`");
        let repair = if self.may_heal && node.members().len() > 1 {
            format!(
                "Then, while the other members serve, restart only this node, which heals. If it \
                 does not, {recover}."
            )
        } else {
            format!("Then {recover}.")
        };
        let next = format!(
            "First save the running node's state to another disk, because its memory may be the \
             last good copy. Do so on every member with this condition, before you stop any. Check \
             the disk and the permissions. {repair}"
        );
        let save = privileged(&format!("keystead backup create --local {file}"));
        Finding::new(Condition::DatabaseDamaged, cause, next).with_command(Place::Member, save)
    }
}
