//! What the operator of the team's console chooses.

use std::path::PathBuf;

use keystead_net::proxies::Proxies;
use keystead_sign_in::{Application, Cluster, PublicUrl};
use keystead_types::AccountId;

pub struct Settings {
    pub url: PublicUrl,
    pub application: Application,
    /// `None` for the provider's usual scopes.
    pub scope: Option<String>,
    /// Only these accounts' roles are offered. Any other account could register the same provider,
    /// and offer a role that looks like the team's.
    pub accounts: Vec<AccountId>,
    /// Its route has all endpoints as machines.
    pub cluster: Cluster,
    /// The endpoint and the CA for the visitors' own tools.
    pub public_endpoint: String,
    pub public_ca: Option<PathBuf>,
    pub proxies: Proxies,
}
