//! Declares each setting: its section, name, type, default, class and description.
//!
//! `scripts/reference` writes the manual's page from these rows, and a test compares the chart with them.

use super::Class::{Adopted, Compared, ComparedByPresence, Local};
use super::Fallback::{Described, Required, Unset, Value};
use super::Setting;
use super::Type::{
    Address, Duration, Flag, List, Number, Path, SecretFile, SecretFiles, Size, Text,
};

/// Defines a constant for each setting, and a list of them all.
macro_rules! declare {
    ($(#[$attribute:meta])* $list:ident {$(
        $constant:ident =
            ($section:literal, $name:literal, $type:ident, $default:expr, $class:ident, $description:literal);
    )*}) => {
        $(#[doc = $description]
        pub const $constant: Setting = Setting {
            section: $section,
            name: $name,
            value_type: $type,
            default: $default,
            class: $class,
        };)*

        $(#[$attribute])*
        pub const $list: &[Setting] = &[$($constant),*];
    };
}

declare! {
    /// The settings that an environment variable can override.
    SETTINGS {
        REGION = ("", "region", Text, Required, Local,
            "Region that this node serves");
        DATA_DIR = ("", "data_dir", Path, Required, Local,
            "data directory");
        NAME = ("", "name", Text, Described("the host name"), Local,
            "name of this node");
        SHUTDOWN_GRACE = ("", "shutdown_grace", Duration, Value("10s"), Local,
            "how long requests may take to finish after SIGTERM");

        LISTEN_CLIENTS = ("listen", "clients", Address, Value("127.0.0.1:9470"), Local,
            "address for clients");
        LISTEN_OPERATIONS = ("listen", "operations", Address, Value("127.0.0.1:9472"), Local,
            "address for health, readiness and metrics");
        LISTEN_PEERS = ("listen", "peers", Address, Unset, Local,
            "address for other members; required for a cluster of several nodes");
        LISTEN_REGIONS = ("listen", "regions", Address, Described("none"), ComparedByPresence,
            "address for other Regions");
        LISTEN_DUAL_STACK = ("listen", "dual_stack", Flag, Value("false"), Local,
            "0.0.0.0 also takes IPv6, if the machine has it");
        LISTEN_ALLOW_PLAIN_HTTP = ("listen", "allow_plain_http", Flag, Value("false"), Compared,
            "accept clients on other machines without TLS");

        CLUSTER_ADVERTISE = ("cluster", "advertise", Text, Unset, Local,
            "host and port at which other members reach this node");
        CLUSTER_SEEDS = ("cluster", "seeds", List, Unset, Local,
            "hosts and ports of members to join");
        CLUSTER_JOIN_SECRET = ("cluster", "join_secret", SecretFile, Unset, Local,
            "file with at least 32 random characters, the same on all nodes");
        CLUSTER_EXPECT = ("cluster", "expect", Number, Unset, Local,
            "number of new nodes that create a cluster automatically");
        CLUSTER_CREATE_ON_REQUEST = ("cluster", "create_on_request", Flag, Value("false"), Local,
            "with expect: create a cluster only after `keystead cluster create`");
        CLUSTER_LEARNER = ("cluster", "learner", Flag, Value("false"), Local,
            "join without a vote");
        CLUSTER_UNSEAL_MEMBERS = ("cluster", "unseal_members", Flag, Value("false"), Local,
            "let operators unseal other members with tokens of this node");
        CLUSTER_HEAL = ("cluster", "heal", Flag, Value("false"), Adopted,
            "replace dead voters and damaged databases, and hand over when the disk hangs");
        CLUSTER_HEAL_AFTER = ("cluster", "heal_after", Duration, Value("5m"), Adopted,
            "with heal: how long a voter must be silent to lose its vote to a new member");
        CLUSTER_HEARTBEAT_INTERVAL = ("cluster", "heartbeat_interval", Duration, Value("100ms"), Adopted,
            "time between the leader's heartbeats");
        CLUSTER_ELECTION_TIMEOUT = ("cluster", "election_timeout", Duration, Value("400ms"), Adopted,
            "how long a heartbeat keeps the leader in office; the same on all members");

        READS_MODE = ("reads", "mode", Text, Value("strict"), Local,
            "strict or bounded");
        READS_BOUND = ("reads", "bound", Duration, Value("100ms"), Local,
            "maximum age of the state in bounded reads");

        PROXIES_TRUSTED = ("proxies", "trusted", List, Unset, Compared,
            "addresses and CIDR ranges of trusted proxies");
        PROXIES_PROTOCOL = ("proxies", "protocol", Flag, Value("false"), Compared,
            "trusted proxies send the PROXY protocol, version 1 or 2");
        PROXIES_FORWARDED = ("proxies", "forwarded", Flag, Value("false"), Compared,
            "trusted proxies send X-Forwarded-For");

        OUTBOUND_PROXY = ("outbound", "proxy", Text, Described("none"), Compared,
            "HTTP proxy for HTTPS connections to other services");
        OUTBOUND_NO_PROXY = ("outbound", "no_proxy", List, Unset, Compared,
            "domains, addresses and CIDR ranges that are reached without it");

        TLS_CERTIFICATE = ("tls", "certificate", Path, Unset, ComparedByPresence,
            "PEM file with the certificate chain for clients");
        TLS_KEY = ("tls", "key", SecretFile, Unset, Local,
            "PEM file with its private key");
        TLS_RENEW = ("tls", "renew", Flag, Value("false"), Adopted,
            "renew the certificate if it comes from a recovery kit");

        JWKS_ACCOUNT = ("jwks", "account", Text, Described("none"), Adopted,
            "account whose published keys are at /.well-known/jwks.json");

        HEALTH_ACCOUNT = ("health", "account", Text, Described("none"), Compared,
            "account that may see the cluster's health in the console");

        TRANSIT_ACCOUNT = ("transit", "account", Text, Described("none, and that API is off"), Adopted,
            "account whose keys Vault's transit API serves");
        TRANSIT_MOUNTS = ("transit", "mounts", List, Value("transit"), Adopted,
            "list of the paths below /v1/ at which it is served");
        TRANSIT_MAX_TOKEN_LIFETIME = ("transit", "max_token_lifetime", Duration, Value("32d"), Adopted,
            "time after which no renewal extends a token");
        TRANSIT_APPROLE_LEASE = ("transit", "approle_lease", Duration, Value("1h"), Adopted,
            "first lease of a login with AppRole, for clients that never renew");
        TRANSIT_NARROW_PERMISSIONS = ("transit", "narrow_permissions", Flag, Value("false"), Adopted,
            "refuse the uses of transit that 0.5.0 added to existing permissions");
        TRANSIT_DECRYPT_REPEATED_NAMES = ("transit", "decrypt_repeated_names", Flag, Value("false"), Compared,
            "decrypt with the last value of a name that a context repeats");

        KMIP_LISTEN = ("kmip", "listen", Address, Described("none, and KMIP is off"), Adopted,
            "address for KMIP clients, such as 0.0.0.0:5696");
        KMIP_ACCOUNT = ("kmip", "account", Text, Unset, Adopted,
            "account whose enrolled certificates the KMIP listener serves");
        KMIP_CERTIFICATE = ("kmip", "certificate", Path, Described("tls.certificate"), ComparedByPresence,
            "PEM file with the chain of that listener");
        KMIP_KEY = ("kmip", "key", SecretFile, Described("tls.key"), Local,
            "PEM file with its private key");

        SECURITY_REQUIRE_TOKEN_PROOF = ("security", "require_token_proof", Flag, Value("false"), Adopted,
            "refuse session tokens in gRPC calls that do not prove their secret");
        SECURITY_REQUIRE_PUBLISH_PERMISSION = ("security", "require_publish_permission", Flag, Value("false"), Adopted,
            "require kms:PublishKey for aliases that publish a key");
        SECURITY_REQUIRE_TLS_FOR_SECRETS = ("security", "require_tls_for_secrets", Flag, Value("false"), Adopted,
            "refuse tokens and logins that come from other machines without TLS");

        FIPS_REQUIRE_MODULE = ("fips", "require_module", Flag, Value("false"), Compared,
            "the ordinary build refuses to start");
        FIPS_REFUSE_UNAPPROVED = ("fips", "refuse_unapproved", Flag, Value("false"), Compared,
            "refuse requests and seals that the FIPS module does not approve");

        ADMIN_LISTEN = ("admin", "listen", Address, Described("none"), Local,
            "address for operators on other machines");
        ADMIN_CLIENT_CA = ("admin", "client_ca", Path, Unset, ComparedByPresence,
            "PEM file with the CA of the operators' certificates");
        ADMIN_CERTIFICATE = ("admin", "certificate", Path, Described("tls.certificate"), ComparedByPresence,
            "PEM file with the certificate chain for operators");
        ADMIN_KEY = ("admin", "key", SecretFile, Unset, Local,
            "PEM file with its private key");

        SEAL_PATH = ("seal", "path", SecretFiles, Unset, ComparedByPresence,
            "seal files: 32 bytes each, mode 0400");
        SEAL_COPIED_FROM = ("seal", "copied_from", Path, Unset, Local,
            "directory from which each start copies the seal files, to watch it");
        SEAL_PKCS11_MODULE = ("seal", "pkcs11_module", Path, Unset, ComparedByPresence,
            "library of a PKCS#11 token (HSM)");
        SEAL_PKCS11_TOKEN = ("seal", "pkcs11_token", Text, Unset, Compared,
            "label of the token");
        SEAL_PKCS11_KEY = ("seal", "pkcs11_key", Text, Unset, Compared,
            "label of an AES key in the token");
        SEAL_PKCS11_PIN_FILE = ("seal", "pkcs11_pin_file", SecretFile, Unset, Local,
            "file with the token's user PIN");
        SEAL_KMS_KEY = ("seal", "kms_key", Text, Unset, Compared,
            "id or ARN of a key in another KMS");
        SEAL_KMS_REGION = ("seal", "kms_region", Text, Unset, Compared,
            "Region of that key");
        SEAL_KMS_ENDPOINT = ("seal", "kms_endpoint", Text, Described("AWS"), Compared,
            "endpoint of that KMS");

        BACKUP_FOLDER = ("backup", "folder", Path, Described("no scheduled backups"), ComparedByPresence,
            "directory for scheduled backups");
        BACKUP_EVERY = ("backup", "every", Duration, Value("24h"), Adopted,
            "interval between backups");
        BACKUP_KEEP = ("backup", "keep", Number, Value("7"), Adopted,
            "number of backups to keep");
        BACKUP_COPY_TO = ("backup", "copy_to", List, Unset, Compared,
            "directories and s3://BUCKET/PREFIX that get copies");
        BACKUP_ARCHIVE = ("backup", "archive", Flag, Value("false"), Compared,
            "whether each change goes to these storage locations at once");
        BACKUP_ARCHIVE_TO = ("backup", "archive_to", List, Described("those of copy_to"), Compared,
            "other storage locations for the archive");
        BACKUP_ARCHIVE_BEFORE_USE = ("backup", "archive_before_use", Flag, Value("false"), Compared,
            "whether new key material waits for it");
        BACKUP_S3_REGION = ("backup", "s3_region", Text, Described("as AWS SDKs find it"), Compared,
            "Region of the buckets");
        BACKUP_S3_ENDPOINT = ("backup", "s3_endpoint", Text, Described("AWS"), Compared,
            "endpoint of the object storage");

        OTLP_ENDPOINT = ("otlp", "endpoint", Text, Described("OTEL_EXPORTER_OTLP_ENDPOINT"), Compared,
            "URL of a collector that gets metrics and traces by OTLP/HTTP");
        OTLP_CA_FILE = ("otlp", "ca_file", Path, Described("the system's"), ComparedByPresence,
            "PEM file with the CA of the collector's certificate");
        OTLP_HEADERS_FILE = ("otlp", "headers_file", SecretFile, Unset, ComparedByPresence,
            "file with headers for the collector, one `Name: value` on each line");
        OTLP_INTERVAL = ("otlp", "interval", Duration, Described("OTEL_METRIC_EXPORT_INTERVAL, or 30s"), Local,
            "interval between exports of metrics, 1s to 1h");
        OTLP_TRACE_ONE_IN = ("otlp", "trace_one_in", Number, Described("OTEL_TRACES_SAMPLER, or 100"), Local,
            "trace one in so many requests that have no traceparent, none for 0");

        ATTESTATION_CA_FILE = ("attestation", "ca_file", Path, Described("none"), ComparedByPresence,
            "PEM file with the root CAs of attestation documents");

        AUDIT_DIRECTORY = ("audit", "directory", Path, Described("audit.path with `.d` appended"), Local,
            "directory of the audit trail");
        AUDIT_MAX_SIZE = ("audit", "max_size", Size, Described("half of the free space, at most 10GiB"), Local,
            "limit of that directory, a size or a share of its disk such as 70%");
        AUDIT_WHEN_FULL = ("audit", "when_full", Text, Value("drop_oldest"), Adopted,
            "what happens at that limit: `drop_oldest` or `stop`");
        AUDIT_DROP_FOR_SPACE = ("audit", "drop_for_space", Flag, Value("false"), Adopted,
            "drop the oldest records of requests when the disk is nearly full, even if S3 lacks them");
        AUDIT_KEEP_FOR = ("audit", "keep_for", Duration, Value("90d"), Adopted,
            "how long records are kept");
        AUDIT_KEEP_CHANGES_FOR = ("audit", "keep_changes_for", Duration, Value("3650d"), Adopted,
            "how long records of changes are kept");
        AUDIT_SYNC_BEFORE_REPLY = ("audit", "sync_before_reply", Flag, Described("within 100 ms"), Adopted,
            "put each record on disk before its reply");
        AUDIT_PATH = ("audit", "path", Path, Described("none"), Local,
            "plain file with this node's records, for log shippers");
        AUDIT_ROTATE_AT = ("audit", "rotate_at", Size, Described("never"), Local,
            "size at which the plain file is renamed");
        AUDIT_ROTATE_KEEP = ("audit", "rotate_keep", Number, Value("3"), Local,
            "number of renamed files to keep");
        AUDIT_DELIVER_TO = ("audit", "deliver_to", Text, Unset, Compared,
            "s3://BUCKET/PREFIX that gets the records in CloudTrail's layout");
        AUDIT_DELIVER_EVERY = ("audit", "deliver_every", Duration, Value("5m"), Compared,
            "interval between deliveries, 1s to 1h");
        AUDIT_S3_REGION = ("audit", "s3_region", Text, Described("as AWS SDKs find it"), Compared,
            "Region of that bucket");
        AUDIT_S3_ENDPOINT = ("audit", "s3_endpoint", Text, Described("AWS"), Compared,
            "endpoint of that object storage");

        STORAGE_MIN_FREE = ("storage", "min_free", Size, Described("1GiB or 5 %, whichever is less"), Local,
            "free space below which changes are refused");

        KEYS_USE_INTERVAL = ("keys", "use_interval", Duration, Value("60s"), Adopted,
            "interval of key usage reports, 1s to 24h");
        KEYS_ERASE_WITHIN = ("keys", "erase_within", Duration, Value("1h"), Adopted,
            "time to erase deleted key material from the disk, 4s to 24h");

        QUOTAS_KEYS_PER_ACCOUNT = ("quotas", "keys_per_account", Number, Value("100000"), Adopted,
            "keys per account");
        QUOTAS_ALIASES_PER_KEY = ("quotas", "aliases_per_key", Number, Value("50"), Adopted,
            "aliases per key, at most 50");
        QUOTAS_GRANTS_PER_KEY = ("quotas", "grants_per_key", Number, Value("50000"), Adopted,
            "grants per key, at most 50000");
        QUOTAS_TAGS_PER_KEY = ("quotas", "tags_per_key", Number, Value("50"), Adopted,
            "tags per key, at most 50");
        QUOTAS_STORED_KEYS_PER_KEY = ("quotas", "stored_keys_per_key", Number, Value("100000"), Adopted,
            "stored keys per KMS key, with 1 KiB each on average, at most 1000000");
        QUOTAS_POLICY_SIZE = ("quotas", "policy_size", Number, Value("32768"), Adopted,
            "bytes per key policy, at most 32768");
    }
}

declare! {
    /// The settings in TOML arrays of tables, such as `[[hsm]]`. No environment variable sets them.
    TABLE_ARRAY_SETTINGS {
        CLIENT_CA_FILE = ("client_ca", "file", Path, Required, ComparedByPresence,
            "PEM file with a CA of gRPC callers' certificates");
        CLIENT_CA_ACCOUNTS = ("client_ca", "accounts", List, Required, Compared,
            "accounts of these callers");
        CLIENT_CA_SPIFFE = ("client_ca", "spiffe", List, Unset, Compared,
            "SPIFFE ids and the role of each");

        OIDC_ISSUER_URL = ("oidc.issuer", "url", Text, Required, Compared,
            "issuer URL, exactly as in the iss claim");
        OIDC_ISSUER_JWKS_FILE = ("oidc.issuer", "jwks_file", Path, Unset, ComparedByPresence,
            "file with the key set, read again when it changes");
        OIDC_ISSUER_JWKS_URL = ("oidc.issuer", "jwks_url", Text, Described("from the discovery document"), Compared,
            "URL of the key set");
        OIDC_ISSUER_CA_FILE = ("oidc.issuer", "ca_file", Path, Unset, ComparedByPresence,
            "PEM file with the CA of the issuer's certificate");
        OIDC_ISSUER_TOKEN_FILE = ("oidc.issuer", "token_file", SecretFile, Unset, ComparedByPresence,
            "file with a bearer token to fetch the key set with");

        XKS_PROXY_ENDPOINT = ("xks_proxy", "endpoint", Text, Required, Compared,
            "XksProxyUriEndpoint that external key stores may have");
        XKS_PROXY_ACCOUNTS = ("xks_proxy", "accounts", List, Required, Compared,
            "accounts that may use the proxy, or `*` for all");
        XKS_PROXY_ADDRESS = ("xks_proxy", "address", Text, Described("the endpoint's host, port 443"), Compared,
            "host and port to connect to");
        XKS_PROXY_CA_FILE = ("xks_proxy", "ca_file", Path, Described("the system's"), ComparedByPresence,
            "PEM file with the CA of its certificate");
        XKS_PROXY_VPC_ENDPOINT_SERVICE = ("xks_proxy", "vpc_endpoint_service", Text, Unset, Compared,
            "XksProxyVpcEndpointServiceName that stands for it");
        XKS_PROXY_TIMEOUT = ("xks_proxy", "timeout", Duration, Value("250ms"), Compared,
            "time for each of a call's two tries, 10ms to 5s");

        HSM_CLUSTER_ID = ("hsm", "cluster_id", Text, Required, Compared,
            "CloudHsmClusterId that stands for the token");
        HSM_ACCOUNTS = ("hsm", "accounts", List, Required, Compared,
            "accounts that may use the token, or `*` for all");
        HSM_MODULE = ("hsm", "module", Path, Required, ComparedByPresence,
            "PKCS#11 library of the token");
        HSM_TOKEN = ("hsm", "token", Text, Required, Compared,
            "label of the token");
        HSM_USER = ("hsm", "user", Text, Unset, ComparedByPresence,
            "user of a token whose PIN is `user:password`, such as CloudHSM");
        HSM_TRUST_ANCHOR_FILE = ("hsm", "trust_anchor_file", Path, Described("any text"), ComparedByPresence,
            "file that TrustAnchorCertificate must equal");
        HSM_TIMEOUT = ("hsm", "timeout", Duration, Value("3s"), Compared,
            "time for one call, 10ms to 5s, and four times that for a login");

        REQUEST_QUOTA_ACCOUNT = ("request_quota", "account", Text, Described("all other accounts"), Compared,
            "account to limit");
        REQUEST_QUOTA_SYMMETRIC = ("request_quota", "symmetric", Number, Unset, Compared,
            "cryptography with symmetric and HMAC keys");
        REQUEST_QUOTA_RSA = ("request_quota", "rsa", Number, Unset, Compared,
            "cryptography with RSA keys");
        REQUEST_QUOTA_ECC = ("request_quota", "ecc", Number, Unset, Compared,
            "cryptography with elliptic curves");
        REQUEST_QUOTA_ML_DSA = ("request_quota", "ml_dsa", Number, Unset, Compared,
            "cryptography with ML-DSA keys");
        REQUEST_QUOTA_ML_KEM = ("request_quota", "ml_kem", Number, Unset, Compared,
            "cryptography with ML-KEM keys");
        REQUEST_QUOTA_ECC_KEY_PAIRS = ("request_quota", "ecc_key_pairs", Number, Unset, Compared,
            "data key pairs on elliptic curves");
        REQUEST_QUOTA_RSA_2048_KEY_PAIRS = ("request_quota", "rsa_2048_key_pairs", Number, Unset, Compared,
            "data key pairs of RSA_2048");
        REQUEST_QUOTA_RSA_3072_KEY_PAIRS = ("request_quota", "rsa_3072_key_pairs", Number, Unset, Compared,
            "data key pairs of RSA_3072");
        REQUEST_QUOTA_RSA_4096_KEY_PAIRS = ("request_quota", "rsa_4096_key_pairs", Number, Unset, Compared,
            "data key pairs of RSA_4096");
        REQUEST_QUOTA_DESCRIBE = ("request_quota", "describe", Number, Unset, Compared,
            "DescribeKey, GetPublicKey, ListResourceTags");
        REQUEST_QUOTA_POLICIES = ("request_quota", "policies", Number, Unset, Compared,
            "GetKeyPolicy, GetKeyRotationStatus");
        REQUEST_QUOTA_LISTS = ("request_quota", "lists", Number, Unset, Compared,
            "ListAliases, ListKeys");
        REQUEST_QUOTA_KEY_LISTS = ("request_quota", "key_lists", Number, Unset, Compared,
            "ListGrants, ListRetirableGrants, ListKeyPolicies, …");
        REQUEST_QUOTA_GRANTS = ("request_quota", "grants", Number, Unset, Compared,
            "CreateGrant, RetireGrant, RevokeGrant");
        REQUEST_QUOTA_CHANGES = ("request_quota", "changes", Number, Unset, Compared,
            "DeleteAlias, PutKeyPolicy, ScheduleKeyDeletion, …");
        REQUEST_QUOTA_TAGS = ("request_quota", "tags", Number, Unset, Compared,
            "TagResource");
        REQUEST_QUOTA_IMPORT_PARAMETERS = ("request_quota", "import_parameters", Number, Unset, Compared,
            "GetParametersForImport");
        REQUEST_QUOTA_KEYS = ("request_quota", "keys", Number, Unset, Compared,
            "CreateKey, CreateAlias and all other KMS operations");
        REQUEST_QUOTA_IAM = ("request_quota", "iam", Number, Unset, Compared,
            "all operations of IAM and STS");
    }
}
