//! The command line of `keystead cluster prepare`, and the checks of its single values.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use keystead_net::bearer_secrets::parse_secure_url;
use keystead_types::{AccountId, Region};
use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

use super::issuer_policy::IssuerArguments;
use super::succession::RenewalArguments;
use crate::prepared::machine_folder::ADMINISTRATOR;

pub use crate::prepared::operator_profile::CLIENT_PORT;

/// The package's unit hides or protects these directories, or the node has other files there.
const NOT_FOR_BACKUPS: &[&str] = &[
    "/boot",
    "/dev",
    "/etc",
    "/home",
    "/proc",
    "/root",
    "/run",
    "/sys",
    "/tmp",
    "/usr",
    "/var/backups/keystead",
    "/var/lib/keystead",
    "/var/log/keystead",
    "/var/tmp",
];

/// Arguments of `keystead cluster prepare`.
#[derive(Args)]
pub struct PrepareArguments {
    /// Directory to write; it must not exist yet.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Region that the cluster serves, such as eu-central-1; it is part of every ARN.
    #[arg(long, value_name = "REGION", value_parser = parse_region, required_unless_present = "kit", conflicts_with = "kit")]
    pub region: Option<Region>,
    /// DNS names or IPv4 addresses of all machines, separated by commas.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', value_parser = parse_host, required_unless_present = "kit")]
    pub machines: Vec<String>,
    /// Address that clients use; it goes into all certificates and the profile. Default port: 9470.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = parse_endpoint)]
    pub load_balancer: Option<Endpoint>,
    /// Id of the first account: twelve digits; default: a random one.
    #[arg(long, value_name = "ID", conflicts_with = "kit")]
    pub account: Option<AccountId>,
    /// Directory with your own ca.pem, and HOST.crt and HOST.key, or tls.crt and tls.key for all machines.
    #[arg(long, value_name = "DIR")]
    pub certificates: Option<PathBuf>,
    /// Serve Vault's transit API, with the keys of the first account.
    #[arg(long)]
    pub transit: bool,
    /// Serve KMIP on port 5696, for the first account; with --backups, new keys wait for the archive.
    #[arg(long)]
    pub kmip: bool,
    #[command(flatten)]
    pub issuers: IssuerArguments,

    /// Bucket for backups and the archive, as s3://BUCKET/PREFIX, or a directory that all machines mount.
    #[arg(long, value_name = "PLACE", value_parser = parse_backups, help_heading = "Buckets")]
    pub backups: Option<String>,
    /// Bucket for the audit trail, as s3://BUCKET/PREFIX.
    #[arg(long, value_name = "URL", value_parser = parse_bucket, help_heading = "Buckets")]
    pub audit: Option<String>,
    /// Endpoint of a store that is compatible with S3; default: AWS.
    #[arg(long, value_name = "URL", value_parser = parse_store, help_heading = "Buckets")]
    pub s3_endpoint: Option<String>,
    /// Region of the buckets; default: that of the cluster.
    #[arg(long, value_name = "REGION", value_parser = parse_store_region, help_heading = "Buckets")]
    pub s3_region: Option<String>,
    /// PEM file with the private CA of that store.
    #[arg(long, value_name = "FILE", help_heading = "Buckets")]
    pub s3_ca: Option<PathBuf>,
    /// Credentials of the nodes for the buckets; default: those of the kit, else ask.
    #[arg(long, value_enum, value_name = "SOURCE", help_heading = "Buckets")]
    pub s3_credentials: Option<S3Credentials>,

    /// Recovery kit of a cluster: write its folders again, with new certificates.
    #[arg(long, value_name = "FILE", help_heading = "An existing cluster")]
    pub kit: Option<PathBuf>,
    /// Add this machine to those of the kit; may be repeated.
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = parse_host, conflicts_with_all = ["region", "machines"], help_heading = "An existing cluster")]
    pub add_machine: Vec<String>,
    /// Replace this secret in the new kit, not in the cluster; may be repeated.
    #[arg(
        long,
        value_enum,
        value_name = "SECRET",
        value_delimiter = ',',
        conflicts_with = "region",
        help_heading = "An existing cluster"
    )]
    pub replace: Vec<Replaced>,
    /// Remove this option of an earlier run from the new kit; may be repeated.
    #[arg(
        long,
        value_enum,
        value_name = "OPTION",
        value_delimiter = ',',
        conflicts_with = "region",
        help_heading = "An existing cluster"
    )]
    pub remove: Vec<Removed>,
    /// Seal file that the nodes use now, if you have replaced the one of the kit.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with = "region",
        help_heading = "An existing cluster"
    )]
    pub seal_file: Option<PathBuf>,
    /// Join secret that the nodes use now, if you have replaced the one of the kit.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with = "region",
        help_heading = "An existing cluster"
    )]
    pub join_secret: Option<PathBuf>,
    /// Write only a folder and a profile for a restore drill on this machine.
    #[arg(long = "drill-machine", alias = "drill", value_name = "HOST", value_parser = parse_host, conflicts_with_all = NOT_FOR_DRILLS, help_heading = "An existing cluster")]
    pub drill: Option<String>,
    /// Write only the profile of a further operator with this name.
    #[arg(long, value_name = "NAME", value_parser = parse_operator, requires = "kit", conflicts_with_all = NOT_FOR_DRILLS, conflicts_with_all = NOT_FOR_PROFILES, help_heading = "An existing cluster")]
    pub operator: Option<String>,
    /// Write only the profile of an operator who can read and cannot change anything.
    #[arg(long, value_name = "NAME", value_parser = parse_operator, requires = "kit", conflicts_with_all = NOT_FOR_DRILLS, conflicts_with_all = NOT_FOR_PROFILES, conflicts_with = "operator", help_heading = "An existing cluster")]
    pub reader: Option<String>,
    #[command(flatten)]
    pub renewal: RenewalArguments,
}

/// Beside those of [`NOT_FOR_DRILLS`]. A profile alone comes without a new kit.
const NOT_FOR_PROFILES: [&str; 8] = [
    "drill",
    "replace",
    "remove",
    "backups",
    "s3_endpoint",
    "s3_region",
    "s3_ca",
    "s3_credentials",
];

const NOT_FOR_DRILLS: [&str; 10] = [
    "region",
    "machines",
    "add_machine",
    "load_balancer",
    "certificates",
    "transit",
    "kmip",
    "audit",
    "seal_file",
    "join_secret",
];

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum S3Credentials {
    /// Prompt for an access key.
    Ask,
    /// Store no access key, because the machines have a role.
    Role,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Replaced {
    /// Prompt for the new passphrase of the kit and the folders.
    Passphrase,
    /// Prompt for the access key that the administrator has now.
    AdminKey,
    /// Generate a seal file and a join secret, for a restore on empty machines.
    SealFile,
    /// Generate a CA for the nodes' certificates, which all clients must then trust.
    Ca,
    /// Generate a CA for operators, which excludes all earlier profiles.
    OperatorCa,
}

/// The bucket for backups is not among these, because a lost site needs it.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Removed {
    LoadBalancer,
    Audit,
    S3Endpoint,
    S3Region,
    S3Ca,
    Transit,
    Kmip,
    AutoRenew,
    PreviousCas,
    RiskForgedNames,
    RiskForgedAddresses,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
}

fn parse_region(text: &str) -> Result<Region> {
    text.parse().context("expected a name in lower case, such as eu-central-1")
}

/// A host name also names a folder and appears in TOML, so nothing else may pass.
fn parse_host(text: &str) -> Result<String> {
    let host = text.trim().to_ascii_lowercase();
    if let Ok(address) = host.parse::<Ipv4Addr>() {
        ensure!(!address.is_unspecified(), "other machines cannot connect to this address");
        return Ok(host);
    }
    ensure!(
        !host.contains(':'),
        "give a name without a scheme or a port, such as kms-0.example; for IPv6, use a DNS name"
    );
    let is_name = DnsName::try_from(host.as_str()).is_ok();
    ensure!(
        is_name && !host.contains('_') && !host.ends_with('.'),
        "expected an IPv4 address, or a DNS name of letters, digits and hyphens with dots between \
         them, such as kms-0.example"
    );
    Ok(host)
}

fn parse_operator(text: &str) -> Result<String> {
    let name = text.to_ascii_lowercase();
    ensure!(
        DnsName::try_from(name.as_str()).is_ok() && !name.ends_with('.'),
        "expected a name of letters, digits, hyphens and dots, such as carol"
    );
    ensure!(name != ADMINISTRATOR, "this is the name in the administrator's profile");
    Ok(name)
}

fn parse_endpoint(text: &str) -> Result<Endpoint> {
    let Some((host, port)) = text.rsplit_once(':') else {
        return Ok(Endpoint { host: parse_host(text)?, port: CLIENT_PORT });
    };
    let port = port.parse().ok().filter(|port| *port != 0);
    let port = port.context("expected HOST or HOST:PORT, such as kms.example:443")?;
    Ok(Endpoint { host: parse_host(host)?, port })
}

/// A directory's name also appears in a systemd unit, where many characters have a meaning.
fn parse_backups(text: &str) -> Result<String> {
    let Some(below_root) = text.strip_prefix('/') else {
        return parse_bucket(text).ok().context(
            "expected s3://BUCKET, s3://BUCKET/PREFIX, or the absolute path of a directory",
        );
    };
    let below_root = below_root.trim_end_matches('/');
    ensure!(
        below_root.split('/').all(|part| is_word(part) && !matches!(part, "." | "..")),
        "expected a path of letters, digits, hyphens, dots and underscores, such as /mnt/backups"
    );
    for other in NOT_FOR_BACKUPS {
        ensure!(
            !Path::new(text).starts_with(other) && !Path::new(other).starts_with(text),
            "the service cannot keep copies in or above {other}; use a path such as /mnt/backups"
        );
    }
    Ok(format!("/{below_root}"))
}

fn parse_bucket(text: &str) -> Result<String> {
    let bucket = text.strip_prefix("s3://").and_then(|rest| rest.split('/').next());
    ensure!(
        bucket.is_some_and(is_word) && !text.contains(char::is_control),
        "expected s3://BUCKET or s3://BUCKET/PREFIX"
    );
    Ok(text.to_owned())
}

fn parse_store(text: &str) -> Result<String> {
    ensure!(!text.contains('@'), "give the URL without a user and a password");
    ensure!(parse_secure_url(text).is_some(), "expected a URL that begins with https://");
    Ok(text.to_owned())
}

fn parse_store_region(text: &str) -> Result<String> {
    ensure!(is_word(text), "expected a name such as eu-central-1");
    Ok(text.to_owned())
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|one| one.is_ascii_alphanumeric() || "-._".contains(one))
}
