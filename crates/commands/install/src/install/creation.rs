//! Creates the cluster with its two seals and its administrator. This runs as the service's user.
//!
//! The node's data is written into a subdirectory, and moved up once it is complete. So an
//! interruption never leaves a cluster that starts but has no administrator.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use keystead_admin::DataDirectoryLock;
use keystead_audit::{Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::random;
use keystead_crypto::seal::{Seal, passphrase};
use keystead_lifecycle::boot::{DATABASE_DIR, DataLocation};
use keystead_lifecycle::{cluster, renewal};
use keystead_node::earlier_cluster::search_before_init;
use keystead_node::serve;
use keystead_node::setup::build_node_setup;
use keystead_raft::peer::GrpcTransport;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::command::Operation;
use keystead_types::UserId;
use serde::{Deserialize, Serialize};

use crate::prepared::encrypted::Secret;
use crate::prepared::machine_folder::{ADMINISTRATOR, AccessKey};

const INCOMPLETE_DIR: &str = "new-cluster.part";
const COMPLETE_DIR: &str = "new-cluster";
const ADMINISTRATOR_POLICY: &str = "arn:aws:iam::aws:policy/AdministratorAccess";

#[derive(Serialize, Deserialize)]
pub struct NewCluster {
    pub account: String,
    pub administrator: AccessKey,
    pub passphrase: Secret,
}

impl NewCluster {
    pub async fn create(&self, config: &Config) -> Result<()> {
        let data_dir = &config.data_dir;
        fs::create_dir_all(data_dir).with_context(|| format!("create {}", data_dir.display()))?;
        let _lock = DataDirectoryLock::acquire(data_dir)?;
        if data_dir.join(DATABASE_DIR).exists() {
            bail!("{} already contains a cluster", data_dir.display());
        }
        ensure_no_earlier_cluster(config).await?;
        let complete = data_dir.join(COMPLETE_DIR);
        if !complete.exists() {
            let incomplete = data_dir.join(INCOMPLETE_DIR);
            if incomplete.exists() {
                fs::remove_dir_all(&incomplete)?;
            }
            self.write_data(config, &incomplete).await?;
            fs::rename(&incomplete, &complete)?;
        }
        move_up(&complete, data_dir).with_context(|| format!("move {} up", complete.display()))
    }

    async fn write_data(&self, config: &Config, directory: &Path) -> Result<()> {
        let mut seals = config.seals.open_or_create(&[], true).collect::<Result<Vec<_>, _>>()?;
        seals.push(passphrase::create(&self.passphrase.0)?);
        let location = DataLocation::Folder(directory.to_owned());
        let transport = Arc::new(GrpcTransport::new(&config.cluster.seeds, config.timings.clone()));
        let setup = build_node_setup(config, &location, &seals, transport, None);
        let server = setup.open_or_initialise().await?;
        let filled = async {
            cluster::ensure_identity(&server, directory).await?;
            self.add_administrator(&server).await?;
            if config.renews_tls {
                let switch = renewal::operation(Change::SetOperatorRenewal(true));
                server.propose_system_checked(switch).await.context("turn renewal on")?;
            }
            self.record(&server, &seals).await
        };
        filled.await.and(serve::stop_node(&server).await)
    }

    /// An account begins with a root access key. Nobody sees this one before it is deleted.
    async fn add_administrator(&self, server: &RegionServer) -> Result<()> {
        let root = NewAccount::generate(self.account.parse()?)?;
        accounts::ensure_account(server, &root).await?;
        let account = root.account.number();
        let key = &self.administrator;
        let operations = [
            Operation::CreateUser(proto::CreateUser {
                user_id: UserId::from_random(random::bytes()?).to_string(),
                account,
                path: "/".into(),
                name: ADMINISTRATOR.into(),
                ..proto::CreateUser::default()
            }),
            Operation::AttachPolicy(proto::AttachPolicy {
                entity: Some(proto::EntityRef {
                    kind: proto::EntityKind::User.into(),
                    account,
                    name: ADMINISTRATOR.into(),
                }),
                policy: ADMINISTRATOR_POLICY.into(),
            }),
            Operation::CreateAccessKey(proto::CreateAccessKey {
                account,
                user: ADMINISTRATOR.into(),
                access_key_id: key.id.clone(),
                sealed_secret: server.encrypt_access_key_secret(&key.id, &key.secret.0)?,
            }),
            Operation::DeleteAccessKey(proto::DeleteAccessKey {
                account,
                user: String::new(),
                access_key_id: root.access_key_id.to_string(),
            }),
        ];
        for operation in operations {
            server.propose_system_checked(operation).await.context("create the administrator")?;
        }
        Ok(())
    }

    /// The audit record waits in the replicated state until the node starts.
    async fn record(&self, server: &RegionServer, seals: &[Seal]) -> Result<()> {
        let seal_ids = Vec::from_iter(seals.iter().map(|seal| seal.id().to_owned()));
        let mut event = Operator::this_process().admin_call_event("InitCluster", clock::now());
        event.set_parameters(
            Parameters::new()
                .text_if_any("account", &self.account)
                .text_list("seals", &seal_ids)
                .text_if_any("userName", ADMINISTRATOR)
                .text_if_any("policyArn", ADMINISTRATOR_POLICY)
                .text_if_any("accessKeyId", &self.administrator.id),
        );
        server.replicate(event).await?;
        Ok(())
    }
}

/// Unlike `cluster init`, this also refuses if a bucket cannot be read.
async fn ensure_no_earlier_cluster(config: &Config) -> Result<()> {
    let search = Box::pin(search_before_init(config)).await?;
    if let Some(found) = search.found {
        bail!(
            "an earlier cluster has left {found}. To get its keys back, use --restore in place of \
             --create. A new cluster needs empty directories, and its own prefix in the bucket"
        );
    }
    if let Some(failure) = search.failures.first() {
        bail!(
            "cannot read {}: {}. Check that it exists. To correct its name or the access key, see \
             docs/start/production.md#if-a-step-fails",
            failure.place,
            failure.error
        );
    }
    Ok(())
}

/// The database moves last, because a data directory counts as empty without it.
fn move_up(complete: &Path, data_dir: &Path) -> Result<()> {
    for entry in fs::read_dir(complete)?.collect::<Result<Vec<_>, _>>()? {
        if entry.file_name() != DATABASE_DIR {
            fs::rename(entry.path(), data_dir.join(entry.file_name()))?;
        }
    }
    File::open(data_dir)?.sync_all()?;
    fs::rename(complete.join(DATABASE_DIR), data_dir.join(DATABASE_DIR))?;
    fs::remove_dir(complete)?;
    Ok(File::open(data_dir)?.sync_all()?)
}
