//! The roles that the token of an identity provider may assume. The call is not signed: as in
//! AssumeRoleWithWebIdentity, the token identifies the caller.

use serde::{Deserialize, Serialize};

/// The name of the tag on the roles that `keystead provider connect` has made. It gives no right.
pub const CONNECTED_ROLE_TAG: &str = "keystead:connected";

/// It has no `Debug`, because the token is a secret.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct ListRolesForWebIdentity {
    pub account: String,
    pub web_identity_token: String,
    /// The name with which the caller will ask for a session, because trust policies can test it.
    pub role_session_name: String,
}

crate::messages! {
    pub struct AssumableRoles {
        /// Never empty: a caller without a role gets a [`SignInRefusal`].
        pub roles: Vec<AssumableRole>,
        pub region: String,
        /// The node's time, by which a client notices that its own clock is wrong.
        pub now: u64,
    }

    pub struct AssumableRole {
        pub arn: String,
        pub max_session_seconds: u32,
    }
}

macro_rules! refusals {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The errors of [`ListRolesForWebIdentity`]. Each has a code of its own, so that a client
        /// can say who has to act.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum SignInRefusal {
            $($(#[$doc])* $name,)*
        }

        impl SignInRefusal {
            pub fn code(self) -> &'static str {
                match self {
                    $(Self::$name => concat!(stringify!($name), "Exception"),)*
                }
            }

            pub fn of_code(code: &str) -> Option<Self> {
                [$(Self::$name),*].into_iter().find(|refusal| refusal.code() == code)
            }
        }
    };
}

refusals! {
    /// The account has no provider for the token's issuer.
    UnknownIssuer,
    /// The account's provider does not list the token's client id.
    UnknownClient,
    /// The node cannot fetch the issuer's keys.
    IssuerKeysUnavailable,
    /// By the node's clock, the token has expired or is not valid yet.
    TokenNotCurrent,
    /// The token is malformed or too large, or its signature is wrong.
    InvalidToken,
    PersonRevoked,
    /// The person is readmitted, but the token stems from a sign-in from before the revocation.
    SignInPredatesRevocation,
    /// The issuer says that it has left out a claim which the roles test, such as too many groups.
    IncompleteClaim,
    /// The token has none of the claims which the roles test.
    MissingClaim,
    NoMatchingRole,
}
