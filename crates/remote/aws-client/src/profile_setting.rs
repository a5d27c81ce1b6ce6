//! The settings of a profile that Keystead honours or refuses. No other setting can be read.
//!
//! `tests/cli/test_profile_settings.py` says why the others are harmless, and compares both lists
//! with botocore.

#[derive(Clone, Copy)]
pub(crate) enum Setting {
    Region,
    CaBundle,
    EndpointUrl,
    Services,
    IgnoreEndpointUrls,
    AccessKeyId,
    SecretAccessKey,
    SessionToken,
    SecurityToken,
    CredentialProcess,
    RoleArn,
    SourceProfile,
    CredentialSource,
    RoleSessionName,
    ExternalId,
    DurationSeconds,
    WebIdentityTokenFile,
    MfaSerial,
    SsoSession,
    SsoStartUrl,
    SsoRegion,
    SsoAccountId,
    SsoRoleName,
    LoginSession,
}

/// Whether a name looks like that of a setting of AWS's tools, even one that Keystead ignores.
pub(crate) fn is_known_name(name: &str) -> bool {
    const NAMES: &str = "api_versions auth_scheme_preference ca_bundle data_path defaults_mode \
        duration_seconds external_id ignore_configured_endpoint_urls login_session max_attempts \
        mfa_serial output parameter_validation region retry_mode role_arn role_session_name s3 \
        services signature_version source_profile web_identity_token_file";
    const PREFIXES: &str = "account_id_ aws_ cli_ credential_ csm_ disable_ ec2_ endpoint_ imds_ \
        metadata_service_ proxy_ request_ response_ s3_ sdk_ sigv4a_ sso_ sts_ tcp_ use_";
    NAMES.split(' ').any(|known| known == name)
        || PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

impl Setting {
    pub(crate) const OF_ENDPOINT: [Self; 3] =
        [Self::EndpointUrl, Self::Services, Self::IgnoreEndpointUrls];

    pub(crate) const OF_ACCESS_KEY: [Self; 4] =
        [Self::AccessKeyId, Self::SecretAccessKey, Self::SessionToken, Self::SecurityToken];

    /// The settings that say how the role of `role_arn` is assumed with other credentials.
    pub(crate) const OF_ROLE: [Self; 6] = [
        Self::SourceProfile,
        Self::CredentialSource,
        Self::RoleSessionName,
        Self::ExternalId,
        Self::DurationSeconds,
        Self::MfaSerial,
    ];

    /// The settings that only AWS can serve.
    pub(crate) const OF_AWS_SIGN_IN: [Self; 6] = [
        Self::SsoSession,
        Self::SsoStartUrl,
        Self::SsoRegion,
        Self::SsoAccountId,
        Self::SsoRoleName,
        Self::LoginSession,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Region => "region",
            Self::CaBundle => "ca_bundle",
            Self::EndpointUrl => "endpoint_url",
            Self::Services => "services",
            Self::IgnoreEndpointUrls => "ignore_configured_endpoint_urls",
            Self::AccessKeyId => "aws_access_key_id",
            Self::SecretAccessKey => "aws_secret_access_key",
            Self::SessionToken => "aws_session_token",
            Self::SecurityToken => "aws_security_token",
            Self::CredentialProcess => "credential_process",
            Self::RoleArn => "role_arn",
            Self::SourceProfile => "source_profile",
            Self::CredentialSource => "credential_source",
            Self::RoleSessionName => "role_session_name",
            Self::ExternalId => "external_id",
            Self::DurationSeconds => "duration_seconds",
            Self::WebIdentityTokenFile => "web_identity_token_file",
            Self::MfaSerial => "mfa_serial",
            Self::SsoSession => "sso_session",
            Self::SsoStartUrl => "sso_start_url",
            Self::SsoRegion => "sso_region",
            Self::SsoAccountId => "sso_account_id",
            Self::SsoRoleName => "sso_role_name",
            Self::LoginSession => "login_session",
        }
    }
}
