//! Runs a production node. Its life has five phases, and each has a file:
//!
//! | phase | what it does | what a client gets meanwhile |
//! |---|---|---|
//! | `bind` | opens the ports, and begins to report health | its connection waits |
//! | `join` | finds the cluster, if the data directory is empty | "waits to join a cluster" |
//! | `unseal` | waits for a seal that opens the root key | "is sealed" |
//! | `load` | opens the database, starts Raft, and lets the members in | "is starting" |
//! | `serve` | answers requests until a signal or a failure, and shuts down | answers |
//!
//! If the database is damaged, the node takes the phase `heal` in the place of `serve`.

mod admin_socket;
mod bind;
mod damaged_database;
mod heal;
mod join;
mod load;
mod operator_port;
mod process;
mod renewals;
mod restart_check;
mod serve;
mod unseal;

use std::path::Path;

use anyhow::Result;
use keystead_config::Config;
use tokio::signal::unix::Signal;

use self::bind::{Ports, bind};
use self::damaged_database::DamagedDatabase;
use self::heal::heal;
use self::join::join;
use self::load::{Loaded, load};
use self::process::Process;
use self::serve::serve;
use self::unseal::unseal;
use crate::signals::ShutdownSignals;

/// What the program does after the node has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Stop,
    /// An operator has sealed the node, or the node has set a damaged database aside.
    Restart,
}

/// Runs a node until it receives a signal, is sealed, or fails.
pub async fn run(
    config: &Config,
    config_file: &Path,
    signals: ShutdownSignals,
    hangups: Signal,
) -> Result<Exit> {
    let process = Process::open(config, config_file, hangups)?;
    let is_sealed = process.gate.subscribe_to_sealing();
    let ran = run_phases(&process, signals.with_stop_request(is_sealed.clone())).await;
    process.close().await;
    let exit = ran?;
    if *is_sealed.borrow() {
        tracing::info!("the node is sealed");
        return Ok(Exit::Restart);
    }
    Ok(exit)
}

async fn run_phases(process: &Process<'_>, mut signals: ShutdownSignals) -> Result<Exit> {
    let mut ports = bind(process).await?;
    let Some(started) = signals.unless_stopped(start(process, &mut ports)).await else {
        return Ok(Exit::Stop);
    };
    let error = match started {
        Ok(loaded) => return serve(process, ports, loaded, signals).await.map(|()| Exit::Stop),
        Err(error) => error,
    };
    let Some(damaged) = DamagedDatabase::behind(&error, process.config) else {
        let data_dir = process.config.data_dir.display();
        return Err(error.context(format!("start the node of {data_dir}")));
    };
    match signals.unless_stopped(heal(process, ports, damaged)).await {
        Some(healed) => healed.map(|()| Exit::Restart),
        None => Ok(Exit::Stop),
    }
}

/// The three phases that may wait for others, and that may find the database damaged.
async fn start(process: &Process<'_>, ports: &mut Ports) -> Result<Loaded> {
    let joined = join(process, ports).await?;
    let unsealed = unseal(process, ports, joined.network.listener.as_ref()).await?;
    load(process, ports, joined, unsealed).await
}
