//! The `[security]` section of the configuration. Its checks are off by default, because they can
//! reject clients of earlier releases.

/// The security checks that are enabled on this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SecuritySettings {
    /// Whether a gRPC call with a session token must prove possession of the secret access key.
    pub require_token_proof: bool,
    /// Whether a caller needs `kms:PublishKey` for an alias that puts a key in the public JWK Set.
    pub require_publish_permission: bool,
    /// Whether a bearer secret is refused if it has crossed a network without TLS.
    pub require_tls_for_secrets: bool,
    /// Whether the node's listener or its proxies let such a request arrive at all.
    pub may_get_plain_http: bool,
}

/// A security check that is disabled, and the risk of leaving it disabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnsafeSetting {
    /// The setting that enables the check.
    pub setting: &'static str,
    pub risk: &'static str,
}

impl SecuritySettings {
    pub fn unsafe_settings(self) -> impl Iterator<Item = UnsafeSetting> {
        let tokens = UnsafeSetting {
            setting: "security.require_token_proof",
            risk: "anyone who sees a session token, such as in a presigned URL, can use it over gRPC",
        };
        let publishing = UnsafeSetting {
            setting: "security.require_publish_permission",
            risk: "anyone who may create a key and an alias can publish a key that verifiers trust",
        };
        let secrets = UnsafeSetting {
            setting: "security.require_tls_for_secrets",
            risk: "clients can send tokens and logins over plain HTTP, where others can read and use them",
        };
        let are_secrets_safe = self.require_tls_for_secrets || !self.may_get_plain_http;
        let all = [
            (self.require_token_proof, tokens),
            (self.require_publish_permission, publishing),
            (are_secrets_safe, secrets),
        ];
        all.into_iter().filter(|(is_on, _)| !is_on).map(|(_, setting)| setting)
    }
}

/// A kind of request that was allowed only because a security check is disabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsafeUse {
    TokenWithoutProof,
    PublishWithoutPermission,
    SecretWithoutTls,
}

impl UnsafeUse {
    pub const ALL: [Self; 3] =
        [Self::TokenWithoutProof, Self::PublishWithoutPermission, Self::SecretWithoutTls];

    /// Returns the value of the label `kind` in the metric `keystead_unsafe_uses_total`.
    pub fn metric_label(self) -> &'static str {
        match self {
            Self::TokenWithoutProof => "token_without_proof",
            Self::PublishWithoutPermission => "publish_without_permission",
            Self::SecretWithoutTls => "secret_without_tls",
        }
    }

    pub fn audit_warning(self) -> &'static str {
        match self {
            Self::TokenWithoutProof => {
                "The session token has no proof. security.require_token_proof would refuse this call."
            }
            Self::PublishWithoutPermission => {
                "The caller lacks kms:PublishKey. security.require_publish_permission would refuse \
                 this call."
            }
            Self::SecretWithoutTls => {
                "A secret came without TLS. security.require_tls_for_secrets would refuse this call."
            }
        }
    }
}
