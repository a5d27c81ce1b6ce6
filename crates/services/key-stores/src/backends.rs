//! The XKS proxies and HSMs that the operator has configured for accounts. A node connects only to
//! these backends. Otherwise any account could use the node to probe the node's network.

use std::time::Duration;

use http::uri::Authority;
use keystead_hsm::{LastLoginFailure, Pool, Request, Token};
use keystead_net::client::PooledClient;
use keystead_state_machine::proto::{HsmBackend, ProxyBackend};
use keystead_types::{AccountId, Region};

use crate::fault::Fault;

#[derive(Clone, Default)]
pub struct Backends {
    pub proxies: Vec<Proxy>,
    pub hsms: Vec<Hsm>,
}

/// An `[[xks_proxy]]` of the configuration.
#[derive(Clone)]
pub struct Proxy {
    /// The host name in the proxy's endpoint URI.
    pub host: String,
    /// The address that the node connects to.
    pub address: Authority,
    pub vpc_service: Option<String>,
    pub client: PooledClient,
    /// The Region that requests are signed for.
    pub region: Region,
    pub timeout: Duration,
    pub accounts: AllowedAccounts,
}

/// An `[[hsm]]` of the configuration.
#[derive(Clone)]
pub struct Hsm {
    pub cluster_id: String,
    pub token: Token,
    /// The user of a token whose PIN has the form `user:password`.
    pub user: Option<String>,
    /// The trust anchor certificate in PEM.
    pub trust_anchor: Option<String>,
    pub timeout: Duration,
    pub accounts: AllowedAccounts,
}

/// The accounts that may use a backend. For all other accounts, the backend does not exist.
#[derive(Debug, Clone)]
pub enum AllowedAccounts {
    All,
    Only(Vec<AccountId>),
}

impl AllowedAccounts {
    fn contains(&self, account: AccountId) -> bool {
        match self {
            Self::All => true,
            Self::Only(accounts) => accounts.contains(&account),
        }
    }
}

impl Backends {
    pub(crate) fn proxy(&self, account: AccountId, wanted: &ProxyBackend) -> Result<&Proxy, Fault> {
        let mut allowed = self.proxies.iter().filter(|proxy| proxy.accounts.contains(account));
        let host = wanted.endpoint.trim_start_matches("https://");
        let has_host = |proxy: &&Proxy| proxy.host.eq_ignore_ascii_case(host);
        if wanted.vpc_service.is_empty() {
            return allowed.find(has_host).ok_or(Fault::UnknownProxy);
        }
        let proxy = allowed.find(|proxy| proxy.vpc_service.as_ref() == Some(&wanted.vpc_service));
        Some(proxy.ok_or(Fault::UnknownVpcService)?)
            .filter(has_host)
            .ok_or(Fault::ServiceEndpointMismatch)
    }

    pub fn hsm(&self, account: AccountId, wanted: &HsmBackend) -> Result<&Hsm, Fault> {
        let mut allowed = self.hsms.iter().filter(|hsm| hsm.accounts.contains(account));
        allowed.find(|hsm| hsm.cluster_id == wanted.cluster_id).ok_or(Fault::UnknownHsm)
    }
}

impl Hsm {
    /// Returns the PIN for a store's password. A password that already names the user is the PIN,
    /// so that existing stores keep working when the operator sets `user`.
    pub(crate) fn pin(&self, password: String) -> String {
        match self.user.as_ref().map(|user| format!("{user}:")) {
            Some(prefix) if !password.starts_with(&prefix) => prefix + &password,
            _ => password,
        }
    }

    /// Whether `trust_anchor` equals the configured one, ignoring white space. True if none is set.
    pub fn accepts_trust_anchor(&self, trust_anchor: &str) -> bool {
        let visible = |text: &str| text.bytes().filter(u8::is_ascii_graphic).collect::<Vec<_>>();
        self.trust_anchor.as_deref().is_none_or(|own| visible(own) == visible(trust_anchor))
    }

    /// Checks that the PKCS#11 token is present, without logging in.
    pub async fn check_present(&self, store_id: &str) -> Result<(), Fault> {
        self.call_without_login(&Request::Check)
            .await
            .map(drop)
            .inspect_err(|fault| fault.log(store_id))
    }

    /// Whether the PKCS#11 token reports a failed login since the last successful login.
    pub(crate) async fn reports_failed_login(&self) -> Result<bool, Fault> {
        Ok(self.call_without_login(&Request::CountsWrongPins).await? == [1])
    }

    async fn call_without_login(&self, request: &Request) -> Result<Vec<u8>, Fault> {
        let pool = Pool::new(self.token.clone(), None, LastLoginFailure::default(), self.timeout);
        Ok(pool.call(request).await?)
    }
}
