//! Why a sign-in has failed, and who can fix that.

use std::fmt;

const MAX_QUOTED_CHARS: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    ProviderDown,
    ProviderFault,
    ProviderNotTrusted,
    WrongIssuer,
    WrongRedirect,
    ClientRefused,
    ScopeRefused,
    RefusedByProvider,
    NotStartedHere,
    CodeRefused,
    RenewalRefused,
    ForeignToken,
    InvalidToken,
    WrongClock,
    NotConnected,
    KeysUnavailable,
    Revoked,
    SignedInTooEarly,
    TooManyGroups,
    MissingGroups,
    NoMatchingGroup,
    ClusterDown,
    ClusterTooOld,
}

impl Cause {
    pub fn title(self) -> &'static str {
        self.words().0
    }

    /// Names who can fix it, and how.
    pub fn advice(self) -> &'static str {
        self.words().1
    }

    /// Whether the same request may succeed later without any change.
    pub fn is_outage(self) -> bool {
        matches!(self, Self::ProviderDown | Self::KeysUnavailable | Self::ClusterDown)
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::ProviderDown => (
                "The identity provider does not answer",
                "Try again in a minute. If the fault stays, the provider's administrator can fix \
                 it, or the administrator of the network in between.",
            ),
            Self::ProviderFault => (
                "The identity provider could not make your token",
                "The provider's administrator can fix it. If you are in too many groups, that \
                 administrator can limit the token to the groups of this application.",
            ),
            Self::ProviderNotTrusted => (
                "There is no trusted connection to the identity provider",
                "If the provider has a private CA, the person who starts this program can name it \
                 with --issuer-ca. Otherwise the provider's administrator must check its certificate.",
            ),
            Self::WrongIssuer => (
                "The address of the identity provider is wrong",
                "The person who starts this program can correct --issuer. It must be exactly the \
                 provider's issuer URL, with or without its final slash.",
            ),
            Self::WrongRedirect => (
                "The identity provider does not know this redirect address",
                "The provider's administrator can add exactly this address to the client, and \
                 check that the client id exists.",
            ),
            Self::ClientRefused => (
                "The identity provider refuses this client",
                "The provider's administrator can check that the client may use this flow, and \
                 whether it needs a secret. That goes into --client-secret-file.",
            ),
            Self::ScopeRefused => (
                "The identity provider refuses a scope",
                "The provider's administrator can allow the scope for this client, or the person \
                 who starts this program can choose others with --scope.",
            ),
            Self::RefusedByProvider => (
                "The identity provider has refused the sign-in",
                "Unless you have cancelled it, ask the provider's administrator, who can assign the \
                 application to you.",
            ),
            Self::NotStartedHere => (
                "This sign-in did not begin here, or is over",
                "You can begin again. Stay in one browser, and let it accept cookies. A proxy must \
                 not make the console's cookies SameSite=Strict.",
            ),
            Self::CodeRefused => (
                "The identity provider refuses the code of this sign-in",
                "A code works once, and only for a moment. You can begin again.",
            ),
            Self::RenewalRefused => (
                "This sign-in has expired or was revoked at the identity provider",
                "You can sign in again. The provider's administrator decides how long a sign-in lasts.",
            ),
            Self::ForeignToken => (
                "The provider's answer is not meant for this sign-in",
                "You can begin again. If it happens again, tell the provider's administrator.",
            ),
            Self::InvalidToken => (
                "The provider's token cannot be used",
                "The provider's administrator can correct how the client's ID tokens are made.",
            ),
            Self::WrongClock => (
                "A clock is wrong",
                "The administrator of the machine with that clock can fix it, with NTP.",
            ),
            Self::NotConnected => (
                "The account is not connected to this identity provider",
                "An administrator of the Keystead account can run `keystead provider connect` with \
                 this issuer and this client id.",
            ),
            Self::KeysUnavailable => (
                "The cluster cannot reach the identity provider",
                "Try again in a minute. If the fault stays, the cluster's operator finds its cause in \
                 the nodes' log. A private CA belongs in their setting oidc.issuer.ca_file.",
            ),
            Self::Revoked => (
                "Your access was revoked",
                "An administrator of the Keystead account can undo that on the console's page \
                 People, or with `keystead credentials readmit`.",
            ),
            Self::SignedInTooEarly => (
                "Your sign-in is older than your revocation",
                "You are readmitted. You can sign out at the identity provider, and then sign in again.",
            ),
            Self::TooManyGroups => (
                "You are in too many groups",
                "The provider's administrator can limit the token to the groups that are assigned \
                 to this application.",
            ),
            Self::MissingGroups => (
                "The identity provider names no group of yours",
                "The provider's administrator can add you to a group. If you are in one, that \
                 administrator must put the groups into this client's ID tokens.",
            ),
            Self::NoMatchingGroup => (
                "None of your groups has a role here",
                "The provider's administrator can add you to a group that has one. An administrator \
                 of the Keystead account can run `keystead provider connect --update` with all groups of a \
                 role, and yours.",
            ),
            Self::ClusterDown => (
                "The cluster does not serve",
                "Try again in a minute. If the fault stays, the cluster's operator can run \
                 `keystead health`.",
            ),
            Self::ClusterTooOld => (
                "A node of the cluster is too old for this",
                "The cluster's operator can upgrade all nodes to 0.6.0 or later.",
            ),
        }
    }
}

/// It holds no secret, so it may be shown and logged.
#[derive(Debug, Clone)]
pub struct Failure {
    pub cause: Cause,
    pub detail: String,
}

impl Cause {
    pub fn because(self, detail: impl Into<String>) -> Failure {
        Failure { cause: self, detail: detail.into() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let detail = self.detail.trim_end_matches('.');
        write!(f, "{}: {detail}. {}", self.cause.title(), self.cause.advice())
    }
}

impl std::error::Error for Failure {}

/// Shortens a provider's text, and escapes its control characters.
pub(crate) fn quoted(text: &str) -> String {
    let escape = |letter: char| match letter.is_control() {
        true => letter.escape_default().to_string(),
        false => letter.to_string(),
    };
    text.chars().take(MAX_QUOTED_CHARS).map(escape).collect()
}
