//! The common identity providers. Each deviates from the standards somewhere, and has its own words
//! for its settings.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vendor {
    Keycloak,
    EntraId,
    Google,
    Okta,
    Authentik,
    /// Microsoft's Active Directory Federation Services.
    Adfs,
    /// It gets the requests that the standards describe.
    Other,
}

fn host_and_path(url: &str) -> (&str, &str) {
    let without_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    without_scheme.split_once('/').unwrap_or((without_scheme, ""))
}

impl Vendor {
    pub fn of_issuer(url: &str) -> Self {
        let (host, path) = host_and_path(url);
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

    /// A company's own domain hides the vendor in the issuer's URL, but not in this endpoint.
    pub(crate) fn of_authorization_endpoint(url: &str) -> Self {
        let (host, path_and_query) = host_and_path(url);
        let path = path_and_query.split('?').next().unwrap_or_default().trim_end_matches('/');
        let is_of_microsoft = host.contains(".microsoftonline.")
            || host == "login.windows.net"
            || path.ends_with("oauth2/v2.0/authorize");
        match path {
            _ if is_of_microsoft => Self::EntraId,
            "adfs/oauth2/authorize" => Self::Adfs,
            _ if path.starts_with("oauth2/") && path.ends_with("/v1/authorize") => Self::Okta,
            _ if path.ends_with("application/o/authorize") => Self::Authentik,
            _ if path.ends_with("protocol/openid-connect/auth") => Self::Keycloak,
            _ => Self::Other,
        }
    }

    /// Whether the console's client must have a secret.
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
            Self::Adfs | Self::Other => {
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
            _ => {
                "Let refresh tokens expire as early as your people can bear, such as after 12 \
                 hours."
            }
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
                 these groups. Give that server an access policy which allows the client. For an issuer \
                 without a path, the filter is on the application's tab \"Sign On\"."
            }
            Self::Authentik => "Its scope profile has that claim.",
            Self::Google => {
                "Google's tokens name no groups, so the roles must test the claim email or hd."
            }
            Self::Adfs | Self::Other => {
                "Let it put the groups into ID tokens, because Keystead never reads userinfo. In \
                 oidc-provider, that setting is features.claimsParameter, and in LemonLDAP::NG it is \
                 oidcRPMetaDataOptionsIDTokenForceClaims. If the groups have another claim, such as \
                 cognito:groups, give that to `keystead provider connect --claim`."
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_names_the_vendor_of_a_companys_own_domain() {
        for (endpoint, vendor) in [
            ("https://login.microsoftonline.com/TENANT/oauth2/authorize", Vendor::EntraId),
            ("https://shop.ciamlogin.com/TENANT/oauth2/v2.0/authorize", Vendor::EntraId),
            ("https://sso.example/adfs/oauth2/authorize/", Vendor::Adfs),
            ("https://sso.example/oauth2/v1/authorize", Vendor::Okta),
            ("https://sso.example/application/o/authorize/", Vendor::Authentik),
            ("https://sso.example/staff/protocol/openid-connect/auth?a=b", Vendor::Keycloak),
            ("https://sso.example/oauth2/auth", Vendor::Other),
        ] {
            assert_eq!(Vendor::of_authorization_endpoint(endpoint), vendor, "{endpoint}");
        }
    }
}
