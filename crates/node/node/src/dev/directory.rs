//! Prevents a development node, whose credentials are well known, from opening a server's data.
//!
//! A server keeps its database directly in its data directory. A development node keeps only its
//! admin socket there, and has one subdirectory per Region with the database and the seal file.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_types::Region;

/// The name of the seal file in a Region's directory.
pub const SEAL_FILE: &str = "seal.key";
/// Only a server has these beside its database: the admin socket lock and the certificate folder.
const SERVER_ONLY_FILES: [&str; 2] = ["admin.lock", "peer"];

/// Rejects a directory that is, is inside, or contains a server's data directory.
pub fn refuse_server_directory(folder: &Path, regions: &[Region]) -> Result<()> {
    let Some(found) = find_server_directory(folder, regions) else { return Ok(()) };
    bail!(
        "{} is the data directory of a server, and `keystead dev` has well-known credentials; run \
        `keystead server`, or choose another --data-dir; nothing was changed",
        found.display()
    )
}

/// Returns the Regions that a development node has stored in `folder`.
pub fn stored_regions(folder: &Path) -> Vec<Region> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let stored = paths.filter(|path| has_database(path) && is_dev_region_dir(path));
    let mut names: Vec<Region> =
        stored.filter_map(|path| path.file_name()?.to_str()?.parse().ok()).collect();
    names.sort();
    names
}

fn find_server_directory(folder: &Path, regions: &[Region]) -> Option<PathBuf> {
    if has_database(folder) {
        return Some(folder.to_owned());
    }
    let absolute = folder.canonicalize().or_else(|_| std::path::absolute(folder)).ok()?;
    let is_of_server = |path: &&Path| has_database(path) && !is_dev_region_dir(path);
    if let Some(above) = absolute.ancestors().skip(1).find(is_of_server) {
        return Some(above.to_owned());
    }
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let nodes = entries.map(|entry| entry.path()).filter(|path| has_database(path));
    let (development, servers): (Vec<_>, Vec<_>) = nodes.partition(|path| is_dev_region_dir(path));
    // Tolerate a server's subdirectory if a development node has already used `folder`, unless
    // the subdirectory is named after one of `regions`.
    let is_served = |path: &Path| regions.iter().any(|region| path.ends_with(region.as_str()));
    servers.into_iter().find(|path| development.is_empty() || is_served(path))
}

fn has_database(folder: &Path) -> bool {
    ["CURRENT", "IDENTITY"].iter().any(|file| folder.join(DATABASE_DIR).join(file).exists())
}

fn is_dev_region_dir(folder: &Path) -> bool {
    let name = folder.file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.parse::<Region>().is_ok())
        && folder.join(SEAL_FILE).exists()
        && !SERVER_ONLY_FILES.iter().any(|file| folder.join(file).exists())
}
