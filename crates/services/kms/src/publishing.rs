//! Authorises adding keys to an account's public JWK Set, and withdrawing them.
//!
//! Verifiers trust a published key to speak for the whole account. The key's creator writes the key
//! policy, so a key policy must not be able to allow publishing. Therefore `kms:PublishKey` is an
//! action on the alias, and only the account's identity policies can allow it.

use keystead_api::Error;
use keystead_audit::Event;
use keystead_auth::authorise::Authoriser;
use keystead_auth::resource::{ResolvedTarget, Resource};
use keystead_policy::{Action, action};
use keystead_region::security::{SecuritySettings, UnsafeUse};

use crate::published_keys;

const PUBLISH_KEY_ACTION: Action = action!("kms:PublishKey");

/// What an operation does to the JWK Set when it acts on a JWKS alias, which publishes its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JwksEffect {
    NoEffect,
    Publishes,
    Withdraws,
}

/// Authorises a request. Returns an `UnsafeUse` if the request is allowed only because
/// `require_publish_permission` is off.
pub(crate) fn authorise(
    publishing: JwksEffect,
    security: SecuritySettings,
    authoriser: &Authoriser<'_>,
    resources: &mut [Resource<'_>],
    event: &mut Event,
) -> Result<Option<UnsafeUse>, Error> {
    match (publishing, resources.first().and_then(resource_for_publish_check)) {
        (JwksEffect::Withdraws, Some(permission)) if authoriser.allows(&permission) => {
            authoriser.check(&mut resources[..1], event)?;
        }
        (JwksEffect::Publishes, Some(permission)) => {
            authoriser.check(resources, event)?;
            if security.require_publish_permission {
                authoriser.check(&mut [permission], event)?;
            } else if !authoriser.allows(&permission) {
                return Ok(Some(UnsafeUse::PublishWithoutPermission));
            }
        }
        _ => authoriser.check(resources, event)?,
    }
    Ok(None)
}

/// Returns the resource to check for `kms:PublishKey`, if this is an alias that publishes a key.
fn resource_for_publish_check<'a>(resource: &Resource<'a>) -> Option<Resource<'a>> {
    let ResolvedTarget::Alias(name) = &resource.resolved_target else { return None };
    published_keys::is_jwks_alias(name).then(|| Resource {
        action: PUBLISH_KEY_ACTION,
        resolved_target: ResolvedTarget::Alias(name.clone()),
        ..resource.as_if_missing()
    })
}
