//! Makes a stopped member diverge, as a bug in `apply` would: changes a key policy on its disk.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_raft::traits::Store;
use keystead_raft::{NodeMetadata, RocksStore, offline};
use keystead_state_machine::Command;
use keystead_state_machine::proto::{PutKeyPolicy, command, outcome};
use keystead_types::KeyId;

/// Arguments of `tamper`.
#[derive(Debug, Args)]
pub struct Options {
    /// The member's data directory.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// The member's seal file.
    #[arg(long, value_name = "FILE")]
    seal: PathBuf,
    /// The id of the key.
    #[arg(long)]
    key: KeyId,
    /// The text of the new policy.
    #[arg(long)]
    policy: String,
}

pub fn run(options: Options) -> Result<()> {
    let store = RocksStore::open(&options.data.join(DATABASE_DIR))?;
    let format = NodeMetadata::read(&store)?.context("the directory belongs to no cluster")?;
    let seals = [seal::file::open(&options.seal)?];
    let root = seal::unseal(&seals, &format.wrapped_root_keys, format.cluster_id)?;
    let (key, policy) = (Some(options.key.into()), options.policy);
    let put = command::Operation::PutKeyPolicy(PutKeyPolicy { key, policy, lockout_check: None });
    let command = Command { authorised_at: u64::MAX, operation: Some(put), ..Command::default() };
    let outcome = offline::tamper(&format, &store, Arc::new(Keyring::new(&root)?), &command)?;
    ensure!(matches!(outcome.result, Some(outcome::Result::Done(_))), "{outcome:?}");
    Ok(store.close()?)
}
