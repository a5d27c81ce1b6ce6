//! The IP address that each member had at its last connection.
//!
//! A pod gets a new address at each start, and DNS caches go on answering with the old one. But a
//! member that starts connects to all others, so they see its address at once. The addresses are
//! kept in a file, because the next pod restarts before DNS knows the previous one.
//!
//! They are only hints: a connection counts when the other end has proved its node id.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keystead_background::spawn_blocking;
use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};

const FILE_NAME: &str = "member-addresses";
/// Beyond this many, the members that moved longest ago are forgotten.
const MAX_MEMBERS: usize = 64;

#[derive(Debug, Default)]
pub struct LastAddresses {
    addresses: Mutex<Vec<(NodeId, IpAddr)>>,
    /// Locked while the file is written. `None` if the addresses are only in memory.
    file: Option<Mutex<PathBuf>>,
}

impl LastAddresses {
    /// Reads the file in a data directory. What is missing or damaged is learnt again.
    pub fn open(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE_NAME);
        let parse = |line: &str| {
            let (node, address) = line.split_once(' ')?;
            Some((NodeId(u64::from_str_radix(node, 16).ok()?), address.parse().ok()?))
        };
        let text = fs::read_to_string(&path).unwrap_or_default();
        let addresses = text.lines().filter_map(parse).take(MAX_MEMBERS).collect();
        Self { addresses: Mutex::new(addresses), file: Some(Mutex::new(path)) }
    }

    pub(super) fn get(&self, node: NodeId) -> Option<IpAddr> {
        lock(&self.addresses).iter().find(|(known, _)| *known == node).map(|(_, address)| *address)
    }

    pub(super) fn set(self: &Arc<Self>, node: NodeId, address: IpAddr) {
        let (mut addresses, entry) = (lock(&self.addresses), (node, address.to_canonical()));
        if addresses.contains(&entry) {
            return;
        }
        addresses.retain(|(known, _)| *known != node);
        addresses.insert(0, entry);
        addresses.truncate(MAX_MEMBERS);
        let this = Arc::clone(self);
        spawn_blocking(move || this.save());
    }

    fn save(&self) {
        let Some(path) = self.file.as_ref().map(lock) else { return };
        let line = |(node, address): &(NodeId, IpAddr)| format!("{:016x} {address}\n", node.0);
        let text: String = lock(&self.addresses).iter().map(line).collect();
        if let Err(error) = fs::write(&*path, text) {
            tracing::debug!(%error, "the addresses of the members were not saved");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
