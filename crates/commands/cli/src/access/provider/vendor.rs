//! What the common identity providers need. The issuer's URL says which one it is.

use anyhow::{Result, ensure};
use keystead_types::Issuer;

use super::wish::ConnectArguments;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Vendor {
    Keycloak,
    EntraId,
    Google,
    Okta,
    Authentik,
    Other,
}

impl Vendor {
    pub fn of(issuer: &Issuer) -> Self {
        let (host, path) = issuer.as_str().split_once('/').unwrap_or((issuer.as_str(), ""));
        match host {
            "accounts.google.com" => Self::Google,
            _ if host.starts_with("login.microsoftonline.") => Self::EntraId,
            _ if host.contains(".okta")
                || path.starts_with("oauth2/aus")
                || path == "oauth2/default" =>
            {
                Self::Okta
            }
            _ if path.starts_with("application/o/") => Self::Authentik,
            _ if path.contains("realms/") => Self::Keycloak,
            _ => Self::Other,
        }
    }

    /// Refuses what can never work or is unsafe, and returns warnings about what may surprise.
    pub fn check(self, arguments: &ConnectArguments) -> Result<Vec<String>> {
        let has_one_client = arguments.client_ids.len() == 1;
        ensure!(
            self != Self::EntraId || has_one_client,
            "Entra ID gives a person another subject in each application, so a revocation would miss \
             one of them. Use one application with both platforms"
        );
        let mut warnings = match arguments.claim.to_lowercase().as_str() {
            "groups" => self.check_groups(arguments)?,
            "email" => Vec::from_iter(self.check_addresses()?),
            _ => Vec::new(),
        };
        if self == Self::Google && has_one_client {
            warnings.push(
                "`keystead login` needs a second --client-id at Google. Never give people the console's secret".into(),
            );
        }
        Ok(warnings)
    }

    fn check_addresses(self) -> Result<Option<String>> {
        ensure!(
            self != Self::EntraId,
            "Entra ID verifies no address. Give groups, or --claim roles, or object ids with --claim oid"
        );
        let text = "an address counts only if the token's claim email_verified is true, and by default this provider may not say so";
        Ok(matches!(self, Self::Okta | Self::Authentik).then(|| text.to_owned()))
    }

    fn check_groups(self, arguments: &ConnectArguments) -> Result<Vec<String>> {
        let issuer = arguments.issuer.url();
        if self == Self::Okta && !issuer.contains("/oauth2/") {
            return Ok(vec![format!(
                "Okta may leave the groups out of this issuer's ID tokens. Set the groups filter on the \
                 application's tab \"Sign On\"; if they stay missing, use {issuer}/oauth2/default"
            )]);
        }
        ensure!(
            self != Self::Google,
            "Google's tokens name no groups. Give addresses with --claim email, or your domain with --claim hd"
        );
        let groups =
            arguments.administrators.iter().chain(&arguments.key_users).chain(&arguments.auditors);
        let warning = |group: &String| match self {
            Self::Keycloak if !group.starts_with('/') => Some(format!(
                "Keycloak names a group by its path, such as /{group}. If you turn \"Full group path\" \
                 off, any subgroup named {group} gets the role too"
            )),
            Self::EntraId if group.len() != 36 => Some(format!(
                "Entra ID usually names a group by its object id, and {group} is none"
            )),
            _ => None,
        };
        Ok(groups.filter_map(warning).collect())
    }

    pub fn needs_secret(self) -> bool {
        matches!(self, Self::EntraId | Self::Google)
    }

    /// Returns how to make the client.
    pub fn client_advice(self) -> &'static str {
        match self {
            Self::Keycloak => {
                "Make an OpenID Connect client with \"Standard flow\" and the PKCE method S256, without client authentication."
            }
            Self::EntraId => {
                "Register an application. The console's address belongs to the platform \"Web\", with a client secret, and the other to \"Mobile and desktop applications\"."
            }
            Self::Google => {
                "Make a client of the type \"Web application\" for the console, and one of the type \"Desktop app\" for `keystead login`. Each has a secret."
            }
            Self::Okta => {
                "Make an OIDC integration of the type \"Native Application\", with PKCE and the grant type \"Refresh Token\", and assign the groups to it."
            }
            Self::Authentik => {
                "Make an OAuth2/OpenID provider of the client type \"Public\". Choose a signing key and no encryption key, and add the scope offline_access."
            }
            Self::Other => {
                "Make an OpenID Connect client with the authorization code flow and PKCE."
            }
        }
    }

    pub fn refresh_advice(self) -> &'static str {
        match self {
            Self::EntraId => {
                "Refresh tokens last 90 days, unless Conditional Access sets a sign-in frequency."
            }
            Self::Google => {
                "Refresh tokens last until `keystead logout`, or until the person's account ends."
            }
            _ => "Let refresh tokens end as early as your people can bear, such as after 12 hours.",
        }
    }

    /// Returns where the claim `groups` is turned on.
    pub fn groups_advice(self) -> &'static str {
        match self {
            Self::Keycloak => {
                "Add a mapper \"Group Membership\" with that name to the client's dedicated scope."
            }
            Self::EntraId => {
                "Under \"Token configuration\", add a groups claim. \"Groups assigned to the application\" \
                 needs a licence P1, and counts the direct members of the groups that you assign. \"Security \
                 groups\" works for people in up to 200."
            }
            Self::Okta => {
                "Add it to the authorization server, for the ID token and \"Always\", with a filter that matches \
                 these groups. Give that server an access policy which allows the client."
            }
            Self::Authentik => "Its scope profile has that claim.",
            Self::Google | Self::Other => "",
        }
    }
}
