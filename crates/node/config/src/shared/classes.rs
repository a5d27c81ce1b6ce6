//! What the cluster does with each setting. A test demands that each is in exactly one list.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Adopted(Form),
    Compared,
    ComparedByPresence,
    Local,
}

/// How a value is written in a configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Flag,
    Number,
    Text,
    Duration,
    List,
    /// A listen address. It suits another machine only if it stands for all addresses.
    Port,
}

/// Returns the class of each list that has this setting.
pub(super) fn classes_of(name: &str) -> impl Iterator<Item = Class> {
    let adopted = ADOPTED.iter().filter(move |(known, _)| *known == name);
    let others = [
        (COMPARED, Class::Compared),
        (COMPARED_BY_PRESENCE, Class::ComparedByPresence),
        (LOCAL, Class::Local),
    ];
    let others = others.map(|(list, class)| list.contains(&name).then_some(class));
    adopted.map(|(_, form)| Class::Adopted(*form)).chain(others.into_iter().flatten())
}

/// A machine that lacks one of these gets the cluster's value. None of them may name a file, a module
/// or a destination, or make a node trust anybody. `docs/operate/configuration.md#settings-that-members-share` lists them.
const ADOPTED: &[(&str, Form)] = &[
    ("jwks.account", Form::Text),
    ("transit.account", Form::Text),
    ("transit.mounts", Form::List),
    ("transit.max_token_lifetime", Form::Duration),
    ("transit.narrow_permissions", Form::Flag),
    ("kmip.listen", Form::Port),
    ("kmip.account", Form::Text),
    ("security.require_token_proof", Form::Flag),
    ("security.require_publish_permission", Form::Flag),
    ("security.require_tls_for_secrets", Form::Flag),
    ("tls.renew", Form::Flag),
    ("cluster.heal", Form::Flag),
    ("cluster.heal_after", Form::Duration),
    ("cluster.heartbeat_interval", Form::Duration),
    ("cluster.election_timeout", Form::Duration),
    ("backup.every", Form::Duration),
    ("backup.keep", Form::Number),
    ("audit.when_full", Form::Text),
    ("audit.drop_for_space", Form::Flag),
    ("audit.keep_for", Form::Duration),
    ("audit.keep_changes_for", Form::Duration),
    ("audit.sync_before_reply", Form::Flag),
    ("keys.use_interval", Form::Duration),
    ("keys.erase_within", Form::Duration),
    ("quotas.keys_per_account", Form::Number),
    ("quotas.aliases_per_key", Form::Number),
    ("quotas.grants_per_key", Form::Number),
    ("quotas.tags_per_key", Form::Number),
    ("quotas.stored_keys_per_key", Form::Number),
    ("quotas.policy_size", Form::Number),
];

/// A default counts as not set. Each duration is in its largest unit.
pub(super) const DEFAULTS: &[(&str, &str)] = &[
    ("transit.mounts", "transit"),
    ("transit.max_token_lifetime", "32d"),
    ("cluster.heal_after", "5m"),
    ("cluster.heartbeat_interval", "100ms"),
    ("cluster.election_timeout", "400ms"),
    ("backup.every", "1d"),
    ("backup.keep", "7"),
    ("audit.when_full", "drop_oldest"),
    ("audit.keep_for", "90d"),
    ("audit.keep_changes_for", "3650d"),
    ("audit.deliver_every", "5m"),
    ("keys.use_interval", "1m"),
    ("keys.erase_within", "1h"),
    ("quotas.keys_per_account", "100000"),
    ("quotas.aliases_per_key", "50"),
    ("quotas.grants_per_key", "50000"),
    ("quotas.tags_per_key", "50"),
    ("quotas.stored_keys_per_key", "100000"),
    ("quotas.policy_size", "32768"),
];

/// The cluster records these, and only a person sets them.
const COMPARED: &[&str] = &[
    "listen.allow_plain_http",
    "proxies.trusted",
    "proxies.protocol",
    "proxies.forwarded",
    "health.account",
    "outbound.proxy",
    "outbound.no_proxy",
    "transit.decrypt_repeated_names",
    "fips.require_module",
    "fips.refuse_unapproved",
    "seal.pkcs11_token",
    "seal.pkcs11_key",
    "seal.kms_key",
    "seal.kms_region",
    "seal.kms_endpoint",
    "backup.copy_to",
    "backup.archive",
    "backup.archive_to",
    "backup.archive_before_use",
    "backup.s3_region",
    "backup.s3_endpoint",
    "otlp.endpoint",
    "audit.deliver_to",
    "audit.deliver_every",
    "audit.s3_region",
    "audit.s3_endpoint",
    "client_ca.accounts",
    "client_ca.spiffe",
    "oidc.issuer.url",
    "oidc.issuer.jwks_url",
    "xks_proxy.endpoint",
    "xks_proxy.accounts",
    "xks_proxy.address",
    "xks_proxy.vpc_endpoint_service",
    "xks_proxy.timeout",
    "hsm.cluster_id",
    "hsm.accounts",
    "hsm.token",
    "hsm.timeout",
    "request_quota.account",
    "request_quota.symmetric",
    "request_quota.rsa",
    "request_quota.ecc",
    "request_quota.ml_dsa",
    "request_quota.ml_kem",
    "request_quota.ecc_key_pairs",
    "request_quota.rsa_2048_key_pairs",
    "request_quota.rsa_3072_key_pairs",
    "request_quota.rsa_4096_key_pairs",
    "request_quota.describe",
    "request_quota.policies",
    "request_quota.lists",
    "request_quota.key_lists",
    "request_quota.grants",
    "request_quota.changes",
    "request_quota.tags",
    "request_quota.import_parameters",
    "request_quota.keys",
    "request_quota.iam",
];

/// The cluster records only that these are set. Files and addresses may differ between machines, and
/// a user may have pasted a secret in place of a name.
const COMPARED_BY_PRESENCE: &[&str] = &[
    "listen.regions",
    "tls.certificate",
    "kmip.certificate",
    "admin.client_ca",
    "admin.certificate",
    "seal.path",
    "seal.pkcs11_module",
    "backup.folder",
    "otlp.ca_file",
    "otlp.headers_file",
    "attestation.ca_file",
    "client_ca.file",
    "oidc.issuer.jwks_file",
    "oidc.issuer.ca_file",
    "oidc.issuer.token_file",
    "xks_proxy.ca_file",
    "hsm.module",
    "hsm.user",
    "hsm.trust_anchor_file",
];

/// These belong to one machine, or always come with a setting above. The cluster does not record them.
const LOCAL: &[&str] = &[
    "region",
    "data_dir",
    "name",
    "shutdown_grace",
    "listen.clients",
    "listen.operations",
    "listen.peers",
    "listen.dual_stack",
    "cluster.advertise",
    "cluster.seeds",
    "cluster.join_secret",
    "cluster.expect",
    "cluster.create_on_request",
    "cluster.learner",
    "cluster.unseal_members",
    "reads.mode",
    "reads.bound",
    "tls.key",
    "kmip.key",
    "admin.listen",
    "admin.key",
    "seal.copied_from",
    "seal.pkcs11_pin_file",
    "otlp.interval",
    "otlp.trace_one_in",
    "audit.directory",
    "audit.max_size",
    "audit.path",
    "audit.rotate_at",
    "audit.rotate_keep",
    "storage.min_free",
];
