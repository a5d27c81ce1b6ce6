//! `keystead server`: runs a production node.

use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};
use futures::FutureExt;
use keystead_install::ConfigArguments;
use keystead_node::production::{self, Exit};
use keystead_node::signals::{ShutdownSignals, watch_sighup};
use keystead_terminal::logging;
use keystead_terminal::process::harden_process;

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
    let exit = production::run(&config, arguments.path(), signals, hangups).await?;
    let signalled = late.recv().now_or_never().is_some();
    if exit == Exit::Restart && !signalled { restart() } else { Ok(()) }
}

/// Re-executes the program with the same arguments, so that none of this process's memory remains.
fn restart() -> Result<()> {
    logging::flush();
    let mut arguments = std::env::args_os();
    let mut command = std::process::Command::new("/proc/self/exe");
    command.arg0(arguments.next().unwrap_or_default());
    Err(command.args(arguments).exec()).context("start again")
}
