//! The `[security]` section of the configuration. Its checks are off by default, because they can
//! reject clients of earlier releases.

/// The security checks that are enabled on this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SecuritySettings {
    /// Whether a gRPC call with a session token must prove possession of the secret access key.
    pub require_token_proof: bool,
    /// Whether a caller needs `kms:PublishKey` for an alias that puts a key in the public JWK Set.
    pub require_publish_permission: bool,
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
        let all =
            [(self.require_token_proof, tokens), (self.require_publish_permission, publishing)];
        all.into_iter().filter(|(is_on, _)| !is_on).map(|(_, setting)| setting)
    }
}

/// A kind of request that was allowed only because a security check is disabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsafeUse {
    TokenWithoutProof,
    PublishWithoutPermission,
}

impl UnsafeUse {
    pub const ALL: [Self; 2] = [Self::TokenWithoutProof, Self::PublishWithoutPermission];

    /// Returns the value of the label `kind` in the metric `keystead_unsafe_uses_total`.
    pub fn metric_label(self) -> &'static str {
        match self {
            Self::TokenWithoutProof => "token_without_proof",
            Self::PublishWithoutPermission => "publish_without_permission",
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
        }
    }
}
