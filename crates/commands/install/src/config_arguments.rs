//! Finds and loads the configuration of the node on this machine.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use keystead_config::{Config, LOCAL_CONFIG, SYSTEM_CONFIG, path_exists};
use keystead_net::outbound::OutboundProxy;
use keystead_terminal::logging;
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::eprint_line;

use crate::packaged_service;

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

    pub fn load_and_apply(&self) -> Result<Config> {
        let config = Config::load(self.path()).inspect_err(|_| {
            if self.config.is_none() && !path_exists(LOCAL_CONFIG) && !path_exists(SYSTEM_CONFIG) {
                eprint_line(
                    "This command needs a node's configuration. Name the file with --config.",
                );
            }
        })?;
        config.fips.enforce()?;
        OutboundProxy::set_current(config.outbound_proxy.clone());
        Ok(config)
    }
}
