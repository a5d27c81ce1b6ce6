//! Keystead's registration at a provider.

use keystead_aws_client::Route;
use zeroize::Zeroizing;

#[derive(Clone)]
pub struct Application {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: Option<Zeroizing<String>>,
    pub route: Route,
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const ISSUER: &str = "https://sso.example";

    pub(crate) fn application() -> Application {
        let (issuer, client_id) = (ISSUER.into(), "keystead".into());
        Application { issuer, client_id, client_secret: None, route: Route::default() }
    }
}
