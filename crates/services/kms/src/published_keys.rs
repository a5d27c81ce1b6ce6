//! The public keys that an account has published, as a JWK Set (RFC 7517).
//!
//! An account publishes a key by giving it an alias under `alias/well-known/jwks/`. Using aliases
//! has two benefits. Policies can restrict publishing by alias name. And aliases are stored sorted,
//! so an unauthenticated request for the JWK Set reads one range and never scans all keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_api::{Error, messages};
use keystead_crypto::jwk::Jwk;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::{Alias, View};
use keystead_types::{AccountId, AliasName, KeyId, KeyState, KeyUsage};
use serde_json::{Value, json};

const ALIAS_PREFIX: &str = AliasName::PUBLISHING_PREFIX;
/// An alias chooses the `alg` of an RSA key if its name is this prefix, the `alg`, `/` and a name.
const ALGORITHM_PREFIX: &str = "alias/well-known/jwks/alg/";
const RSA_ALGORITHMS: [&str; 6] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"];
/// The maximum number of aliases under `ALIAS_PREFIX` that are read for one account.
const MAX_ALIASES: usize = 100;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether an alias with this name publishes the key that it points to.
pub fn is_jwks_alias(name: &AliasName) -> bool {
    name.publishes_key()
}

/// Returns the aliases of an account that publish keys, sorted by name.
pub fn jwks_aliases(view: &View, account: AccountId) -> impl Iterator<Item = &Alias> {
    static PREFIX_AS_ALIAS: LazyLock<AliasName> =
        LazyLock::new(|| ALIAS_PREFIX.parse().expect("invariant: the prefix is an alias name"));
    view.aliases_of(account, Some(&PREFIX_AS_ALIAS)).take_while(|alias| is_jwks_alias(&alias.name))
}

/// Returns the enabled signing keys that an account has published. An unknown or suspended
/// account has none.
///
/// # Errors
/// The node cannot confirm that its state is current.
pub async fn jwk_set(region: &RegionServer, account: AccountId) -> Result<Value, Error> {
    let _in_flight = region.throttle.begin_request()?;
    let view = region.barrier(Instant::now() + REQUEST_TIMEOUT).await?;
    let now = clock::now().max(view.clock());
    let mut algorithms: BTreeMap<KeyId, BTreeSet<&str>> = BTreeMap::new();
    let is_active = view.account(account).is_some_and(|account| !account.suspended);
    for alias in jwks_aliases(&view, account).take(MAX_ALIASES).filter(|_| is_active) {
        algorithms.entry(alias.target).or_default().extend(chosen_algorithm(&alias.name));
    }
    let mut keys = Vec::new();
    for key in algorithms.keys().filter_map(|id| view.key_as_of(id, now)) {
        let is_usable = matches!(key.state, KeyState::Enabled | KeyState::Updating);
        if is_usable && key.usage == KeyUsage::SignVerify {
            let current = key.current_material().ok_or_else(messages::internal)?;
            if view.strict_archive().withholds(&key, current) || key.has_retired(current) {
                continue;
            }
            let material = region.unwrapped_material(&view, &key, current)?;
            keys.extend(
                material
                    .public_key()
                    .and_then(Jwk::from_public_key)
                    .map(|jwk| to_json(key.id, jwk, &algorithms[&key.id])),
            );
        }
    }
    Ok(json!({ "keys": keys }))
}

/// Returns the `alg` that an alias chooses for an RSA key.
fn chosen_algorithm(name: &AliasName) -> Option<&'static str> {
    let (chosen, _) = name.as_str().strip_prefix(ALGORITHM_PREFIX)?.split_once('/')?;
    RSA_ALGORITHMS.into_iter().find(|algorithm| *algorithm == chosen)
}

fn to_json(id: KeyId, jwk: Jwk<'_>, chosen_algorithms: &BTreeSet<&str>) -> Value {
    let mut members = json!({ "kid": id.to_string(), "use": "sig" });
    if chosen_algorithms.len() == 1 {
        // A key that is not RSA has only one `alg`, which replaces this one below.
        members["alg"] = json!(chosen_algorithms.first());
    }
    for (name, text) in jwk.string_members {
        members[name] = text.into();
    }
    for (name, number) in jwk.binary_members {
        members[name] = URL_SAFE_NO_PAD.encode(number).into();
    }
    members
}
