//! Reads the configuration that the next start would find, and checks that it fits this node.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use keystead_admin::AdminSocket;
use keystead_audit_store::Store;
use keystead_config::Config;
use keystead_lifecycle::boot::SNAPSHOTS_DIR;
use keystead_raft::Node;
use keystead_raft::peer::join::JoinSecret;
use rustix::fs::{Access, access};
use rustix::io::Errno;

use crate::audit::has_trail;
use crate::config_files::{check_named_files, is_stream};
use crate::setup::read_join_credential;

/// What the next start would read.
pub(super) struct NextStart {
    pub config: Config,
    /// `None` if the node has a join token, or nothing.
    pub join_secret: Option<JoinSecret>,
    /// The files that a script has removed after the start. They are not checked.
    pub removed: Vec<PathBuf>,
}

impl NextStart {
    /// This blocks.
    ///
    /// # Errors
    /// The next start would fail, or would not continue this node.
    pub(super) fn read(
        config_file: Option<&Path>,
        running: &Config,
        has_other_members: bool,
        removed: Vec<PathBuf>,
    ) -> Result<Self> {
        let is_removed = |path: &Path| removed.iter().any(|file| file == path);
        let config_file = config_file.filter(|path| !is_removed(path));
        let config = config_file.map_or_else(|| Ok(running.clone()), Config::load)?;
        config.fips.check_build()?;
        ensure!(
            config.region == running.region,
            "region is {}, but the data directory belongs to {}",
            config.region,
            running.region
        );
        ensure!(
            is_same_directory(&config.data_dir, &running.data_dir),
            "data_dir is {}, but the node's data is in {}",
            config.data_dir.display(),
            running.data_dir.display()
        );
        ensure!(
            config.member_addr.is_some() || !has_other_members,
            "listen.peers is missing: the other members connect to it"
        );
        check_addresses(&config, running)?;
        check_directories(&config)?;
        let tls_files = config.tls.iter().flat_map(|(certificate, key)| [certificate, key]);
        let has_stream = tls_files.map(|path| path.as_path()).any(is_stream);
        let secret_file = config.cluster.join_secret_file.as_deref();
        let lacks_secret = secret_file.is_some_and(is_removed);
        let lacks_other_file = removed.iter().any(|file| Some(file.as_path()) != secret_file);
        if !lacks_other_file && !has_stream {
            check_named_files(&config)?;
        }
        let join_secret = if lacks_secret { None } else { read_join_secret(&config)? };
        Ok(Self { config, join_secret, removed })
    }
}

fn read_join_secret(config: &Config) -> Result<Option<JoinSecret>> {
    let file = config.cluster.join_secret_file.as_deref().filter(|path| !is_stream(path));
    let credential = file.map(read_join_credential).transpose()?;
    Ok(credential.map(|given| given.secret).filter(|secret| !secret.is_token()))
}

/// Whether the edit of a configuration may need a file or a directory that the running process lacks.
pub(super) fn names_other_files(next: &Config, running: &Config) -> bool {
    next.tls != running.tls
        || next.admin != running.admin
        || next.kmip != running.kmip
        || next.client_cas != running.client_cas
        || next.oidc_issuers != running.oidc_issuers
        || next.otlp != running.otlp
        || next.external != running.external
        || next.audit != running.audit
        || next.cluster.join_secret_file != running.cluster.join_secret_file
}

/// Describes an edit with which the node would start, but might lose its place among the members.
pub(super) fn find_doubtful_edit(next: &Config, running: &Config, node: &Node) -> Option<String> {
    let mut others = node.members();
    others.retain(|other| other.id != node.id());
    if next.name != running.name && others.iter().any(|other| other.member.name == next.name) {
        return Some(format!("name is {}, which another member has", next.name));
    }
    let port = next.member_addr?.port();
    let earlier_port = running.member_addr?.port();
    let advertised = next.cluster.advertise.as_ref()?;
    let is_left_behind = port != earlier_port && advertised.ends_with(&format!(":{earlier_port}"));
    (is_left_behind && !others.is_empty())
        .then(|| format!("listen.peers has the port {port}, but cluster.advertise is {advertised}"))
}

fn is_same_directory(one: &Path, other: &Path) -> bool {
    one == other || matches!((one.canonicalize(), other.canonicalize()), (Ok(a), Ok(b)) if a == b)
}

fn listen_addresses(config: &Config) -> Vec<SocketAddr> {
    let mut addresses = vec![config.client_addr, config.monitoring_addr];
    addresses.extend(config.member_addr);
    addresses.extend(config.region_addr);
    addresses.extend(config.admin.as_ref().map(|admin| admin.listen));
    addresses.extend(config.kmip.as_ref().map(|kmip| kmip.listen));
    addresses
}

/// Opens each new address for a moment, and checks that the machine still has the others.
fn check_addresses(config: &Config, running: &Config) -> Result<()> {
    let own_ports = Vec::from_iter(listen_addresses(running).iter().map(SocketAddr::port));
    let wanted = listen_addresses(config);
    for (position, address) in wanted.iter().enumerate() {
        if let Some(other) = wanted[..position].iter().find(|other| overlap(address, other)) {
            bail!("two listeners cannot have the addresses {other} and {address}");
        }
        let mut tried = *address;
        if own_ports.contains(&address.port()) {
            tried.set_port(0);
        }
        TcpListener::bind(tried).with_context(|| format!("listen on {address}"))?;
    }
    Ok(())
}

fn overlap(one: &SocketAddr, other: &SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    let shares_ip = one.ip() == other.ip() || (has_wildcard && one.is_ipv4() == other.is_ipv4());
    shares_ip && one.port() == other.port() && one.port() != 0
}

/// The first start creates this file, and no later one changes it.
pub(super) fn lock_file(config: &Config) -> PathBuf {
    config.data_dir.join(AdminSocket::FILE_NAME).with_extension("lock")
}

fn check_directories(config: &Config) -> Result<()> {
    for directory in [&config.data_dir, &config.data_dir.join(SNAPSHOTS_DIR)] {
        check_writable(directory)?;
    }
    check_lock_file(&lock_file(config))?;
    // A start takes the directory that has a trail, or else the first that it can create.
    let of_audit = config.audit.directories(&config.data_dir);
    let checked = match of_audit.iter().find(|directory| has_trail(directory)) {
        Some(trail) => check_writable(trail).and_then(|()| Ok(Store::check_permissions(trail)?)),
        None => {
            let results = of_audit.iter().map(|directory| check_writable(directory));
            results.reduce(Result::or).unwrap_or(Ok(()))
        }
    };
    checked.context("open the audit trail")?;
    if let Some(directory) = config.audit.plain_file.as_deref().filter(|path| path.is_dir()) {
        bail!("audit.path must name a file, but {} is a directory", directory.display());
    }
    if let Some(file) = config.audit.regular_file() {
        let opened = match std::path::absolute(file)?.parent() {
            Some(folder) if !file.exists() => check_writable(folder),
            _ => access(file, Access::WRITE_OK).map_err(Into::into),
        };
        opened.with_context(|| format!("open the audit file {}", file.display()))?;
    }
    Ok(())
}

/// A missing file passes.
fn check_lock_file(file: &Path) -> Result<()> {
    match access(file, Access::WRITE_OK) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(error).with_context(|| format!("open {}", file.display())),
    }
}

/// Checks that this process could create a directory, and files in it.
fn check_writable(directory: &Path) -> Result<()> {
    let failed = || format!("write to {}", directory.display());
    let absolute = std::path::absolute(directory).with_context(failed)?;
    let existing = absolute.ancestors().find(|path| path.exists()).with_context(failed)?;
    ensure!(existing.is_dir(), "{} is not a directory", existing.display());
    access(existing, Access::WRITE_OK | Access::EXEC_OK).with_context(failed)
}
