//! The configuration of `keystead server`: a TOML file, which environment variables override.
//!
//! For example, `KEYSTEAD_TLS_CERTIFICATE` overrides `certificate` in `[tls]`. An unknown setting
//! is rejected, and the error suggests the nearest valid name. Durations and sizes need units.
#![forbid(unsafe_code)]

mod audit;
mod backup;
mod client_ca;
pub mod declared;
mod external;
mod fips;
mod kmip;
mod listen;
mod oidc;
mod otlp;
mod outbound;
mod proxies;
mod quotas;
mod read;
mod redacted_config;
mod seals;
mod settings;
pub mod shared;
#[cfg(test)]
mod tests;
mod timings;
mod transit;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use keystead_lifecycle::seals::AutomaticSeals;
use keystead_net::client_certificate::ClientCaConfig;
use keystead_net::outbound::OutboundProxy;
use keystead_net::proxies::ProxyOptions;
use keystead_net::validity::{self, Validity};
use keystead_oidc::IssuerConfig;
use keystead_raft::{ReadConsistency, Timings};
use keystead_region::quotas::Quotas;
use keystead_region::security::SecuritySettings;
use keystead_telemetry::OtlpSettings;
use keystead_types::{AccountId, Region};

use read::{SettingsReader, env_var, expand_home, misspelt_env_vars, parse_size};
use settings::{SETTINGS, Setting, TABLE_ARRAY_SETTINGS};

pub use audit::AuditConfig;
pub use backup::BackupConfig;
pub use external::ExternalConfig;
pub use fips::FipsSettings;
pub use kmip::KmipConfig;
pub use listen::parse_address;
pub use outbound::outbound_proxy_from_env;
pub use read::{is_plausible_path, parse_duration};
pub use redacted_config::RedactedConfig;

/// The configuration file that commands look for first.
pub const LOCAL_CONFIG: &str = "keystead.toml";
/// The configuration file that packages install.
pub const SYSTEM_CONFIG: &str = "/etc/keystead/keystead.toml";

const MIN_HEAL_AFTER: Duration = Duration::from_secs(5);

/// A validated configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    pub region: Region,
    pub data_dir: PathBuf,
    pub name: String,
    /// How long running requests may take to finish after SIGTERM.
    pub shutdown_grace: Duration,
    /// The listen address for clients.
    pub client_addr: SocketAddr,
    /// The listen address for health, readiness and metrics.
    pub monitoring_addr: SocketAddr,
    /// The listen address for other members. `None` for a single-node cluster.
    pub member_addr: Option<SocketAddr>,
    /// The listen address for other Regions. `None` if no other Region connects.
    pub region_addr: Option<SocketAddr>,
    pub cluster: ClusterConfig,
    pub timings: Timings,
    pub read_consistency: ReadConsistency,
    /// The trusted proxies in front of the node.
    pub proxies: ProxyOptions,
    /// The certificate chain and private key files. `None` for plain HTTP.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// Whether the node renews that certificate.
    pub renews_tls: bool,
    /// The CAs for client certificates of gRPC callers, each with the accounts it may vouch for.
    pub client_cas: Vec<ClientCaConfig>,
    /// The admin listener for remote operators, if there is one.
    pub admin: Option<AdminConfig>,
    /// The seals that the node opens automatically; empty if operators must unseal it.
    pub seals: AutomaticSeals,
    pub backups: Option<BackupConfig>,
    /// The Region and the endpoint of the S3 storage that has backups.
    pub backup_store: (Option<String>, Option<String>),
    pub audit: AuditConfig,
    /// How often the node writes to the replicated state when each key was last used.
    pub usage_report_interval: Duration,
    /// The time within which deleted key material is erased from the disk.
    pub erase_within: Duration,
    /// The free disk space in bytes below which writes are rejected. `None` for the default.
    pub min_free_bytes: Option<u64>,
    /// Resource quotas and request quotas.
    pub quotas: Quotas,
    /// The OIDC issuers for which the operator has configured where to get their signing keys.
    pub oidc_issuers: Vec<IssuerConfig>,
    /// The account whose published keys are at `/.well-known/jwks.json`.
    pub jwks_account: Option<AccountId>,
    /// The account that may see the health of the cluster in the console.
    pub health_account: Option<AccountId>,
    pub transit: Option<keystead_transit::Mounts>,
    /// The listener for KMIP clients, if there is one.
    pub kmip: Option<KmipConfig>,
    /// Security checks that are off by default, because earlier releases did not have them.
    pub security: SecuritySettings,
    pub fips: FipsSettings,
    /// The OpenTelemetry collector to which the node sends metrics and traces.
    pub otlp: OtlpSettings,
    /// The HTTP proxy through which the node reaches other services.
    pub outbound_proxy: Option<OutboundProxy>,
    /// XKS proxies, HSMs and the CAs of attestation documents.
    pub external: ExternalConfig,
    /// The settings that members should share.
    pub shared: shared::SharedSettings,
}

/// The settings of the admin listener for remote operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminConfig {
    pub listen: SocketAddr,
    /// The CA of the operators' certificates.
    pub client_ca: PathBuf,
    /// The listener's certificate chain and private key.
    pub tls: (PathBuf, PathBuf),
}

/// How a node finds other members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The host and port at which other members reach this node. Default: its listen address.
    pub advertise: Option<String>,
    /// The hosts and ports to contact to find the cluster's members.
    pub seeds: Vec<String>,
    pub join_secret_file: Option<PathBuf>,
    /// The number of new nodes to wait for before a cluster is bootstrapped automatically.
    pub bootstrap_expect: Option<usize>,
    /// Whether the new nodes also wait for `keystead cluster create`.
    pub creates_on_request: bool,
    /// Whether to join as a learner, which does not vote.
    pub learner: bool,
    /// Whether this node issues tokens with which operators can unseal other members.
    pub may_unseal_members: bool,
    /// Whether this node takes part in healing.
    pub heals: bool,
    /// A voter that has been silent for this long loses its vote to a successor.
    pub heal_after: Duration,
}

impl Config {
    /// Reads a file, applies the environment variables and validates the result.
    pub fn load(path: &Path) -> Result<Self> {
        let read = || format!("read configuration {}", path.display());
        let text = keystead_files::text::read(path).with_context(read)?;
        Self::parse(&text, env_var).with_context(read)
    }

    /// Returns warnings about likely mistakes that do not prevent the node from starting.
    pub fn warnings(&self) -> Vec<String> {
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let mut warnings: Vec<_> = misspelt_env_vars(SETTINGS, names)
            .into_iter()
            .map(|(name, known)| format!("{name} is not a setting; did you mean {known}?"))
            .collect();
        for seed in self.cluster.seeds.iter().chain(&self.cluster.advertise) {
            let port = seed.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
            if seed.contains("://") || !matches!(port, Some(Ok(_))) {
                warnings.push(format!("{seed:?} is not HOST:PORT, such as kms-0.example:9471"));
            }
        }
        let usual_heal_after =
            settings::CLUSTER_HEAL_AFTER.default_value().and_then(|text| parse_duration(text).ok());
        if !self.cluster.heals && Some(self.cluster.heal_after) != usual_heal_after {
            warnings.push("cluster.heal_after has no effect without cluster.heal".to_owned());
        }
        let everywhere = self.member_addr.is_some_and(|address| address.ip().is_unspecified());
        if everywhere && self.cluster.advertise.is_none() {
            warnings.push(
                "set cluster.advertise to the host and port at which other members reach this node"
                    .to_owned(),
            );
        }
        let certificates = self.tls.iter().chain(self.admin.as_ref().map(|admin| &admin.tls));
        let of_kmip = self.kmip.as_ref().map(|kmip| &kmip.tls);
        let files: BTreeSet<_> = certificates.chain(of_kmip).map(|(file, _)| file).collect();
        for certificate in files {
            let served = keystead_lifecycle::renewal::served_file(certificate, &self.data_dir);
            warnings.extend(keystead_net::tls::certificate_warnings(&served).into_iter().flatten());
        }
        let of_callers = self.client_cas.iter().map(|ca| &ca.file);
        for file in of_callers.chain(self.admin.as_ref().map(|admin| &admin.client_ca)) {
            warnings.extend(keystead_net::client_certificate::ca_file_warnings(file));
        }
        warnings.extend(self.otlp.warnings());
        warnings.extend(self.fips.warning());
        warnings.extend(self.audit.warnings());
        let unsafe_settings = self.security.unsafe_settings();
        warnings
            .extend(unsafe_settings.map(|off| format!("set {} = true: {}", off.setting, off.risk)));
        warnings
    }

    /// Returns the trusted CAs of whose expiry operators are warned.
    pub fn trusted_cas(&self) -> Vec<Validity> {
        let mut cas = Vec::new();
        let of_clients = self.client_cas.iter().map(|ca| &ca.file);
        for file in of_clients.chain(self.admin.as_ref().map(|admin| &admin.client_ca)) {
            cas.extend(validity::of_ca_file(file));
        }
        let mut of_services = self.external.ca_files();
        of_services.extend(self.oidc_issuers.iter().filter_map(|issuer| issuer.ca_file.clone()));
        of_services.extend(self.otlp.ca_file.clone());
        for file in of_services {
            // This may be a bundle of public CAs, in which some unused CA is always about to expire.
            cas.extend(validity::of_ca_file(&file).into_iter().max_by_key(|ca| ca.expires));
        }
        cas
    }

    fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let read = SettingsReader::new(text, SETTINGS, TABLE_ARRAY_SETTINGS, variable)?;
        let tls = read_cert_and_key_paths(&read, settings::TLS_CERTIFICATE, settings::TLS_KEY)?;
        let clients = listen::address_or_default(&read, settings::LISTEN_CLIENTS)?;
        refuse_plain_http(clients, tls.is_some(), read.flag(settings::LISTEN_ALLOW_PLAIN_HTTP)?)?;
        let client_authorities = client_ca::read_client_cas(&read)?;
        if tls.is_none() && !client_authorities.is_empty() {
            bail!("client_ca requires [tls]: client certificates are sent over TLS");
        }
        let renews_tls = read.flag(settings::TLS_RENEW)?;
        if tls.is_none() && renews_tls {
            bail!("tls.renew requires tls.certificate and tls.key");
        }
        let proxies = proxies::read_proxies(&read)?;
        let has_remote_clients = !clients.ip().is_loopback() || proxies.proxy_protocol;
        let may_get_plain_http = proxies.forwarded_headers || (tls.is_none() && has_remote_clients);
        Ok(Self {
            region: read.required_text(settings::REGION)?.parse()?,
            data_dir: expand_home(&read.required_text(settings::DATA_DIR)?)?,
            name: read.text(settings::NAME)?.map_or_else(host_name, Ok)?,
            shutdown_grace: read.duration(settings::SHUTDOWN_GRACE)?,
            client_addr: clients,
            monitoring_addr: listen::address_or_default(&read, settings::LISTEN_OPERATIONS)?,
            member_addr: listen::read_address(&read, settings::LISTEN_PEERS)?,
            region_addr: listen::read_address(&read, settings::LISTEN_REGIONS)?,
            cluster: read_cluster(&read)?,
            timings: timings::read_timings(&read)?,
            read_consistency: read_consistency(&read)?,
            proxies,
            admin: read_admin(&read, tls.as_ref())?,
            kmip: kmip::read(
                &read,
                read_cert_and_key_paths(&read, settings::KMIP_CERTIFICATE, settings::KMIP_KEY)?,
                tls.as_ref(),
            )?,
            tls,
            renews_tls,
            client_cas: client_authorities,
            seals: seals::read_seals(&read)?,
            backups: backup::read_backups(&read)?,
            backup_store: backup::read_backup_store(&read)?,
            audit: audit::read_audit(&read)?,
            usage_report_interval: read_duration_up_to_a_day(
                &read,
                settings::KEYS_USE_INTERVAL,
                1,
            )?,
            erase_within: read_duration_up_to_a_day(&read, settings::KEYS_ERASE_WITHIN, 4)?,
            min_free_bytes: read.parse_with(settings::STORAGE_MIN_FREE, parse_size)?,
            quotas: quotas::read_quotas(&read)?,
            oidc_issuers: oidc::read_issuers(&read)?,
            transit: transit::read(&read)?,
            health_account: read.parse_with(settings::HEALTH_ACCOUNT, |id| Ok(id.parse()?))?,
            jwks_account: read.parse_with(settings::JWKS_ACCOUNT, |id| Ok(id.parse()?))?,
            security: SecuritySettings {
                require_token_proof: read.flag(settings::SECURITY_REQUIRE_TOKEN_PROOF)?,
                require_publish_permission: read
                    .flag(settings::SECURITY_REQUIRE_PUBLISH_PERMISSION)?,
                require_tls_for_secrets: read.flag(settings::SECURITY_REQUIRE_TLS_FOR_SECRETS)?,
                may_get_plain_http,
            },
            fips: FipsSettings::read(&read)?,
            otlp: otlp::read_otlp(&read)?,
            outbound_proxy: outbound::read_proxy(&read)?,
            external: ExternalConfig::read(&read)?,
            shared: shared::of_table(read.table()),
        })
    }
}

/// Whether a path exists. A broken symlink counts as existing. Otherwise the caller would fall back
/// to its next default path, which may belong to another node.
pub fn path_exists(path: &str) -> bool {
    std::fs::symlink_metadata(path).is_ok()
}

fn read_cluster(read: &SettingsReader) -> Result<ClusterConfig> {
    let heal_after = read.duration(settings::CLUSTER_HEAL_AFTER)?;
    let cluster = ClusterConfig {
        advertise: read.text(settings::CLUSTER_ADVERTISE)?,
        seeds: read.string_list(settings::CLUSTER_SEEDS)?,
        join_secret_file: read.path(settings::CLUSTER_JOIN_SECRET)?,
        bootstrap_expect: read.number(settings::CLUSTER_EXPECT)?,
        creates_on_request: read.flag(settings::CLUSTER_CREATE_ON_REQUEST)?,
        learner: read.flag(settings::CLUSTER_LEARNER)?,
        may_unseal_members: read.flag(settings::CLUSTER_UNSEAL_MEMBERS)?,
        heals: read.flag(settings::CLUSTER_HEAL)?,
        heal_after,
    };
    if cluster.heal_after < MIN_HEAL_AFTER {
        bail!("cluster.heal_after must be at least {MIN_HEAL_AFTER:?}");
    }
    if cluster.bootstrap_expect.is_some() && cluster.join_secret_file.is_none() {
        bail!(
            "cluster.expect requires cluster.join_secret, by which new nodes authenticate each \
            other"
        );
    }
    Ok(cluster)
}

fn read_consistency(read: &SettingsReader) -> Result<ReadConsistency> {
    let bound = read.duration(settings::READS_BOUND)?;
    match read.required_text(settings::READS_MODE)?.as_str() {
        "strict" if !read.is_set(settings::READS_BOUND) => Ok(ReadConsistency::Strict),
        "strict" => bail!("reads.bound requires reads.mode = \"bounded\""),
        "bounded" => Ok(ReadConsistency::Bounded(bound)),
        other => bail!("invalid reads.mode {other:?}: must be strict or bounded"),
    }
}

fn read_duration_up_to_a_day(
    read: &SettingsReader,
    setting: Setting,
    min_seconds: u64,
) -> Result<Duration> {
    let given = read.duration(setting)?;
    if !(Duration::from_secs(min_seconds)..=Duration::from_secs(24 * 3600)).contains(&given) {
        bail!("{setting} must be between {min_seconds}s and 24h");
    }
    Ok(given)
}

fn read_cert_and_key_paths(
    read: &SettingsReader,
    certificate: Setting,
    key: Setting,
) -> Result<Option<(PathBuf, PathBuf)>> {
    match (read.path(certificate)?, read.path(key)?) {
        (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
        (None, None) => Ok(None),
        _ => bail!("set both {certificate} and {key}, or neither"),
    }
}

fn read_admin(
    read: &SettingsReader,
    tls: Option<&(PathBuf, PathBuf)>,
) -> Result<Option<AdminConfig>> {
    let client_ca = read.path(settings::ADMIN_CLIENT_CA)?;
    let own = read_cert_and_key_paths(read, settings::ADMIN_CERTIFICATE, settings::ADMIN_KEY)?;
    let Some(listen) = listen::read_address(read, settings::ADMIN_LISTEN)? else {
        if client_ca.is_some() || own.is_some() {
            bail!("[admin] requires admin.listen, such as listen = \"0.0.0.0:9473\"");
        }
        return Ok(None);
    };
    let client_ca = client_ca.context(
        "admin.listen requires admin.client_ca: a CA that signs only operators' certificates",
    )?;
    let tls = own.or_else(|| tls.cloned()).context(
        "admin.listen requires a certificate: set admin.certificate and admin.key, or [tls]",
    )?;
    Ok(Some(AdminConfig { listen, client_ca, tls }))
}

fn refuse_plain_http(clients: SocketAddr, tls: bool, allowed: bool) -> Result<()> {
    if tls || allowed || clients.ip().is_loopback() {
        return Ok(());
    }
    bail!(
        "listen.clients = {clients} accepts connections from other machines without TLS; set \
        tls.certificate and tls.key, or listen.allow_plain_http = true if a proxy terminates TLS"
    )
}

fn host_name() -> Result<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname")
        .context("name is not set and the host name cannot be read")?;
    Ok(name.trim().to_owned())
}
