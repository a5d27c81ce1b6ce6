//! The list of a cluster's machines in a profile's folder.
//!
//! The list has a file of its own, because AWS's tools and release 0.5.0 expect one address in each
//! of the other files.

use std::fs;
use std::io;
use std::path::Path;

use anyhow::{Context, Result};
use http::Uri;
use http::uri::Authority;
use keystead_files::atomic::Draft;
use zeroize::Zeroizing;

use crate::profile_folder::{self, CONFIG_FILE};
use crate::settings::{self, parse_endpoint};
use crate::warning::warn;

pub const FILE: &str = "machine-addresses";
/// Has the node that operators ask first. Nothing rewrites this file, because a command such as
/// `node seal` acts on this node unless it has `--address`.
pub const ADDRESS_FILE: &str = "operator-address";
const HEADER: &str =
    "# Host, port for clients, port for operators. Commands keep this list up to date.\n";
const REMOVED: &str = "removed";
/// A cluster with fewer members may still be waiting for the other machines of the list.
const COMPLETE_CLUSTER: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    pub host: String,
    pub client_port: u16,
    pub operator_port: u16,
    /// The machine has left the cluster. Its name may now belong to another one, such as a drill.
    pub is_removed: bool,
}

impl Machine {
    pub fn new(host: &str, client_port: u16, operator_port: u16) -> Self {
        Self { host: host.to_owned(), client_port, operator_port, is_removed: false }
    }

    pub fn operator_address(&self) -> String {
        format!("{}:{}", self.host, self.operator_port)
    }

    fn url(&self) -> String {
        format!("https://{}:{}", self.host, self.client_port)
    }

    fn parse(line: &str) -> Option<Self> {
        let words = Vec::from_iter(line.split_whitespace());
        let (host, clients, operators, is_removed) = match words[..] {
            [host, clients, operators] => (host, clients, operators, false),
            [host, clients, operators, REMOVED] => (host, clients, operators, true),
            _ => return None,
        };
        let machine = Self::new(host, clients.parse().ok()?, operators.parse().ok()?);
        is_host(host).then_some(Self { is_removed, ..machine })
    }
}

fn is_host(text: &str) -> bool {
    text.parse::<Authority>().is_ok_and(|parsed| parsed.host() == text)
}

/// Returns no machines for a profile without the list, or if the list lacks the operators' node.
/// A user has then pointed the folder elsewhere, perhaps at a restored copy with the same CA and
/// credentials. A change that is meant for that copy must not reach the machines of the list.
pub fn read(folder: &Path) -> Result<Vec<Machine>> {
    let path = folder.join(FILE);
    let failed = || format!("read {}", path.display());
    let machines = match keystead_files::text::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        text => parse(&text.with_context(failed)?).with_context(failed)?,
    };
    let is_pointed_elsewhere = keystead_files::text::read(folder.join(ADDRESS_FILE))
        .is_ok_and(|own| machines.iter().all(|it| it.operator_address() != own.trim()));
    Ok(if is_pointed_elsewhere { Vec::new() } else { machines })
}

fn parse(text: &str) -> Result<Vec<Machine>> {
    let mut machines = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if !line.is_empty() && !line.starts_with('#') {
            let invalid = || format!("line {} is not like `kms-0.example 9470 9473`", index + 1);
            machines.push(Machine::parse(line).with_context(invalid)?);
        }
    }
    Ok(machines)
}

pub fn render(machines: &[Machine]) -> String {
    let mut text = HEADER.to_owned();
    for Machine { host, client_port, operator_port, is_removed } in machines {
        let mark = if *is_removed { format!(" {REMOVED}") } else { String::new() };
        text.push_str(&format!("{host} {client_port} {operator_port}{mark}\n"));
    }
    text
}

/// Returns the endpoint of the selected folder, and then those of its other machines. Returns
/// none if no folder is selected, or if its endpoint has no TLS.
pub fn endpoints() -> Result<Vec<Uri>> {
    let Some(folder) = profile_folder::selected() else { return Ok(Vec::new()) };
    let own = settings::endpoint_of_profile("kms")?.and_then(|url| parse_endpoint(&url).ok());
    let Some(own) = own.filter(|url| url.scheme_str() == Some("https")) else {
        return Ok(Vec::new());
    };
    let mut urls = vec![own];
    for machine in read(Path::new(&folder))? {
        let url = parse_endpoint(&machine.url())?;
        if !machine.is_removed && !urls.contains(&url) {
            urls.push(url);
        }
    }
    Ok(urls)
}

/// Brings a folder up to date with the hosts of the members, which the machine `asked` has named.
pub fn follow_members(folder: &Path, asked: &Machine, members: &[&str]) -> Result<()> {
    let known = read(folder)?;
    let machines = with_members(known.clone(), asked, members);
    if machines == known || is_protected(folder) {
        return Ok(());
    }
    // AWS's tools know only this endpoint, so it must not stay with a machine that has left.
    let config = Zeroizing::new(fs::read_to_string(folder.join(CONFIG_FILE))?);
    let setting = |machine: &Machine| format!("\nendpoint_url = {}\n", machine.url());
    if let Some(gone) = machines.iter().find(|it| it.is_removed && config.contains(&setting(it))) {
        let config = Zeroizing::new(config.replace(&setting(gone), &setting(asked)));
        replace_file(folder, CONFIG_FILE, &config)?;
        let (host, url) = (&gone.host, asked.url());
        warn(&format!("{host} has left the cluster, so the profile's endpoint is now {url}"));
    }
    Ok(replace_file(folder, FILE, &render(&machines))?)
}

fn with_members(mut machines: Vec<Machine>, asked: &Machine, members: &[&str]) -> Vec<Machine> {
    // Otherwise the members know each other by other names than their clients do.
    if !members.contains(&asked.host.as_str()) {
        return machines;
    }
    let is_complete = members.len() >= COMPLETE_CLUSTER;
    for machine in &mut machines {
        let is_member = members.contains(&machine.host.as_str());
        machine.is_removed = !is_member && (machine.is_removed || is_complete);
    }
    for &host in members {
        if is_host(host) && machines.iter().all(|machine| machine.host != host) {
            machines.push(Machine::new(host, asked.client_port, asked.operator_port));
        }
    }
    machines
}

/// A rename would also replace a read-only file, or a link that another tool maintains.
fn is_protected(folder: &Path) -> bool {
    [CONFIG_FILE, FILE].into_iter().any(|name| {
        let file = fs::symlink_metadata(folder.join(name));
        file.is_ok_and(|file| file.is_symlink() || file.permissions().readonly())
    })
}

/// The new file gets the owner and the mode of the profile, even if the command runs under `sudo`.
fn replace_file(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let draft = Draft::unique(&folder.join(name))?;
    draft.take_access_of(&fs::metadata(folder.join(CONFIG_FILE))?)?;
    draft.finish(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use tempfile::TempDir;

    use super::*;

    const THREE: &str = "a 1 2\nb 1 2\nc 3 4\n";
    const REPLACED: &str = "a 1 2 removed\nb 1 2\nc 3 4\nd 1 2\n";

    fn after(list: &str, members: &[&str]) -> String {
        let machines = with_members(parse(list).unwrap(), &Machine::new("b", 1, 2), members);
        render(&machines).replace(HEADER, "")
    }

    #[test]
    fn the_list_follows_the_members() {
        assert_eq!(after("", &["a", "b", "no host"]), "a 1 2\nb 1 2\n");
        assert_eq!(after(THREE, &["b", "c", "d"]), REPLACED);
        assert_eq!(after(REPLACED, &["a", "b"]), REPLACED.replace(" removed", ""));
    }

    #[test]
    fn an_unfinished_cluster_or_a_private_network_changes_nothing() {
        assert_eq!(after(REPLACED, &["b"]), REPLACED);
        assert_eq!(after(THREE, &["10.0.0.1", "10.0.0.2", "10.0.0.3"]), THREE);
    }

    fn profile() -> TempDir {
        let folder = TempDir::new().unwrap();
        let config = "[profile admin]\nendpoint_url = https://balancer:1\n";
        for (name, text) in [(CONFIG_FILE, config), (ADDRESS_FILE, "a:2\n"), (FILE, THREE)] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        folder
    }

    fn replace_first_machine(folder: &Path) -> String {
        follow_members(folder, &Machine::new("b", 1, 2), &["b", "c", "d"]).unwrap();
        render(&read(folder).unwrap()).replace(HEADER, "")
    }

    #[test]
    fn a_folder_that_points_elsewhere_forgets_its_machines() {
        let folder = profile();
        fs::write(folder.path().join(ADDRESS_FILE), "copy:2\n").unwrap();
        assert!(read(folder.path()).unwrap().is_empty());
        let copy = Machine::new("copy", 1, 2);
        follow_members(folder.path(), &copy, &["copy"]).unwrap();
        assert_eq!(read(folder.path()).unwrap(), [copy]);
    }

    #[test]
    fn read_only_files_and_links_stay() {
        let (read_only, linked, target) = (profile(), profile(), profile());
        let mode = fs::Permissions::from_mode(0o400);
        fs::set_permissions(read_only.path().join(CONFIG_FILE), mode).unwrap();
        fs::remove_file(linked.path().join(FILE)).unwrap();
        symlink(target.path().join(FILE), linked.path().join(FILE)).unwrap();
        assert_eq!(replace_first_machine(read_only.path()), THREE);
        assert_eq!(replace_first_machine(linked.path()), THREE);
    }

    #[test]
    fn concurrent_updates_leave_one_whole_list() {
        let folder = profile();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| assert_eq!(replace_first_machine(folder.path()), REPLACED));
            }
        });
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 3);
    }

    #[test]
    fn a_malformed_line_is_named() {
        for line in ["a", "a:1 1 2", "u@a 1 2", "a 1 70000", "a 1 2 gone"] {
            let error = parse(&format!("{HEADER}[::1] 1 2\n{line}")).unwrap_err();
            assert!(error.to_string().starts_with("line 3 "), "{line}: {error}");
        }
    }
}
