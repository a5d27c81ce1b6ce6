//! Prints a stopped node's key material in clear, so that tests can search for leaks of it.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::material::MaterialBinding;
use keystead_crypto::seal::{self, Seal};
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_state_machine::{Key, View};
use keystead_types::Region;

/// Arguments of `materials`.
#[derive(Debug, Args)]
pub struct Options {
    /// The stopped node's data directory.
    #[arg(long, value_name = "FOLDER")]
    data: PathBuf,
    /// The node's seal file.
    #[arg(long, value_name = "FILE")]
    seal: PathBuf,
    /// The node's Region.
    #[arg(long)]
    region: Region,
}

/// Prints one line per key material: the key id, and the material in hex.
///
/// # Errors
/// The folder or the seal cannot be opened, or a key cannot be unwrapped.
pub async fn run(options: &Options) -> Result<()> {
    let (seals, place) =
        ([seal::file::open(&options.seal)?], DataLocation::Folder(options.data.clone()));
    let server = NodeSetup::single_node(&options.region, &place, &seals).open().await?;
    let view = server.view();
    let keyring = load_keyring(&view, &seals)?;
    let mut output = std::io::stdout().lock();
    for key in view.all_keys(None) {
        for bytes in unwrap_materials(key, &keyring)? {
            writeln!(output, "{} {}", key.id, hex::encode(bytes))?;
        }
    }
    // Shut down before `server` is dropped: the store must outlive the node that uses it.
    server.node().shutdown().await?;
    Ok(())
}

fn load_keyring(view: &View, seals: &[Seal]) -> Result<Keyring> {
    let cluster = view.cluster_id().context("the node is of no cluster")?;
    let keyring = Keyring::new(&seal::unseal(seals, view.wrapped_root_keys(), cluster)?)?;
    for domain in view.domain_keys() {
        keyring.add_domain_key(domain.epoch, &domain.wrapped)?;
    }
    Ok(keyring)
}

fn unwrap_materials(key: &Key, keyring: &Keyring) -> Result<Vec<Vec<u8>>> {
    let Key { account, id: key_id, spec, usage, .. } = *key;
    let present = key.materials.iter().filter(|material| material.is_present());
    let unwrapped = present.map(|material| {
        let (material_id, origin) = (material.id, material.origin);
        let binding = MaterialBinding { account, key_id, material_id, spec, usage, origin };
        Ok(keyring.unwrap_material(&binding, &material.wrapped)?.encode().to_vec())
    });
    unwrapped.collect()
}
