//! A network that gives each node its own address and namespace, and can be partitioned.
//!
//! ```text
//! the harness's namespace                      kms-1's namespace
//!   keystead0, a bridge: 10.99.0.254 ──── kms-1 ════ eth0: 10.99.0.1
//! ```

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;

use anyhow::{Context, Result, ensure};

const BRIDGE: &str = "keystead0";
const INTERFACE: &str = "eth0";
const HARNESS_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 99, 0, 254);
/// An unused MAC address. If node A's neighbour table maps node B to this address, packets from A
/// to B are dropped silently. Packets from B to A still arrive.
const BLACKHOLE_MAC: &str = "02:00:00:00:00:00";

/// The bridge that connects all nodes, and the faults that are currently injected.
pub struct Network {
    node_count: usize,
    /// The blocked directions, as `(from, to)` pairs.
    blocked_links: Vec<(usize, usize)>,
    unplugged: Vec<usize>,
}

impl Network {
    /// Connects `node_count` nodes. The harness must run in its own network namespace, so that
    /// everything it creates disappears when it exits.
    ///
    /// # Errors
    /// Fails if the harness is not in its own network namespace, or may not create interfaces.
    pub fn new(node_count: usize) -> Result<Self> {
        ensure!(
            run_ip(&["-oneline", "link"])?.lines().count() == 1,
            "this changes networks and is started by `in_own_network` of scripts/lib/common.sh only, as \
             scripts/chaos does"
        );
        run_ip(&["link", "add", BRIDGE, "type", "bridge"])?;
        run_ip(&["address", "add", &format!("{HARNESS_ADDRESS}/24"), "dev", BRIDGE])?;
        run_ip(&["link", "set", BRIDGE, "up"])?;
        for node in 0..node_count {
            let name = &node_name(node);
            let address = format!("{}/24", Self::address(node));
            run_ip(&["netns", "add", name])?;
            let pair = ["type", "veth", "peer", "name", INTERFACE, "netns", name];
            run_ip(&[&["link", "add", name][..], &pair].concat())?;
            run_ip(&["link", "set", name, "master", BRIDGE, "up"])?;
            run_ip(&["-netns", name, "link", "set", "lo", "up"])?;
            run_ip(&["-netns", name, "address", "add", &address, "dev", INTERFACE])?;
            run_ip(&["-netns", name, "link", "set", INTERFACE, "up"])?;
        }
        Ok(Self { node_count, blocked_links: Vec::new(), unplugged: Vec::new() })
    }

    pub fn address(node: usize) -> IpAddr {
        Ipv4Addr::new(10, 99, 0, node as u8 + 1).into()
    }

    /// Returns the command prefix that runs a program in a node's network namespace.
    pub fn netns_exec_prefix(node: usize) -> Vec<OsString> {
        ["ip", "netns", "exec", &node_name(node)].map(OsString::from).into()
    }

    /// Drops all packets from node `from` to node `to`.
    pub fn block_link(&mut self, from: usize, to: usize) -> Result<()> {
        self.blocked_links.push((from, to));
        let address = Self::address(to).to_string();
        let name = node_name(from);
        let neighbour =
            ["neighbour", "replace", &address, "lladdr", BLACKHOLE_MAC, "dev", INTERFACE];
        run_ip(&[&["-netns", &name][..], &neighbour, &["nud", "permanent"]].concat())?;
        Ok(())
    }

    pub fn other_nodes(&self, node: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.node_count).filter(move |other| *other != node)
    }

    /// Disconnects a node from all other nodes and from clients.
    pub fn unplug(&mut self, node: usize) -> Result<()> {
        self.unplugged.push(node);
        run_ip(&["link", "set", &node_name(node), "down"]).map(|_| ())
    }

    pub fn heal(&mut self) -> Result<()> {
        for node in self.unplugged.drain(..) {
            run_ip(&["link", "set", &node_name(node), "up"])?;
        }
        for (from, to) in self.blocked_links.drain(..) {
            let (name, address) = (node_name(from), Self::address(to).to_string());
            run_ip(&["-netns", &name, "neighbour", "delete", &address, "dev", INTERFACE])?;
        }
        Ok(())
    }
}

/// Returns the name of a node, which also names its namespace and its port on the bridge.
pub(super) fn node_name(node: usize) -> String {
    format!("kms-{}", node + 1)
}

fn run_ip(arguments: &[&str]) -> Result<String> {
    let output = Command::new("ip").args(arguments).output().context("run `ip` (iproute2)")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`ip {}` failed: {said}", arguments.join(" "));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
