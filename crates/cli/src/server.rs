//! `keystead server`: runs a production node.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use futures::FutureExt;
use keystead_config::{Config, LOCAL_CONFIG, SYSTEM_CONFIG, path_exists};
use keystead_net::outbound::OutboundProxy;
use keystead_node::signals::{ShutdownSignals, watch_sighup};

use crate::secret::harden_process;
use crate::{logging, packaged_service};

/// Arguments that name a configuration.
#[derive(Args)]
pub struct ConfigArguments {
    /// Configuration file; default: ./keystead.toml, else /etc/keystead/keystead.toml.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigArguments {
    pub fn of_service() -> Self {
        Self { config: Some(SYSTEM_CONFIG.into()) }
    }

    /// Returns the given configuration file, or else the default one.
    pub fn path(&self) -> &Path {
        let default = || [LOCAL_CONFIG, SYSTEM_CONFIG].into_iter().find(|file| path_exists(file));
        self.config.as_deref().unwrap_or_else(|| Path::new(default().unwrap_or(LOCAL_CONFIG)))
    }

    /// Fails if the default is another file than that of this machine's service.
    pub fn refuse_other_default(&self) -> Result<()> {
        if self.config.is_none() {
            packaged_service::refuse_other_default(self.path())?;
        }
        Ok(())
    }

    /// Sets up logging, hardens the process, and loads the configuration. For commands that handle
    /// the root key. This may start the command again as the service's user, so call it first.
    pub fn harden_and_load(&self) -> Result<Config> {
        self.refuse_other_default()?;
        packaged_service::adopt_user_and_variables(self.path())?;
        logging::install(false);
        harden_process();
        self.load_and_apply()
    }

    fn load_and_apply(&self) -> Result<Config> {
        let config = Config::load(self.path())?;
        config.fips.enforce()?;
        OutboundProxy::set_current(config.outbound_proxy.clone());
        Ok(config)
    }
}

pub async fn run(arguments: ConfigArguments) -> Result<()> {
    logging::install(true);
    // Nothing awaits `signals` while the node is being sealed. `late` catches a stop signal that
    // arrives then, so that the process exits instead of restarting.
    let (signals, mut late, hangups) =
        (ShutdownSignals::watch()?, ShutdownSignals::watch()?, watch_sighup()?);
    harden_process();
    let config = arguments.load_and_apply()?;
    if keystead_test_hooks::ENABLED {
        tracing::warn!("this development build has hooks for tests; use a package in production");
    }
    let restarts =
        keystead_node::production::run(&config, arguments.path(), signals, hangups).await?;
    let signalled = late.recv().now_or_never().is_some();
    if restarts && !signalled { restart() } else { Ok(()) }
}

/// Re-executes the program with the same arguments, so that none of this process's memory remains.
fn restart() -> Result<()> {
    logging::flush();
    let mut arguments = std::env::args_os();
    let mut command = std::process::Command::new("/proc/self/exe");
    command.arg0(arguments.next().unwrap_or_default());
    Err(command.args(arguments).exec()).context("start again")
}
