//! Authorises the publication and withdrawal of keys.
//!
//! Verifiers trust a published key as the account's key. So the key policy, which the key's creator
//! wrote, controls neither step: `kms:PublishKey` is an action on the alias, and only the account's
//! identity policies can allow it.

use keystead_access::authorise::Authoriser;
use keystead_access::record::Record;
use keystead_access::resource::{ResolvedTarget, Resource};
use keystead_api::Error;
use keystead_region::security::{Security, UnsafeUse};

use crate::published;

const ACTION: &str = "kms:PublishKey";

/// What an operation does if its first target is an alias that publishes a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Publishing {
    Nothing,
    Publishes,
    Withdraws,
}

/// Authorises a request. Returns an `UnsafeUse` if `require_publish_permission` would deny it.
///
/// # Errors
/// The errors of [`Authoriser::check`].
pub(crate) fn authorise(
    publishing: Publishing,
    security: Security,
    authoriser: &Authoriser<'_>,
    resources: &mut [Resource<'_>],
    record: &mut Record,
) -> Result<Option<UnsafeUse>, Error> {
    match (publishing, resources.first().and_then(permission_for)) {
        (Publishing::Withdraws, Some(permission)) if authoriser.allows(&permission) => {
            authoriser.check(&mut resources[..1], record)?;
        }
        (Publishing::Publishes, Some(permission)) => {
            authoriser.check(resources, record)?;
            if security.require_publish_permission {
                authoriser.check(&mut [permission], record)?;
            } else if !authoriser.allows(&permission) {
                return Ok(Some(UnsafeUse::PublishWithoutPermission));
            }
        }
        _ => authoriser.check(resources, record)?,
    }
    Ok(None)
}

/// Returns the resource to check for `kms:PublishKey`, if this is an alias that publishes a key.
fn permission_for<'a>(resource: &Resource<'a>) -> Option<Resource<'a>> {
    let ResolvedTarget::Alias(name) = &resource.resolved else { return None };
    published::publishes(name).then(|| Resource {
        action: ACTION,
        resolved: ResolvedTarget::Alias(name.clone()),
        ..resource.as_not_found()
    })
}
