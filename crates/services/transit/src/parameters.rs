//! The parameters that Vault or OpenBao document for each route.
//!
//! A handler gets its parameters only as one of these structs, and a member that no code reads does
//! not compile. A parameter that is not here gives a warning, as in Vault. That includes those that
//! Vault applies only to types of keys that Keystead refuses, such as `padding_scheme`.
#![deny(dead_code)]

use crate::fields::{Field, Fields, Group};

/// Whether any route has this parameter.
pub(crate) fn is_known(name: &str) -> bool {
    NAMES.iter().any(|known| known.trim_start_matches("r#") == name)
}

/// Declares structs with a `Field` for each name. Other such structs may follow a semicolon.
macro_rules! groups {
    ($($(#[$doc:meta])* $group:ident { $($name:ident),* $(; $($member:ident: $inner:ty),*)? })*) => {
        const NAMES: &[&str] = &[$($(stringify!($name),)*)*];
    $(
        $(#[$doc])*
        pub(crate) struct $group {
            $(pub $name: Field,)*
            $($(pub $member: $inner,)*)?
        }

        impl Group for $group {
            fn take_from(fields: &mut Fields) -> Self {
                Self {
                    $($name: fields.take_field(stringify!($name).trim_start_matches("r#")),)*
                    $($($member: fields.take(),)*)?
                }
            }
        }
    )*};
}

groups! {
    Batch { batch_input }
    BatchItem { reference }
    BatchStatus { partial_failure_response_code }

    Binding { context, associated_data, nonce }
    /// These may be beside a batch, and in its items.
    EncryptionOptions { key_version, convergent_encryption, r#type }
    Encrypt { plaintext; binding: Binding, options: EncryptionOptions }
    Decrypt { ciphertext; binding: Binding }
    Rewrap { ciphertext; binding: Binding, options: EncryptionOptions }
    DataKey { bits, key_version; binding: Binding }
    Hash { input, algorithm, format }
    Random { bytes, format, source }

    /// These hold for a whole batch. An item may only repeat them.
    HashOptions { key_version, hash_algorithm, algorithm }
    /// These hold for a whole batch. An item may only repeat them.
    SigningOptions { prehashed, signature_algorithm, marshaling_algorithm, salt_length, signature_context }
    Message { input, context; options: HashOptions }
    Sign { ; message: Message, options: SigningOptions }
    Verify { signature, hmac, cmac; signed: Sign }

    Export { exportable, allow_plaintext_backup }
    ExternalKey { managed_key_name, managed_key_id, external_key_ref }
    CreateKey {
        r#type, key_size, derived, convergent_encryption, auto_rotate_period;
        export: Export, external: ExternalKey
    }
    ConfigureKey {
        min_decryption_version, min_encryption_version, min_encryption_versoin,
        deletion_allowed, auto_rotate_period, key_arn;
        export: Export
    }
    Read { list }
    ListKeys { after, limit }
    ExportKey { format }
    Traits { r#type, derived, convergent_encryption, give_up_convergence }
    ImportVersions { import_token, wrapped_versions; traits: Traits }
    CreateCopy { original, auto_rotate_period; traits: Traits }
    Retirement { versions }

    /// These select the method of a login.
    Login { jwt, role_id }
    JwtLogin { role }
    AppRoleLogin { secret_id }
    /// The last two show that the sender meant another method.
    CertificateLogin { name, role, secret_id }
    CreateToken {
        ttl, lease, explicit_max_ttl, renewable, display_name, meta, policies, no_default_policy,
        num_uses, no_parent, id, role_name, entity_alias, period, r#type
    }
    RenewToken { increment }
    ByToken { token }
    ByAccessor { accessor }

    CreateMount { r#type, config, local, seal_wrap, external_entropy_access }
    MountDetails { description, options, plugin_name, plugin_version }
    MountConfig {
        default_lease_ttl, max_lease_ttl, listing_visibility, force_no_cache, token_type,
        audit_non_hmac_request_keys, audit_non_hmac_response_keys, passthrough_request_headers,
        allowed_response_headers, allowed_managed_keys, delegated_auth_accessors, identity_token_key
    }
    KvRead { version }
    KvScan { scan }
    KvWrite { data, options }
    KvOptions { cas }
    KvSettings { max_versions, cas_required, delete_version_after, custom_metadata, metadata_cas, metadata_cas_required }
    KvVersions { versions }
    KvImport { version, data, created_time, deletion_time, destroyed }
    Health { activecode, sealedcode }
}
