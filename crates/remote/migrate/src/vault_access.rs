//! Finds the tokens and the CAs with which `keystead migrate` calls Vault's API on both sides.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use http::Uri;
use keystead_aws_client::Client;
use keystead_aws_client::transport::{read_cas, tls_config};
use keystead_crypto::bearer_token;
use keystead_net::trusted_cas;
use zeroize::Zeroizing;

use super::vault_api::Api;

/// Also returns the namespace, which may be empty.
pub(super) fn old_service(address: &Uri, mount: &str) -> Result<(Api, String)> {
    ensure!(
        keystead_net::bearer_secrets::may_send_to(address),
        "--from needs https://, because the old service sends its keys unwrapped"
    );
    let roots = variable("CACERT").map(|(name, path)| read_cas(&name, Path::new(&*path)));
    let roots = roots.transpose()?.unwrap_or_else(trusted_cas::from_system);
    let mut api = Api::new(address, trusted_cas::client_config(roots)?, token()?.trim(), mount)?;
    let namespace = variable("NAMESPACE").map(|(_, name)| name.to_string()).unwrap_or_default();
    if !namespace.is_empty() {
        api = api.with_header("x-vault-namespace", &namespace)?;
    }
    Ok((api, namespace))
}

pub(super) async fn keystead(client: &Client, mount: &str) -> Result<Api> {
    let client = client.at_serving_machine().await;
    let (own, endpoint) = (client.credentials(), client.endpoint());
    let token = match &own.session_token {
        Some(session) => bearer_token::of_session(session, &own.secret_access_key),
        None => bearer_token::of_access_key(&own.access_key_id, &own.secret_access_key),
    };
    Api::new(endpoint, tls_config(endpoint)?, &token, mount)
}

/// Returns a variable of `bao`, or else of `vault`, with its name.
fn variable(suffix: &str) -> Option<(String, Zeroizing<String>)> {
    ["BAO", "VAULT"].into_iter().find_map(|prefix| {
        let name = format!("{prefix}_{suffix}");
        let value = Zeroizing::new(std::env::var(&name).ok()?);
        (!value.is_empty()).then_some((name, value))
    })
}

/// Finds the token as the commands `bao` and `vault` do.
fn token() -> Result<Zeroizing<String>> {
    let of_login = || {
        let path = std::env::home_dir()?.join(".vault-token");
        keystead_files::text::read(&path).ok().map(Zeroizing::new)
    };
    let token = variable("TOKEN").map(|(_, token)| token).or_else(of_login);
    token.context("there is no token for the old service; set VAULT_TOKEN")
}
