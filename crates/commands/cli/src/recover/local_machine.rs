//! Gives the procedures of the crate `recovery` this machine, its node and its terminal.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::{ChooseHistoryRequest, SalvageKeyRequest};
use keystead_config::Config;
use keystead_install::SecretArguments;
use keystead_lifecycle::recovery::{RecoverySource, set_aside};
use keystead_lifecycle::salvage::seal_request;
use keystead_recovery::History;
use keystead_recovery::procedures::{
    Machine, NewIncarnation, Operator, ServingCluster, Surveyed, take_survey,
};
use keystead_state_machine::View;
use keystead_state_machine::proto::{ChooseHistory, SalvageKey};
use keystead_terminal::output::{escape_controls, print_escaped};
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UnixMillis;
use prost::Message;

use crate::recover::new_incarnation;
use crate::recover::revocations::{SourceRevocations, source_for_salvage};
use crate::recover::survey::{KnownRootKeys, LocalSources, Scope};

pub struct LocalMachine<'a> {
    config: &'a Config,
    /// The operator's secrets. They are erased once the seals are checked.
    root_keys: Option<KnownRootKeys<'a>>,
    unheard_addresses: BTreeSet<String>,
}

/// Takes the survey from this machine.
pub async fn survey<'a>(
    config: &'a Config,
    secrets: &SecretArguments,
    scope: Scope<'a>,
) -> Result<(Surveyed, LocalMachine<'a>)> {
    let mut sources = LocalSources::new(config, secrets, scope)?;
    let surveyed = take_survey(&mut sources).await?;
    let LocalSources { root_keys, unheard_addresses, .. } = sources;
    Ok((surveyed, LocalMachine { config, root_keys: Some(root_keys), unheard_addresses }))
}

impl Machine for LocalMachine<'_> {
    /// A procedure waits in real time, so the clock that tests can move does not apply.
    fn now(&self) -> UnixMillis {
        keystead_aws_client::now()
    }

    fn data_dir(&self) -> &Path {
        &self.config.data_dir
    }

    fn audit_dir(&self) -> Option<PathBuf> {
        self.config.audit.directories(&self.config.data_dir).into_iter().find(|dir| dir.is_dir())
    }

    async fn unheard_live_members(&self, state: &RecoverySource) -> Vec<String> {
        let living = state.live_members(&self.unheard_addresses).await;
        living.into_iter().map(str::to_owned).collect()
    }

    fn check_seals(&mut self, view: &View) -> Result<()> {
        let root_keys = self.root_keys.take();
        new_incarnation::check_seals(
            self.config,
            view,
            root_keys.iter().flat_map(KnownRootKeys::seals),
        )
    }

    fn set_data_aside(&mut self) -> Result<PathBuf> {
        Ok(set_aside(&self.config.data_dir)?)
    }

    async fn begin(&mut self, new: NewIncarnation) -> Result<()> {
        new_incarnation::begin(self.config, new).await
    }

    async fn connect(&self) -> Result<impl ServingCluster> {
        LocalCluster::connect(self.config).await
    }
}

/// The cluster behind the admin socket of this machine's node.
pub struct LocalCluster {
    pub client: AdminClient,
}

impl LocalCluster {
    pub async fn connect(config: &Config) -> Result<Self> {
        let socket = config.data_dir.join(AdminSocket::FILE_NAME);
        Ok(Self { client: AdminClient::connect_local(&socket).await? })
    }
}

impl ServingCluster for LocalCluster {
    async fn advise_revocations(&mut self, own: &History, other: &History) -> Result<()> {
        let Some(source) = source_for_salvage(other) else { return Ok(()) };
        SourceRevocations::find(source, own, &[other], &[])?.advise(&mut self.client).await
    }

    async fn salvage_key(&mut self, own: &History, key: SalvageKey, source: &str) -> Result<()> {
        let request = SalvageKeyRequest {
            region: String::new(),
            sealed_key: seal_request(&own.state, &key)?,
            source: source.to_owned(),
        };
        self.client.root_of_trust().salvage_key(request).await.into_message()?;
        Ok(())
    }

    async fn choose_history(&mut self, own: &History, choice: ChooseHistory) -> Result<()> {
        let request = ChooseHistoryRequest {
            region: String::new(),
            choice: choice.encode_to_vec(),
            incarnation: own.view().incarnation().0,
        };
        self.client.root_of_trust().choose_history(request).await.into_message()?;
        Ok(())
    }
}

pub struct Terminal {
    /// `--yes`
    pub is_confirmed: bool,
}

impl Operator for Terminal {
    fn print(&self, line: &str) -> Result<()> {
        print_escaped(line)
    }

    fn notify(&self, line: &str) {
        eprint_line(&escape_controls(line));
    }

    fn confirm(&self, question: &str) -> Result<()> {
        confirm(self.is_confirmed, question)
    }
}
